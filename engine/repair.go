package engine

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// Repair (anti-entropy).
//
// Mutation frames are sent once and may be lost, and a member may be down or cut off for any length
// of time. Repair makes the replicas converge anyway. It is pull-based: each node finds out what it
// lacks, and fetches it from a peer.
//
//   - Every hello has a digest of each table: a hash of its partitions' clocks, and a checksum of
//     their data.
//   - About every SyncInterval, a node sends a probe for each table whose digest differs from a
//     peer's. The peer answers with the clocks of the partitions that differ. A gap in the frame
//     sequence, or a loss reported by the network, triggers this at once.
//   - If the peer's clock has dots that the local one lacks, the node starts a transfer for that
//     partition (repair_transfer.go). It pulls one chunk at a time, so the receiver sets the pace,
//     and merges each into its replica (repair_transfer.go).
//   - The sender's replica decides the kind of transfer. An incremental one sends the keys that its
//     dot log lists for the missing dots. A full one walks the partition, and is needed when the
//     log does not reach back far enough.
//
// The clock grows to the sender's only with the last chunk of a full transfer, so an interrupted
// transfer never claims data that has not arrived. It is simply started again in a later round.
//
// The same exchange tells each node what its peers have. That completes writes whose acks were
// lost, and lets logs and tombstones be collected. Equal clocks with different checksums indicate
// corruption, and are passed to the self-audit (audit.go).
//
// Startup (member_boot.go) and backups (repair_catchup.go) use the same probes and transfers. Between
// sites, one member pulls on behalf of the others (repair_sites.go).

// repairs is the state of anti-entropy: the transfers that this node receives, and those that it
// serves.
type repairs struct {
	*env

	members    *membership
	boot       *boot
	retirement *retirement
	outgoing   *outgoing
	ackTracker *ackTracker
	audit      *audit
	catchUps   *catchUps
	lags       *siteLags

	next     uint64 // ID of the last transfer started
	sent     uint64 // number of the last chunk sent
	incoming map[catalogue.PartitionID]*transfer
	serving  map[servedID]*servedTransfer
	// finishing holds the served transfers whose last chunk is not yet acknowledged, or whose peer has
	// disconnected.
	finishing map[servedID]*servedTransfer
	// due queues the served transfers that have a pull to answer.
	due []*servedTransfer
	// encoded is the buffer in which their answers are encoded, one at a time.
	encoded []byte
	// arrived queues the incoming transfers that have a chunk to apply.
	arrived []*transfer
	// buffers hold the decoded chunks of one step.
	buffers [maxMerges]replica.Buffer
	losses  losses
	reserve reserveState
	sites   siteRepair
	// loading is the served transfer that waits for spilled values, or nil.
	loading *servedTransfer
}

func newRepairs() repairs {
	return repairs{incoming: map[catalogue.PartitionID]*transfer{}, serving: map[servedID]*servedTransfer{}, finishing: map[servedID]*servedTransfer{}}
}

// digests returns the digests of the catalogue and of each replicated table, in that order.
func (sh *sharedState) digests() []tableDigest {
	out := []tableDigest{digestOf("", 0, []*partition{sh.store.catalogue})}
	for _, t := range sh.store.allTables() {
		if t.isReplicated() {
			out = append(out, digestOf(t.name, t.epoch, t.parts[:]))
		}
	}
	return out
}

func digestOf(name string, epoch uint64, parts []*partition) tableDigest {
	d, _ := digestWithClocks(name, epoch, parts)
	return d
}

// digestWithClocks returns a table's digest, and the clock hash of each partition.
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

// compareDigests compares the digests in a peer's hello with ours. A peer with equal digests has
// everything that we have.
func (r *repairs) compareDigests(p *peer) {
	for _, theirs := range p.hello.Tables {
		parts := r.shared.store.replicated(theirs.Table, theirs.Epoch)
		if parts == nil {
			continue
		}
		ours, clocks := digestWithClocks(theirs.Table, theirs.Epoch, parts)
		if theirs.Table == "" && ours.Clocks == theirs.Clocks {
			p.hasSharedCatalogue.Store(true)
		}
		switch {
		case ours.Clocks != theirs.Clocks:
		case ours.Sum != theirs.Sum:
			p.nextSync = r.now
		default:
			r.witnessEqual(p.actor, parts, clocks)
		}
	}
}

// witnessEqual records that a member has all of each partition whose clock still has the compared
// hash. Clients may have written since the comparison.
func (r *repairs) witnessEqual(member clock.Actor, parts []*partition, clocks [Partitions]uint64) {
	touched := make([]*partition, 0, Partitions)
	for i, p := range parts {
		p.update(func(rep *replica.Replica) {
			isAwaited := rep.NumUnstable()+rep.NumPasts()+rep.NumLone()+rep.Edits().Len() > 0 || rep.Edits().IsUnsynced() || rep.Receipts().HasDue() || len(r.ackTracker.waiters[p]) > 0
			if (isAwaited || r.lags.isLagging(p)) && rep.ClockHash() == clocks[i] {
				rep.WitnessEqual(member)
				touched = append(touched, p)
			}
		})
	}
	r.ackTracker.checkWaiters(touched)
}

// syncSoon makes the next tick probe every peer.
func (r *repairs) syncSoon() { r.syncWithin(0) }

// syncWithin makes sure that every peer is probed within d.
func (r *repairs) syncWithin(d time.Duration) {
	for _, p := range r.members.sorted {
		if latest := r.now.Add(d); p.nextSync.After(latest) {
			p.nextSync = latest
		}
	}
}

// syncPeers probes the peers that are due, for the tables whose digests differ. A standalone node
// does not repair: it syncs completely or not at all.
func (r *repairs) syncPeers() {
	if r.boot.standalone {
		return
	}
	r.expirePullWaits()
	r.abandonLostPulls()
	r.syncOwnSiteFirst()
	for _, p := range r.members.sorted {
		if r.now.Before(p.nextSync) {
			continue
		}
		jitter := 0.5 + r.shared.cfg.Random.Float64()
		p.nextSync = r.now.Add(time.Duration(float64(r.shared.cfg.SyncInterval) * jitter))
		r.probe(p)
	}
}

func (r *repairs) probe(p *peer) {
	for _, theirs := range p.hello.Tables {
		parts := r.shared.store.replicated(theirs.Table, theirs.Epoch)
		if parts == nil {
			continue
		}
		ours := digestOf(theirs.Table, theirs.Epoch, parts)
		if ours.Clocks == theirs.Clocks && ours.Sum == theirs.Sum {
			continue
		}
		r.send(p.actor, LaneFast, r.shared.codec.frame(frameProbe, probeOf(theirs.Table, theirs.Epoch, parts)))
	}
}

// probeOf builds the probe for a table.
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
	parts := r.shared.store.replicated(f.Table, f.Epoch)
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
	r.send(from, LaneFast, r.shared.codec.frame(frameClocks, r.withSizes(answer, from, parts)))
	return nil
}

// onClocks records what a peer has, and starts transfers for what is missing here.
func (r *repairs) onClocks(from clock.Actor, f clocksFrame) error {
	parts := r.shared.store.replicated(f.Table, f.Epoch)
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
		r.maybeShrink(from, parts[pc.Index], theirs, f)
		touched = append(touched, parts[pc.Index])
	}
	r.ackTracker.checkWaiters(touched)
	r.boot.compared(from, f)
	return r.catchUps.onClocks(from, f)
}

// askClocks forces a member to send its full clocks, by probing with hashes that cannot match.
// Otherwise it might answer only that its clock equals the probed one. That says nothing once the
// local clock has advanced, which under load it always has.
func (r *repairs) askClocks(member clock.Actor, f probeFrame) {
	for i, hash := range f.Hashes {
		f.Hashes[i] = ^hash
	}
	r.send(member, LaneFast, r.shared.codec.frame(frameProbe, f))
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
	if p != r.shared.store.catalogue && r.boot.awaitsScopeOf(from) {
		return
	}
	if ours := p.clock(); !ours.Covers(theirs) && !r.members.isArriving(from, ours, theirs) && r.mayPull(from, p, ours, theirs) {
		r.yieldToHandoff(from, p)
		r.startTransfer(from, p, false)
	}
}

// restartIfOwnActor handles replica.ErrOwnActor, which should be impossible: a peer knows mutations
// of this incarnation that it never made. A restart fixes that, by taking a new actor. Other errors
// are returned.
func (r *repairs) restartIfOwnActor(err error) error {
	if !errors.Is(err, replica.ErrOwnActor) {
		return err
	}
	r.shared.report(Event{Kind: EventAlarm, Err: err})
	r.do(Restart{Reason: err.Error()})
	return nil
}

const (
	// For fastSyncPeriod after a loss, a node with waiting writers compares clocks every
	// fastSyncInterval.
	fastSyncPeriod   = 2 * time.Second
	fastSyncInterval = 2 * TickInterval
	// lossBurstGap is the quiet time that ends a burst of losses. onLoss restarts transfers only
	// during the first lossBurstGap of a burst, so that one flapping route cannot keep restarting
	// slow transfers on other routes.
	lossBurstGap = 10 * time.Second
)

// losses tracks when the network reported possible losses.
type losses struct {
	first, last time.Time // of the latest burst
	compared    time.Time
}

// note records a loss, and reports whether its burst began less than lossBurstGap ago.
func (l *losses) note(now time.Time) bool {
	if now.Sub(l.last) > lossBurstGap {
		l.first = now
	}
	l.last, l.compared = now, now
	return now.Sub(l.first) < lossBurstGap
}

// isFastSyncDue reports whether it is time to compare clocks again, and if so records the
// comparison.
func (l *losses) isFastSyncDue(now time.Time) bool {
	if now.Sub(l.last) > fastSyncPeriod || now.Sub(l.compared) < fastSyncInterval {
		return false
	}
	l.compared = now
	return true
}

// onLoss triggers repair at once. It also abandons transfers that have had no answer yet: the
// answer may be lost, and the transfer would block the repair of its partition while writers wait.
// A node that is not ready keeps them, since it has no writers and much data in transit. Those from
// another site get time to answer first; see abandonLostPulls.
func (r *repairs) onLoss() {
	r.syncSoon()
	if !r.boot.ready || !r.losses.note(r.now) {
		return
	}
	for _, id := range slices.SortedFunc(maps.Keys(r.incoming), catalogue.ComparePartitions) {
		switch t := r.incoming[id]; {
		case t.step != 1 || t.chunk != nil:
		case r.isFromOtherSite(t):
			t.mayBeLost = true
		default:
			r.abandonTransfer(t)
		}
	}
}

// maybeFastSync compares clocks again while writers are waiting after a loss. Mutations that arrive
// by repair are not acknowledged, so only the clocks show that a peer has them.
func (r *repairs) maybeFastSync() {
	if len(r.ackTracker.waiters) > 0 && r.losses.isFastSyncDue(r.now) {
		r.syncSoon()
	}
}
