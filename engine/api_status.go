package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/internal/backupreport"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/faultmodel"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/kv"
)

// Ready reports whether the node has caught up with its peers and serves requests.
func (e *Engine) Ready() bool { return e.shared.published.Load().ready }

// ReadyPeer returns the HTTP address of a ready member, for requests that arrive before this node
// is ready.
func (e *Engine) ReadyPeer() (string, bool) {
	v := e.shared.published.Load()
	for _, p := range slices.Concat(v.within(true).peers, v.peers) { // its own site first
		if p.ready && !p.leaving && p.http != "" {
			return p.http, true
		}
	}
	return "", false
}

// Members lists the known and the connected members, including this one, sorted by name.
func (e *Engine) Members(context.Context) ([]kv.Member, error) { return e.members(), nil }

func (e *Engine) members() []kv.Member {
	cfg := e.shared.cfg
	v := e.shared.published.Load()
	out := []kv.Member{{
		Name: cfg.Name, Incarnation: cfg.Actor, HTTP: cfg.HTTP, Route: cfg.Route, Self: true, Connected: true, Ready: v.ready,
		Restarts: cfg.Restarts, Uptime: e.uptime().Round(time.Second).String(), Release: cfg.Release, Disc: v.hasDisk,
		DiskFull: v.diskState&diskLow != 0, MemoryFull: v.memoryState&memoryFull != 0, MemoryExhausted: v.memoryState&memoryExhausted != 0,
	}}
	for _, p := range v.peers {
		out = append(out, kv.Member{
			Name: p.name, Incarnation: p.actor, HTTP: p.http, Route: p.route, Connected: true, Ready: p.ready, Restarts: p.restarts,
			Uptime: cfg.Now().Sub(p.since).Round(time.Second).String(), Release: p.level, Disc: p.disk, DiskFull: p.diskState&diskLow != 0,
			MemoryFull: p.memoryState&memoryFull != 0, MemoryExhausted: p.memoryState&memoryExhausted != 0,
			RoundTrip: e.shared.measuredRoundTrip(p.actor),
		})
	}
	for _, m := range v.known {
		if !slices.ContainsFunc(out, func(o kv.Member) bool { return o.Name == m.Name }) {
			out = append(out, kv.Member{Name: m.Name, Incarnation: m.Actor, HTTP: m.HTTP, Route: m.Route, Release: v.levels[m.Name], Disc: v.hasDiskByActor[m.Actor]})
			e.describeAbsence(v, &out[len(out)-1])
		}
	}
	for i := range out {
		out[i].Site = v.siteOf(out[i].Name)
	}
	slices.SortFunc(out, func(a, b kv.Member) int { return strings.Compare(a.Name, b.Name) })
	return out
}

func (e *Engine) uptime() time.Duration {
	return e.shared.cfg.Now().Sub(e.opened)
}

// Status describes this node.
func (e *Engine) Status(ctx context.Context) (kv.Status, error) {
	members, err := e.Members(ctx)
	if err != nil {
		return kv.Status{}, err
	}
	cfg := e.shared.cfg
	out := kv.Status{
		Name: cfg.Name, Cluster: cfg.Cluster, Actor: cfg.Actor, Ready: e.Ready(), Uptime: e.uptime(), Restarts: cfg.Restarts, Members: members,
		Findings: e.shared.auditFindings.Load(), Release: max(kv.Release(e.shared.store.protocolLevel.Load()), FirstRelease),
		CatchingUp: e.shared.isCatchingUp.Load(), Unresolved: e.shared.numUnresolved(), Receipts: SummarizeReceipts(e), Site: cfg.Site, SiteLag: e.shared.leastLag(),
		DefaultStorage: orDefault(e.shared.storageOf(kv.TableOptions{}), kv.InMemory),
	}
	out.MissingLinks, out.NotAtomic = e.shared.missingLinks()
	if bytes := e.EvictableBytes(); bytes > 0 {
		out.Memory = &kv.MemoryStatus{EvictableBytes: bytes}
	}
	if used, limit := e.shared.historyUse(); used > 0 {
		out.HistoryBytes, out.HistoryLimit = used, limit
	}
	v := e.shared.published.Load()
	out.BootstrapExpect, out.Waiting, out.ReplacedBy = e.shared.expectedNodes(), v.waiting, v.replacedBy
	out.ForgetsMembers = cfg.Disposable || cfg.ForgetAll || cfg.ForgetAfter != defaultForgetAfter
	out.StartedAlone = e.shared.hasFoundNobody()
	for _, t := range e.shared.store.servedTables() {
		info := e.shared.info(t)
		if v.hasDisk && e.shared.isVolatileByDefault(t) {
			out.MemoryTables = append(out.MemoryTables, info.Name)
		}
		if t.replicatesEdits() {
			out.ThreeWayTables = append(out.ThreeWayTables, kv.ThreeWayTable{Name: t.name, MissingOptions: faultmodel.MissingOptions(info.Options)})
		}
		out.Tables++
		out.Keys += info.Keys
		out.Conflicts += info.Conflicts
		out.Undecided += info.Undecided
		for _, x := range info.Indexes {
			out.IndexBytes += x.Bytes
		}
	}
	for _, p := range e.shared.everyPartition() {
		known := p.clock()
		out.Incarnations = max(out.Incarnations, known.Len())
		out.ClockBytes = max(out.ClockBytes, len(known.AppendBinary(nil)))
	}
	var all uint64
	for _, d := range e.shared.digests() {
		all = all*31 + d.Clocks
	}
	out.Digest = fmt.Sprintf("%016x", all)
	return out, nil
}

// Stats holds a node's gauges, and its counters since the first incarnation in this process.
type Stats struct {
	// Tables describes all open tables, sorted by name.
	Tables []kv.TableInfo
	// Quarantines is the number of conflicts on which a handler has trapped and must not run again.
	Quarantines int
	// Unresolved is as in Status.
	Unresolved map[string]int
	// MissingLinks and NotAtomic are as in Status.
	MissingLinks [][2]string
	NotAtomic    bool
	// Runs totals the outcomes of all handler runs.
	Runs kv.RunStats
	// ShadowEqual and ShadowDifferent count the conflicts on which this node ran a shadow, by
	// whether its result equalled the active handler's.
	ShadowEqual     uint64
	ShadowDifferent uint64
	// Watchers is the number of open watches. WatchersOverloaded counts those that were ended
	// because they did not keep up.
	Watchers           int
	WatchersOverloaded uint64
	// Unconfirmed is the largest number of unacknowledged bytes sent to any one member. Behind is
	// the number of members that cannot keep up with the mutations and rely on repair.
	Unconfirmed int
	Behind      int
	// Waiting is the number of locally written bytes that wait to be sent. Refused counts the
	// writes that failed because that backlog was full.
	Waiting int
	Refused uint64
	// LateBytes estimates the memory used by overwritten values that are kept as merge bases for
	// late writes.
	LateBytes int64
	// HistoryBytes is the memory that the records of edits take, and HistoryLimit its bound; see
	// Config.HistoryBytes.
	HistoryBytes, HistoryLimit int64
	// RepairsByLog and RepairsByFull count the incremental and the full transfers that this node
	// has completed. RepairBytes counts the encoded bytes that it received in transfers.
	RepairsByLog  uint64
	RepairsByFull uint64
	RepairBytes   uint64
	// PatchedBytes is the size of the values that this node has received as patches, other than in transfers.
	// MissedPatches counts the keys whose patches it could not apply on arrival.
	PatchedBytes, MissedPatches uint64
}

// counters holds the values that the step maintains for Stats.
type counters struct {
	unconfirmed, behind     atomic.Int64
	lateBytes               atomic.Int64
	byLog, byFull, repaired atomic.Uint64
	// patchedBytes and missedPatches are described in Stats.
	patchedBytes, missedPatches atomic.Uint64
	// shadowEqual and shadowDifferent count the conflicts on which this node ran a shadow.
	shadowEqual, shadowDifferent atomic.Uint64
	traffic                      siteTraffic
	checks                       writecheck.Counts
}

// Stats returns the node's statistics. It never blocks for long, and works while the node is not
// ready. Safe for concurrent use.
func (e *Engine) Stats() Stats {
	s := e.shared.store
	waiting, refused := s.backlog.counts()
	out := Stats{
		Watchers: int(s.watches.open.Load()), WatchersOverloaded: s.watches.overloaded.Load(),
		Unconfirmed: int(s.counters.unconfirmed.Load()), Behind: int(s.counters.behind.Load()),
		Waiting: waiting, Refused: refused, Runs: s.runs.all(), LateBytes: s.counters.lateBytes.Load(),
		ShadowEqual: s.counters.shadowEqual.Load(), ShadowDifferent: s.counters.shadowDifferent.Load(),
		RepairsByLog: s.counters.byLog.Load(), RepairsByFull: s.counters.byFull.Load(), RepairBytes: s.counters.repaired.Load(),
		PatchedBytes: s.counters.patchedBytes.Load(), MissedPatches: s.counters.missedPatches.Load(),
		Unresolved: e.shared.numUnresolved(),
	}
	out.HistoryBytes, out.HistoryLimit = e.shared.historyUse()
	out.MissingLinks, out.NotAtomic = e.shared.missingLinks()
	for _, t := range s.sortedTables() {
		out.Tables = append(out.Tables, e.shared.info(t))
	}
	out.Quarantines = s.numQuarantines()
	return out
}

// What the engine contributes to GET /statusz: the continuous backups, and the tables that cannot be written.

var errHandlerDisabled = errors.New("its handler is disabled, so concurrent edits are not merged: run 'kvnode plugin activate' with a working one")

// ReportBackup records the state of a continuous backup, which the cluster expects from then on.
func (e *Engine) ReportBackup(ctx context.Context, report kv.BackupReport) error {
	report, err := backupreport.Normalize(report)
	if err != nil {
		return err
	}
	sh := e.shared
	return e.decideWhenReady(ctx, backupreport.KeyPrefix+report.Destination, func(held []replica.Version) ([]byte, error) {
		now := sh.cfg.Now()
		switch known, isExpected := backupreport.Status(sh.codec.Codec, report.Destination, held, now); {
		case isExpected && backupreport.IsRedundant(report, known):
			return nil, errUnchanged
		case !isExpected && len(sh.backupsIn(sh.store.catalogue.rep)) >= backupreport.MaxDestinations:
			return nil, reword.As(fmt.Sprintf("the cluster expects %d continuous backups, which is the limit: run 'kvnode backup --unfollow' for one",
				backupreport.MaxDestinations), kv.ErrBadOption)
		}
		return backupreport.Encode(sh.codec.Codec, report, now), nil
	})
}

// ForgetBackup undoes ReportBackup. It returns ErrNotFound if the cluster does not expect the backup.
func (e *Engine) ForgetBackup(ctx context.Context, destination string) error {
	sh := e.shared
	return e.decideWhenReady(ctx, backupreport.KeyPrefix+destination, func([]replica.Version) ([]byte, error) {
		var expected []string
		for _, b := range sh.backupsIn(sh.store.catalogue.rep) {
			expected = append(expected, b.Destination)
		}
		if !slices.Contains(expected, destination) {
			return nil, reword.As(fmt.Sprintf("the cluster expects no backup to %.512q: its destinations are %q", destination, expected), kv.ErrNotFound)
		}
		return nil, nil
	})
}

// Backups describes the continuous backups that the cluster expects, sorted by destination.
func (e *Engine) Backups() (all []kv.BackupStatus) {
	sh := e.shared
	sh.store.catalogue.view(func(r *replica.Replica) { all = sh.backupsIn(r) })
	return all
}

// backupsIn needs the lock of the catalogue, whose replica r is.
func (sh *sharedState) backupsIn(r *replica.Replica) (all []kv.BackupStatus) {
	for key, versions := range r.Prefix(backupreport.KeyPrefix) {
		destination := strings.TrimPrefix(key, backupreport.KeyPrefix)
		if b, isExpected := backupreport.Status(sh.codec.Codec, destination, versions, sh.cfg.Now()); isExpected {
			all = append(all, b)
		}
	}
	return all
}

// UnwritableTables returns the value of kv.Status.Unwritable.
func (e *Engine) UnwritableTables() (reasons map[string]string) {
	sh := e.shared
	for _, t := range sh.store.servedTables() {
		err := sh.whyUnwritable(t)
		if err == nil {
			continue
		}
		if reasons == nil {
			reasons = map[string]string{}
		}
		reasons[t.name] = err.Error()
		if len(reasons) == maxUnwritableTables {
			break
		}
	}
	return reasons
}

// maxUnwritableTables keeps the status short if one cause affects thousands of tables.
const maxUnwritableTables = 8

// whyUnwritable makes those checks of writes and pushes that do not depend on the key or the value.
func (sh *sharedState) whyUnwritable(t *table) error {
	if err := sh.checkLevel(t, []replica.Write{{}}, t.options.Ack); err != nil {
		return err
	}
	h, _ := sh.store.handler(t)
	if err := t.checks.warnings.whyUnwritable(sh.cfg.Now()); err != nil {
		return err
	}
	switch {
	case h.Disabled && t.isThreeWay(): // any other table then keeps its siblings on purpose
		return errHandlerDisabled
	case t.isIncomplete():
		return errUnsynced
	case !t.replicatesEdits() || sh.published.Load().isOnlyMember():
		return nil
	case sh.isNewcomer():
		return errNewcomer
	case slices.ContainsFunc(t.parts[:], (*partition).mayLackReceipts):
		return errUnsynced
	}
	return nil
}
