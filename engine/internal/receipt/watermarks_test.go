package receipt_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/receipt"
)

func TestAWatermarkCountsAlthoughAnEarlierCarrierIsLost(t *testing.T) {
	var s receipt.Store
	from := receipt.Sender{Device: [16]byte{1}}
	for n := uint64(1); n <= 3; n++ {
		d := clock.Dot{Counter: n}
		s.Add(receipt.Key{Name: "k"}, receipt.Receipt{Sender: from, Number: n, Mark: n, Dot: d, Carrier: d})
	}
	watermarks := receipt.Watermarks{}
	s.AddDue(watermarks)
	s.RaiseToReplicated(watermarks, func(carrier clock.Dot) bool { return carrier.Counter > 1 })
	require.EqualValues(t, 3, watermarks[from])
}

func TestRestoredWatermarkLeavesItsNumberFree(t *testing.T) {
	var s receipt.Store
	from := receipt.Sender{Device: [16]byte{1}}
	s.Add(receipt.Key{Name: "watermark"}, receipt.Receipt{Sender: from, Number: 7, Mark: 7, Dot: clock.Dot{Counter: 1}})
	require.False(t, s.HasNumber(from, 7))
	s.Add(receipt.Key{Name: "k"}, receipt.Receipt{Sender: from, Number: 7, Mark: 7, ID: [16]byte{1}, Dot: clock.Dot{Counter: 2}})
	require.True(t, s.HasNumber(from, 7))
}
