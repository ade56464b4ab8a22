package engine

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// Retirement lag.
//
// A member that was down may have versions of retired actors that all others have replaced. It
// syncs in full from a member that has removed those actors, and then removes them too. Syncing
// from a member that has missed the same retirements does not help. Nor can it simply drop the
// versions: if the other members are permanently gone, they may be the last ones of their keys. So
// every hello announces its sender's lag, the retirements that it has yet to apply, and a node
// removes only the actors that its donor has removed.

// lag is the number of retired actors that a node has not been able to remove, and a hash of them.
// Of two nodes, the one with the greater lag syncs from the other, which reduces it.
type lag struct{ missed, which uint64 }

func (l lag) compare(other lag) int {
	return cmp.Or(cmp.Compare(l.missed, other.missed), cmp.Compare(l.which, other.which))
}

// lag returns this node's lag.
func (rt *retirement) lag() lag {
	if len(rt.deferred) == 0 {
		return lag{}
	}
	which := xxh3.New()
	for _, a := range rt.deferred {
		id := a.Bytes()
		_, _ = which.Write(id[:]) // it never fails
	}
	return lag{missed: uint64(len(rt.deferred)), which: which.Sum64()}
}

// anyPeerLagsLess reports whether a possible donor has less lag than this node.
func (b *boot) anyPeerLagsLess() bool {
	ours := b.retirement.lag()
	return slices.ContainsFunc(b.members.sorted, func(p *peer) bool { return b.mayDonate(p) && p.hello.Lag.compare(ours) < 0 })
}

// hasMissedNothing reports whether a peer, ready or not, has removed every actor that this node
// knows to be retired. One hello must show both the same catalogue and no lag.
func (rt *retirement) hasMissedNothing(p *peer) bool {
	isAllRecorded := len(rt.shared.store.pendingReports()) == 0
	// The same catalogue does not show that the peer knows a record which has only been reported here.
	return isAllRecorded && rt.hasSameCatalogue(p) && p.hello.Lag.missed == 0
}

// namedBy returns the actors that a member has not removed, according to the clocks that it has
// sent.
func (rt *retirement) namedBy(member clock.Actor) map[clock.Actor]struct{} {
	named := map[clock.Actor]struct{}{}
	for _, p := range rt.shared.everyPartition() {
		p.view(func(r *replica.Replica) {
			for _, a := range r.Named(member) {
				named[a] = struct{}{}
			}
		})
	}
	return named
}

// The retirement horizon.
//
// Retirement records tell a returning member what it has missed, but cannot be kept forever. When
// old ones are dropped, the catalogue stores the time of the newest of them, the horizon, and every
// hello announces it. A node that returns with a disk from before the horizon may have versions
// that all others have replaced, by mutations that no clock names any more. It would resurrect
// deleted keys, so it must discard its data and join empty.

// retirementRetention is how long the records of retired actors are kept. Config.KeepRetired
// bounds their number.
const retirementRetention = 90 * 24 * time.Hour

// announcedHorizon is the horizon as a hello announces it. The zero value means that there is none.
type announcedHorizon struct {
	time uint64 // Unix milliseconds
	// origins identifies the cluster to which it applies, by the hash of its secret. If clusters have
	// merged, there is one for each secret that existed at that time.
	origins []uint64
}

// StartEmpty ends this incarnation and discards the node's state. The data on disk must be set
// aside, and the next incarnation opened without carried state.
type StartEmpty struct{ Reason string }

func (StartEmpty) effect() {}

var errTooStale = errors.New("the data on disk is so old that the cluster no longer knows what has been deleted since: it is set aside, and the node syncs from the other members")

// dropOldRecords deletes the records of retired actors that exceed the bounds, oldest first. The
// newest is always kept, since it proves that a node has missed nothing.
func (rt *retirement) dropOldRecords() {
	var over []catalogue.Retirement
	for _, s := range rt.shared.store.retirements() {
		if s.Retired {
			over = append(over, s)
		}
	}
	slices.SortStableFunc(over, func(a, b catalogue.Retirement) int { return cmp.Compare(a.Time, b.Time) })
	n := rt.numOld(over)
	if n == 0 {
		return
	}
	rt.advanceHorizon(over[n-1].Time)
	for _, s := range over[:n] {
		_, events, err := rt.shared.deleteCatalogue(catalogue.KeyRetirement+s.Actor.String(), rt.shared.stamp())
		rt.shared.reportWritten(events, err)
		rt.shared.dropAuthors(s.Actor)
	}
}

// numOld returns how many of the records, which are sorted oldest first, exceed the bounds.
func (rt *retirement) numOld(over []catalogue.Retirement) int {
	numBefore := func(t time.Time) int {
		end := uint64(max(0, t.UnixMilli()))
		n, _ := slices.BinarySearchFunc(over, end, func(s catalogue.Retirement, at uint64) int { return cmp.Compare(s.Time, at) })
		return n
	}
	old := numBefore(rt.shared.cutoff(rt.now, retirementRetention))
	if slices.ContainsFunc(rt.members.sorted, func(p *peer) bool { return !p.hello.Ready || !rt.hasSameCatalogue(p) }) {
		old = 0 // after a very long network split, the other side may not have the old records yet
	}
	most := rt.shared.cfg.KeepRetired
	if slices.ContainsFunc(rt.members.sorted, func(p *peer) bool { return p.hello.Ready && !rt.hasSameCatalogue(p) }) {
		// The frame with the latest records may be lost. If a healthy member got the horizon first, it would discard its data.
		// Any number of actors can be retired at once, when a write replaces the siblings that they have left.
		most = max(4*most, len(over)-numBefore(rt.now.Add(-retirementsSettleTime)))
	}
	return max(0, min(max(old, len(over)-most), len(over)-1))
}

// advanceHorizon stores the time of the newest record that is about to be dropped. The horizon
// never moves back.
func (rt *retirement) advanceHorizon(at uint64) {
	at = max(at, rt.shared.store.retirementHorizon())
	_, events, err := rt.shared.putCatalogue(catalogue.KeyRetirementHorizon, rt.shared.codec.Encode(catalogue.RetirementHorizon{Time: at}), rt.shared.stamp())
	rt.shared.reportWritten(events, err)
}

func (s *store) announcedHorizon() announcedHorizon {
	at := s.retirementHorizon()
	if at == 0 {
		return announcedHorizon{}
	}
	return announcedHorizon{time: at, origins: originsOf(s.secretsAt(at))}
}

// secretsAt returns the secrets generated up to a time in Unix milliseconds. Later ones came with
// clusters that have joined since.
func (s *store) secretsAt(date uint64) (secrets [][]byte) {
	for _, v := range s.catalogue.versions(catalogue.KeySecret) {
		if uint64(v.Stamp.Time().UnixMilli()) <= date {
			secrets = append(secrets, v.Value)
		}
	}
	return secrets
}

// originsOf hashes the secrets of a cluster. Its first node generates one, so two clusters without
// a common hash have never exchanged data. The hash 0 means that the origin is unknown.
func originsOf(secrets [][]byte) (origins []uint64) {
	if len(secrets) == 0 {
		return []uint64{0}
	}
	for _, secret := range secrets {
		sum := sha256.Sum256(secret)
		origins = append(origins, binary.BigEndian.Uint64(sum[:])|1)
	}
	return origins
}

// isTooStale reports whether this node's data is older than a member's horizon.
//
// The horizon of an unrelated cluster does not apply, as when this node's cluster was restored from
// the other's backup. But it will soon be replicated into this node's catalogue, where
// horizonPassedDuringSync would find it. To prevent that from discarding the data, the node
// advances retirementsKnownUntil to it.
func (b *boot) isTooStale(horizon announcedHorizon) bool {
	if len(horizon.origins) == 0 {
		return false
	}
	date := horizon.time
	if date > b.retirementsKnownUntil {
		ours := originsOf(b.shared.store.secrets())
		isRelated := func(origin uint64) bool { return origin == 0 || slices.Contains(ours, origin) }
		if ours[0] != 0 && !slices.ContainsFunc(horizon.origins, isRelated) {
			b.retirementsKnownUntil = date
		}
	}
	return b.isOlderThan(date)
}

// latestRetirement returns the time of the newest retirement in the catalogue.
func (s *store) latestRetirement() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Youngest()
}

// retirementsAppliedUntil returns the time up to which this node has applied all retirements.
// Merely knowing a record does not count, since the node may still have versions of that actor. The
// result is never before the horizon in its own catalogue, or nodes that return together might all
// discard their data.
func (s *store) retirementsAppliedUntil() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	at := s.facts.Youngest()
	for _, rec := range s.facts.Seals {
		if rec.Retired && !s.isRetired(rec.Actor) {
			at = min(at, max(rec.Time, 1)-1)
		}
	}
	return max(at, s.facts.Dropped)
}

// noteRunning records that the node is running. After a pause so long that the others may have
// finalized its actor, the uptime before the pause no longer counts in isOlderThan.
func (s *processState) noteRunning(now time.Time, closeAfter time.Duration) {
	if now.Sub(s.lastRunning) >= closeAfter {
		s.runTimeAtResume = s.runTime
	}
	s.lastRunning = now
}

// isOlderThan reports whether this node may have missed retirements up to a horizon. Records that
// it receives before it is ready do not count. A node that has run without the others for
// as long as the delay of forgetting is a cluster of its own, and keeps its data.
func (b *boot) isOlderThan(horizon uint64) bool {
	hasDataOfCluster := b.shared.cfg.Disk != nil && !b.standalone && len(b.toReplay) == 0
	isOwnCluster := b.process.runTime-b.process.runTimeAtResume >= b.shared.cfg.forgetDelay()
	mayBeStale := hasDataOfCluster && !isOwnCluster
	if horizon == 0 || !mayBeStale {
		return false
	}
	if b.ready {
		b.retirementsKnownUntil = max(b.retirementsKnownUntil, b.shared.store.latestRetirement())
	}
	return b.retirementsKnownUntil < horizon && !b.shared.store.catalogue.isBlank()
}

// horizonPassedDuringSync reports whether the others dropped retirement records that this node
// still needed while it was syncing from them. The records are then gone from its catalogue too. It
// would never remove those actors, and would keep their outdated versions and pass them on.
func (b *boot) horizonPassedDuringSync() bool {
	return !b.ready && b.isOlderThan(b.shared.store.retirementHorizon())
}

// discardData ends this incarnation, and asks for the next to start empty.
func (b *boot) discardData() {
	b.stopped = true
	b.shared.report(Event{Kind: EventAlarm, Err: errTooStale, Attrs: []slog.Attr{slog.Time("known until", time.UnixMilli(int64(b.retirementsKnownUntil)))}})
	b.members.sendBye()
	b.do(StartEmpty{Reason: errTooStale.Error()})
}

// withholdsFrom reports whether this node must not yet serve a transfer to an empty member. It has
// started from its disk, and does not know yet whether that data is too stale.
func (b *boot) withholdsFrom(from clock.Actor) bool {
	p, known := b.members.peers[from]
	isStartingFromDisk := !b.ready && b.shared.cfg.Disk != nil
	isEmpty := known && p.joinRank().state == noState
	return isStartingFromDisk && isEmpty
}
