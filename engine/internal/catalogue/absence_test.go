package catalogue_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
)

func TestStoredRecordsOfAnAbsentMemberApplyToOneIncarnation(t *testing.T) {
	t.Parallel()
	disposable, err := os.ReadFile("testdata/disposable.cbor")
	require.NoError(t, err)
	absence, err := os.ReadFile("testdata/absence.cbor")
	require.NoError(t, err)
	m := catalogue.Member{Name: "b", Actor: clock.ActorFrom([16]byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16})}
	earlier := record.NewCodec().Encode(catalogue.Absence{Actor: m.Actor, LastHeard: 1})

	f := catalogue.NewFacts()
	f.Learn(catalogue.KeyDisposable+"b", []replica.Version{{Value: disposable}})
	f.Learn(catalogue.KeyAbsence+"b", []replica.Version{{Value: absence}, {Value: earlier}})
	require.True(t, f.IsDisposable(m))
	require.EqualValues(t, 1767323045006, f.LastHeard(m))

	m.Actor = clock.ActorFrom([16]byte{2})
	require.False(t, f.IsDisposable(m))
	require.Zero(t, f.LastHeard(m))
}
