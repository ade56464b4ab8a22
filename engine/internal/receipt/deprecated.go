package receipt

// kvnode does not use these names. Programs written for 0.1.0 reach them through replica.Replica.Receipts.

import (
	"iter"

	"github.com/kvnode/kvnode/clock"
)

// Summary describes the receipts of one sender.
type Summary struct {
	Count int
	Bytes int64
	// LastTime is the latest Receipt.Time, and LastCarrier the carrier of the receipt with the highest number.
	LastTime    int64
	LastCarrier clock.Dot
	Mark        uint64
}

// Summaries yields each sender with its summary, in no particular order.
func (s *Store) Summaries() iter.Seq2[Sender, Summary] {
	return func(yield func(Sender, Summary) bool) {
		for from, q := range s.senders.entries {
			last := q.receipts[len(q.receipts)-1]
			if !yield(from, Summary{Count: len(q.receipts), Bytes: q.bytes + sequenceBytes, LastTime: q.lastTime, LastCarrier: last.Carrier, Mark: q.watermark}) {
				return
			}
		}
	}
}

// CountBelow returns the number of the sender's receipts whose numbers are below a mark.
func (s *Store) CountBelow(from Sender, watermark uint64) int {
	if q := s.senders.get(from); q != nil {
		return q.countBelow(watermark)
	}
	return 0
}
