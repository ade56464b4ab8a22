package sim

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// Deletes that can lose.
//
// A concurrent edit wins against a hidden delete, against an expiry, and under json-merge against any delete. It brings
// back what its own client had read. So an edit that such a delete has seen is "contested": a read that covers the delete
// may contain the edit or not. Every other read must still contain it.
//
// That ends with a "deciding" write: an edit or a settlement that has read all the writes that any node has stored.
// Reads that cover it must agree with it about the edit, so what was deleted stays deleted, and what has come back stays too. The
// decision is void if a node that lacks that write stores another version. It is also void once the key has been deleted
// again, and a value has been written that disagrees with it, since that value may win against the delete.
// In a table with the option History, that is the value which the delete has read, and not that of an old form.
//
// The same goes for an edit that has met a write in the mode "siblings", until it meets another.
//
// Clients also take their deletes back. Whatever a visible delete meets, no read may contain an edit twice (mostTimes).

// decision is the outcome for a contested edit. It is zero if there is none.
type decision struct {
	// by is the deciding write, which contains the edit this many times, or the write after the deciding settlement.
	by    *edit
	times int8
	// isDeleted is set if that write or a later one deletes the key, and isDisputed if a later value has other times.
	isDeleted, isDisputed bool
}

// mayLose reports whether a write is a delete against which a concurrent edit would win.
func (x *editors) mayLose(e *edit) bool {
	return e.isDelete() && (!x.subtractsDeletes(e.key.name) || e.key.mayExpire) // a tombstone expires with its siblings
}

// isContestedIn reports whether a read may cover a write that contests the edit.
func (e *edit) isContestedIn(coverage []presence) bool {
	// A key takes its expiry time from any sibling, also from one that a later read does not cover.
	return slices.ContainsFunc(e.contestedBy, func(by *edit) bool { return by.expires || coverage[by.index] != absent })
}

// isDecidedIn reports whether a read must agree with the decision about a contested edit.
func (e *edit) isDecidedIn(coverage []presence) bool {
	by := e.decision.by
	isInDoubt := e.isUnchecked || len(e.contestedBy) > 0
	return isInDoubt && by != nil && coverage[by.index] == present
}

// isUncheckedIn reports whether a read may contain the edit or not, although it covers it.
func (e *edit) isUncheckedIn(coverage []presence) bool {
	return (e.isUnchecked || e.isContestedIn(coverage)) && !e.isDecidedIn(coverage)
}

// decide is called when a node has stored a write. It makes or voids the decisions about the key's edits.
func (x *editors) decide(n *node, w *edit) {
	k := w.key
	if !x.needsDecisions(k) {
		return
	}
	held, _ := k.held(n)
	k.track(n, held)
	k.voidDecisionsLackingAt(n, held)
	deciding := w.decidingVersion(n, held)
	if w.isUnrecorded || !x.isThreeWay(n) {
		deciding = nil
	}
	if deciding != nil && deciding.Dot != w.attempts[0].Dot { // the settlement precedes the write
		x.decideBy(w, deciding)
		deciding = nil
	}
	disputes := x.disputesOf(n, w)
	for _, e := range k.edits {
		if !x.keepsDecision(e, w, disputes(e)) {
			e.decision = decision{}
		}
	}
	if deciding != nil {
		x.decideBy(w, deciding)
	}
}

func (x *editors) keepsLastValues() bool { return x.table.History != "" }

// disputesOf returns a function that reports whether a deleted key may get a value from a write that disagrees with the
// decision about an edit. n has stored the write.
func (x *editors) disputesOf(n *node, w *edit) func(*edit) bool {
	source, isDisputed := w.written, false
	switch {
	case !x.keepsLastValues(), w.value == nil:
	case w.isMergedByHand, w.key.mayExpire, !n.hasWholeHistory():
		source, isDisputed = nil, true
	case w.isDelete():
		source = w.value
	default:
		// An edit that revives the key applies to its last value, however old its own is.
		x.w.counts[countEditOfLastValue]++
		source = nil
	}
	d := decodeDocument(source)
	return func(e *edit) bool {
		return isDisputed || source != nil && d.contribution(e.index).times != e.decision.times
	}
}

// hasWholeHistory reports whether a node has run since the start. Simulated nodes do not copy the entries that they have missed.
func (n *node) hasWholeHistory() bool {
	return n.generation == 1 && n.bootedAt.Sub(n.w.begin) < time.Second && !slices.Contains(n.w.editors.forgotten, n.name)
}

// decideBy takes the decisions from the version of a write, or from the settlement just before it.
func (x *editors) decideBy(w *edit, v *replica.Version) {
	k, d := w.key, decodeDocument(v.Value)
	if v.Deleted && x.keepsLastValues() {
		if v.Dot != w.attempts[0].Dot || w.value == nil || w.isMergedByHand { // its last value is that of an earlier delete
			return
		}
		d = decodeDocument(w.value)
	}
	isLater := func(a *trackedDot) bool { return a.Actor == v.Dot.Actor && a.Counter > v.Dot.Counter }
	for _, e := range k.edits {
		// An older decision has reached more nodes, and so is less likely to become void.
		isFirm := e.decision.by != nil && !e.decision.isDeleted
		isRead := len(e.attempts) > 0 && !slices.ContainsFunc(e.attempts, isLater)
		if isRead && !isFirm {
			e.decision = decision{by: w, times: d.contribution(e.index).times, isDeleted: v.Deleted}
		}
	}
}

func (x *editors) needsDecisions(k *editedKey) bool { return k.name == deletedKey || x.switches }

// keepsDecision updates the decision about an edit after a write, and reports whether it still holds.
func (x *editors) keepsDecision(e, w *edit, disputes bool) bool {
	d := &e.decision
	d.isDeleted = d.isDeleted || w.isDelete() || w.expires
	d.isDisputed = d.isDisputed || disputes
	isRepeated := w == e || w == d.by && len(w.attempts) > 1
	maySubtract := d.times != 0 && x.subtractsDeletes(e.key.name)
	mayDiffer := d.isDeleted && (d.isDisputed || maySubtract)
	isOverruled := w.isMergedByHand && disputes // the person has taken it from an old form's sibling
	return !isRepeated && !mayDiffer && !isOverruled
}

// problemWithDecided describes how a merged value disagrees with the decision about an edit, or returns "".
func (e *edit) problemWithDecided(part contribution, coverage []presence, exists bool) string {
	d := e.decision
	isDeletedAgain := d.isDeleted && !exists
	if part.times == d.times || isDeletedAgain || !e.isDecidedIn(coverage) {
		return ""
	}
	return fmt.Sprintf("contains %v %d times, but %v, which had read all writes, %d times", e, part.times, d.by, d.times)
}

// decidingVersion is called when a node has stored a write. It returns that, or the settlement that the node has made for
// it, if this has replaced all that any node has stored, and does not expire. Otherwise it returns nil.
func (e *edit) decidingVersion(n *node, held engine.Held) *replica.Version {
	isLacking := func(d *trackedDot) bool { return !d.isGone() && d.presenceAt(n, held) != present }
	expires := func(v replica.Version) bool { return !v.Ends.IsNever() }
	last := e.key.dots[len(e.key.dots)-1] // track finds a settlement only after the write
	isSettled := last.edit == nil && last.Actor == n.actor
	switch versions := held.Versions; {
	case len(e.attempts) > 1, len(versions) > 2, slices.ContainsFunc(versions, expires), slices.ContainsFunc(e.key.dots, isLacking):
	case len(versions) == 1 && bytes.Equal(versions[0].Value, e.written):
		return &versions[0]
	case len(versions) == 2 && isSettled && versions[0].Dot == last.Dot:
		return &versions[0]
	}
	return nil
}

// isGone reports whether no node can get the version under this dot. If it returns under another, that is a new version.
func (d *trackedDot) isGone() bool { return d.isLost && !d.isKept }

// voidDecisionsLackingAt is called when a node has made a version.
func (k *editedKey) voidDecisionsLackingAt(n *node, held engine.Held) {
	for _, e := range k.edits {
		if by := e.decision.by; by != nil && by.attempts[0].presenceAt(n, held) != present {
			e.decision = decision{}
		}
	}
}

// noteSettlements is called before each step of a node. It finds the versions that the node has made by itself.
func (x *editors) noteSettlements(n *node) {
	fingerprint := n.driver.Mark(editTable, deletedKey) // the keys share a partition
	if fingerprint == x.fingerprints[n] {
		return
	}
	x.fingerprints[n] = fingerprint
	for _, k := range x.keys {
		if !x.needsDecisions(k) {
			continue
		}
		if held, hasTable := k.held(n); hasTable {
			k.track(n, held)
		}
	}
}

// mayPutBack draws whether the client of a delete, which may be nil, takes that back by saving what it has deleted.
func (x *editors) mayPutBack(deletion *edit) bool {
	if deletion == nil || !deletion.isDelete() || deletion.value == nil || deletion.isMergedByHand {
		return false
	}
	// Nodes in the mode "siblings" take that for a creation.
	marksRestores := !x.switches
	return marksRestores && deletion.key.name == deletedKey && !x.subtractsDeletes(deletedKey) && x.w.chance(0.5)
}
