package sim

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// The counters of histories of edits.
const (
	countEditHistory        = "history of edits"
	countExceptionalHistory = "history of edits in which a key may fail"
	countFailedKey          = "key that has failed at the end"
	countEdit               = "edit"
	countEditAcknowledged   = "edit acknowledged"
	countEditDurable        = "edit that must count at the end"
	countEditUnchecked      = "edit that may be absent at the end"
	countEditDecided        = "contested edit that must be at the end as a later write has found it"
	countPutBack            = "deleted document that is put back"
	countEditOfLastValue    = "edit that would have to revive the last value"
	countEditAtHome         = "edit made at the home node"
	countEditRetried        = "edit retried"
	countEditRepeatedLate   = "edit repeated after its acknowledgement"
	countEditRecognized     = "edit recognized by its ID"
	countEditStoredAgain    = "edit stored again"
	countContextReused      = "edit with the context of a write"
	countEditCall           = "call of the three-way handler"
	countEditRead           = "read of a three-way table"
	countMergedRead         = "read of merged edits"
	countUnresolvedRead     = "read of unresolved edits"
	countPassingFailure     = "read of a key that is failed for a passing reason"
	countKeySettled         = "key settled by an operator"
	countLateCollection     = "history of edits whose last records wait for a dead actor"
	countBrokenLink         = "cut of one connection"
)

// exceptions is a set of unusual events. Only those that excusesOf returns allow a key to be failed.
type exceptions uint

const (
	forgottenMember exceptions = 1 << iota
	standaloneNode
	lostWrite
	oneWayLink
	unknownBase
	mergedByHand
	modeSwitch
	unknownMember
	carriedValue
	separateTables
)

func (set exceptions) names() (out []string) {
	for i, name := range []string{
		"forgotten member", "standalone node", "lost write", "one-way link", "write without an ID whose parents had not arrived",
		"conflict ended by hand", "switch of the mode", "member that was cut off before it was known",
		"value that an old write has carried to a separate cluster", "tables that began separately",
	} {
		if set&(1<<i) != 0 {
			out = append(out, name)
		}
	}
	return out
}

func (set exceptions) String() string { return "[" + strings.Join(set.names(), ", ") + "]" }

// exceptionsOf returns the exceptions that have so far occurred for a key.
func (x *editors) exceptionsOf(k *editedKey) exceptions {
	set := x.exceptions | k.exceptions
	if x.w.counts[CountMute] > 0 {
		set |= oneWayLink
	}
	if x.w.counts[CountRebuild] > 0 { // the new cluster has never known the node that returns
		set |= forgottenMember
	}
	return set
}

// excusesOf returns the reasons for which a key may be failed. Each has concerned that very key.
func (x *editors) excusesOf(k *editedKey) exceptions {
	if x.w.isInModel() {
		return 0
	}
	set := k.exceptions & (mergedByHand | unknownBase | modeSwitch | carriedValue)
	if slices.ContainsFunc(k.dots, func(d *trackedDot) bool { return d.isGone() || d.hasLostRecord }) {
		set |= lostWrite
	}
	return set
}

// repairTime is how long a key may stay failed after the members have found each other.
const repairTime = 5 * time.Second

// mayLackEdits reports whether a node cannot have asked all the others for the edits that it lacks.
func (x *editors) mayLackEdits(n *node) bool {
	members := n.members()
	isUnreachable := func(other *node) bool {
		at := slices.IndexFunc(members, func(m kv.Member) bool { return m.Name == other.name })
		if at < 0 {
			return !other.isRemoved
		}
		return !members[at].Connected
	}
	return x.w.now.Sub(x.lastChange) < repairTime || len(x.w.net.cut) > 0 || slices.ContainsFunc(x.w.nodes, isUnreachable)
}

// onEvent follows the events that a node reports.
func (x *editors) onEvent(n *node, e engine.Event) {
	if e.Kind == engine.EventMemberUp || e.Kind == engine.EventMemberDown || e.Kind == engine.EventReady {
		x.lastChange = x.w.now
	}
	switch {
	case e.Kind == engine.EventClosed, e.Kind == engine.EventRetired:
		x.observe(n) // the record of the retirement may be deleted before the next read
	case e.Kind == engine.EventForgotten && !x.w.node(e.Peer).isRemoved:
		x.exceptions, x.forgotten = x.exceptions|forgottenMember, append(x.forgotten, e.Peer)
	case e.Kind == engine.EventMemberDown && n.isUp() && n.driver.Ready() && !n.driver.Knows(e.Peer):
		if peer := x.w.node(e.Peer); peer.isUp() && peer.driver.Ready() {
			x.exceptions |= unknownMember
		}
	}
}

// onReady records that a node has begun to serve. If it has started empty and found no donor, it
// begins a cluster. A second cluster collects its records without the first, and may have got the
// first one's retirements without its data.
func (x *editors) onReady(n *node) {
	self := holder{name: n.name, memory: n.memory}
	if n.isAlone && len(x.served) > 0 && !slices.Contains(x.served, self) {
		n.checkMayBeginCluster()
		x.exceptions |= standaloneNode
		for _, k := range x.keys {
			for _, d := range k.dots {
				d.predatesCluster = true
			}
		}
		x.w.devices.markSeparated(func(*change, attempt) bool { return true })
	}
	// The node may have crashed before it learned of a member, and so cannot know that one is absent.
	isUnknown := func(h holder) bool {
		m := x.w.node(h.name)
		return m != n && !m.isRemoved && m.memory == h.memory && !n.driver.Knows(h.name)
	}
	if n.isAlone && slices.Contains(x.served, self) && slices.ContainsFunc(x.served, isUnknown) {
		x.exceptions |= unknownMember
	}
	x.served = append(x.served, self)
}

// isOneCluster reports whether all the nodes that have served are ready, and know each other.
func (x *editors) isOneCluster() bool {
	for _, h := range x.served {
		n := x.w.node(h.name)
		isUnknown := func(other holder) bool { return other.name != h.name && !n.driver.Knows(other.name) }
		if !n.isUp() || !n.driver.Ready() || slices.ContainsFunc(x.served, isUnknown) {
			return false
		}
	}
	return true
}

// onSetAside records that a standalone node has set its data aside to join a cluster.
func (x *editors) onSetAside(n *node) {
	x.w.devices.markSeparated(func(_ *change, a attempt) bool { return a.by == holder{name: n.name, memory: n.memory} })
	for _, k := range x.keys {
		for _, d := range k.dots {
			if d.at == (holder{name: n.name, memory: n.memory}) {
				x.markLost(k, d, standaloneNode)
				d.isKept, d.isReplayed = true, true
				d.unstamped = "creation by a standalone node"
			}
		}
	}
}

// editHolder is a node that had an edit when it was acknowledged.
type editHolder struct {
	holder

	// isSaved is set if the node need not have it in memory only. Otherwise it is a holder only
	// until it starts from its disk, which reopened counts.
	isSaved  bool
	reopened int
	// mustSurvive is set inside the fault model if the edit must outlast this node's data.
	mustSurvive bool
}

// acknowledged records that a node has acknowledged an edit, and which nodes have it.
func (x *editors) acknowledged(n *node, e *edit) {
	// Deleting an absent key may write nothing, and so may taking back a delete that has written nothing.
	if len(e.attempts) == 0 && !e.isDelete() && !e.wasBack {
		x.w.fail("%s acknowledges %v, which no node has stored", n.name, e)
	}
	if e.holders == nil {
		x.w.counts[countEditAcknowledged]++
	}
	for _, m := range x.w.up() {
		held, hasTable := e.key.held(m)
		if hasTable && slices.ContainsFunc(e.attempts, func(d *trackedDot) bool { return held.Has(d.Dot) }) {
			isSaved := m == n && m.hasReliableDisk() && e.attempts[len(e.attempts)-1].Actor == n.actor
			e.holders = append(e.holders, editHolder{holder{name: m.name, memory: m.memory}, isSaved, m.reopened, x.w.isInModel() && !e.hasOwnLevel})
		}
	}
}

// isBackAt reports whether a node has the document that the write puts back.
func (e *edit) isBackAt(n *node) bool {
	held, _ := e.key.held(n)
	return e.putsBack != nil && slices.ContainsFunc(held.Versions, func(v replica.Version) bool { return bytes.Equal(v.Value, e.putsBack) })
}

// isDurable reports whether an edit was acknowledged, and one of its holders has kept its data.
func (x *editors) isDurable(e *edit) bool {
	return slices.ContainsFunc(e.holders, func(h editHolder) bool {
		n := x.w.node(h.name)
		return h.mustSurvive || n.memory == h.memory && (h.isSaved || n.reopened == h.reopened)
	})
}

// check runs the final checks on a quiescent cluster. With a sound handler, every node must show
// every durable edit exactly once, and a key may be failed only after an exception. One more write
// of each key must then end its conflict, and leave no history behind.
func (x *editors) check() {
	if x.w.err == nil {
		x.repairHandler()
		x.saveOpenForms()
	}
	for _, k := range x.keys {
		if x.w.err == nil {
			x.checkFinal(k)
		}
	}
	x.countExceptions()
	for _, k := range x.keys {
		if x.w.err == nil {
			x.writeLast(k)
		}
	}
	x.w.awaitQuiescence()
	// A node may have fetched the record of a write that then died with its author. That record
	// becomes stable only when the actor is finalized.
	hasHistory := func(n *node) bool { return n.isUp() && n.driver.HistoryBytes() > 0 }
	if len(x.w.snapshots) > 0 && slices.ContainsFunc(x.w.staying(), hasHistory) {
		x.w.counts[countLateCollection]++
		x.w.run(2 * x.w.profile.closeAfter)
		x.w.awaitQuiescence()
	}
	for _, n := range x.w.staying() {
		if x.w.err == nil {
			x.checkNoHistory(n)
		}
	}
}

// repairHandler makes sure that the table exists and is three-way, with a sound handler.
func (x *editors) repairHandler() {
	n := x.w.staying()[0]
	if !x.hasTable(n) || !x.hasSoundHandler(n) {
		x.activate(n, editModule)
		x.w.awaitQuiescence()
	}
}

// readFinal reads a key, and waits while the node fetches records.
func (x *editors) readFinal(n *node, k *editedKey) kv.Entry {
	entry := x.read(n, k)
	for end := x.w.now.Add(quietPeriod); entry.State == kv.Unavailable && x.w.now.Before(end) && x.w.err == nil; {
		x.w.run(250 * time.Millisecond)
		entry = x.read(n, k)
	}
	return entry
}

func (x *editors) checkFinal(k *editedKey) {
	x.noteVanished(k)
	isFailed := false
	for _, n := range x.w.staying() {
		entry := x.readFinal(n, k)
		x.checkEdits(n, k, entry, x.finalCoverage(n, k))
		isExcused := entry.State == kv.Failed && x.excusesOf(k) != 0
		if isFailed = isFailed || isExcused; !isResolved(entry) && !isExcused {
			x.w.fail("%s shows %s as %s at the end (%s), siblings %s, exceptions %v", n.name, k.name, entry.State, entry.Reason, n.siblings(editTable, k.name), x.exceptionsOf(k))
		}
	}
	if isFailed {
		x.w.counts[countFailedKey]++
		cause := x.excusesOf(k).String()
		if k.failedAsSiblings {
			cause += ", and it had failed before the switch"
		}
		x.w.counts[countFailedKey+": "+cause]++
	}
	x.countDurable(k)
}

// countDurable counts a key's durable edits by what the final check has required of them.
func (x *editors) countDurable(k *editedKey) {
	coverage := x.finalCoverage(x.w.staying()[0], k)
	for _, e := range k.edits {
		switch {
		case !x.isDurable(e):
		case e.isDecidedIn(coverage):
			x.w.counts[countEditDurable]++
			x.w.counts[countEditDecided]++
		case e.isUnchecked:
			x.w.counts[countEditUnchecked]++
			x.w.counts[countEditUnchecked+": switch of the mode, or loss of all data"]++
		case e.isUncheckedIn(coverage):
			x.w.counts[countEditUnchecked]++
		default:
			x.w.counts[countEditDurable]++
		}
	}
}

// noteVanished marks the versions as lost that a quiescent cluster has never heard of.
func (x *editors) noteVanished(k *editedKey) {
	n := x.w.staying()[0]
	x.observe(n)
	held, _ := k.held(n)
	for _, d := range k.dots {
		if !d.isOver && !held.Has(d.Dot) {
			x.markLost(k, d, lostWrite)
		}
		d.isKept = d.isReplayed || held.Has(held.Renamed(d.Dot))
		d.hasLostRecord = x.isOnlyCovered(k, d, held)
	}
}

// finalCoverage is coverage, in which every durable put counts as covered.
func (x *editors) finalCoverage(n *node, k *editedKey) []presence {
	coverage := x.coverage(n, k)
	for _, e := range k.edits {
		if x.isDurable(e) && !e.isDelete() {
			coverage[e.index] = present
		}
	}
	return coverage
}

func (x *editors) countExceptions() {
	var all exceptions
	for _, k := range x.keys {
		all |= x.excusesOf(k)
	}
	if x.w.counts[countEditHistory]++; all != 0 {
		x.w.counts[countExceptionalHistory]++
	}
	for _, name := range all.names() {
		x.w.counts[countExceptionalHistory+": "+name]++
	}
}

// writeLast edits a key once more, at any node, and so replaces all its siblings.
func (x *editors) writeLast(k *editedKey) {
	n := pick(x.w, x.w.staying())
	entry := x.readFinal(n, k)
	x.mergesByHand = true
	b, _ := x.basisOf(n, k, entry)
	r := &request{edit: x.newEdit(b, false), options: []kv.WriteOption{kv.WithContext(b.context)}, isConditional: x.table.Order == kv.HomeOrder}
	x.send(r, n)
	if x.w.run(time.Second); len(r.attempts) == 0 {
		x.w.fail("%s does not store the last %v", n.name, r.edit)
	}
}

// checkNoHistory checks that a node has one version of each key, and no records.
func (x *editors) checkNoHistory(n *node) {
	for _, k := range x.keys {
		if entry := x.read(n, k); entry.State != kv.Single {
			x.w.fail("%s shows %s as %s after the last write, siblings %s", n.name, k.name, entry.State, n.siblings(editTable, k.name))
		}
	}
	if left := n.driver.HistoryBytes(); left > 0 {
		x.w.fail("%s keeps %d bytes of history, although all members have the only version of each key", n.name, left)
	}
}
