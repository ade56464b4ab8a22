package engine

import (
	"fmt"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// The final sync of a starting node.
//
// A node that is copying its donor's data can be slow to acknowledge, and without the catalogue it cannot
// do so at all. Writers therefore do not wait for it. But once it is ready, it must have every write that
// was acknowledged at level AckAll. So when the copy is complete, it catches up with each peer as a backup
// does (repair_catchup.go):
//
//   - It sends a fence. From then on, the peer's writers wait for it.
//   - Once the peer has acknowledged the fence, the node pulls until it covers the peer's clocks. Those
//     include every write that did not wait.
//
// A peer that goes down or does not answer is left out, like one that was never connected. Its
// acknowledged writes are on the other peers, so the node asks those again.

// finalSyncTimeout bounds the final sync, apart from large transfers. A peer may have mutations that this
// node can never accept, and they must not keep it from serving.
const finalSyncTimeout = 10 * time.Second

// finalSync is the progress of the final sync.
type finalSync struct {
	donor    clock.Actor
	deadline time.Time
	sources  map[clock.Actor]*finalSource
	// silent holds the peers that were left out because they did not answer.
	silent map[clock.Actor]bool
	// hasNews is set if an answer has arrived since the last check.
	hasNews bool
	isDone  bool
}

// finalSource is the state of the final sync with one peer.
type finalSource struct {
	*catchUpSource

	// waitingSince is since when an answer has been outstanding, or zero.
	waitingSince time.Time
	isDone       bool
}

// hasSyncedAll continues the final sync, and reports whether it is over. A node that has had to refuse
// data for lack of memory cannot complete it, and its hellos say so.
func (b *boot) hasSyncedAll() bool {
	s := &b.finalSync
	if s.donor != b.donor {
		*s = finalSync{donor: b.donor, sources: map[clock.Actor]*finalSource{}, silent: map[clock.Actor]bool{}}
	}
	if s.deadline.IsZero() || b.repair.hasLargeTransfer() {
		s.deadline = b.now.Add(finalSyncTimeout)
	}
	if s.isDone {
		return true
	}
	s.isDone = b.repair.reserve.needed > 0 || b.now.After(s.deadline) || b.syncSources()
	if s.isDone {
		b.reportUnsynced()
	}
	return s.isDone
}

// reportUnsynced raises an alarm if the final sync has ended without some connected member.
func (b *boot) reportUnsynced() {
	var names []string
	for _, p := range b.members.sorted {
		if a := b.finalSync.sources[p.actor]; p.hello.Ready && (b.finalSync.silent[p.actor] || a != nil && !a.isDone) {
			names = append(names, p.hello.Name)
		}
	}
	if len(names) > 0 && b.repair.reserve.needed == 0 { // lack of memory has its own alarm
		b.shared.report(Event{Kind: EventAlarm, Err: fmt.Errorf("this node serves before it has the latest writes of %s, which did not answer in time: "+
			"repair will bring them; check the network", joinNames(names))})
	}
}

// syncSources sends what is due, and reports whether this node has caught up with all peers.
func (b *boot) syncSources() bool {
	s := &b.finalSync
	b.dropLostSources()
	var fence uint64 // one serves all peers
	isDone := true
	for _, p := range b.members.sorted {
		if s.silent[p.actor] || p.isStandalone() && p.actor != b.donor {
			continue
		}
		if s.sources[p.actor] == nil {
			s.sources[p.actor] = &finalSource{catchUpSource: newCatchUpSource(p)}
		}
		isDone = b.syncSource(s.sources[p.actor], p, &fence) && isDone
	}
	return isDone
}

// syncSource is syncSources for one peer. A peer that is still copying has no writers, so its
// acknowledgement of the fence is enough.
func (b *boot) syncSource(a *finalSource, p *peer, fence *uint64) bool {
	if a.waitingSince.IsZero() {
		a.waitingSince = b.now
	}
	a.isDone = a.isDone || a.isRecent && p.isCopying || b.repair.catchUps.hasCaughtUp(a.catchUpSource, fence)
	return a.isDone
}

// dropLostSources leaves out the peers that are down or silent. If one of them was still awaited, it starts
// again with the others.
func (b *boot) dropLostSources() {
	s, mustRepeat := &b.finalSync, false
	for actor, a := range s.sources {
		isSilent := !a.isDone && !a.waitingSince.IsZero() && b.now.Sub(a.waitingSince) > 2*b.shared.cfg.SuspectAfter+b.members.answerDelay(actor)
		if isSilent {
			s.silent[actor] = true
		}
		if isSilent || b.members.peers[actor] == nil {
			mustRepeat = mustRepeat || !a.isDone
			delete(s.sources, actor)
		}
	}
	if mustRepeat {
		clear(s.sources)
	}
}

// answeredBy notes an answer of a peer, and returns the state of the sync with it, or nil.
func (s *finalSync) answeredBy(member clock.Actor) *catchUpSource {
	a := s.sources[member]
	if a == nil || s.isDone {
		return nil
	}
	a.waitingSince, s.hasNews = time.Time{}, true
	return a.catchUpSource
}

// continueFinalSync acts on this step's answers, so that the node does not wait for a tick after each.
func (b *boot) continueFinalSync() {
	if b.finalSync.hasNews && !b.stopped {
		b.finalSync.hasNews = false
		b.advance()
	}
}
