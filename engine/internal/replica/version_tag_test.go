package replica_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// read returns the result of reading k on r.
func read(r *replica.Replica) replica.Precondition {
	tag := replica.VersionTagOf(r.Get("k"))
	return replica.Precondition{Context: r.Context("k"), Standing: &tag}
}

// try writes k conditionally, or deletes it if value is empty.
func try(r *replica.Replica, value string, seen ...replica.Precondition) error {
	_, err := r.Write(replica.Write{Key: "k", Value: []byte(value), Delete: value == "", If: seen})
	return err
}

func TestDeletedKeyRefusesAnOldCondition(t *testing.T) {
	a := open(1)
	put(t, a, "k", "v")
	seen := read(a)
	del(t, a, "k")
	before := a.Clock()
	for _, value := range []string{"w", ""} {
		require.ErrorIs(t, try(a, value, seen), replica.ErrConflict)
		require.NotErrorIs(t, try(a, value, seen), replica.ErrBehind, "nothing is missing here")
	}
	require.True(t, a.Clock().Equal(before))
	require.NoError(t, try(a, "w", read(a)))
	require.Equal(t, []string{"w"}, values(a, "k"))
}

func TestPreconditionRequiresExactlyTheVersionsThatWereRead(t *testing.T) {
	a, b := open(1), open(2)
	put(t, a, "k", "1")
	put(t, b, "k", "2")
	one := read(b)
	send(t, a, b)
	both := read(b)
	require.ErrorIs(t, try(b, "3", one), replica.ErrConflict, "another version has come")
	write(t, b, replica.Write{Key: "k", Delete: true, Context: clock.Context{actor(1): 1}})
	require.Equal(t, []string{"2"}, values(b, "k"))
	require.ErrorIs(t, try(b, "3", both), replica.ErrConflict, "one of the versions has gone")
	require.NoError(t, try(b, "3", both, one), "one of several conditions holds")
	require.Equal(t, []string{"3"}, values(b, "k"))
}

func TestConditionWithoutAContextReplacesAllThatIsKnown(t *testing.T) {
	a := open(1)
	put(t, a, "k", "1")
	tag := *read(a).Standing
	require.NoError(t, try(a, "2", replica.Precondition{Standing: &tag}))
	require.Equal(t, []string{"2"}, values(a, "k"))
}

func TestClientAheadOfReplicaGetsErrBehind(t *testing.T) {
	a, b := open(1), open(2)
	put(t, a, "k", "1")
	send(t, a, b)
	put(t, b, "k", "2")
	changed := read(b)
	changed.Context = nil
	require.ErrorIs(t, try(a, "3", changed), replica.ErrBehind)
	require.ErrorIs(t, try(a, "3", changed), replica.ErrConflict)
	del(t, b, "k")
	deleted := read(b)
	require.ErrorIs(t, try(a, "3", deleted), replica.ErrBehind, "the removal of the current version is missing")
	send(t, b, a)
	require.NoError(t, try(a, "3", deleted))
	require.ErrorIs(t, try(a, "4", changed), replica.ErrConflict)
	require.NotErrorIs(t, try(a, "4", changed), replica.ErrBehind)
}

func TestBareContextMatchesAbsentKeyIfItCoversEverything(t *testing.T) {
	a := open(1)
	absent := replica.Precondition{Context: a.Context("k"), Whole: true}
	require.NoError(t, try(a, "1", absent))
	seen := replica.Precondition{Context: a.Context("k"), Whole: true}
	put(t, a, "other", "v")
	require.NoError(t, try(a, "2", seen), "an existing key is checked by its version")
	seen.Context = a.Context("k")
	del(t, a, "k")
	require.ErrorIs(t, try(a, "3", seen), replica.ErrConflict)
	seen.Whole = false
	require.NoError(t, try(a, "3", seen), "a context cannot tell that a version was deleted")
}

func TestBareContextAheadOfClockDoesNotMatchAbsentKey(t *testing.T) {
	a, b := open(1), open(2)
	put(t, a, "k", "gone with the node that had it")
	require.ErrorIs(t, try(b, "new", replica.Precondition{Context: a.Context("k"), Whole: true}), replica.ErrConflict)
	over := replica.Precondition{Context: clock.Context{}, Over: a.Context("k"), Whole: true}
	require.ErrorIs(t, try(b, "new", over), replica.ErrConflict, "also after that actor is retired")
}

func TestVersionTagsAreEqualExactlyIfVersionsAre(t *testing.T) {
	a, b := open(1), open(2)
	require.Empty(t, replica.VersionTagOf(nil))
	for i := range 12 {
		write(t, a, replica.Write{Key: "k", Value: []byte(strconv.Itoa(i)), Context: clock.Context{}})
		send(t, a, b)
		here, there := replica.VersionTagOf(a.Get("k")), replica.VersionTagOf(b.Get("k"))
		require.Equal(t, here, there)
		put(t, b, "other", strconv.Itoa(i))
		require.Equal(t, here, replica.VersionTagOf(b.Get("k")), "other keys do not affect it")
		require.NotEqual(t, here, replica.VersionTagOf(a.Get("k")[:i]))
		require.LessOrEqual(t, len(here), 200)
		back, err := replica.ParseVersionTag([]byte(here))
		require.NoError(t, err)
		require.Equal(t, here, back)
	}
}

func TestTombstonesAloneHaveTheEmptyTag(t *testing.T) {
	a := open(1)
	put(t, a, "k", "v")
	write(t, a, replica.Write{Key: "k", Delete: true, Visible: true})
	require.Len(t, a.Get("k"), 1)
	seen := read(a)
	require.Empty(t, *seen.Standing)
	require.Len(t, a.Reap(nil, nil), 1)
	require.NoError(t, try(a, "w", seen), "readers see nothing before and after")
}

func FuzzParseVersionTag(f *testing.F) {
	a := open(1)
	f.Add([]byte(nil))
	for range 10 {
		_, err := a.Write(replica.Write{Key: "k", Context: clock.Context{}})
		require.NoError(f, err)
		f.Add([]byte(replica.VersionTagOf(a.Get("k"))))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := replica.ParseVersionTag(b)
		if err != nil {
			require.ErrorIs(t, err, replica.ErrMalformed)
			return
		}
		require.Equal(t, string(b), string(s))
		err = a.Check(replica.Write{Key: "k", If: []replica.Precondition{{Standing: &s}}})
		require.Equal(t, s == replica.VersionTagOf(a.Get("k")), err == nil, "%v", err)
	})
}

func TestObjectThatWasAskedForBringsTheMutationsThatMadeIt(t *testing.T) {
	a, b, c := open(1), open(2), open(3)
	put(t, a, "k", "v")
	send(t, a, b, c)
	del(t, a, "k")
	receive(t, b, wire(t, a.Pack([]string{"k"}, 1<<20)))
	require.Empty(t, b.Get("k"))
	require.NotEqual(t, c.ClockHash(), b.ClockHash(), "they hold different data")
	require.Equal(t, a.ClockHash(), b.ClockHash())
}

// A client reads a version that is then lost with its node, and makes a conditional write elsewhere. ErrBehind would
// make the caller wait for a version that will never arrive.
func TestConditionOnALostVersionIsAPlainConflict(t *testing.T) {
	dead, a := open(1), open(2)
	put(t, dead, "k", "lost with its node")
	seen := read(dead)
	require.ErrorIs(t, try(a, "w", seen), replica.ErrBehind)
	seal(t, a, actor(1), clock.Entry{})
	err := try(a, "w", seen)
	require.ErrorIs(t, err, replica.ErrConflict)
	require.NotErrorIs(t, err, replica.ErrBehind)
}
