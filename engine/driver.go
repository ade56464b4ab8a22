package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/abbreviation"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/kv"
)

// Driver runs one incarnation of a node without goroutines, timers or a network, for simulations.
// Its owner controls time, delivers frames and performs effects. The same calls in the same order
// have the same outcome. API calls go through the real Engine (see Call), so the simulation runs
// the production code. Not safe for concurrent use.
type Driver struct {
	engine      *Engine
	core        *Core
	pending     []Input
	reissued    []Reissued // this and the next three fields describe the last Step
	reaped      []Reaped
	didSetAside bool
	moved       []Moved
	// numMovesSeen counts the moves that Moved has returned during decisions.
	numMovesSeen int
	// coroutines holds the waiting calls that were started with Driver.Go.
	coroutines []*coroutine
}

// NewDriver starts an incarnation. Config.Now should be set, since it is the time that local writes
// see. The error names the invalid field of cfg.
func NewDriver(cfg Config, resolver Resolver) (*Driver, error) {
	e, err := newEngine(cfg, resolver)
	if err != nil {
		return nil, err
	}
	e.isDriven = true
	e.loop.core.runAll = runInOrder
	return &Driver{engine: e, core: e.loop.core}, nil
}

// Step processes the inputs that calls have queued and then events, all at the time now, and
// returns the effects. The caller passes RunHandler to Judge, ShadowConflict to Shadow and
// PrepareHandlers to Prepare, and performs the other effects itself.
func (d *Driver) Step(now time.Time, events ...Input) []Effect {
	d.collect(nil)
	d.reissued, d.reaped, d.didSetAside, d.moved, d.numMovesSeen = nil, nil, false, nil, 0
	events, d.pending = append(d.pending, events...), nil
	effects := d.step(now, events...)
	for d.core.unfinished {
		effects = append(effects, d.step(now)...)
	}
	if d.engine.Ready() {
		d.engine.readyOnce.Do(func() { close(d.engine.ready) })
	}
	return effects
}

func (d *Driver) step(now time.Time, events ...Input) []Effect {
	effects := d.performSpills(d.core.Step(now, events...))
	c := d.core
	d.reissued, d.reaped, d.didSetAside = append(d.reissued, c.reissued...), append(d.reaped, c.reaped...), d.didSetAside || c.didSetAside
	d.moved = append(d.moved, c.moved...)
	return effects
}

// Call runs one API call until it returns or would wait for acknowledgements. In the latter case
// waits is true and the local effect is complete. A later Step, or Close, then calls acked with the
// number of nodes that have the write and the error that the caller would have got. The call must
// pass on the context that it is given.
//
// While the node is not ready, Call fails at once with ErrNotReady.
// A write that its home decides is applied or refused in a later Step, as acked reports. For
// updates, use [Driver.Go] instead.
func (d *Driver) Call(call func(ctx context.Context, e *Engine) error, acked func(nodes int, err error)) (waits bool, err error) {
	if !d.engine.Ready() {
		return false, kv.ErrNotReady
	}
	ctx := &parking{d: d, acked: acked}
	err = call(ctx, d.engine)
	d.collect(acked)
	if ctx.parked && errors.Is(err, kv.ErrNotAcknowledged) {
		return true, nil
	}
	return false, err
}

// collect takes over the inputs that calls have posted, and reports whether one of them waits for
// acks, a home or a key fetch.
func (d *Driver) collect(acked func(int, error)) (waits bool) {
	for {
		select {
		case in := <-d.engine.inputs:
			if a, ok := in.(await); ok && acked != nil {
				waits = true
				tell := a.w.done
				a.w.done = func(nodes int, err error) {
					tell(nodes, err)
					acked(nodes, err)
				}
			}
			switch in := in.(type) {
			case *forwardedCall:
				in.acked, waits = acked, true
			case *keyFetch:
				waits = true
			}
			d.pending = append(d.pending, in)
		default:
			return waits
		}
	}
}

// parking is the context of a call that must not block. It is canceled as soon as the call has
// registered a wait.
type parking struct {
	d      *Driver
	acked  func(int, error)
	parked bool
}

var _ context.Context = (*parking)(nil)

// Deadline implements context.Context: there is none.
func (p *parking) Deadline() (time.Time, bool) { return time.Time{}, false }

// Value implements context.Context: there is none.
func (p *parking) Value(any) any { return nil }

// Done implements context.Context.
func (p *parking) Done() <-chan struct{} {
	if p.d.collect(p.acked) {
		p.parked = true
	}
	if !p.parked {
		return nil
	}
	over := make(chan struct{})
	close(over)
	return over
}

// Err implements context.Context.
func (p *parking) Err() error {
	if p.parked {
		return context.Canceled
	}
	return nil
}

// Ready reports whether the node serves requests.
func (d *Driver) Ready() bool { return d.engine.Ready() }

// MadeAgain returns the mutations that the last Step reissued.
func (d *Driver) MadeAgain() []Reissued { return d.reissued }

// Reaped returns the tombstones that the last Step reaped.
func (d *Driver) Reaped() []Reaped { return d.reaped }

// Moved returns the tables that the last Step moved to another epoch, in order.
func (d *Driver) Moved() []Moved { return d.moved[min(d.numMovesSeen, len(d.moved)):] }

// Lags reports whether the node has retirements that it missed while it was down, and cannot apply
// until it has synced from a ready member.
func (d *Driver) Lags() bool { return len(d.core.retirement.deferred) > 0 }

// HasOutlasted reports whether the node's data is older than the retirement horizon but is kept
// anyway, because the node has been up so long that it is a cluster of its own.
func (d *Driver) HasOutlasted() bool {
	c := d.core
	return c.boot.retirementsKnownUntil < c.shared.store.retirementHorizon() && c.process.runTime-c.process.runTimeAtResume >= c.shared.cfg.forgetDelay()
}

// Awaited returns the members for which a write at level AckAll waits.
func (d *Driver) Awaited() (out []clock.Actor) {
	for _, p := range d.core.members.sorted {
		if d.core.boot.awaits(p) {
			out = append(out, p.actor)
		}
	}
	return out
}

// Copying returns the members among those of Awaited that are exempt for now, because they are starting.
func (d *Driver) Copying() (out []clock.Actor) {
	for _, p := range d.core.members.sorted {
		if p.isCopying {
			out = append(out, p.actor)
		}
	}
	return out
}

// Packed reports whether the last Step set the node's standalone data aside for replay.
func (d *Driver) Packed() bool { return d.didSetAside }

// HasLuggage reports whether the node has standalone writes left to replay.
func (d *Driver) HasLuggage() bool { return len(d.core.boot.toReplay) > 0 }

// Judge runs a handler and returns its outcome, which the caller passes to Step at the time when
// the run would have ended.
func (d *Driver) Judge(job Job) Input {
	d.collect(nil)
	d.engine.runAsMerger(job)
	return <-d.engine.inputs
}

// Shadow runs a shadow and returns its outcome, as Judge does.
func (d *Driver) Shadow(f ShadowConflict) Input {
	d.collect(nil)
	d.engine.shadow(f)
	return <-d.engine.inputs
}

// Prepare performs PrepareHandlers.
func (d *Driver) Prepare() { d.engine.prepare() }

// MoveTo is Engine.MoveTo. It takes effect in the next Step.
func (d *Driver) MoveTo(disk Spare) { d.pending = append(d.pending, moveTo{disk}) }

// Close shuts the node down. It returns the last effects, and the state for the next incarnation.
// The driver must not be used afterwards.
func (d *Driver) Close(now time.Time) ([]Effect, *CarriedState, error) {
	effects := d.Step(now, Leave{})
	d.core.ackTracker.abandon()
	carried, err := d.engine.Close()
	return effects, carried, err
}

// Transfers returns the IDs of the node's incoming transfers, in the order in which they began.
func (d *Driver) Transfers() []uint64 {
	var out []uint64
	for _, t := range d.core.repair.incoming {
		out = append(out, t.id)
	}
	slices.Sort(out)
	return out
}

// TableEpoch returns a table's epoch in the node's catalogue, or 0 if it has none, and whether the
// table exists.
func (d *Driver) TableEpoch(name string) (epoch uint64, live bool) {
	f, _ := d.core.shared.store.tableFact(name)
	return f.Epoch, f.Live
}

// Mark is a fingerprint of a partition. It changes whenever its data or its clock does.
type Mark struct{ Epoch, Clock, Sum uint64 }

// Mark returns the fingerprint of a key's partition, or the zero Mark if there is no such table. The empty
// table name means the catalogue.
func (d *Driver) Mark(table, key string) Mark {
	if table == "" {
		return partitionFingerprint(d.core.shared.store.catalogue)
	}
	t, ok := d.core.shared.store.tables[table]
	if !ok {
		return Mark{}
	}
	return partitionFingerprint(t.partition(key))
}

// partitionFingerprint takes no lock, because nothing runs concurrently with a driver and simulations call it for
// every key after every step.
func partitionFingerprint(p *partition) Mark {
	clocks, sum := p.digestLocked()
	return Mark{Epoch: p.id.Epoch, Clock: clocks, Sum: sum}
}

// Held is a node's state for one key.
type Held struct {
	Epoch uint64
	// Versions are sorted by dot.
	Versions []replica.Version
	// Known is the context that a write without one covers.
	Known clock.Context
	// Newest is the key's last mutation that some member may lack, or the zero Dot if none is
	// known.
	Newest clock.Dot
	// Vague is set if the partition has had lost mutations whose keys it does not know.
	Vague bool

	clock   clock.Clock
	retired func(clock.Actor) bool
	lost    func(clock.Dot) bool
	renamed func(clock.Dot) clock.Dot
}

// Held reads one key, even if the node is not ready. It returns ErrNoTable if there is no such
// table.
func (d *Driver) Held(table, key string) (Held, error) {
	t, err := d.core.shared.store.table(table)
	if err != nil {
		return Held{}, err
	}
	p := t.partition(key)
	lost := func(dot clock.Dot) bool {
		rt := &d.core.retirement
		rec, isRecorded := d.core.shared.store.retirement(dot.Actor)
		return isRecorded && t.isReplicated() && !rec.Of(p.id).Has(dot.Counter) &&
			!rt.tablesNotCoveredBy(rec, rt.epochsOfPeers())[table]
	}
	renamed := func(dot clock.Dot) clock.Dot {
		for lost(dot) {
			rec, _ := d.core.shared.store.retirement(dot.Actor)
			dot.Actor = d.core.shared.successorActor(rec)
		}
		return dot
	}
	held := Held{Epoch: t.epoch, retired: d.core.shared.store.isRetired, lost: lost, renamed: renamed}
	p.view(func(r *replica.Replica) {
		held.Versions, held.Known, held.Newest, held.clock = r.Get(key), r.Context(key), r.Newest(key), r.Clock()
		held.Vague = r.IsVague()
	})
	return held, nil
}

// Has reports whether the node knows a mutation of the key: it has arrived, or a successor has, or
// its actor is retired and the mutation was accepted.
func (h Held) Has(dot clock.Dot) bool {
	return !h.lost(dot) && (h.clock.Has(dot) || h.Known.Covers(dot) || h.retired(dot.Actor))
}

// Got reports whether the mutation itself is in the node's clock, so that repair passes it on.
func (h Held) Got(dot clock.Dot) bool { return h.clock.Has(dot) }

// Lost reports whether the mutation's actor was finalized without it, as far as the node knows.
// Either nobody had it, or whoever had it has reissued it.
func (h Held) Lost(dot clock.Dot) bool { return h.lost(dot) }

// Renamed returns the dot that a write to a three-way table has if a member has kept it although it was lost.
func (h Held) Renamed(dot clock.Dot) clock.Dot { return h.renamed(dot) }

// Over reports whether the mutation's actor is retired, as far as the node knows. Every member then
// has a successor of it.
func (h Held) Over(dot clock.Dot) bool { return h.retired(dot.Actor) }

// Made returns the number of consecutive mutations that an actor is known to have made in the key's
// partition.
func (h Held) Made(by clock.Actor) uint64 { return h.clock.Base(by) }

// Logs reports whether the node's dot log still maps the mutation to this key.
func (d *Driver) Logs(table, key string, dot clock.Dot) (is bool) {
	if t, err := d.core.shared.store.table(table); err == nil {
		t.partition(key).view(func(r *replica.Replica) { is = r.Logs(dot) })
	}
	return is
}

// Digests returns one line for each table, starting with the catalogue, with the hashes of its
// clocks and data. Nodes with equal lines have the same state.
func (d *Driver) Digests() []string {
	var out []string
	for _, t := range d.core.shared.digests() {
		out = append(out, fmt.Sprintf("%q epoch %d clocks %016x sum %016x", t.Table, t.Epoch, t.Clocks, t.Sum))
	}
	return out
}

// Unstable counts the mutations, including the catalogue's, that are not known to have reached
// every known member.
func (d *Driver) Unstable() int {
	n := 0
	for _, p := range d.core.shared.everyPartition() {
		p.view(func(r *replica.Replica) { n += r.NumUnstable() })
	}
	return n
}

// Lone counts the tombstones of all tables: keys of which only deletes remain.
func (d *Driver) Lone() int { return d.core.shared.store.numTombstones() }

// Knows reports whether the node's catalogue lists a member.
func (d *Driver) Knows(member string) bool {
	return !d.core.shared.store.listedActor(member).IsZero()
}

// KeepsHistoryFor reports whether the three-way tables wait for a member, which may have been forgotten.
func (d *Driver) KeepsHistoryFor(member string) bool {
	isKept := slices.ContainsFunc(d.core.shared.store.forgottenMembers(), func(f forgottenMember) bool { return f.name == member })
	return isKept || d.Knows(member)
}

// ReleaseForgotten ends the keeping of history for forgotten members, as if its time had passed.
func (d *Driver) ReleaseForgotten() { d.core.limitForgottenHistory(math.MaxInt64, 0) }

// HistoryBytes returns the memory that the records of three-way tables take.
func (d *Driver) HistoryBytes() int64 {
	used, _ := d.core.shared.historyUse()
	return used
}

// Quarantined reports whether the node knows that the active handler has trapped on exactly the
// key's current siblings.
func (d *Driver) Quarantined(table, key string) bool {
	c := d.core
	t, err := c.shared.store.table(table)
	if err != nil {
		return false
	}
	job, _ := c.shared.job(t, key, t.siblings(key))
	_, known := c.shared.quarantined(job)
	return known
}

// performSpills performs the effects that move or load spilled values, and returns the others.
func (d *Driver) performSpills(effects []Effect) []Effect {
	return slices.DeleteFunc(effects, func(effect Effect) bool {
		switch f := effect.(type) {
		case moveValues:
			d.engine.shared.moveValues()
		case *transferLoad:
			f.perform().apply(d.core)
			d.core.unfinished = true
		default:
			return false
		}
		return true
	})
}

// NumSpilled returns the number of values that were out of memory after the last tick.
func (d *Driver) NumSpilled() int64 { return d.engine.shared.store.spill.numValues.Load() }

// LatestErasure returns the time of the latest mark that the node has for a key of a replicated table, or 0.
func (d *Driver) LatestErasure(table, key string) int64 {
	return int64(d.engine.shared.store.marks.Lookup(table, key).Latest)
}

// MarkErased writes the mark that Engine.EraseTable leaves of an empty replicated table. The table need not exist yet.
func (d *Driver) MarkErased(table string) error {
	sh := d.engine.shared
	mark := erasure.Record{Time: sh.erasureTime(), Scope: sh.store.marks.Scope()}
	_, events, err := sh.putMarks(table, []erasure.Named{{Name: erasure.OfPrefix(""), Record: mark}})
	sh.report(events...)
	return err
}

// Expansion is what a node makes of a version vector that may be abbreviated.
type Expansion struct {
	// Vector includes the actors that the node has retired.
	Vector        clock.Context
	IsAbbreviated bool
	// IsPartial is set if the node lacks the omitted entries. Vector is then incomplete.
	IsPartial bool
}

// ExpandContext decodes a causal context as a write would.
func (d *Driver) ExpandContext(table, key, context string) (Expansion, error) {
	s := d.core.shared.store
	t, err := s.table(table)
	if err != nil {
		return Expansion{}, err
	}
	seen, err := d.core.shared.readSeen(t, key, context)
	if err != nil {
		return Expansion{}, err
	}
	seen.Context.Join(seen.Over)
	_, token, _ := backend.SplitContext(context) // both have just succeeded
	body, _ := s.signer.openToken(s.secrets(), t, key, token)
	return Expansion{Vector: seen.Context, IsAbbreviated: body.omitted != abbreviation.ID{}, IsPartial: seen.IsPartial}, nil
}

// ExpandClocks decodes the abbreviated clocks in a mutation frame as their receiver would. That of a
// table which the node lacks is partial.
func (d *Driver) ExpandClocks(frame []byte) (out []Expansion, _ error) {
	c := d.core
	kind, body, err := c.shared.codec.open(frame)
	if err != nil || kind != frameMutations {
		return nil, err
	}
	f, err := decode[mutationsFrame](c.shared.codec, body)
	if err != nil {
		return nil, err
	}
	for _, g := range f.Groups {
		if _, rest := replica.CutAbbreviation(g.Delta); len(rest) == len(g.Delta) {
			continue
		}
		e := Expansion{IsAbbreviated: true, IsPartial: true}
		if p := c.shared.store.find(g.ID); p != nil {
			delta, ok, err := c.shared.store.parseGroup(&replica.Buffer{}, p, g.Delta)
			if err != nil {
				return nil, err
			}
			e.Vector, e.IsPartial = delta.Base, !ok
		}
		out = append(out, e)
	}
	return out, nil
}
