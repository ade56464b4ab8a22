package engine

import "sync/atomic"

// Stats counts what a node has done since its first incarnation in this process, and what it holds now.
type Stats struct {
	// Tables are all open tables, by name.
	Tables []TableInfo
	// Quarantines is the number of conflicts that must not be judged again by the handler that trapped on them.
	Quarantines int
	// Runs adds up what came of the runs of all modules.
	Runs RunStats
	// ShadowEqual and ShadowDifferent count the conflicts that this node has compared, by whether they would end differently under the shadow.
	ShadowEqual     uint64
	ShadowDifferent uint64
	// Watchers are open now; WatchersOverloaded have ended because they did not keep up.
	Watchers           int
	WatchersOverloaded uint64
	// Unconfirmed is, of the member that owes most, the number of bytes that were sent to it and are not confirmed. Behind counts the members that
	// do not keep up and take by repair what they miss.
	Unconfirmed int
	Behind      int
	// Waiting is the number of bytes that were written here and wait to be sent. Refused counts the writes that found no room there.
	Waiting int
	Refused uint64
	// LateBytes is about what the overwritten values take that are remembered for writes which come late.
	LateBytes int64
	// RepairsByLog and RepairsByFull count the partitions that this node has brought up to date by a transfer, RepairBytes the encoded bytes that it
	// took by transfers.
	RepairsByLog  uint64
	RepairsByFull uint64
	RepairBytes   uint64
}

// counters are the counts that the step keeps for Stats.
type counters struct {
	unconfirmed, behind     atomic.Int64
	lateBytes               atomic.Int64
	byLog, byFull, repaired atomic.Uint64
	// shadowEqual and shadowDifferent count the conflicts on which this node ran a shadow.
	shadowEqual, shadowDifferent atomic.Uint64
}

// Stats counts. It never blocks for long, and answers also while the node is not ready. Safe for concurrent use.
func (e *Engine) Stats() Stats {
	s := e.core.store
	waiting, refused := s.backlog.counts()
	out := Stats{
		Watchers: int(s.watches.open.Load()), WatchersOverloaded: s.watches.overloaded.Load(),
		Unconfirmed: int(s.counters.unconfirmed.Load()), Behind: int(s.counters.behind.Load()),
		Waiting: waiting, Refused: refused, Runs: s.runs.all(), LateBytes: s.counters.lateBytes.Load(),
		ShadowEqual: s.counters.shadowEqual.Load(), ShadowDifferent: s.counters.shadowDifferent.Load(),
		RepairsByLog: s.counters.byLog.Load(), RepairsByFull: s.counters.byFull.Load(), RepairBytes: s.counters.repaired.Load(),
	}
	for _, t := range s.sortedTables() {
		out.Tables = append(out.Tables, e.core.info(t))
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	out.Quarantines = len(s.facts.Quarantines)
	return out
}

// countWindows notes how far the members are behind what was sent to them.
func (o *outgoing) countWindows() {
	most, behind := 0, 0
	for _, p := range o.members.sorted {
		most = max(most, p.window.bytes)
		if p.window.behind {
			behind++
		}
	}
	o.store.counters.unconfirmed.Store(int64(most))
	o.store.counters.behind.Store(int64(behind))
}

// countRepair notes a completed transfer.
func (r *repairs) countRepair(full bool) {
	if full {
		r.store.counters.byFull.Add(1)
		return
	}
	r.store.counters.byLog.Add(1)
}
