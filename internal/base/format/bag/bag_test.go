package bag_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/internal/base/format/bag"
	"github.com/kvnode/kvnode/internal/dev/test/proptest"
)

func TestRowIsASortedSet(t *testing.T) {
	t.Parallel()
	// Short values repeat, and long ones have a length of two bytes.
	value := rapid.OneOf(rapid.SliceOfN(rapid.ByteRange(0, 2), 0, 2), rapid.SliceOfN(rapid.Byte(), 127, 129))
	proptest.Check(t, func(t *rapid.T) {
		var row []byte
		set := map[string]bool{}
		for range 8 {
			before, kept := row, string(row)
			added, removed := rapid.SliceOfN(value, 0, 3).Draw(t, "added"), string(value.Draw(t, "removed"))
			row = bag.Filter(bag.Add(row, added...), func(v []byte) bool { return string(v) != removed })
			for _, v := range added {
				set[string(v)] = true
			}
			delete(set, removed)

			var got []string
			for v := range bag.Values(row) {
				got = append(got, string(v))
			}
			require.Equal(t, slices.Sorted(maps.Keys(set)), got)
			require.Equal(t, len(set) > 0, bag.IsValid(row))
			require.Equal(t, len(set) == 0, len(row) == 0)
			require.Equal(t, kept, string(before))
		}
	})
}

func TestEncodingIsStable(t *testing.T) {
	t.Parallel()
	require.Equal(t, "\x01\x00\x01a\x02bc", string(bag.Add(nil, []byte("bc"), nil, []byte("a"))))
}

func TestMalformedRowsAreNotValid(t *testing.T) {
	t.Parallel()
	for why, row := range map[string]string{
		"no value": "\x01", "other format": "\x02\x01a", "cut off": "\x01\x01a\x02b", "out of order": "\x01\x01b\x01a", "repeated": "\x01\x01a\x01a",
		"padded length": "\x01\x81\x00a", "huge length": "\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
	} {
		require.False(t, bag.IsValid([]byte(row)), why)
	}
}
