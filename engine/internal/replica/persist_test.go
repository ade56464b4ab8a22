package replica_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/replica"
)

// store stands in for a disk.
type store struct {
	state   []byte
	objects map[string][]byte
}

// keep persists r's changes and returns the number of keys written.
func (s *store) keep(r *replica.Replica) int {
	kept, changed := r.Keep(nil)
	if !changed {
		return 0
	}
	s.state = kept.State
	for _, o := range kept.Objects {
		if s.objects[o.Key] = o.Object; o.Object == nil {
			delete(s.objects, o.Key)
		}
	}
	return len(kept.Objects)
}

// restart restores a replica from the store and hands it to actor 3.
func (s *store) restart(t *testing.T, was *replica.Replica) *replica.Replica {
	t.Helper()
	r, err := replica.Restore(was.Self(), replica.Options{}, s.state, maps.All(s.objects))
	require.NoError(t, err)
	r.Adopt(actor(3))
	return r
}

func kept(r *replica.Replica) *store {
	s := &store{objects: map[string][]byte{}}
	r.BeginKeeping()
	s.keep(r)
	return s
}

func TestOnlyDirtyKeysArePersistedAgain(t *testing.T) {
	r := open(1)
	put(t, r, "a", "1")
	put(t, r, "b", "1")
	s := kept(r)
	require.Len(t, s.objects, 2)
	require.Zero(t, s.keep(r), "nothing has changed")
	for range 100 {
		put(t, r, "hot", "again")
	}
	del(t, r, "b")
	require.Equal(t, 2, s.keep(r))
	r.StopKeeping()
	put(t, r, "a", "2")
	require.Zero(t, s.keep(r))
}

func TestRestoredReplicaHasEverythingThatWasPersisted(t *testing.T) {
	a, b := open(1), open(2)
	put(t, a, "k", "old")
	send(t, a, b)
	put(t, a, "k", "here")
	put(t, b, "k", "there")
	send(t, b, a)
	put(t, a, "gone", "x")
	del(t, a, "gone")
	again := kept(a).restart(t, a)
	require.Equal(t, a.Sum(), again.Sum())
	require.Equal(t, a.ClockHash(), again.ClockHash())
	require.Equal(t, []string{"here", "there"}, values(again, "k"))
	require.Equal(t, "old", string(replica.Base(again.Get("k")).Value), "a handler still gets the version that both have overwritten")
	require.Equal(t, a.Context("k"), again.Context("k"))
	require.Equal(t, a.Len(), again.Len())
}

func TestUnreadableKeyIsNotTreatedAsDeleted(t *testing.T) {
	a, b := open(1), open(2)
	put(t, a, "lost", "precious")
	put(t, a, "other", "x")
	send(t, a, b)
	s := kept(a)
	s.objects["lost"][20] ^= 1
	again, err := replica.Restore(a.Self(), replica.Options{}, s.state, maps.All(s.objects))
	require.ErrorContains(t, err, `"lost"`)
	again.Adopt(actor(3))
	require.Equal(t, []string{"x"}, values(again, "other"))
	pull(t, b, again, false)
	pull(t, again, b, false)
	require.Equal(t, []string{"precious"}, values(again, "lost"))
	require.Equal(t, []string{"precious"}, values(b, "lost"))
}

func TestTornSnapshotIsDetected(t *testing.T) {
	r := open(1)
	put(t, r, "k", "1")
	s := kept(r)
	put(t, r, "k", "2")
	later, _ := r.Keep(nil)
	_, err := replica.Restore(r.Self(), replica.Options{}, later.State, maps.All(s.objects))
	require.ErrorContains(t, err, "sum")
}

func TestUnknownLossesSurviveRestore(t *testing.T) {
	dead, r := open(9), replica.New(actor(1), replica.Options{MaxDotKeys: 1})
	for _, key := range []string{"a", "b", "c"} {
		put(t, dead, key, "x")
		send(t, dead, r)
		del(t, r, key)
	}
	again, err := r.Seal(actor(9), r.Entry(actor(2)))
	require.NoError(t, err)
	require.NotEmpty(t, again)
	require.True(t, r.IsVague())
	require.True(t, kept(r).restart(t, r).IsVague())
}

func TestRestoreRetainsNothingOfItsInput(t *testing.T) {
	a, b := open(1), open(2)
	for _, key := range []string{"a", "m", "z"} {
		put(t, a, key+"/small", key)
		put(t, a, key+"/large", strings.Repeat(key, 4096))
		put(t, a, key+"/overwritten", "old "+key)
		put(t, a, key+"/overwritten", "new "+key)
		put(t, a, key+"/siblings", "here "+key)
		put(t, b, key+"/siblings", "there "+key)
	}
	send(t, b, a)
	s := kept(a)
	again, err := replica.Restore(a.Self(), replica.Options{}, s.state, func(yield func(string, []byte) bool) {
		for _, key := range slices.Sorted(maps.Keys(s.objects)) {
			object := slices.Clone(s.objects[key])
			yield(key, object)
			clear(object)
		}
	})
	require.NoError(t, err)
	require.Equal(t, s, kept(again))
}
