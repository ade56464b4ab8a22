package sim

import (
	"log/slog"
	"slices"

	"github.com/kvnode/kvnode/engine"
)

// Counts records how often things happened, by the names below and by the kinds of events that
// nodes report (engine.EventKind).
type Counts map[string]int

// Add adds the counts of another history.
func (c Counts) Add(other Counts) {
	for what, n := range other {
		c[what] += n
	}
}

// The names of the counters. The values appear in the output of `kvnode torture` and must not
// change.
const (
	CountWrite           = "write"
	CountNoWrite         = "write without effect"
	CountAcked           = "acknowledged"
	CountAckedEqual      = "acknowledged what was there"
	CountNotAcked        = "not acknowledged"
	CountFrame           = "frame"
	CountFrameLost       = "frame lost"
	CountFrameTwice      = "frame doubled"
	CountOverflow        = "frame lost by a slow node"
	CountGarbage         = "garbage frame"
	CountCut             = "cut"
	CountMute            = "cut in one direction"
	CountCrash           = "crash"
	CountPause           = "pause"
	CountJoin            = "join"
	CountOrderly         = "restart by an operator"
	CountTrapRestart     = "restart for a trap"
	CountExit            = "end of a process for a trap"
	CountUpgrade         = "node replaced by one of a later release"
	CountSlow            = "slow node"
	CountSaved           = "batch written"
	CountPowerCut        = "all nodes crash at once"
	CountReopened        = "start from a disc"
	CountEmptied         = "disc set aside"
	CountUnnamed         = "write whose token does not name what stands"
	CountBeyond          = "history not checked to its end"
	CountDiskFull        = "disc full"
	CountDiskReplaced    = "disc written anew"
	CountAckedFull       = "acknowledged while a disc is full"
	CountLost            = "told of a loss"
	CountSetClock        = "clock set"
	CountMergerRun       = "handler run by the merger"
	CountShadowRun       = "handler run by the merger as a shadow"
	CountAbsence         = "absence"
	CountForget          = "forget"
	CountReturn          = "return of a forgotten member"
	CountRetire          = "member gone for good"
	CountFull            = "full repair"
	CountFullRemoved     = "key removed by a full repair"
	CountDelta           = "repair from the log"
	CountAborted         = "repair broken off"
	CountDropInRepair    = "table dropped during a repair"
	CountMergerChange    = "conflict judged by another merger"
	CountCollected       = "return to nodes that have collected meanwhile"
	CountMatch           = "match"
	CountWatch           = "watch"
	CountChange          = "change seen by a watcher"
	CountMove            = "watcher that moves"
	CountReset           = "watcher that is given all"
	CountRollBack        = "way back to an older handler"
	CountStepBack        = "way back to the handler before"
	CountRemove          = "module removed"
	CountDisable         = "handler disabled by an operator"
	CountModuleLost      = "handler that nobody has any more"
	CountTwin            = "second node of a name"
	CountTwinRefused     = "second node of a name refused"
	CountPurged          = "write dropped by a node that was away when its incarnation was closed"
	CountReissued        = "mutation made again"
	CountStandalone      = "node without memory that knows nobody"
	CountStandaloneFound = "node that was found after it had served alone"
	CountStandaloneWrite = "write that a node was given alone and brought along"
	CountRebuild         = "cluster rebuilt, and an old node returns"
	CountMoved           = "table that outlives a drop which did not know it"
	CountReaped          = "deletes ended"
	CountBoth            = "delete seen beside a value"
	CountBehind          = "conditional write at a node that lacks what was read"

	CountAtHome     = "decided at the home for another node"
	CountUnanswered = "applied at the home and not acknowledged"
	CountUpdate     = "update or count"
	CountTwoHomes   = "update that another home has granted too"
	CountExpired    = "key seen to have ended"

	CountCommand             = "command that wrote"
	CountCommandWithoutWrite = "command that kept, refused or trapped"
	CountCallOnSiblings      = "command on unresolved siblings"
	CountQuery               = "query"

	CountBase          = "siblings with their base"
	CountBaseForgotten = "siblings whose base is forgotten"
	CountBaseLacking   = "siblings whose base is elsewhere"
	CountBaseUnknown   = "siblings of which nobody knows whether they have a base"

	CountNew           = "siblings that are new on every side"
	CountLateBase      = "siblings whose base a late writer has read"
	CountOriginUnknown = "siblings whose only base is not known"
)

// countRepairs counts the outcomes of the transfers that a step has ended. before lists those that
// were in progress before it.
func (n *node) countRepairs(before []uint64, in []engine.Input) {
	done := 0
	for _, e := range n.raised {
		if e.Kind != engine.EventRepaired {
			continue
		}
		done++
		if isFull(e) {
			n.w.counts[CountFull]++
		} else {
			n.w.counts[CountDelta]++
		}
	}
	now := n.driver.Transfers()
	ended := len(slices.DeleteFunc(before, func(id uint64) bool { return slices.Contains(now, id) }))
	if ended > done && !slices.ContainsFunc(in, isChunk) { // a chunk may also say that there is nothing to transfer
		n.w.counts[CountAborted] += ended - done
	}
}

func isFull(e engine.Event) bool {
	return slices.ContainsFunc(e.Attrs, func(a slog.Attr) bool { return a.Equal(slog.Bool("full", true)) })
}

func isChunk(in engine.Input) bool {
	f, ok := in.(engine.Arrived)
	return ok && engine.FrameName(f.Payload) == "chunk"
}

// countRemoved counts a key that was removed at the end of a full transfer.
func (n *node) countRemoved(at tableKey, held engine.Held) {
	was := n.shown[at]
	n.shown[at] = len(held.Versions) > 0
	fully := func(e engine.Event) bool { return e.Kind == engine.EventRepaired && e.Table == at.table && isFull(e) }
	if was && !n.shown[at] && slices.ContainsFunc(n.raised, fully) {
		n.w.counts[CountFullRemoved]++
	}
}

// countDrop counts a drop of a table during a transfer.
func (w *world) countDrop() {
	if slices.ContainsFunc(w.up(), func(n *node) bool { return len(n.driver.Transfers()) > 0 }) {
		w.counts[CountDropInRepair]++
	}
}

// countCollected counts a forgotten node's return that will need a full repair: some peer has
// writes that the node lacks, but has already emptied its dot log.
func (n *node) countCollected() {
	for _, m := range n.w.up() {
		if m == n || m.driver.Unstable() > 0 {
			continue
		}
		for id, known := range m.known {
			if !isLocal(id.table) && !n.known[id].Covers(known) {
				n.w.counts[CountCollected]++
				return
			}
		}
	}
}
