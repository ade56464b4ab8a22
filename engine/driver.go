package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

// Driver runs one incarnation of a node without goroutines, timers or a network, for simulations: whoever holds it owns the time, delivers what
// arrives and performs the effects. The same calls in the same order have the same outcome. The API's calls are those of the Engine itself (see
// Call), so that what is simulated is what runs. Not safe for concurrent use.
type Driver struct {
	engine      *Engine
	pending     []Input
	reissued    []Reissued // by the last Step, as what follows
	reaped      []Reaped
	didSetAside bool
	moved       []Moved
	// coroutines are the calls of Go that wait.
	coroutines []*coroutine
}

// NewDriver boots an incarnation. Config.Now should be set: it is the time that local writes see. The error names the field of a bad Config.
func NewDriver(cfg Config, resolver Resolver) (*Driver, error) {
	e, err := newEngine(cfg, resolver)
	if err != nil {
		return nil, err
	}
	return &Driver{engine: e}, nil
}

// Step takes what calls have left and then the events, at one moment of time, and returns what is to be done. Jobs of RunHandler go to Judge,
// ShadowConflict to Shadow, PrepareHandlers to Prepare; the other effects are the caller's.
func (d *Driver) Step(now time.Time, events ...Input) []Effect {
	d.collect(nil)
	d.reissued, d.reaped, d.didSetAside, d.moved = nil, nil, false, nil
	events, d.pending = append(d.pending, events...), nil
	effects := d.step(now, events...)
	for d.engine.core.unfinished {
		effects = append(effects, d.step(now)...)
	}
	if d.engine.Ready() {
		d.engine.readyOnce.Do(func() { close(d.engine.ready) })
	}
	return effects
}

func (d *Driver) step(now time.Time, events ...Input) []Effect {
	effects := d.engine.core.Step(now, events...)
	c := d.engine.core
	d.reissued, d.reaped, d.didSetAside = append(d.reissued, c.reissued...), append(d.reaped, c.reaped...), d.didSetAside || c.didSetAside
	d.moved = append(d.moved, c.moved...)
	return effects
}

// Call runs one call of the API to its end, or up to where it would wait for acknowledgements: then waits is true, its local effect is complete, and
// acked is called in a later Step, or by Close, with the number of nodes that have it and the error that the caller would have had. While the node is
// not ready the error is ErrNotReady at once; of a conditional write whose author has read what is not here it is replica.ErrBehind at once, and the members
// are asked meanwhile. A write that its home decides is applied, or refused, in a later Step: acked tells. Updates need Go.
// The call must hand on the context that it is given.
func (d *Driver) Call(call func(ctx context.Context, e *Engine) error, acked func(nodes int, err error)) (waits bool, err error) {
	if !d.engine.Ready() {
		return false, ErrNotReady
	}
	ctx := &parking{d: d, acked: acked}
	err = call(ctx, d.engine)
	d.collect(acked)
	if ctx.parked && errors.Is(err, ErrNotAcknowledged) {
		return true, nil
	}
	return false, err
}

// collect takes over what calls have posted to the step, and says whether one of them waits for acknowledgements, or for what members have of a key.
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

// parking is the context of a call that must not block: it is cancelled from the moment on in which the call has registered a wait.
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

// Ready says whether the node serves.
func (d *Driver) Ready() bool { return d.engine.Ready() }

// Release is what all members understand as far as the node knows; 0 while it is not ready.
func (d *Driver) Release() Release {
	if !d.Ready() {
		return 0
	}
	return Release(d.engine.core.store.release.Load())
}

// MadeAgain returns what the last Step made again of closed incarnations' mutations.
func (d *Driver) MadeAgain() []Reissued { return d.reissued }

// Reaped returns the deletes that the last Step ended.
func (d *Driver) Reaped() []Reaped { return d.reaped }

// Moved returns the tables that the last Step moved to another epoch, in order.
func (d *Driver) Moved() []Moved { return d.moved }

// Lags says whether others have ended incarnations while this node was away, and nobody is ready from whom it could take what came after these.
func (d *Driver) Lags() bool { return len(d.engine.core.retirement.deferred) > 0 }

// HasOutlasted says whether the others have dropped records that the node has missed, and it keeps its data all the same: it has been up for so long that it is a
// cluster of its own.
func (d *Driver) HasOutlasted() bool {
	c := d.engine.core
	return c.boot.retirementsKnownUntil < c.store.facts.Dropped && c.store.runTime-c.store.runTimeAtResume >= c.cfg.ForgetAfter
}

// Awaited returns the members for which a write at level all waits.
func (d *Driver) Awaited() (out []clock.Actor) {
	for _, p := range d.engine.core.members.sorted {
		if d.engine.core.boot.awaits(p) {
			out = append(out, p.actor)
		}
	}
	return out
}

// Packed says whether the node has set aside in the last Step what it was given while it was alone, to write it anew once it has what others have.
func (d *Driver) Packed() bool { return d.didSetAside }

// HasLuggage says whether the node still has to write what it was given alone.
func (d *Driver) HasLuggage() bool { return len(d.engine.core.boot.toReplay) > 0 }

// Judge runs a handler and returns its outcome, which the caller steps when the run would have ended.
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

// MoveTo is Engine.MoveTo; the next Step acts on it.
func (d *Driver) MoveTo(disk Spare) { d.pending = append(d.pending, moveTo{disk}) }

// Close says goodbye: it returns the last effects, and the state for a next incarnation. The driver must not be used any more.
func (d *Driver) Close(now time.Time) ([]Effect, *CarriedState, error) {
	effects := d.Step(now, Leave{})
	d.engine.abandon()
	carried, err := d.engine.Close()
	return effects, carried, err
}

// Transfers names the repairs that this node takes from others now, in the order of their beginning.
func (d *Driver) Transfers() []uint64 {
	var out []uint64
	for _, t := range d.engine.core.repair.incoming {
		out = append(out, t.id)
	}
	slices.Sort(out)
	return out
}

// TableEpoch says what the node's catalogue says of a table: its epoch, 0 for none, and whether it exists.
func (d *Driver) TableEpoch(name string) (epoch uint64, live bool) {
	f, _ := d.engine.core.store.tableFact(name)
	return f.Epoch, f.Live
}

// Mark changes whenever what a node holds of a partition, or knows of its mutations, changes.
type Mark struct{ Epoch, Clock, Sum uint64 }

// Mark returns the mark of the partition that a key is in, the zero Mark when there is no such table. The catalogue is the table without a name.
func (d *Driver) Mark(table, key string) Mark {
	if table == "" {
		return markOf(d.engine.core.store.catalogue)
	}
	t, ok := d.engine.core.store.tables[table]
	if !ok {
		return Mark{}
	}
	return markOf(t.partition(key))
}

// markOf takes no lock: nothing runs beside a driver, and simulations ask for every key after every step.
func markOf(p *partition) Mark {
	clocks, sum := p.digestLocked()
	return Mark{Epoch: p.id.Epoch, Clock: clocks, Sum: sum}
}

// Held is what a node holds and knows of one key.
type Held struct {
	Epoch uint64
	// Versions are sorted by dot.
	Versions []replica.Version
	// Known is what a write without a context covers.
	Known clock.Context
	// Newest is the last mutation of the key that some member may lack, the zero Dot when none is known.
	Newest clock.Dot
	// Vague says that the partition has had lost mutations whose keys it does not know.
	Vague bool

	clock   clock.Clock
	retired func(clock.Actor) bool
	lost    func(clock.Dot) bool
}

// Held reads one key, whether the node is ready or not. ErrNoTable when there is no such table.
func (d *Driver) Held(table, key string) (Held, error) {
	t, err := d.engine.core.store.table(table)
	if err != nil {
		return Held{}, err
	}
	p := t.partition(key)
	lost := func(dot clock.Dot) bool {
		rec, isRecorded := d.engine.core.store.retirement(dot.Actor)
		return isRecorded && !t.options.Local && !rec.Of(p.id).Has(dot.Counter) &&
			!d.engine.core.retirement.tablesNotCoveredBy(rec)[table]
	}
	held := Held{Epoch: t.epoch, retired: d.engine.core.store.isRetired, lost: lost}
	p.view(func(r *replica.Replica) {
		held.Versions, held.Known, held.Newest, held.clock = r.Get(key), r.Context(key), r.Newest(key), r.Clock()
		held.Vague = r.IsVague()
	})
	return held, nil
}

// Has says whether the node knows a mutation of the key: it arrived here, or something that succeeds it, or its incarnation is over, and with it all that
// it has written that counts.
func (h Held) Has(dot clock.Dot) bool {
	return !h.lost(dot) && (h.clock.Has(dot) || h.Known.Covers(dot) || h.retired(dot.Actor))
}

// Got says whether the mutation itself is in the node's clock, so that repairs hand it on.
func (h Held) Got(dot clock.Dot) bool { return h.clock.Has(dot) }

// Lost says whether all members have agreed, as far as the node knows, that a mutation of a dead incarnation does not count: nobody had it, or whoever
// had it has made it again.
func (h Held) Lost(dot clock.Dot) bool { return h.lost(dot) }

// Over says whether the mutation is of an incarnation of which nothing is left anywhere, as far as the node knows: something succeeds it at every member.
func (h Held) Over(dot clock.Dot) bool { return h.retired(dot.Actor) }

// Made counts the mutations of the key's partition that an actor is known to have made without a gap.
func (h Held) Made(by clock.Actor) uint64 { return h.clock.Base(by) }

// Logs says whether the node still knows that a mutation is of this key.
func (d *Driver) Logs(table, key string, dot clock.Dot) (is bool) {
	if t, err := d.engine.core.store.table(table); err == nil {
		t.partition(key).view(func(r *replica.Replica) { is = r.Logs(dot) })
	}
	return is
}

// Digests describes, a line for each table, what this node knows and holds: two nodes with equal lines hold the same. The catalogue is first.
func (d *Driver) Digests() []string {
	var out []string
	for _, t := range d.engine.core.digests() {
		out = append(out, fmt.Sprintf("%q epoch %d clocks %016x sum %016x", t.Table, t.Epoch, t.Clocks, t.Sum))
	}
	return out
}

// Unstable counts the mutations, those of the catalogue included, that are not known to be at every known member.
func (d *Driver) Unstable() int {
	n := 0
	for _, p := range d.engine.core.everyPartition() {
		p.view(func(r *replica.Replica) { n += r.NumUnstable() })
	}
	return n
}

// Lone counts the keys of all tables of which nothing but deletes is left.
func (d *Driver) Lone() int { return d.engine.core.store.numTombstones() }

// Quarantined says whether the handler in force is known here to have trapped on exactly the siblings that the key has now.
func (d *Driver) Quarantined(table, key string) bool {
	c := d.engine.core
	t, err := c.store.table(table)
	if err != nil {
		return false
	}
	job, _ := c.job(t, key, t.siblings(key))
	_, known := c.store.quarantined(job)
	return known
}
