package engine

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

const (
	// scrubSliceKeys and scrubSliceBytes bound what is looked at while a partition's lock is held.
	scrubSliceKeys  = 256
	scrubSliceBytes = 256 << 10
	// maxCorruptKeys bounds the broken keys that are seen to at a time; the next pass finds the others.
	maxCorruptKeys = 1024
	// fullRepairGrace is how long after a FULL transfer a difference under equal clocks is taken for one of values.
	fullRepairGrace = 5 * time.Second
	// surveyPause is the least pause between two searches for such differences in a partition.
	surveyPause = time.Second
)

var (
	errCorrupt    = errors.New("the data are not those that were stored: check this machine's memory")
	errUnrepaired = errors.New("no connected member has what was stored: write the key again, or connect a member that has it")
	errAudit      = errors.New("equal clocks with different data")
)

// audit is the state of the self-audit. It has two halves. Each node holds its own data against the fingerprints that were stored with them (scrub); and
// members whose clocks are equal hold their sums against each other (diverged). What is found becomes an inquiry among the connected members.
type audit struct {
	*env

	members    *membership
	retirement *retirement
	repair     *repairs
	outgoing   *outgoing

	pass      uint64
	scrubbing []*partition // what this pass has not looked at; the first is under way
	at        replica.Scrub
	nextPass  time.Time
	pace      scrubPace

	corrupt        map[corruptID]*corruptKey
	diverging      map[*partition]divergence
	investigations map[*partition]*investigation
	next           uint64 // number of the next inquiry
	// findings counts broken keys and differing partitions, for Status.
	findings atomic.Int64
}

type corruptID struct {
	p   *partition
	key string
}

// corruptKey is a key whose data are not what was stored.
type corruptKey struct {
	seen, asked uint64 // passes in which it was last found, and members were last asked
	isReported  bool   // nobody could help; that is reported
}

// divergence is a partition of which members hold different data under equal clocks.
type divergence struct {
	full     time.Time // when a FULL transfer was begun for it
	reissued time.Time // when values are compared at the earliest
}

func newAudit() audit {
	return audit{corrupt: map[corruptID]*corruptKey{}, diverging: map[*partition]divergence{}, investigations: map[*partition]*investigation{}}
}

// reset begins the self-audit anew: there are other replicas.
func (a *audit) reset() {
	a.scrubbing, a.at = nil, replica.Scrub{}
	clear(a.corrupt)
	clear(a.diverging)
	clear(a.investigations)
}

// scrub holds some of the data against their fingerprints, those of local tables too.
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
	out := []*partition{a.store.catalogue}
	for _, t := range a.store.sortedTables() {
		out = append(out, t.parts[:]...)
	}
	return out
}

// scrubSlice goes on with a partition, and with the next one when that is done.
func (a *audit) scrubSlice(p *partition, keys int, bytes int64) replica.Scrubbed {
	var done replica.Scrubbed
	p.view(func(r *replica.Replica) { done = r.Scrub(&a.at, keys, bytes) })
	a.noteCorrupt(p, done.Broken)
	if done.Done {
		a.scrubbing, a.at = a.scrubbing[1:], replica.Scrub{}
	}
	return done
}

// endPass forgets what was not found again: writes have replaced it, or its table is gone.
func (a *audit) endPass() {
	maps.DeleteFunc(a.corrupt, func(_ corruptID, b *corruptKey) bool { return b.seen < a.pass })
	maps.DeleteFunc(a.diverging, func(_ *partition, d divergence) bool { return a.now.Sub(d.full) > fullRepairGrace })
}

// noteCorrupt notes broken keys, says so when they are new, and asks the other members for them.
func (a *audit) noteCorrupt(p *partition, keys []string) {
	for _, key := range keys {
		id := corruptID{p, key}
		b, known := a.corrupt[id]
		switch {
		case known:
		case len(a.corrupt) >= maxCorruptKeys:
			continue
		default:
			b = &corruptKey{}
			a.corrupt[id] = b
			a.findings.Add(1)
			a.report(a.auditEvent(EventCorrupt, p, key, errCorrupt))
		}
		b.seen = a.pass
	}
	a.investigateCorrupt(p)
}

func (a *audit) auditEvent(kind EventKind, p *partition, key string, err error) Event {
	return Event{Kind: kind, Table: p.id.Table, Key: key, Err: err, Attrs: []slog.Attr{slog.Int("partition", p.id.Index)}}
}

// investigateCorrupt asks for the partition's broken keys that were not asked for in this pass.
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

// withholds reports whether the partition has a broken key for which the members are being asked. Until they have answered, nothing is transferred from
// here: what is broken would go along.
func (a *audit) withholds(p *partition) bool {
	for id, b := range a.corrupt {
		if id.p == p && !b.isReported {
			return true
		}
	}
	return false
}

// diverged deals with a member that holds other data under an equal clock. A FULL transfer is the cure for versions that one has and the other lacks.
// It does not touch versions that both have: what differs afterwards is searched for value by value.
func (a *audit) diverged(from clock.Actor, p *partition) {
	_, busy := a.repair.incoming[p.id]
	if busy || a.investigations[p] != nil || !a.retirement.hasReportFrom(from) {
		return
	}
	d, known := a.diverging[p]
	switch {
	case !known || a.now.Sub(d.full) > fullRepairGrace:
		a.diverging[p] = divergence{full: a.now}
		if len(a.retirement.deferred) == 0 && a.now.Sub(a.retirement.compared) >= retirementsSettleTime { // else one of the two may have yet to remove what others have removed
			a.findings.Add(1)
			e := a.auditEvent(EventDiverged, p, "", errAudit)
			e.Peer = from.Short()
			a.report(e)
		}
		a.repair.startTransfer(from, p, true)
	case !a.now.Before(d.reissued):
		d.reissued = a.now.Add(surveyPause)
		a.diverging[p] = d
		a.survey(from, p)
	}
}

const (
	// scrubDuration is how long a look at all data may take, and scrubInterval the least time from the
	// beginning of one to that of the next.
	scrubDuration = 100 * time.Second
	scrubInterval = 4 * time.Second
	// These bound what one tick looks at: acknowledgements wait for it.
	minScrubKeys, maxScrubKeys   = 64, 4096
	minScrubBytes, maxScrubBytes = 64 << 10, 4 << 20
)

// scrubPace is how much of the data the self-audit looks at in one tick: as little as gets it through
// in time. Within a pass it only rises.
type scrubPace struct {
	keys  int
	bytes int64
	// until is when the data are measured again.
	until time.Time
}

// adjust measures the data. A tick ends with its keys or its bytes, so the two share the time;
// bytes are cheap, and get a tenth of it.
func (p *scrubPace) adjust(now time.Time, parts []*partition) {
	keys, bytes := len(parts), int64(0)
	for _, part := range parts {
		part.view(func(r *replica.Replica) { keys, bytes = keys+r.Len(), bytes+r.Bytes() })
	}
	const ticks = int(scrubDuration / TickInterval)
	p.keys = min(max(p.keys, keys/(ticks*9/10), minScrubKeys), maxScrubKeys)
	p.bytes = min(max(p.bytes, bytes/int64(ticks/10), minScrubBytes), maxScrubBytes)
	p.until = now.Add(scrubInterval)
}

// budget is the portion of a tick that comes so long after the one before.
func (p *scrubPace) budget(pause time.Duration) (keys int, bytes int64) {
	ticks := min(max(int(pause.Round(TickInterval)/TickInterval), 1), maxIdleTicks)
	return min(p.keys*ticks, maxScrubKeys), min(p.bytes*int64(ticks), maxScrubBytes)
}

// allowsIdle says whether the ticks of a node that rests are enough.
func (p *scrubPace) allowsIdle() bool {
	return p.keys*maxIdleTicks <= maxScrubKeys && p.bytes*maxIdleTicks <= maxScrubBytes
}
