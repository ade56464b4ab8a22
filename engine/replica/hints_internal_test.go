package replica

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func hinted(keys int) *store {
	s := &store{}
	for i := range keys {
		old := s.lookUp(strconv.Itoa(i), nil)
		s.put(&old, &entry{at: old.at, Object: Object{Versions: []Version{{}}}})
	}
	return s
}

func requireLocated(t *testing.T, s *store, keys int) {
	t.Helper()
	for i := range 2 * keys {
		key := strconv.Itoa(i / 2) // the second time by its hint
		at, c := s.locate(key)
		require.Equal(t, placedOf(key), at)
		require.Same(t, s.places.find(at), c)
	}
}

func TestHintThatLeadsToAnotherKeyIsNotBelieved(t *testing.T) {
	s := hinted(1000)
	requireLocated(t, s, 1100)
	for i := range s.hints.slots {
		s.hints.slots[i].Store(placeOf("7")&^tagMask | s.hints.slots[i].Load()&tagMask)
	}
	requireLocated(t, s, 1100)
}

func TestHintsAreBoundedAndGoWithTheKeys(t *testing.T) {
	const keys = 2 * maxHints
	s := hinted(keys)
	require.Len(t, s.hints.slots, maxHints)
	for i := range keys {
		old := s.lookUp(strconv.Itoa(i), nil)
		s.put(&old, &entry{at: old.at})
		require.Nil(t, s.lookUp(old.at.key, nil).cell)
		require.LessOrEqual(t, len(s.hints.slots), 16*s.len())
	}
}
