package orderedscan_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/redis/orderedscan"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// sortedKeys is an ordered table that counts the keys that are read. They all have the same value.
type sortedKeys struct {
	keys    []string
	stored  []byte
	numRead int
}

func newSortedKeys(n, valueBytes int) *sortedKeys {
	s := &sortedKeys{stored: make([]byte, valueBytes)}
	for i := range n {
		s.keys = append(s.keys, fmt.Sprintf("a long and common prefix:%07d", i))
	}
	return s
}

func (s *sortedKeys) walk(from string, visit func(string, []byte) bool) error {
	for i, _ := slices.BinarySearch(s.keys, from); i < len(s.keys) && visit(s.keys[i], s.stored); i++ {
		s.numRead++
	}
	return nil
}

// scanAll gets each page from the node that next returns for the last key so far, and counts the keys.
func (s *sortedKeys) scanAll(t *testing.T, next func(last string) *orderedscan.Scanner) map[string]int {
	t.Helper()
	found, last, cursor := map[string]int{}, "", uint64(0)
	for calls := 0; calls == 0 || cursor != 0; calls++ {
		require.Less(t, calls, 10_000, "the scan does not end")
		var err error
		before := s.numRead
		cursor, err = next(last).Scan(orderedscan.Table{Walk: s.walk}, cursor, 10, func(key string, _ value.Kind) bool {
			found[key], last = found[key]+1, key
			return true
		})
		require.NoError(t, err)
		require.Less(t, cursor, uint64(1<<53))
		require.Less(t, s.numRead-before, 55_000)
	}
	return found
}

func TestAnOrderedScanReadsEachKeyAboutOnceAtEachNode(t *testing.T) {
	for _, numNodes := range []int{1, 3} {
		s, nodes, r := newSortedKeys(testsize.Pick(120_000, 1_000_000), 0), make([]orderedscan.Scanner, numNodes), rand.New(rand.NewPCG(1, 1))
		found := s.scanAll(t, func(string) *orderedscan.Scanner { return &nodes[r.IntN(numNodes)] })
		require.Len(t, found, len(s.keys))
		require.False(t, slices.ContainsFunc(s.keys, func(key string) bool { return found[key] != 1 }))
		require.LessOrEqual(t, s.numRead, len(s.keys)*(2*numNodes-1))
	}
}

func TestANodeWithoutHintsSearchesUntilItFindsTheKeyOfACursor(t *testing.T) {
	// The values are so large that a search takes several calls.
	s := newSortedKeys(6000, 80<<10)
	nodeAfter := map[string]*orderedscan.Scanner{}
	found := s.scanAll(t, func(last string) *orderedscan.Scanner {
		if nodeAfter[last] == nil {
			nodeAfter[last] = new(orderedscan.Scanner)
		}
		return nodeAfter[last]
	})
	require.False(t, slices.ContainsFunc(s.keys, func(key string) bool { return found[key] != 1 }))
}

func TestAnOrderedScanMissesNoKeyWhileNodesRestartAndKeysAreDeleted(t *testing.T) {
	for seed := range uint64(8) {
		// The values are so large that a search takes several calls.
		s, r := newSortedKeys(6000, 80<<10), rand.New(rand.NewPCG(seed, 1))
		var nodes [2]*orderedscan.Scanner
		numFaults := 0
		found := s.scanAll(t, func(last string) *orderedscan.Scanner {
			i := r.IntN(len(nodes))
			if nodes[i] == nil || numFaults < 12 && r.IntN(8) == 0 {
				nodes[i], numFaults = new(orderedscan.Scanner), numFaults+1
				if at, _ := slices.BinarySearch(s.keys, last); r.IntN(3) == 0 && at+2 < len(s.keys) {
					s.keys = slices.Delete(s.keys, at, at+2) // with the first key of the next page
				}
			}
			return nodes[i]
		})
		require.False(t, slices.ContainsFunc(s.keys, func(key string) bool { return found[key] == 0 }), "seed %d", seed)
	}
}
