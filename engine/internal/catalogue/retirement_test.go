package catalogue_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/base/record"
)

func TestRetirementKeepsTheTimeOfItsFinalization(t *testing.T) {
	id := catalogue.PartitionID{Table: "carts", Epoch: 1, Index: 3}
	finalized := catalogue.Retirement{
		Actor: clock.ActorFrom([16]byte{1}), Time: 1000,
		Entries: []catalogue.RetirementEntry{{Known: []uint64{1, 2}}, {ID: id, Known: []uint64{1, 7, 9, 9}}},
	}
	retired := finalized.WithFinalizedAt()
	retired.Retired, retired.Time = true, 2000
	for _, r := range []catalogue.Retirement{finalized, retired, retired.WithFinalizedAt(), finalized.And(retired), retired.And(finalized)} {
		require.EqualValues(t, 1000, r.FinalizedAt())
		require.EqualValues(t, 9, r.LastCounter(id))
		require.Zero(t, r.LastCounter(catalogue.PartitionID{Table: "carts", Epoch: 1}))
		require.True(t, retired.Says(r))
	}
	sample, err := os.ReadFile("testdata/retirement_finalized.cbor")
	require.NoError(t, err)
	require.Equal(t, sample, record.NewCodec().Encode(retired))
}
