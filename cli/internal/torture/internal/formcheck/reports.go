package formcheck

// What the people of the boards are told. The cluster has no users, so each device is a person, and a node's clients are nobody.
//
// A change that nobody has knowingly replaced, and that the result lacks, must be reported to its person. Only her own
// later change of the same place can take the place of that report. Each report must be of a change that she has made,
// and no change may be reported twice at one place, although she dismisses all that she is shown. The removal of a card
// is another loss than that of its move, since it also takes her votes and dates.

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// maxClockError is how much earlier than its save the time of an edit can be.
const maxClockError = 350 * time.Millisecond

// told is a report that a person has been shown.
type told struct {
	kv.OverlapReport

	person string
	// isOfDue is set if the place is the card's due date, and not the card.
	isOfDue bool
	// own is the person's last change of the card at the time that the report gives. It may be nil.
	own *cardChange
}

func (t told) String() string {
	side := func(s kv.OverlapSide) string {
		return fmt.Sprintf("%s %s%s", s.Time.UTC().Format("15:04:05.000"), s.Value, s.MovedTo)
	}
	return fmt.Sprintf("%s is told: %s at %s; loser %s; winner %s", t.person, t.Outcome, t.Place, side(t.Loser), side(t.Winner))
}

// Tell notes that a person is shown a report, which she then dismisses. It returns the violations in that.
func (b *Boards) Tell(person string, r kv.OverlapReport) (violations []string) {
	if !b.Has(r.Key) {
		return nil
	}
	var place []json.RawMessage
	var element card
	isInCard := json.Unmarshal(r.Place, &place) == nil && len(place) > 1 && json.Unmarshal(place[1], &element) == nil
	h, t := b.cards[r.Key][element.ID], told{OverlapReport: r, person: person, isOfDue: len(place) == 3 && string(place[2]) == `"due"`}
	if !isInCard || h == nil || len(place) > 2 && !t.isOfDue {
		return []string{fmt.Sprintf("%s/%s: no changes overlap there: %s", Table, r.Key, t)}
	}
	own := r.Winner
	if r.Outcome == kv.OverlapLost {
		own = r.Loser
	}
	for _, c := range h.changes {
		if c.Person == person && c.Time.Before(own.Time.Add(maxClockError)) {
			t.own = c
		}
	}
	finding := h.faultOf(t, own)
	h.told = append(h.told, t)
	if finding == "" {
		return nil
	}
	return []string{h.violation(r.Key, element.ID, finding+": "+t.String())}
}

// faultOf returns what is wrong with a new report, or "". own is its person's side.
func (h *cardHistory) faultOf(t told, own kv.OverlapSide) string {
	isRepetition := func(earlier told) bool {
		isSamePlace := earlier.person == t.person && earlier.isOfDue == t.isOfDue && earlier.Winner.Removed == t.Winner.Removed
		return isSamePlace && earlier.Outcome == t.Outcome && earlier.own == t.own
	}
	isOwnChange := func(c *cardChange) bool { return c.Person == t.person && c.isSide(own, t.isOfDue) }
	switch {
	case t.own == nil || !slices.ContainsFunc(h.changes, isOwnChange):
		return "the person has not made that change"
	case t.Outcome == kv.OverlapMerged || t.Loser.Removed:
		return "the rules cannot give that outcome"
	case t.Winner.Removed && !h.isRemoved():
		return "nobody has removed the card"
	case t.Winner.Removed && t.Outcome == kv.OverlapLost && h.haveRemoversSeen(t.person):
		return "whoever has removed the card had seen the person's changes"
	case slices.ContainsFunc(h.told, isRepetition):
		return "that is the second time"
	}
	return ""
}

// isSide reports whether a side of a report can be that of this change.
func (c *cardChange) isSide(s kv.OverlapSide, isOfDue bool) bool {
	switch {
	case isOfDue:
		return c.kind == setsDue && string(s.Value) == `"`+c.after.Due+`"`
	case s.Removed:
		return c.kind == removesCard
	}
	return c.kind != removesCard && c.kind != addsCard
}

// haveRemoversSeen reports whether it is certain that all who have removed the card had seen all of a person's changes.
// Only votes leave a trace of that.
func (h *cardHistory) haveRemoversSeen(person string) bool {
	return !slices.ContainsFunc(h.changes, func(c *cardChange) bool {
		mayBeUnseen := c.kind == setsDue || c.kind == movesCard ||
			c.kind == addsVote && slices.ContainsFunc(h.ofKind(removesCard), func(r *cardChange) bool { return r.seen.Votes&c.vote() == 0 })
		return c.Person == person && mayBeUnseen
	})
}

// untold returns the lost changes whose people have had no report. result is nil if the card is removed.
func (h *cardHistory) untold(result *cardChange) (f findings) {
	for i, c := range h.changes {
		if c.Person != "" && h.isLost(i, result) && !slices.ContainsFunc(h.told, func(t told) bool { return t.covers(c) }) {
			f.add("this change is lost, and its person is not told: %s", c)
		}
	}
	return f
}

// covers reports whether a report tells of the loss of a change. One of a card also has its person's earlier changes.
func (t told) covers(c *cardChange) bool {
	if t.person != c.Person || t.Outcome != kv.OverlapLost || t.own == nil {
		return false
	}
	if t.isOfDue {
		return c.isSide(t.Loser, true)
	}
	return !t.own.Time.Before(c.Time) && (t.Winner.Removed || c.kind == movesCard)
}

// isLost reports whether the result certainly lacks the change with an index, although nobody has chosen that.
func (h *cardHistory) isLost(index int, result *cardChange) bool {
	c, later := h.changes[index], h.changes[index+1:]
	isReplaced := slices.ContainsFunc(later, func(l *cardChange) bool {
		isOfSamePlace := l.kind == removesCard || l.kind == c.kind && c.kind != addsVote
		return isOfSamePlace && (l.Person == c.Person || l.mayHaveSeen(c))
	})
	switch {
	case isReplaced, c.kind == addsCard, c.kind == removesCard:
		return false
	case c.cancelsSave:
		// Anna moves a card offline, and puts it back at once. Her device sends neither save, so she has nothing to lose.
		return false
	case h.isRemovedAsMoved(index):
		// Ben removes a card from "done" offline. Carl moves it away, and Anna moves it back. Ben has removed it where she
		// wanted it, so the merge has nothing to choose.
		return false
	case result == nil:
		// Anna has removed the card in one form, and changes it in another. Her device may combine the two.
		return !slices.ContainsFunc(h.ofKind(removesCard), func(r *cardChange) bool { return r.Person == c.Person })
	}
	return c.kind == setsDue && result.seen.Due != c.after.Due || c.kind == movesCard && result.from != c.to
}

// isRemovedAsMoved reports whether the change with an index is a move to the lane in which a remover has seen the card, and
// no later move leads elsewhere. Only a lane can come back like that, since each due date and each vote is unique.
func (h *cardHistory) isRemovedAsMoved(index int) bool {
	c := h.changes[index]
	hasSeenLane := func(removal *cardChange) bool { return removal.from == c.to }
	leadsElsewhere := func(later *cardChange) bool { return later.kind == movesCard && later.to != c.to }
	return c.kind == movesCard && slices.ContainsFunc(h.ofKind(removesCard), hasSeenLane) &&
		!slices.ContainsFunc(h.changes[index+1:], leadsElsewhere)
}

// mayHaveSeen reports whether the form of a change has shown what an earlier one has made.
func (c *cardChange) mayHaveSeen(earlier *cardChange) bool {
	switch earlier.kind {
	case addsVote:
		return c.seen.Votes&earlier.vote() != 0
	case setsDue:
		return c.seen.Due == earlier.after.Due
	case addsCard, removesCard, movesCard:
	}
	return c.from == earlier.to
}

// Counts returns the figures for a report.
func (b *Boards) Counts() map[string]int {
	counts := map[string]int{"saves of boards": b.numSaves}
	for _, cards := range b.cards {
		for _, h := range cards {
			for _, t := range h.told {
				counts[t.describeKind()]++
			}
		}
	}
	return counts
}

func (t told) describeKind() string {
	switch {
	case t.Outcome != kv.OverlapLost:
		return "reports to winners"
	case t.isOfDue:
		return "reports of lost fields"
	case t.Winner.Removed:
		return "reports of changes in removed cards"
	}
	return "reports of lost moves"
}
