package receipt

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Watermarks has a watermark for each of some senders. A sender's receipts are spread over the partitions of a
// table, so needless ones are found in three iterations over all of those: AddDue, RaiseToReplicated and
// DropBelow.
type Watermarks map[Sender]uint64

// HasDue reports whether AddDue would add anything, or some member may lack the horizon.
func (s *Store) HasDue() bool { return len(s.due.entries) > 0 || s.sharedHorizon < s.Horizon() }

// AddDue adds the senders that have new receipts, or watermarks that some member may lack.
func (s *Store) AddDue(m Watermarks) {
	for from := range s.due.entries {
		m[from] = 0
	}
}

// RaiseToReplicated raises the watermarks to those in the receipts that all members have. A sender remains due
// while it has a higher one.
func (s *Store) RaiseToReplicated(m Watermarks, isReplicated func(carrier clock.Dot) bool) {
	for from, watermark := range m {
		q := s.senders.get(from)
		if q == nil {
			continue
		}
		s.due.remove(from)
		// An earlier receipt may never count as replicated, if a later write has brought it here, and its own carrier has
		// died with its node.
		if last := q.receipts[len(q.receipts)-1]; isReplicated(last.Carrier) {
			watermark = max(watermark, last.Mark)
		}
		for _, r := range q.receipts {
			if r.Mark <= watermark {
				continue
			}
			if !isReplicated(r.Carrier) { // nor are the later ones, most likely, and they may be many
				s.due.set(from, struct{}{})
				break
			}
			watermark = r.Mark
		}
		m[from] = watermark
	}
}

// DropBelow drops the receipts whose numbers are below their senders' watermarks.
func (s *Store) DropBelow(m Watermarks) {
	for from, watermark := range m {
		if q := s.senders.get(from); q != nil && q.receipts[0].Number < watermark {
			s.drop(from, func(r *Stored) bool { return r.Number < watermark })
		}
	}
}

// IsWatermark reports whether a receipt stands for no write, and only holds a watermark, as after a restore.
func IsWatermark(r Receipt) bool { return r.ID == [16]byte{} && r.Mark != 0 }

// Highest has the receipt with the highest watermark of each device.
type Highest map[Sender]Receipt

// Add adds the receipts of one partition.
func (h Highest) Add(s *Store) {
	for r := range s.From(0) {
		if !r.IsHorizon() && r.Mark > h[r.Sender].Mark {
			h[r.Sender] = r.Receipt
		}
	}
}

// Sorted returns the receipts, sorted by sender.
func (h Highest) Sorted() []Receipt {
	return slices.SortedFunc(maps.Values(h), func(a, b Receipt) int { return a.compare(b.Sender) })
}

// minSurplus is the surplus below which Compact leaves a sender alone.
const minSurplus = 32

// numNewestSpared is how many of a key's newest receipts Compact spares, unless they are below the watermark.
const numNewestSpared = 16

// surplus returns the number of receipts beyond one for each key.
func (q *sequence) surplus() int { return len(q.receipts) - len(q.keys) }

// Compact drops the receipts whose keys have a later one of the same sender, although some member may lack
// that. It spares those for which mayTravel is true: their carriers can still be sent without all receipts
// that the receiver lacks. It skips a sender until its surplus has doubled since the last time.
func (s *Store) Compact(mayTravel func(*Stored) bool) {
	for from, q := range s.senders.entries {
		if q.numSpared = min(q.numSpared, q.surplus()); q.surplus() < max(2*q.numSpared, minSurplus) {
			continue
		}
		latest, numLater := make(map[string]uint64, len(q.keys)), make(map[string]int, len(q.keys))
		needless := map[*Stored]bool{}
		for _, r := range slices.Backward(q.receipts) {
			key := r.Key.Name
			latest[key] = max(latest[key], r.Number)
			mayBeKept := r.Number >= q.watermark && numLater[key] < numNewestSpared
			needless[r] = r.Number < latest[key] && !mayBeKept && !mayTravel(r)
			numLater[key]++
		}
		s.drop(from, func(r *Stored) bool { return needless[r] })
		q.numSpared = q.surplus()
	}
}

// MayBeCompacted reports whether Compact, at any node, may have dropped the receipt of a write that is not below the watermark.
func (s *Store) MayBeCompacted(key string, wanted *Receipt) bool {
	q := s.senders.get(wanted.Sender)
	if q == nil || q.keys[key] < numNewestSpared {
		return false
	}
	numLater := 0
	for _, r := range q.receipts[q.countBelow(wanted.Number):] {
		if r.Key.Name == key {
			numLater++
		}
	}
	return numLater >= numNewestSpared
}
