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
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// A member that was away may have values of incarnations that are over, which all others have replaced. It takes everything anew from one that has removed these
// incarnations, and then removes them too. One that has missed the same is no help: if the others are gone for good, its values may be the last ones. So every
// hello tells how far its sender is behind, and whoever is repaired from a member removes no more than that one has.

// lagDigest is the name under which a hello tells it, as a table that nobody can create (see releaseDigest).
const lagDigest = "/behind"

// lag is how far a node is behind: the number of incarnations that are over and that it could not remove yet, and which they are. Of two nodes the one with more takes
// everything from the other, and has fewer afterwards.
type lag struct{ missed, which uint64 }

func (l lag) compare(other lag) int {
	return cmp.Or(cmp.Compare(l.missed, other.missed), cmp.Compare(l.which, other.which))
}

// lag is how far this node is behind.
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

// withLag adds to the digests of a hello how far its sender is behind.
func (b *boot) withLag(digests []tableDigest) []tableDigest {
	if l := b.retirement.lag(); l.missed > 0 && b.cfg.Release >= releaseThree {
		return append(digests, tableDigest{Table: lagDigest, Epoch: l.missed, Clocks: l.which})
	}
	return digests
}

// anyPeerLagsLess says whether a connected member knows what this node has missed.
func (b *boot) anyPeerLagsLess() bool {
	ours := b.retirement.lag()
	return slices.ContainsFunc(b.members.sorted, func(p *peer) bool { return b.mayDonate(p) && p.hello.lag().compare(ours) < 0 })
}

// hasMissedNothing says whether a member, ready or not, has removed every incarnation that is known here to be over: one hello has told that it has the same records,
// and is not behind.
func (rt *retirement) hasMissedNothing(p *peer) bool {
	rt.store.mu.RLock()
	isAllRecorded := len(rt.store.facts.Told) == 0
	rt.store.mu.RUnlock()
	return isAllRecorded && rt.hasSameCatalogue(p) && p.hello.release() >= releaseThree && p.hello.lag().missed == 0
}

// namedBy are the incarnations that a member has not removed, as far as its clocks have told.
func (rt *retirement) namedBy(member clock.Actor) map[clock.Actor]struct{} {
	named := map[clock.Actor]struct{}{}
	for _, p := range rt.everyPartition() {
		p.view(func(r *replica.Replica) {
			for _, a := range r.Named(member) {
				named[a] = struct{}{}
			}
		})
	}
	return named
}

// A member that was away learns from the records of incarnations that are over what it has missed. They cannot be kept for ever. When the first are dropped, the
// catalogue remembers the date of the youngest of these, and every hello tells it. Who comes back with an old disc and knows of no end that is as young may have
// values that all others have replaced, by mutations that no clock names any more: deleted keys would come back with it. So it takes no part with what it has.

const (
	// retirementRetention is how long records of incarnations that are over are kept; Config.KeepRetired says how many at most.
	retirementRetention = 90 * 24 * time.Hour
	// firstKeepRetired is how many a cluster keeps with a member of the first release, which drops the others in any case, and says nothing of it.
	firstKeepRetired = 256
	// horizonRelease is the release that has brought the date.
	horizonRelease = releaseThree
)

// horizonDigest is the name under which a hello tells the date, as the epoch of a table that nobody can create (see releaseDigest).
const horizonDigest = "/dropped"

// StartEmpty ends this incarnation, and with it all that the node remembers: what is on its disc is to be set aside, and the next incarnation to begin without a
// Legacy.
type StartEmpty struct{ Reason string }

func (StartEmpty) effect() {}

var errTooStale = errors.New("the data on disc are so old that nobody knows any more what was deleted since: they are set aside, and the node takes everything from the others")

// dropOldRecords deletes the oldest records of incarnations that are over, beyond the bounds. The youngest stays in any case: who has it has missed nothing.
func (rt *retirement) dropOldRecords() {
	var over []catalogue.Retirement
	for _, s := range rt.store.retirements() {
		if s.Retired {
			over = append(over, s)
		}
	}
	slices.SortStableFunc(over, func(a, b catalogue.Retirement) int { return cmp.Compare(a.Time, b.Time) })
	n := rt.numOld(over)
	if n == 0 {
		return
	}
	if rt.store.understands(horizonRelease) {
		rt.advanceHorizon(over[n-1].Time)
	}
	for _, s := range over[:n] {
		_, events, err := rt.deleteCatalogue(catalogue.KeyRetirement+s.Actor.String(), rt.stamp())
		rt.reportWritten(events, err)
	}
}

// numOld says how many of the records, the oldest first, are beyond the bounds.
func (rt *retirement) numOld(over []catalogue.Retirement) int {
	if !rt.store.understands(horizonRelease) {
		return max(0, len(over)-firstKeepRetired)
	}
	end := uint64(max(0, rt.now.Add(-retirementRetention).UnixMilli()))
	old, _ := slices.BinarySearchFunc(over, end, func(s catalogue.Retirement, at uint64) int { return cmp.Compare(s.Time, at) })
	return max(0, min(max(old, len(over)-rt.cfg.KeepRetired), len(over)-1))
}

// advanceHorizon writes down how young the records are that are about to be dropped. A date never goes back.
func (rt *retirement) advanceHorizon(at uint64) {
	rt.store.mu.RLock()
	at = max(at, rt.store.facts.Dropped)
	rt.store.mu.RUnlock()
	_, events, err := rt.putCatalogue(catalogue.KeyRetirementHorizon, rt.codec.Encode(catalogue.RetirementHorizon{Time: at}), rt.stamp())
	rt.reportWritten(events, err)
}

// withHorizon adds the date to the digests of a hello: once for each secret that the cluster had at that date, with its hash.
func (b *boot) withHorizon(digests []tableDigest) []tableDigest {
	b.store.mu.RLock()
	defer b.store.mu.RUnlock()
	if at := b.store.facts.Dropped; at > 0 && b.cfg.Release >= horizonRelease {
		for _, origin := range originsOf(b.store.secretsAt(at)) {
			digests = append(digests, tableDigest{Table: horizonDigest, Epoch: at, Sum: origin})
		}
	}
	return digests
}

// secretsAt returns the secrets that were drawn before a date in unix milliseconds: later ones came with clusters that have joined since.
func (s *store) secretsAt(date uint64) (secrets [][]byte) {
	for _, v := range s.catalogue.versions(catalogue.KeySecret) {
		if uint64(v.Stamp.Time().UnixMilli()) <= date {
			secrets = append(secrets, v.Value)
		}
	}
	return secrets
}

// originsOf hashes the secrets of a cluster. Its first node draws one, so two clusters without a common hash have
// never exchanged data. The hash 0 says that the origin is not known, as in hellos before the seventh release.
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

// isTooStale says whether this node may have missed what a member has forgotten. It has missed nothing of a cluster
// with which it has no common history, such as the one from whose backup its own was restored. It then takes that
// cluster's date as its own age, because the date is about to reach its catalogue (see horizonPassedDuringSync).
func (b *boot) isTooStale(horizon []tableDigest) bool {
	if len(horizon) == 0 {
		return false
	}
	date := horizon[0].Epoch
	if date > b.retirementsKnownUntil {
		ours := originsOf(b.store.secrets())
		isRelated := func(d tableDigest) bool { return d.Sum == 0 || slices.Contains(ours, d.Sum) }
		if ours[0] != 0 && !slices.ContainsFunc(horizon, isRelated) {
			b.retirementsKnownUntil = date
		}
	}
	return b.isOlderThan(date)
}

// latestRetirement is the date of the last end of an incarnation that this node knows of from its catalogue.
func (s *store) latestRetirement() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Youngest()
}

// retirementsAppliedUntil is the date until which this node has followed all ends of incarnations: of one that it only knows of it may still have values. What its own catalogue says
// was dropped counts in any case, or all who come back at once might give way to each other.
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

// noteRunning notes that this node looks at the time. When it last did so long ago that others may have closed its incarnation since, it was away: what it was up before
// does not make it a cluster of its own.
func (s *store) noteRunning(now time.Time, closeAfter time.Duration) {
	if now.Sub(s.lastRunning) >= closeAfter {
		s.runTimeAtResume = s.runTime
	}
	s.lastRunning = now
}

// isOlderThan says whether this node may have missed what a member has forgotten, by the date that it has told. What others tell it while it is not ready makes it
// no younger. One that has been up for so long that it has forgotten the others is a cluster of its own.
func (b *boot) isOlderThan(horizon uint64) bool {
	if horizon == 0 || b.cfg.Disk == nil || b.standalone || len(b.toReplay) > 0 || b.store.runTime-b.store.runTimeAtResume >= b.cfg.ForgetAfter {
		return false
	}
	if b.ready {
		b.retirementsKnownUntil = max(b.retirementsKnownUntil, b.store.latestRetirement())
	}
	return b.retirementsKnownUntil < horizon && !b.store.catalogue.isBlank()
}

// horizonPassedDuringSync says whether the others have dropped records while this node takes everything from them. Its catalogue is as theirs by then, and does not name any more
// what it has yet to remove: it would keep that, and give it to others.
func (b *boot) horizonPassedDuringSync() bool {
	b.store.mu.RLock()
	dropped := b.store.facts.Dropped
	b.store.mu.RUnlock()
	return !b.ready && b.isOlderThan(dropped)
}

// discardData ends this incarnation with all that it has.
func (b *boot) discardData() {
	b.stopped = true
	b.report(Event{Kind: EventAlarm, Err: errTooStale, Attrs: []slog.Attr{slog.Time("known until", time.UnixMilli(int64(b.retirementsKnownUntil)))}})
	b.members.sendBye()
	b.do(StartEmpty{Reason: errTooStale.Error()})
}

// withholdsFrom says whether a member that remembers nothing may not have anything from here yet: this node has come back with an old disc, and does not know whether
// that counts.
func (b *boot) withholdsFrom(from clock.Actor) bool {
	p, known := b.members.peers[from]
	return !b.ready && b.cfg.Disk != nil && known && p.joinRank().state == noState
}
