package ordered_test

import (
	"cmp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/ordered"
)

func TestWalkVisitsExactlyTheRange(t *testing.T) {
	keys, bounds := []string{"", "b", "d", "f"}, []string{"", "a", "b", "c", "f", "g"}
	var set ordered.Strings
	for _, key := range keys {
		set.Insert(key)
	}
	walk := func(r ordered.Range[string]) []string {
		return slices.AppendSeq([]string{}, func(yield func(string) bool) { set.Walk(r, yield) })
	}
	for _, from := range bounds {
		for _, to := range bounds {
			want := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return key < from || to != "" && key >= to })
			require.Equal(t, want, walk(ordered.Range[string]{From: from, To: to}), "[%q, %q)", from, to)
			slices.Reverse(want)
			require.Equal(t, want, walk(ordered.Range[string]{From: from, To: to, Descending: true}), "[%q, %q)", from, to)
		}
	}
}

func TestCopyDoesNotSeeLaterChanges(t *testing.T) {
	var set ordered.Strings
	set.Delete("a")
	empty := set.Copy()
	set.Load("a")
	one := set.Copy()
	set.Insert("b")
	set.Delete("a")
	require.Zero(t, empty.Len())
	require.Empty(t, slices.Collect(empty.Scan))
	require.Equal(t, []string{"a"}, slices.Collect(one.Scan))
	require.Equal(t, []string{"b"}, slices.Collect(set.Scan))
}

func TestIterationAllocatesNothing(t *testing.T) {
	tree := ordered.NewTree(cmp.Less[string])
	var set ordered.Strings
	for _, key := range []string{"a", "b", "c"} {
		tree.Set(key)
		set.Insert(key)
	}
	var visited int
	require.Zero(t, testing.AllocsPerRun(10, func() {
		n := 0
		count := func(string) bool {
			n++
			return true
		}
		ordered.Scan(tree, count)
		ordered.Ascend(tree, "b", count)
		ordered.Descend(tree, "a", count)
		set.Scan(count)
		visited = n
	}))
	require.Equal(t, 3+2+1+3, visited)
}
