package engine

import (
	"fmt"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

// Three-way tables.
//
// In a three-way table each write records what its client had read, and a read of siblings replays
// the edits. Package merge describes the records, the plans and their collection. The engine adds
// whatever needs a handler, the network or time:
//
//   - The mode is part of the table's handler record (edit_mode.go).
//   - A context token says which versions and which value were read (edit_token.go). Merged values
//     are kept for a while, since no version has them (edit_bases.go).
//   - A replica refuses a write that it cannot record yet, and says why. The writer removes the
//     obstacle without holding a lock, and tries again (write_prepare.go).
//   - A write that is repeated counts once (edit_repeat.go), and a save can be of any age (edit_save.go).
//   - A version gets field stamps, and a role if it takes a delete back (edit_notes.go).
//   - A node applies an edit only after its parents (write_parked.go).
//   - Readers and the merger run the plan (edit_plan.go, edit_read.go). A missing record or base is
//     fetched from the members (edit_fetch.go).
//   - The members agree on who is absent, which decides what can be collected (edit_collect.go).
//   - Members that return after being forgotten (edit_forgotten.go), after running alone (edit_copy.go) or from
//     another cluster (edit_meeting.go) are merged too, if need be by a fallback plan (edit_read.go).
//   - A Redis table can be three-way too, and converts its values for the handler (redis_whole.go).

var errWrongBase = reword.As("bad context: the base is not the value that was read with the context: "+
	"send that value unchanged, or read the key again", kv.ErrBadContext)

// parentsOfWrite returns the versions that the client of a write has read, as far as its context says.
func parentsOfWrite(w *replica.Write) []clock.Dot {
	switch {
	case w.Edit != nil && w.Edit.Read != merge.NoRead:
		return w.Edit.Parents
	case w.Read != nil:
		return w.Read.Dots()
	}
	return nil
}

// editOf returns the write's edit, which it adds if there is none.
func editOf(w *replica.Write) *merge.Edit {
	if w.Edit == nil {
		w.Edit = &merge.Edit{}
	}
	return w.Edit
}

// useRead completes a write from the token of its client's read, and from the base that the client
// has sent, if any. A condition needs neither, unless its token is partial.
func (e *Engine) useRead(t *table, w *replica.Write, seen *replica.Precondition, sent *[]byte) error {
	read := seen.Edit
	isPartial := read != nil && read.Read == merge.PartialRead
	needsRead := w.If == nil || isPartial
	if read != nil && needsRead {
		read.Attempt, w.Edit = editOf(w).Attempt, read
	}
	if len(w.If) == 1 {
		// The condition of a restore holds only at this node. An edit may have revived the key elsewhere.
		useHashOfRead(t, w, &w.If[0])
	}
	if hasOtherMode := isPartial && !t.isThreeWay(); hasOtherMode && e.shared.awaitsParent(t, w) {
		// The client has read one sibling at a node that has just made the table three-way. Here its write would
		// contain that sibling's edit without replacing it.
		return fmt.Errorf("%w: the version that was read has not reached this node: try again", kv.ErrNotReady)
	}
	if w.If != nil || !t.isThreeWay() {
		return nil
	}
	e.shared.useReadInfo(t, w, seen)
	e.shared.noteIfValueLost(t, w, seen)
	hasMergedItself := read != nil && read.Base.Kind == merge.Unknown
	hasTokenOfFirstLevel := read == nil && w.Read == nil
	if hasMergedItself || hasTokenOfFirstLevel {
		// Nobody has the value that this client has read. If its write became a sibling, the key would fail.
		editOf(w).MustMerge = true
	}
	return e.useSentBase(t, w, seen, sent)
}

// useSentBase gives a write the base that its client has sent, unless this node has that value itself.
func (e *Engine) useSentBase(t *table, w *replica.Write, seen *replica.Precondition, sent *[]byte) error {
	read := seen.Edit
	hasReadMerged := read != nil && read.IsMerged
	needsNoBase := read != nil && read.Base.Kind != merge.Missing
	switch {
	case hasReadMerged && e.shared.store.mergedValues.fill(t.partition(w.Key), read):
		// This node still has the merged value that the client has read.
	case sent == nil, needsNoBase:
	case hasReadMerged && mergedID(t, w.Key, *sent) != read.MergedID:
		// The token has a hash of what was read. With any other base, the handler would see changes that nobody made.
		return errWrongBase
	case seen.Info.Contradicts(*sent):
		// A client may have encoded the value again. That does no harm while this node has the original.
		parents := parentsOfWrite(w)
		if len(parents) != 1 || t.partition(w.Key).ValueOf(w.Key, parents[0]) == nil || t.followsRebase(w) {
			return errWrongBase
		}
	default:
		edit := editOf(w)
		edit.Base, edit.IsBaseBorrowed = merge.Value{Bytes: *sent}, true
		edit.MatchesHash = hasReadMerged || seen.Info.Hash != 0
		return checkValue(w.Key, *sent)
	}
	return nil
}

// editTime converts the time at which a device says that it made a write. One that is in the future, or
// unknown, becomes the cluster's present time.
func (sh *sharedState) editTime(claimed time.Time) replica.Instant {
	now := sh.time()
	if claimed.IsZero() || claimed.After(timeOf(now)) {
		return now
	}
	return replica.InstantOf(claimed.UnixMilli())
}
