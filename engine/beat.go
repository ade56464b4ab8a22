package engine

import (
	"bytes"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
)

// helloEvery is how many heartbeats apart whole hellos are while there is no news.
const helloEvery = 16

// beats is the state of this node's heartbeats. A hello says everything; as long as nothing of it changes, a beat stands for it.
type beats struct {
	*ground

	members  *membership
	boot     *boot
	repair   *repairs
	outgoing *outgoing

	last       []byte // the last hello, without what always changes
	digest     uint64 // of its tables
	generation uint64 // of the members that it was said to
	due        time.Time
	began      time.Time // by the wall clock, as hellos tell it
	asked      bool      // somebody missed it
}

// beatFrame is a heartbeat without news.
type beatFrame struct {
	_        struct{} `cbor:",toarray"`
	Sequence uint64   // last mutation frame sent
	Digest   uint64   // of the tables of the last hello
	Ask      bool     // the receiver's last hello is not known here
}

// greet says a hello that new members are owed before anything else goes to them: they drop what
// comes from a stranger.
func (b *beats) greet() {
	if b.generation != b.members.generation && !b.now.Before(b.nextHello) {
		b.sayHello()
	}
}

// sayHello tells everyone that this node lives, and how far it is.
func (b *beats) sayHello() {
	b.nextHello = b.now.Add(b.cfg.HelloInterval)
	if b.isCalm() { // at round times, when the network and the other members wake the process anyway
		b.nextHello = b.nextHello.Add(b.now.Truncate(b.cfg.HelloInterval).Sub(b.now))
	}
	if b.leaving != nil && b.leaving.gone {
		return // it has said goodbye
	}
	h := b.hello()
	news := h
	news.Uptime, news.Sequence = 0, 0
	last := b.codec.Encode(news)
	if len(b.members.sorted) > 0 && !b.asked && b.generation == b.members.generation && b.now.Before(b.due) && bytes.Equal(last, b.last) {
		b.members.broadcast(b.codec.frame(frameBeat, beatFrame{Sequence: h.Sequence, Digest: b.digest}))
		return
	}
	b.last, b.digest, b.generation, b.asked = last, b.tablesHash(h), b.members.generation, false
	b.due = b.now.Add(helloEvery * b.cfg.HelloInterval)
	b.members.broadcast(b.codec.frame(frameHello, h))
}

func (b *beats) hello() helloFrame {
	uptime := b.now.Sub(b.started)
	if began := b.wall.Round(0).Add(-uptime); began.Sub(b.began).Abs() > clockSlack {
		b.began = began
	}
	tables := withRelease(b.withShifts(b.boot.told()), b.cfg.Release, b.began)
	if b.cfg.Release >= releaseFour {
		b.space.clocks.tell(tables)
	}
	if b.keeps() {
		tables = withDisc(tables)
	}
	tables = withDiskState(tables, b.published.Load().diskState)
	return helloFrame{
		Cluster: b.cfg.Cluster, Name: b.cfg.Name, Actor: b.cfg.Actor, Partitions: Partitions,
		Uptime: uint64(uptime.Milliseconds()), Ready: b.boot.ready, Leaving: b.leaving != nil,
		HTTP: b.cfg.HTTP, Route: b.cfg.Route, Restarts: b.cfg.Restarts, Rewriter: b.loader.rewriter(),
		Sequence: b.outgoing.sequence, Tables: tables,
	}
}

func (b *beats) tablesHash(h helloFrame) uint64 {
	return xxh3.Hash(b.codec.Encode(h.Tables))
}

// onBeat learns that a member lives on and is as far as it last said. Whoever has not heard that asks for a hello.
func (b *beats) onBeat(from clock.Actor, f beatFrame) error {
	if f.Ask {
		b.asked, b.nextHello = true, b.now
		return nil
	}
	p, known := b.members.peers[from]
	if !known || b.tablesHash(p.hello) != f.Digest {
		b.askHello(from)
		return nil
	}
	b.noteSequence(p, f.Sequence)
	b.repair.compareDigests(p)
	return nil
}

// askHello asks a node who it is, unless it is known to be none of ours.
func (b *beats) askHello(from clock.Actor) {
	_, gone := b.members.replaced[from]
	_, foreign := b.members.foreign[from]
	if !gone && !foreign {
		b.send(from, LaneFast, b.codec.frame(frameBeat, beatFrame{Ask: true}))
	}
}

// noteSequence repairs at once when the tail of what a peer sent was lost.
func (b *beats) noteSequence(p *peer, sequence uint64) {
	if sequence > p.sequence {
		p.sequence = sequence
		p.nextSync = b.now
		b.members.home.canvassing.doubt()
	}
}
