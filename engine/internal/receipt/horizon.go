package receipt

import (
	"cmp"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/ordered"
)

// HorizonUser is the user of the receipts that record a horizon, which is their watermark. No login has this name.
const HorizonUser = "\x00horizon"

// OfHorizon returns the receipt, without its dots, that raises the horizon of a partition.
func OfHorizon(unixMilli int64) Receipt {
	return Receipt{User: HorizonUser, Number: uint64(unixMilli), Mark: uint64(unixMilli)}
}

// IsHorizon reports whether this is the sender of OfHorizon, and not a device.
func (from Sender) IsHorizon() bool { return from.User == HorizonUser }

// Horizon returns the send time below which receipts may have been forgotten, or 0.
func (s *Store) Horizon() int64 { return int64(s.Mark(Sender{User: HorizonUser})) }

// SendTime returns the highest in the sender's receipts, or 0.
func (s *Store) SendTime(from Sender) int64 {
	if q := s.senders.get(from); q != nil {
		return q.sendTime
	}
	return 0
}

func bySendTime(a, b *sequence) bool {
	return cmp.Or(cmp.Compare(a.sendTime, b.sendTime), a.from.compare(b.from)) < 0
}

// NextHorizon returns the lowest horizon that frees all senders whose send times are below a limit, or false if
// the store has that already. So a clock that is years ahead does not move the horizon beyond the last write.
func (s *Store) NextHorizon(limit int64) (horizon int64, ok bool) {
	if s.IsEmpty() {
		return 0, false
	}
	ordered.Descend(s.expiring, &sequence{sendTime: limit}, func(q *sequence) bool {
		horizon = q.sendTime + 1
		return horizon > limit
	})
	return horizon, horizon <= limit && horizon > s.Horizon()
}

// Forget drops the receipts of up to maxSenders senders whose send times are below a horizon that all members have.
func (s *Store) Forget(isReplicated func(carrier clock.Dot) bool, maxSenders int) {
	horizons := s.senders.get(Sender{User: HorizonUser})
	if horizons == nil {
		return
	}
	for _, r := range horizons.receipts {
		if int64(r.Mark) > s.sharedHorizon && isReplicated(r.Carrier) {
			s.sharedHorizon = int64(r.Mark)
		}
	}
	s.DropBelow(Watermarks{horizons.from: uint64(s.sharedHorizon)})
	for range maxSenders {
		oldest, ok := s.expiring.Min()
		if !ok || oldest.sendTime >= s.sharedHorizon {
			return
		}
		s.drop(oldest.from, func(*Stored) bool { return true })
	}
}
