package reports

// Several edits of one person can lose against one removal. If each was based on the one before, the row of the place has
// them all. But Anna may change a card's title on her phone, and its note on her laptop. Neither report then has the other's
// change, and the phone may deliver its edit after she has dismissed the laptop's report.
//
// So an edit that the row of the place would drop gets a separate row. That is named by the edit's value, where the next
// edit of that device finds it by its base, and takes it over. Each edit also leaves a marker, which is a row without a
// report, so that it is not separated when a node finds it again.

import (
	"bytes"
	"strconv"

	"github.com/kvnode/kvnode/kv"
)

// isLossToRemoval is false for nil, and for a report without values.
func (r *Report) isLossToRemoval() bool {
	return r != nil && r.Outcome == kv.OverlapLost && r.Winner.IsRemoved && !r.IsCut
}

// loss identifies the edits that a report of a loss against a removal covers, by the times of that and of the first edit.
type loss struct {
	Removal int64 `cbor:"1,keyasint"`
	Since   int64 `cbor:"2,keyasint"`
}

// loss returns the zero loss for any other report.
func (r *Report) loss() loss {
	if !r.isLossToRemoval() {
		return loss{}
	}
	return loss{Removal: r.Winner.Time, Since: r.Since}
}

// separateUnreadLocked keeps a report that a dismissal does not cover. During a network split, this member has found the
// loss of Anna's phone, and she has dismissed the later one of her laptop at another.
func (s *Store) separateUnreadLocked(r *Row) {
	if r.SeenLoss == (loss{}) {
		return
	}
	kept, _ := s.findLocked(r.Person, r.ID)
	wouldBeDismissed := kept.Report.isLossToRemoval() && !kept.Report.IsSeparate && kept.Order < r.Seen
	if !wouldBeDismissed {
		return
	}
	unread := kept.Report.loss()
	isOtherEditOfSameRemoval := unread.Removal == r.SeenLoss.Removal && unread.Since != r.SeenLoss.Since
	if isOtherEditOfSameRemoval && !kept.Report.isRepetitionOf(r) {
		s.addLocked(kept.separated())
	}
}

// separateLossesLocked prepares for joining a loss against a removal with the row of its place, and returns what to join.
func (s *Store) separateLossesLocked(r Row) Row {
	marker := Row{Person: r.Person, ID: hashOf(r.ID, strconv.FormatInt(r.Order, 10)), Found: r.Found, Order: r.Order, Seen: r.Order}
	_, isKnown := s.findLocked(marker.Person, marker.ID)
	if !isKnown {
		s.addLocked(marker)
		r.Report = s.takeOverLocked(r)
	}
	kept, _ := s.findLocked(r.Person, r.ID)
	switch {
	case r.Order < kept.Order && !isKnown && !r.Report.isRepetitionOf(&kept.Row):
		s.addLocked(r.separated())
	case r.Order > kept.Order && kept.Report.isLossToRemoval() && r.Report.isIndependentOf(kept.Report):
		s.addLocked(kept.separated())
	}
	return r
}

// takeOverLocked returns a row's report, joined with the separate one of the edit before it, which it dismisses.
func (s *Store) takeOverLocked(r Row) *Report {
	earlier, _ := s.findLocked(r.Person, separateID(r.ID, r.Report.Base))
	joined := r.Report.continuing(earlier.Report)
	if joined != r.Report {
		earlier.Seen = earlier.Order
		s.addLocked(earlier.Row)
	}
	return joined
}

func (r Row) separated() Row {
	report := *r.Report
	report.IsSeparate = true
	return Row{Person: r.Person, ID: separateID(r.ID, report.Loser.Value), Found: r.Found, Order: r.Order, Report: &report}
}

func separateID(ofPlace string, value []byte) string { return hashOf(ofPlace, "value", string(value)) }

// isRepetitionOf is for a save that was sent to both sides of a network split, and so has two times.
func (r *Report) isRepetitionOf(row *Row) bool {
	return r.Digest == row.SeenDigest || row.Report != nil && r.Digest == row.Report.Digest
}

// isIndependentOf reports whether two edits have lost against one removal, and this one lacks the earlier one.
func (r *Report) isIndependentOf(earlier *Report) bool {
	hasEarlier := r.Digest == earlier.Digest || r.Since == earlier.Since || bytes.Equal(r.Base, earlier.Loser.Value)
	return r.Winner.Time == earlier.Winner.Time && !hasEarlier
}
