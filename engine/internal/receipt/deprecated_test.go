package receipt_test

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/receipt"
)

func TestSummariesAndCountBelowDescribeASendersReceipts(t *testing.T) {
	var s receipt.Store
	from := receipt.Sender{Device: [16]byte{1}}
	for n := uint64(1); n <= 3; n++ {
		d := clock.Dot{Counter: n}
		s.Add(receipt.Key{Name: "k"}, receipt.Receipt{Sender: from, Number: n, Mark: 1, Time: int64(10 * n), Dot: d, Carrier: d})
	}
	want := receipt.Summary{Count: 3, Bytes: s.Bytes(), LastTime: 30, LastCarrier: clock.Dot{Counter: 3}, Mark: 1}
	require.Equal(t, map[receipt.Sender]receipt.Summary{from: want}, maps.Collect(s.Summaries()))
	require.Equal(t, 2, s.CountBelow(from, 3))
	require.Zero(t, s.CountBelow(receipt.Sender{}, 3))
}
