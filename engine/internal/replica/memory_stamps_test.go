package replica_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
)

// withChangedFields returns a replica whose key k has had one edit for each of so many fields.
func withChangedFields(t *testing.T, sp *spiller, valueBytes, numFields int) *replica.Replica {
	t.Helper()
	r := sp.newReplica(1)
	r.SetThreeWay(true)
	for i := range 1 + numFields {
		write(t, r, replica.Write{
			Key: "k", Value: bytes.Repeat([]byte{byte(i)}, valueBytes), Now: 1 << 20, Alone: true,
			Edit: &merge.Edit{Listed: &merge.Listed{Changes: []fieldstamp.Change{{Place: uint64(i)}}}},
		})
	}
	return r
}

func TestFieldStampsAreCountedAndBoundedAndLeaveMemoryWithTheirValue(t *testing.T) {
	const stampBytes, maxStamps = 32, 128
	for _, valueBytes := range []int{replica.MinSpilledBytes, 5000} {
		sp := newSpiller(t)
		plain := withChangedFields(t, sp, valueBytes, 0).Memory().Data
		for _, numFields := range []int{10, maxStamps, 4 * maxStamps} {
			r, numStamps := withChangedFields(t, sp, valueBytes, numFields), min(numFields, maxStamps)
			require.InEpsilon(t, numStamps*stampBytes, r.Memory().Data-plain, 0.5, "%d fields", numFields)

			require.True(t, sp.spill(r, "k"))
			require.Less(t, r.Memory().Data, int64(200))
			require.Len(t, r.Get("k")[0].Notes().Stamps().Stamps(), numStamps)
		}
	}
}
