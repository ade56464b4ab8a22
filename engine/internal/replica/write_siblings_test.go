package replica_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// together returns a write of several siblings of k. "-" is a tombstone.
func together(base string, values ...string) replica.Write {
	w := replica.Write{Key: "k", Fork: &replica.Fork{}}
	version := func(value string) replica.Version {
		if value == "-" {
			return replica.Version{Deleted: true}
		}
		return replica.Version{Value: []byte(value)}
	}
	for _, v := range values {
		w.Fork.Siblings = append(w.Fork.Siblings, version(v))
	}
	if base != "" {
		b := version(base)
		w.Fork.Base = &b
	}
	return w
}

// given returns a handler's input for k: the base and the versions in canonical order.
func given(r *replica.Replica) string {
	var out strings.Builder
	if base := replica.Base(r.Get("k")); base != nil {
		out.WriteString(string(base.Value) + ": ")
	}
	for _, v := range replica.Canonical(r.Get("k")) {
		if v.Deleted {
			v.Value = []byte("-")
		}
		out.WriteString(string(v.Value) + " ")
	}
	return out.String()
}

func TestForkHasTheGivenVersionsAndTheirBaseEverywhere(t *testing.T) {
	for _, c := range []struct {
		write replica.Write
		want  string
	}{
		{together("", "one", "two"), "one two "},
		{together("base", "one", "two", "three"), "base: one two three "},
		{together("base", "-", "two"), "base: - two "},
		{together("-", "one", "two"), ": one two "},
		{together("", "-", "two", "two"), "- two two "},
	} {
		for _, before := range []string{"nothing", "a value", "siblings", "a delete"} {
			a, b := open(1), open(2)
			switch before {
			case "siblings":
				put(t, b, "k", "there")
				send(t, b, a)
				write(t, a, replica.Write{Key: "k", Value: []byte("too"), Context: clock.Context{}})
			case "a value":
				put(t, a, "k", "there")
			case "a delete":
				put(t, a, "k", "there")
				write(t, a, replica.Write{Key: "k", Delete: true, Visible: true})
			}
			done := write(t, a, c.write)
			require.True(t, done.New)
			require.True(t, done.Context.Equal(a.Context("k")))
			send(t, a, b)
			require.Equal(t, c.want, given(a), before)
			require.Equal(t, c.want, given(b), before)
			requireSame(t, a, b)

			again := write(t, a, c.write)
			require.False(t, again.New, "what is there already makes no mutation")
			require.Len(t, append(again.Others, again.Dot), len(a.Get("k")), "what others may still lack")
			put(t, b, "k", "settled")
			send(t, b, a)
			require.Equal(t, []string{"settled"}, values(a, "k"))
		}
	}
}

func TestForkKeepsVersionsThatItHasNotSeen(t *testing.T) {
	a, b := open(1), open(2)
	read := put(t, a, "k", "seen").Context
	put(t, b, "k", "concurrent")
	w := together("base", "one", "two")
	w.Context = read
	write(t, a, w)
	send(t, b, a)
	require.Equal(t, "concurrent one two ", given(a), "the other side of a split")
	w.IfCovered = true
	_, err := a.Write(w)
	require.ErrorIs(t, err, replica.ErrConflict)
	w.IfCovered, w.Context = false, clock.Context{}
	write(t, a, w)
	require.Len(t, a.Get("k"), 5)
}

func TestForkIsBoundedAsSiblingsAre(t *testing.T) {
	r := replica.New(actor(1), replica.Options{MaxSiblings: 3})
	write(t, r, together("", "1", "2", "3"))
	beside := together("", "4", "5")
	beside.Context = clock.Context{}
	require.ErrorIs(t, r.Check(beside), replica.ErrTooManySiblings)
	wide := make([]string, 16*3+1)
	for i := range wide {
		wide[i] = strconv.Itoa(i)
	}
	require.NoError(t, r.Check(together("", wide[1:]...)))
	require.ErrorIs(t, r.Check(together("", wide...)), replica.ErrTooManySiblings)
	_, err := r.Write(together("", wide...))
	require.ErrorIs(t, err, replica.ErrTooManySiblings)
	require.Equal(t, "1 2 3 ", given(r))
}

func TestRestoreDoesNotMakeAKeyTooLargeToReplicate(t *testing.T) {
	r, value := replica.New(actor(1), replica.Options{}), make([]byte, 8<<20)
	restore := func(from, to int) error {
		f := &replica.Fork{}
		for i := from; i < to; i++ {
			f.Siblings = append(f.Siblings, replica.Version{Stamp: 1, Value: value[i:]})
		}
		_, err := r.Restore(replica.Write{Key: "k", Fork: f})
		return err
	}
	require.NoError(t, restore(0, 4))
	require.NoError(t, restore(2, 7))
	require.ErrorIs(t, restore(6, 8), replica.ErrTooManySiblings)
	require.Len(t, r.Get("k"), 7)
}
