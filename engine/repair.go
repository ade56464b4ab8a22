package engine

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// repairs is the state of anti-entropy: what this node takes from peers, and what it serves them.
type repairs struct {
	*env

	members    *membership
	boot       *boot
	retirement *retirement
	outgoing   *outgoing
	ackTracker *ackTracker
	audit      *audit
	catchUps   *catchUps

	next     uint64 // transfer
	sent     uint64 // chunks
	incoming map[catalogue.PartitionID]*transfer
	serving  map[servedID]*servedTransfer
	// finishing are the served transfers whose last chunk is on its way.
	finishing map[servedID]*servedTransfer
	// due are the served transfers with a question to answer, in their turn.
	due []*servedTransfer
	// arrived are the transfers with a chunk to take, in their turn.
	arrived []*transfer
	losses  losses
}

func newRepairs() repairs {
	return repairs{incoming: map[catalogue.PartitionID]*transfer{}, serving: map[servedID]*servedTransfer{}, finishing: map[servedID]*servedTransfer{}}
}

// digests are the hashes that tell peers what this node knows, catalogue first.
func (en *env) digests() []tableDigest {
	out := []tableDigest{digestOf("", 0, []*partition{en.store.catalogue})}
	for _, t := range en.store.sortedTables() {
		if !t.options.Local {
			out = append(out, digestOf(t.name, t.epoch, t.parts[:]))
		}
	}
	return out
}

func digestOf(name string, epoch uint64, parts []*partition) tableDigest {
	d, _ := digestWithClocks(name, epoch, parts)
	return d
}

// digestWithClocks also returns the hashes of the clocks that the digest is made of.
func digestWithClocks(name string, epoch uint64, parts []*partition) (d tableDigest, clocks [Partitions]uint64) {
	d = tableDigest{Table: name, Epoch: epoch}
	for i, p := range parts {
		hash, sum := p.digest()
		clocks[i] = hash
		d.Clocks = d.Clocks*31 + hash
		d.Sum = d.Sum*31 + sum
	}
	return d, clocks
}

// compareDigests learns from a hello: a peer whose clocks hash like ours has what we have.
func (r *repairs) compareDigests(p *peer) {
	for _, theirs := range p.hello.Tables {
		parts := r.store.replicated(theirs.Table, theirs.Epoch)
		if parts == nil {
			continue
		}
		ours, clocks := digestWithClocks(theirs.Table, theirs.Epoch, parts)
		switch {
		case ours.Clocks != theirs.Clocks:
		case ours.Sum != theirs.Sum:
			p.nextSync = r.now
		default:
			r.witnessEqual(p.actor, parts, clocks)
		}
	}
}

// witnessEqual notes that a member has all of the partitions whose clocks still hash as they did: clients write meanwhile.
func (r *repairs) witnessEqual(member clock.Actor, parts []*partition, clocks [Partitions]uint64) {
	touched := make([]*partition, 0, Partitions)
	for i, p := range parts {
		p.update(func(rep *replica.Replica) {
			isAwaited := rep.NumUnstable()+rep.NumPasts()+rep.NumLone() > 0 || len(r.ackTracker.waiters[p]) > 0
			if isAwaited && rep.ClockHash() == clocks[i] {
				rep.WitnessEqual(member)
				touched = append(touched, p)
			}
		})
	}
	r.ackTracker.checkWaiters(touched)
}

// syncSoon makes the next tick compare with every peer.
func (r *repairs) syncSoon() {
	for _, p := range r.members.sorted {
		p.nextSync = r.now
	}
}

// syncPeers probes the peers whose turn it is for the tables whose digests differ. A loner takes everything or nothing.
func (r *repairs) syncPeers() {
	if r.boot.standalone {
		return
	}
	for _, p := range r.members.sorted {
		if r.now.Before(p.nextSync) {
			continue
		}
		jitter := 0.5 + r.cfg.Random.Float64()
		p.nextSync = r.now.Add(time.Duration(float64(r.cfg.SyncInterval) * jitter))
		r.probe(p)
	}
}

func (r *repairs) probe(p *peer) {
	for _, theirs := range p.hello.Tables {
		parts := r.store.replicated(theirs.Table, theirs.Epoch)
		if parts == nil {
			continue
		}
		ours := digestOf(theirs.Table, theirs.Epoch, parts)
		if ours.Clocks == theirs.Clocks && ours.Sum == theirs.Sum {
			continue
		}
		r.send(p.actor, LaneFast, r.codec.frame(frameProbe, probeOf(theirs.Table, theirs.Epoch, parts)))
	}
}

// probeOf asks about the partitions of a table.
func probeOf(name string, epoch uint64, parts []*partition) probeFrame {
	f := probeFrame{Table: name, Epoch: epoch}
	for _, p := range parts {
		hash, sum := p.digest()
		f.Hashes = append(f.Hashes, hash)
		f.Sums = append(f.Sums, sum)
	}
	return f
}

// onProbe answers with the clocks of the partitions that differ.
func (r *repairs) onProbe(from clock.Actor, f probeFrame) error {
	parts := r.store.replicated(f.Table, f.Epoch)
	if parts == nil || len(f.Hashes) != len(parts) || len(f.Sums) != len(parts) {
		return nil
	}
	answer := clocksFrame{Table: f.Table, Epoch: f.Epoch}
	for i, p := range parts {
		hash, sum := p.digest()
		if hash == f.Hashes[i] {
			answer.Equal = append(answer.Equal, partitionEqual{Index: i, Hash: hash, SumDiffers: sum != f.Sums[i]})
			continue
		}
		answer.Clocks = append(answer.Clocks, partitionClock{Index: i, Clock: p.clock().AppendBinary(nil)})
	}
	r.send(from, LaneFast, r.codec.frame(frameClocks, answer))
	return nil
}

// onClocks learns what a peer has, and takes what is missing here.
func (r *repairs) onClocks(from clock.Actor, f clocksFrame) error {
	parts := r.store.replicated(f.Table, f.Epoch)
	touched := make([]*partition, 0, Partitions)
	for _, e := range f.Equal {
		if e.Index < 0 || e.Index >= len(parts) {
			continue
		}
		r.onEqual(from, parts[e.Index], e)
		touched = append(touched, parts[e.Index])
	}
	if slices.ContainsFunc(touched, func(p *partition) bool { return r.ackTracker.isOverdue(from, p) }) {
		r.askClocks(from, probeOf(f.Table, f.Epoch, parts))
	}
	for _, pc := range f.Clocks {
		if pc.Index < 0 || pc.Index >= len(parts) {
			continue
		}
		theirs, err := r.retirement.parseClock(pc.Clock)
		if err != nil {
			return err
		}
		r.onClock(from, parts[pc.Index], theirs)
		touched = append(touched, parts[pc.Index])
	}
	r.ackTracker.checkWaiters(touched)
	r.boot.compared(from, f)
	return r.catchUps.onClocks(from, f)
}

// askClocks asks for whole clocks, by hashes that none is equal to. That a member had the same clock says nothing once the one here has
// moved on, and under load it always has.
func (r *repairs) askClocks(member clock.Actor, f probeFrame) {
	for i, hash := range f.Hashes {
		f.Hashes[i] = ^hash
	}
	r.send(member, LaneFast, r.codec.frame(frameProbe, f))
}

func (r *repairs) onEqual(from clock.Actor, p *partition, e partitionEqual) {
	var same bool
	p.update(func(rep *replica.Replica) {
		if same = rep.ClockHash() == e.Hash; same && !e.SumDiffers {
			rep.WitnessEqual(from)
		}
	})
	if same && e.SumDiffers {
		r.audit.diverged(from, p)
	}
}

func (r *repairs) onClock(from clock.Actor, p *partition, theirs clock.Clock) {
	p.witness(from, theirs)
	if ours := p.clock(); !ours.Covers(theirs) && !r.members.isArriving(from, ours, theirs) {
		r.startTransfer(from, p, false)
	}
}

// restartIfOwnActor handles the impossible: somebody knows mutations of this incarnation that it never made. A new incarnation cures it.
func (r *repairs) restartIfOwnActor(err error) error {
	if !errors.Is(err, replica.ErrOwnActor) {
		return err
	}
	r.report(Event{Kind: EventAlarm, Err: err})
	r.do(Restart{Reason: err.Error()})
	return nil
}

const (
	// fastSyncPeriod is how long after a loss a node with waiting writers compares clocks every fastSyncInterval.
	fastSyncPeriod   = 2 * time.Second
	fastSyncInterval = 2 * TickInterval
	// lossBurstGap is the quiet that ends a spell of losses, and how long into one transfers begin anew:
	// a route that keeps breaking must not starve slow transfers over the others.
	lossBurstGap = 10 * time.Second
)

// losses is when the network has said that payloads may be lost.
type losses struct {
	first, last time.Time // of the latest spell
	compared    time.Time
}

// note takes a loss, and reports whether its spell is still young.
func (l *losses) note(now time.Time) bool {
	if now.Sub(l.last) > lossBurstGap {
		l.first = now
	}
	l.last, l.compared = now, now
	return now.Sub(l.first) < lossBurstGap
}

// isFastSyncDue reports whether it is time to compare clocks again, and takes that for done.
func (l *losses) isFastSyncDue(now time.Time) bool {
	if now.Sub(l.last) > fastSyncPeriod || now.Sub(l.compared) < fastSyncInterval {
		return false
	}
	l.compared = now
	return true
}

// onLoss repairs at once. A transfer that has had no answer yet may have lost it, and would keep its
// partition from repair for as long as writers wait: it begins anew. A node that is not ready has no
// writers, and much on its way.
func (r *repairs) onLoss() {
	r.syncSoon()
	if !r.boot.ready || !r.losses.note(r.now) {
		return
	}
	for _, id := range slices.SortedFunc(maps.Keys(r.incoming), catalogue.ComparePartitions) {
		if t := r.incoming[id]; t.step == 1 && t.chunk == nil {
			r.sendFinalAck(t) // or its chunk would stay in the peer's window
			r.forgetTransfer(t)
		}
	}
}

// maybeFastSync compares clocks again while writers wait after a loss. Nobody acknowledges what a repair
// has brought: only clocks tell.
func (r *repairs) maybeFastSync() {
	if len(r.ackTracker.waiters) > 0 && r.losses.isFastSyncDue(r.now) {
		r.syncSoon()
	}
}
