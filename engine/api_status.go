package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// Ready says whether the node has caught up with its peers and serves.
func (e *Engine) Ready() bool { return e.core.published.Load().ready }

// ReadyPeer names a ready member's HTTP address, for requests that come before this node is ready.
func (e *Engine) ReadyPeer() (string, bool) {
	for _, p := range e.core.published.Load().peers {
		if p.ready && !p.leaving && p.http != "" {
			return p.http, true
		}
	}
	return "", false
}

// Members lists the known and the connected members, this one included, by name.
func (e *Engine) Members(context.Context) ([]Member, error) {
	cfg := e.core.cfg
	v := e.core.published.Load()
	out := []Member{{
		Name: cfg.Name, Incarnation: cfg.Actor, HTTP: cfg.HTTP, Route: cfg.Route, Self: true, Connected: true, Ready: v.ready,
		Restarts: cfg.Restarts, Uptime: e.uptime().Round(time.Second).String(), Release: cfg.Release, Disc: v.hasDisk,
		DiskFull: v.diskState&diskLow != 0,
	}}
	for _, p := range v.peers {
		out = append(out, Member{
			Name: p.name, Incarnation: p.actor, HTTP: p.http, Route: p.route, Connected: true, Ready: p.ready, Restarts: p.restarts,
			Uptime: cfg.Now().Sub(p.since).Round(time.Second).String(), Release: p.release, Disc: p.disk, DiskFull: p.diskState&diskLow != 0,
		})
	}
	for _, m := range v.known {
		if !slices.ContainsFunc(out, func(o Member) bool { return o.Name == m.Name }) {
			out = append(out, Member{Name: m.Name, Incarnation: m.Actor, HTTP: m.HTTP, Route: m.Route, Release: v.releases[m.Name], Disc: v.hasDiskByActor[m.Actor]})
		}
	}
	slices.SortFunc(out, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return out, nil
}

func (e *Engine) uptime() time.Duration {
	return e.core.cfg.Now().Sub(e.opened)
}

// Status describes this node.
func (e *Engine) Status(ctx context.Context) (Status, error) {
	members, err := e.Members(ctx)
	if err != nil {
		return Status{}, err
	}
	cfg := e.core.cfg
	out := Status{
		Name: cfg.Name, Cluster: cfg.Cluster, Actor: cfg.Actor, Ready: e.Ready(), Uptime: e.uptime(), Restarts: cfg.Restarts, Members: members,
		Findings: e.core.audit.findings.Load(), Release: Release(e.core.store.release.Load()),
	}
	for _, t := range e.core.store.servedTables() {
		info := e.core.info(t)
		out.Tables++
		out.Keys += info.Keys
		out.Conflicts += info.Conflicts
	}
	for _, p := range e.core.everyPartition() {
		known := p.clock()
		out.Incarnations = max(out.Incarnations, known.Len())
		out.ClockBytes = max(out.ClockBytes, len(known.AppendBinary(nil)))
	}
	var all uint64
	for _, d := range e.core.digests() {
		all = all*31 + d.Clocks
	}
	out.Digest = fmt.Sprintf("%016x", all)
	return out, nil
}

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
