package replica_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/abbreviation"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/dev/test/proptest"
)

func TestAbbreviatedDeltaIsReadLikeTheWholeOne(t *testing.T) {
	buf := &replica.Buffer{}
	proptest.Check(t, func(t *rapid.T) {
		d := genDelta().Draw(t, "delta")
		var entries []clock.Dot
		var past merge.Vector
		for b := byte(1); b <= 24; b++ { // more than fit into a small list of actors
			if b > 4 && rapid.IntRange(0, 5).Draw(t, "has") > 0 {
				d.Base[actor(b)] = 9
			}
			n := max(d.Base[actor(b)], 1)
			if kind := rapid.IntRange(0, 5).Draw(t, "entry"); kind < 5 {
				entries = append(entries, dot(b, max(n-uint64(kind/4), 1)))
			}
			if kind := rapid.IntRange(0, 5).Draw(t, "past"); kind < 5 {
				past = append(past, dot(b, max(n-uint64(kind/4), 1)))
			}
		}
		if len(d.Objects) > 0 && rapid.Bool().Draw(t, "three-way") {
			d.Objects[0].Records = []merge.Record{{Dot: dot(7, 99), Parents: []clock.Dot{dot(8, 2)}, Past: past}}
		}
		set := abbreviation.NewSet(7, entries)
		whole, short := d.AppendBinary(nil), d.AppendAbbreviated(nil, set)
		id, rest := replica.CutAbbreviation(short)
		if !set.Shortens(d.Base) {
			require.Equal(t, whole, short)
			require.Equal(t, whole, rest)
			return
		}
		require.Equal(t, set.ID, id)
		require.Less(t, len(short), len(whole))
		want, err := replica.ParseDelta(whole)
		require.NoError(t, err)
		got, err := replica.ParseAbbreviatedTo(buf, rest, set)
		require.NoError(t, err)
		require.Equal(t, want.Base, got.Base)
		require.Equal(t, whole, got.AppendBinary(nil))
		_, err = replica.ParseDelta(short)
		require.ErrorIs(t, err, replica.ErrMalformed)
	})
}
