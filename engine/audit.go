package engine

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// The self-audit.
//
// Repair compares clocks, so it cannot see data that was damaged by faulty memory or by a bug while
// the clock stayed correct. The audit finds such damage in two ways, and repairs it from the other
// members (audit_investigate.go).
//
// Scrubbing. Every key is stored with a fingerprint. Each node recomputes all fingerprints within
// scrubDuration, a little with each tick. A key whose fingerprint differs is corrupt. The node asks
// all peers for the key, and takes the first copy that has the stored fingerprint. Meanwhile the
// partition serves no transfers, so that the damage cannot spread.
//
// Comparing. Members with equal clocks must have equal checksums. If they differ:
//
//   - A full transfer settles which versions exist.
//   - If the checksums still differ, one dot has two different values. A survey finds the keys by
//     comparing the checksums of ever smaller hash ranges, as with a Merkle tree.
//   - All peers report their versions of those keys. For each dot the strict majority is right, and
//     the others correct themselves. Without a majority, the holder with the smallest actor
//     rewrites all values as siblings, so nothing is lost and all members converge.
//
// Each finding and each repair is reported as an Event.

const (
	// scrubSliceKeys and scrubSliceBytes bound what is checked while a partition's lock is held.
	scrubSliceKeys  = 256
	scrubSliceBytes = 256 << 10
	// maxCorruptKeys bounds the corrupt keys that are tracked at a time. The next pass finds the
	// others.
	maxCorruptKeys = 1024
	// fullRepairGrace is how long after a full transfer a remaining difference is attributed to
	// differing values.
	fullRepairGrace = 5 * time.Second
	// surveyPause is the minimum time between two surveys of a partition.
	surveyPause = time.Second
)

var (
	errCorrupt    = errors.New("the data differs from what was stored: check this machine's memory")
	errUnrepaired = errors.New("no connected member has what was stored: write the key again, or connect a member that has it")
	errAudit      = errors.New("equal clocks with different data")
)

// audit is the state of the self-audit.
type audit struct {
	*env

	members    *membership
	retirement *retirement
	repair     *repairs
	outgoing   *outgoing

	pass      uint64
	scrubbing []*partition // the rest of this pass; the first is in progress
	at        replica.Scrub
	nextPass  time.Time
	pace      scrubPace

	corrupt        map[corruptID]*corruptKey
	diverging      map[*partition]divergence
	investigations map[*partition]*investigation
	next           uint64 // ID of the last investigation
}

type corruptID struct {
	p   *partition
	key string
}

// corruptKey is a key whose data does not match its fingerprint. It is investigated in every pass,
// until it is repaired or overwritten, or its table is dropped.
type corruptKey struct {
	asked      uint64 // the pass in which it was last requested
	isReported bool   // EventCorruptionUnrepaired was sent
}

// divergence tracks a partition in which members with equal clocks have different data.
type divergence struct {
	fullStarted time.Time // when its full transfer was started
	nextSurvey  time.Time // the earliest time for the next survey
}

func newAudit() audit {
	return audit{corrupt: map[corruptID]*corruptKey{}, diverging: map[*partition]divergence{}, investigations: map[*partition]*investigation{}}
}

// reset discards the audit's state after the replicas were replaced.
func (a *audit) reset() {
	a.scrubbing, a.at = nil, replica.Scrub{}
	clear(a.corrupt)
	clear(a.diverging)
	clear(a.investigations)
}

// scrub checks this tick's share of the data against its fingerprints, including local tables.
func (a *audit) scrub() {
	if len(a.scrubbing) == 0 {
		if a.now.Before(a.nextPass) {
			return
		}
		a.pass++
		a.nextPass = a.now.Add(scrubInterval)
		a.scrubbing = a.allPartitions()
		a.pace = scrubPace{}
	}
	if !a.now.Before(a.pace.until) {
		a.pace.adjust(a.now, a.allPartitions())
	}
	for keys, bytes := a.pace.budget(a.now.Sub(a.lastTick)); keys > 0 && bytes > 0 && len(a.scrubbing) > 0; {
		done := a.scrubSlice(a.scrubbing[0], min(keys, scrubSliceKeys), min(bytes, scrubSliceBytes))
		keys -= done.Keys + 1
		bytes -= done.Bytes
	}
	if len(a.scrubbing) == 0 {
		a.endPass()
	}
}

// allPartitions lists every partition of this node, those of local tables included.
func (a *audit) allPartitions() []*partition {
	out := []*partition{a.shared.store.catalogue}
	for _, t := range a.shared.store.sortedTables() {
		out = append(out, t.parts[:]...)
	}
	return out
}

// scrubSlice checks the next keys of a partition, and advances to the next partition when it is
// done.
func (a *audit) scrubSlice(p *partition, keys int, bytes int64) replica.Scrubbed {
	var done replica.Scrubbed
	p.view(func(r *replica.Replica) { done = r.Scrub(&a.at, keys, bytes) })
	a.noteCorrupt(p, done.Broken)
	if done.Done {
		a.scrubbing, a.at = a.scrubbing[1:], replica.Scrub{}
	}
	return done
}

// endPass forgets the divergences that did not recur.
func (a *audit) endPass() {
	maps.DeleteFunc(a.diverging, func(_ *partition, d divergence) bool { return a.now.Sub(d.fullStarted) > fullRepairGrace })
}

// noteCorrupt records corrupt keys, reports the new ones, and asks the peers for them.
func (a *audit) noteCorrupt(p *partition, keys []string) {
	for _, key := range keys {
		id := corruptID{p, key}
		if a.corrupt[id] == nil && len(a.corrupt) < maxCorruptKeys {
			a.corrupt[id] = &corruptKey{}
			a.shared.auditFindings.Add(1)
			a.shared.report(a.auditEvent(EventCorrupt, p, key, errCorrupt))
		}
	}
	a.investigateCorrupt(p)
}

func (a *audit) auditEvent(kind EventKind, p *partition, key string, err error) Event {
	return Event{Kind: kind, Table: p.id.Table, Key: key, Err: err, Attrs: []slog.Attr{slog.Int("partition", p.id.Index)}}
}

// investigateCorrupt investigates the partition's corrupt keys that were not yet requested in this
// pass.
func (a *audit) investigateCorrupt(p *partition) {
	if a.investigations[p] != nil {
		return
	}
	var keys []string
	for id, b := range a.corrupt {
		if id.p == p && b.asked < a.pass {
			keys = append(keys, id.key)
		}
	}
	if len(keys) == 0 {
		return
	}
	slices.Sort(keys)
	keys = keys[:min(len(keys), maxInspected)]
	for _, key := range keys {
		a.corrupt[corruptID{p, key}].asked = a.pass
	}
	a.inspect(a.newInvestigation(p), keys)
}

// withholds reports whether the partition has a corrupt key that is being investigated. Until that
// ends, none of its data is served to peers, since the corrupt key might be included.
func (a *audit) withholds(p *partition) bool {
	for id, b := range a.corrupt {
		if id.p == p && !b.isReported {
			return true
		}
	}
	return false
}

// diverged handles a member that has different data under an equal clock. It first runs a full
// transfer, which fixes versions that only one side has. That does not touch versions that both
// have, so a difference that remains is then located by a survey.
func (a *audit) diverged(from clock.Actor, p *partition) {
	_, busy := a.repair.incoming[p.id]
	if busy || a.investigations[p] != nil || !a.retirement.hasReportFrom(from) {
		return
	}
	d, known := a.diverging[p]
	switch {
	case !known || a.now.Sub(d.fullStarted) > fullRepairGrace:
		a.diverging[p] = divergence{fullStarted: a.now}
		// Count a finding only if no retirement is deferred or recent. While one is, the two sides
		// may differ merely because one of them has not applied it yet.
		if len(a.retirement.deferred) == 0 && a.now.Sub(a.retirement.compared) >= retirementsSettleTime {
			a.shared.auditFindings.Add(1)
			e := a.auditEvent(EventDiverged, p, "", errAudit)
			e.Peer = from.Short()
			a.shared.report(e)
		}
		a.repair.startTransfer(from, p, true)
	case !a.now.Before(d.nextSurvey):
		d.nextSurvey = a.now.Add(surveyPause)
		a.diverging[p] = d
		a.survey(from, p)
	}
}

const (
	// scrubDuration is how long a scan of all data may take. scrubInterval is the minimum time
	// between the starts of two scans.
	scrubDuration = 100 * time.Second
	scrubInterval = 4 * time.Second
	// These bound the work of one tick, for which acknowledgements have to wait.
	minScrubKeys, maxScrubKeys   = 64, 4096
	minScrubBytes, maxScrubBytes = 64 << 10, 4 << 20
)

// scrubPace is how much data one tick scrubs: the least that finishes the pass in time. It never
// decreases within a pass.
type scrubPace struct {
	keys  int
	bytes int64
	// until is when the size of the data is measured again.
	until time.Time
}

// adjust measures the data and raises the pace to match. A tick stops scrubbing when either its key
// budget or its byte budget runs out, so the two must share scrubDuration. Bytes are cheap to
// check, so they get a tenth of it, and keys the rest.
func (p *scrubPace) adjust(now time.Time, parts []*partition) {
	keys, bytes := len(parts), int64(0)
	for _, part := range parts {
		part.view(func(r *replica.Replica) { keys, bytes = keys+r.Len(), bytes+r.Bytes()-r.SpillCounts().SpilledBytes })
	}
	const ticks = int(scrubDuration / TickInterval)
	p.keys = min(max(p.keys, keys/(ticks*9/10), minScrubKeys), maxScrubKeys)
	p.bytes = min(max(p.bytes, bytes/int64(ticks/10), minScrubBytes), maxScrubBytes)
	p.until = now.Add(scrubInterval)
}

// budget returns the budget for a tick. pause is the time since the previous tick.
func (p *scrubPace) budget(pause time.Duration) (keys int, bytes int64) {
	ticks := min(max(int(pause.Round(TickInterval)/TickInterval), 1), maxIdleTicks)
	return min(p.keys*ticks, maxScrubKeys), min(p.bytes*int64(ticks), maxScrubBytes)
}

// allowsIdle reports whether the ticks of idle mode are enough to keep the pace.
func (p *scrubPace) allowsIdle() bool {
	return p.keys*maxIdleTicks <= maxScrubKeys && p.bytes*maxIdleTicks <= maxScrubBytes
}
