package engine

import (
	"errors"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// coldStartDelay is how long all connected members must have been unready before one of them prepares to go first.
const coldStartDelay = time.Second

// boot is how far this incarnation is on its way to ready: catalogue first, then every partition of every table from one ready peer.
type boot struct {
	*env

	members    *membership
	retirement *retirement
	repair     *repairs
	conflicts  *conflictManager
	// setAsideForReplay sets aside all that there is here, which concerns every part.
	setAsideForReplay func()

	ready bool
	// readySince is since when.
	readySince time.Time
	// hasReplicas says that an earlier incarnation handed its replicas over: a delta is enough.
	hasReplicas bool
	donor       clock.Actor
	// retirementsKnownUntil is the date of the last end of an incarnation that this node knew of when it began with what an earlier one had, or when that was last compared.
	retirementsKnownUntil uint64
	// pulled says from whom a partition was completed.
	pulled       map[*partition]clock.Actor
	syncPlan     syncPlan
	unreadySince time.Time
	coldStart    coldStart
	// noPeersSince is since when this node sees nobody.
	noPeersSince time.Time
	// hadPeers says that an earlier incarnation was connected with others.
	hadPeers bool

	// journalIncomplete says that the journal lacks the conflicts that an earlier process has left on disc.
	journalIncomplete bool

	// standalone says that what this node has was given to it alone; keys is how much of it the last hello told.
	standalone bool
	keys       uint64
	// toReplay is what this node was given alone before it joined others, and still has to write.
	toReplay []*replaySet
	volumes  volumes
	// replaying says that there is nothing else to do before this node is ready.
	replaying bool
	// futileRestarts is how many incarnations in a row were ended to take everything from others, and did not; warned says that this was reported.
	futileRestarts int
	warned         bool
}

func newBoot() boot {
	return boot{pulled: map[*partition]clock.Actor{}, retirementsKnownUntil: math.MaxUint64}
}

// advance takes the next step towards ready.
func (b *boot) advance() {
	if b.ready {
		return
	}
	if !b.cfg.Attached() {
		b.unreadySince, b.noPeersSince, b.coldStart.lastReadyPeer = b.now, b.now, b.now // that nobody is heard means nothing
		return
	}
	if len(b.members.sorted) == 0 {
		b.unreadySince = b.now
		if !b.expectsPeers() || b.now.Sub(b.noPeersSince) >= b.cfg.ReadyWait {
			b.becomeReady("alone")
		}
		return
	}
	b.noPeersSince = b.now
	donor := b.chooseDonor()
	if donor == nil {
		if b.anyMayDonate() {
			b.unreadySince, b.coldStart.lastReadyPeer = b.now, b.now // it is going down for a restart, and will be back
		}
		if b.goesFirst() && b.now.Sub(b.unreadySince) >= coldStartDelay && b.mergedAllPeers() {
			b.becomeReady("first of a cluster that starts")
		}
		return
	}
	b.unreadySince, b.coldStart.lastReadyPeer = b.now, b.now
	if b.standalone {
		b.setAsideForReplay()
	}
	b.donor = donor.actor
	if b.pulledAll() {
		b.complete(donor)
	}
}

// complete makes the node ready that has everything of a member.
func (b *boot) complete(donor *peer) {
	if b.retirement.retireDeferred(donor.actor); len(b.retirement.deferred) == 0 {
		b.futileRestarts = 0 // else the donor was no help, and those of the first release do not say so before
	}
	b.becomeReady("repaired from " + donor.hello.Name)
}

// anyMayDonate says whether a connected member is ready and has what this node may lack, even if it is about to leave.
func (b *boot) anyMayDonate() bool { return slices.ContainsFunc(b.members.sorted, b.mayDonate) }

// mayDonate says whether this node, when it is not ready or a loner, has to take everything from a member: one that is ready, and no loner unless this node
// remembers less, and nobody here remembers a cluster.
func (b *boot) mayDonate(p *peer) bool {
	switch {
	case !p.hello.Ready:
		return false
	case !p.isStandalone():
		return true
	case slices.ContainsFunc(b.members.sorted, func(q *peer) bool { return q.joinRank().state == clusterState }):
		return false
	}
	ours := b.joinRank()
	return ours.state == noState || p.joinRank().outranks(ours)
}

// isDonor says whether this node can take everything from a member now.
func (b *boot) isDonor(p *peer) bool { return b.mayDonate(p) && !p.hello.Leaving }

// goesFirst says whether this node begins when nobody is ready: nobody who is not ready remembers more, and of equals it has the smallest actor.
func (b *boot) goesFirst() bool {
	ours := b.joinRank()
	return !slices.ContainsFunc(b.members.sorted, func(p *peer) bool { return !p.hello.Ready && p.joinRank().outranks(ours) })
}

// expectsPeers says whether there are other members to wait for.
func (b *boot) expectsPeers() bool {
	b.store.mu.RLock()
	defer b.store.mu.RUnlock()
	others := len(b.store.facts.Members)
	if _, listed := b.store.facts.Members[b.cfg.Name]; listed {
		others--
	}
	return b.cfg.ExpectPeers || b.hadPeers || others > 0
}

// chooseDonor keeps the ready peer that this node began with, or picks the one that has missed least, of several the first by name.
func (b *boot) chooseDonor() *peer {
	if p, ok := b.members.peers[b.donor]; ok && p.hello.Ready && !p.hello.Leaving {
		return p
	}
	var best *peer
	for _, p := range b.members.sorted {
		if b.isDonor(p) && (best == nil || p.hello.lag().compare(best.hello.lag()) < 0) {
			best = p
		}
	}
	return best
}

// becomeReady lets the node serve, once it has written what it was given while it was alone. A node that knows nothing then is a loner.
func (b *boot) becomeReady(how string) {
	b.standalone = b.standalone || b.store.catalogue.isBlank()
	if b.replaying = !b.replay(); b.replaying {
		return
	}
	b.ready, b.readySince = true, b.now
	b.pulled, b.syncPlan, b.coldStart = map[*partition]clock.Actor{}, syncPlan{}, coldStart{}
	b.toReplay = nil // an empty slice would keep what was in it
	b.register()
	b.shareSecret()
	b.report(Event{Kind: EventReady, Attrs: []slog.Attr{slog.String("how", how)}})
	b.nextHello = b.now
	b.conflicts.rescan = true
	if b.journalIncomplete {
		b.journalIncomplete = false
		b.conflicts.rebuildJournal()
	}
	b.members.viewChanged()
}

// shareSecret gives the cluster its secret, if nobody has before.
func (b *boot) shareSecret() {
	_, events, err := b.decideCatalogue(catalogue.KeySecret, b.stamp(), func(held []replica.Version) ([]byte, error) {
		if len(held) > 0 {
			return nil, errUnchanged
		}
		return b.cfg.Secret, nil
	})
	if err != nil && !errors.Is(err, errUnchanged) {
		b.report(Event{Kind: EventError, Err: err})
	}
	b.report(events...)
}

// register writes this node's current incarnation into the catalogue.
func (b *boot) register() {
	m := catalogue.Member{Name: b.cfg.Name, Actor: b.cfg.Actor, HTTP: b.cfg.HTTP, Route: b.cfg.Route}
	_, events, err := b.putCatalogue(catalogue.KeyMember+m.Name, b.codec.Encode(m), b.stamp())
	b.reportWritten(events, err)
	b.members.registerRelease()
	b.members.registerDisk()
}
