package engine

import (
	"errors"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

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
