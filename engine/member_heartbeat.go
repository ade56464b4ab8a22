package engine

import (
	"bytes"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
)

// helloEvery is how many heartbeats apart whole hellos are while there is no news.
const helloEvery = 16

// heartbeats is the state of this node's heartbeats. A hello says everything; as long as nothing of it changes, a beat stands for it.
type heartbeats struct {
	*env

	members  *membership
	boot     *boot
	repair   *repairs
	outgoing *outgoing

	last             []byte // the last hello, without what always changes
	digest           uint64 // of its tables
	generation       uint64 // of the members that it was said to
	due              time.Time
	began            time.Time // by the wall clock, as hellos tell it
	isHelloRequested bool      // somebody missed it
}

// beatFrame is a heartbeat without news.
type beatFrame struct {
	_        struct{} `cbor:",toarray"`
	Sequence uint64   // last mutation frame sent
	Digest   uint64   // of the tables of the last hello
	Ask      bool     // the receiver's last hello is not known here
}

// greetNewPeers says a hello that new members are owed before anything else goes to them: they drop what
// comes from a stranger.
func (hb *heartbeats) greetNewPeers() {
	if hb.generation != hb.members.generation && !hb.now.Before(hb.nextHello) {
		hb.sendHeartbeat()
	}
}

// sendHeartbeat tells everyone that this node lives, and how far it is.
func (hb *heartbeats) sendHeartbeat() {
	hb.nextHello = hb.now.Add(hb.cfg.HelloInterval)
	if hb.isIdle() { // at round times, when the network and the other members wake the process anyway
		hb.nextHello = hb.nextHello.Add(hb.now.Truncate(hb.cfg.HelloInterval).Sub(hb.now))
	}
	if hb.leaving != nil && hb.leaving.gone {
		return // it has said goodbye
	}
	h := hb.hello()
	news := h
	news.Uptime, news.Sequence = 0, 0
	last := hb.codec.Encode(news)
	if len(hb.members.sorted) > 0 && !hb.isHelloRequested && hb.generation == hb.members.generation && hb.now.Before(hb.due) && bytes.Equal(last, hb.last) {
		hb.members.broadcast(hb.codec.frame(frameBeat, beatFrame{Sequence: h.Sequence, Digest: hb.digest}))
		return
	}
	hb.last, hb.digest, hb.generation, hb.isHelloRequested = last, hb.tablesHash(h), hb.members.generation, false
	hb.due = hb.now.Add(helloEvery * hb.cfg.HelloInterval)
	hb.members.broadcast(hb.codec.frame(frameHello, h))
}

func (hb *heartbeats) hello() helloFrame {
	uptime := hb.now.Sub(hb.started)
	if began := hb.wall.Round(0).Add(-uptime); began.Sub(hb.began).Abs() > clockSlack {
		hb.began = began
	}
	tables := withRelease(hb.withStorageChanges(hb.boot.helloDigests()), hb.cfg.Release, hb.began)
	if hb.cfg.Release >= releaseFour {
		hb.store.clusterClock.addToHello(tables)
	}
	if hb.persists() {
		tables = withDiskFlag(tables)
	}
	tables = withDiskState(tables, hb.published.Load().diskState)
	return helloFrame{
		Cluster: hb.cfg.Cluster, Name: hb.cfg.Name, Actor: hb.cfg.Actor, Partitions: Partitions,
		Uptime: uint64(uptime.Milliseconds()), Ready: hb.boot.ready, Leaving: hb.leaving != nil,
		HTTP: hb.cfg.HTTP, Route: hb.cfg.Route, Restarts: hb.cfg.Restarts, Rewriter: hb.loader.rewriter(),
		Sequence: hb.outgoing.sequence, Tables: tables,
	}
}

func (hb *heartbeats) tablesHash(h helloFrame) uint64 {
	return xxh3.Hash(hb.codec.Encode(h.Tables))
}

// onBeat learns that a member lives on and is as far as it last said. Whoever has not heard that asks for a hello.
func (hb *heartbeats) onBeat(from clock.Actor, f beatFrame) error {
	if f.Ask {
		hb.isHelloRequested, hb.nextHello = true, hb.now
		return nil
	}
	p, known := hb.members.peers[from]
	if !known || hb.tablesHash(p.hello) != f.Digest {
		hb.askHello(from)
		return nil
	}
	hb.noteSequence(p, f.Sequence)
	hb.repair.compareDigests(p)
	return nil
}

// askHello asks a node who it is, unless it is known to be none of ours.
func (hb *heartbeats) askHello(from clock.Actor) {
	_, gone := hb.members.replaced[from]
	_, foreign := hb.members.foreign[from]
	if !gone && !foreign {
		hb.send(from, LaneFast, hb.codec.frame(frameBeat, beatFrame{Ask: true}))
	}
}

// noteSequence repairs at once when the tail of what a peer sent was lost.
func (hb *heartbeats) noteSequence(p *peer, sequence uint64) {
	if sequence > p.sequence {
		p.sequence = sequence
		p.nextSync = hb.now
		hb.members.home.handoff.invalidate()
	}
}

// lag is how far the sender of a hello is behind.
func (h helloFrame) lag() lag {
	for _, d := range h.Tables {
		if d.Table == lagDigest {
			return lag{missed: d.Epoch, which: d.Clocks}
		}
	}
	return lag{}
}

// hasDisk says whether the sender of a hello keeps tables on disc.
func (h helloFrame) hasDisk() bool {
	return h.release() >= releaseThree && h.Tables[len(h.Tables)-1].Clocks&flagHasDisk != 0
}

// diskState is the state of the sender's disk.
func (h helloFrame) diskState() diskState {
	if h.release() < releaseThree {
		return 0
	}
	return diskState(h.Tables[len(h.Tables)-1].Clocks) & diskStates
}

// horizon returns the digests in which a hello tells the date.
func (h helloFrame) horizon() (horizon []tableDigest) {
	for _, d := range h.Tables {
		if d.Table == horizonDigest {
			horizon = append(horizon, d)
		}
	}
	return horizon
}

// release is what the sender of a hello understands.
func (h helloFrame) release() Release {
	if n := len(h.Tables); n > 0 && h.Tables[n-1].Table == releaseDigest {
		return Release(min(h.Tables[n-1].Epoch, 1<<30))
	}
	return FirstRelease
}

// wall is what the sender's wall clock shows. Nodes of the first release do not say.
func (h helloFrame) wall() (at time.Time, ok bool) {
	if h.release() == FirstRelease {
		return time.Time{}, false
	}
	return time.UnixMilli(h.began() + int64(h.Uptime)), true
}

// began is what that clock showed at the sender's start, in milliseconds.
func (h helloFrame) began() int64 { return int64(h.Tables[len(h.Tables)-1].Sum) }

// digests are those of the sender's tables.
func (h helloFrame) digests() []tableDigest {
	marks := []string{releaseDigest, horizonDigest, lagDigest, onDiskDigest}
	return slices.DeleteFunc(slices.Clone(h.Tables), func(d tableDigest) bool { return slices.Contains(marks, d.Table) })
}
