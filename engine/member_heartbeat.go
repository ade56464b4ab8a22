package engine

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
)

// helloEvery is the number of heartbeats between full hellos while nothing changes.
const helloEvery = 16

// heartbeats sends this node's heartbeats. A hello carries the node's identity and a digest of each
// table. While none of that changes, a short beat is sent instead.
//
// Earlier releases refuse a hello with additional fields. Newer information therefore travels as
// pseudo-tables among the digests, under names that no table can have, such as releaseDigest.
type heartbeats struct {
	*env

	members   *membership
	boot      *boot
	repair    *repairs
	outgoing  *outgoing
	persister *persister

	last             []byte // the last hello, without the fields that always change
	digest           uint64 // hash of its table digests
	generation       uint64 // the membership generation when it was sent
	due              time.Time
	began            time.Time // start time by the wall clock, as hellos report it
	isHelloRequested bool      // a peer has missed the last hello
}

// beatFrame is a heartbeat that says that the last hello is still valid.
type beatFrame struct {
	_        struct{} `cbor:",toarray"`
	Sequence uint64   // last mutation frame sent
	Digest   uint64   // hash of the last hello's table digests
	Ask      bool     // requests a full hello from the receiver
}

// greetNewPeers sends a pending hello early if the peers have changed. A new peer must get it
// before any other frame of this tick, because it drops frames from nodes that it does not know.
func (hb *heartbeats) greetNewPeers() {
	if hb.generation != hb.members.generation && !hb.now.Before(hb.nextHello) {
		hb.sendHeartbeat()
	}
}

// sendHeartbeat broadcasts a hello if anything has changed or one is due, and a beat otherwise.
func (hb *heartbeats) sendHeartbeat() {
	hb.nextHello = hb.now.Add(hb.shared.cfg.HelloInterval)
	if hb.isIdle() { // align to round times, when the peers' heartbeats wake the process anyway
		hb.nextHello = hb.nextHello.Add(hb.now.Truncate(hb.shared.cfg.HelloInterval).Sub(hb.now))
	}
	if hb.leaving != nil && hb.leaving.gone {
		return // it has already said bye
	}
	hb.members.updateLinks()
	h := hb.hello()
	news := h
	news.Uptime, news.Sequence = 0, 0
	last := hb.shared.codec.Encode(news)
	if len(hb.members.sorted) > 0 && !hb.isHelloRequested && hb.generation == hb.members.generation && hb.now.Before(hb.due) && bytes.Equal(last, hb.last) {
		hb.members.broadcast(hb.shared.codec.frame(frameBeat, beatFrame{Sequence: h.Sequence, Digest: hb.digest}))
		return
	}
	hb.last, hb.digest, hb.generation, hb.isHelloRequested = last, hb.tablesHash(h), hb.members.generation, false
	hb.due = hb.now.Add(helloEvery * hb.shared.cfg.HelloInterval)
	hb.members.broadcast(hb.shared.codec.frame(frameHello, h))
}

func (hb *heartbeats) hello() helloFrame {
	uptime := hb.now.Sub(hb.started)
	if began := hb.wall.Round(0).Add(-uptime); began.Sub(hb.began).Abs() > clockSlack {
		hb.began = began
	}
	tables := hb.shared.withWriteCeiling(hb.persister.withDiskRoom(hb.shared.withStorageChanges(hb.boot.helloDigests())))
	tables = hb.members.withAnnouncement(tables)
	tables = withLinks(tables, hb.members.links)
	tables = hb.repair.withProgress(tables)
	tables = withSite(tables, hb.shared.cfg.Site)
	tables = withRelease(tables, hb.shared.cfg.Release, hb.began)
	hb.process.clusterClock.addToHello(tables)
	if hb.shared.store.hasDisk() {
		tables = withDiskFlag(tables)
	}
	tables = withDiskState(tables, hb.shared.published.Load().diskState)
	tables = withMemoryState(tables, hb.announcedMemory)
	return helloFrame{
		Cluster: hb.shared.cfg.Cluster, Name: hb.shared.cfg.Name, Actor: hb.shared.cfg.Actor, Partitions: Partitions,
		Uptime: uint64(uptime.Milliseconds()), Ready: hb.boot.ready, Leaving: hb.leaving != nil,
		HTTP: hb.shared.cfg.HTTP, Route: hb.shared.cfg.Route, Restarts: hb.shared.cfg.Restarts, Rewriter: hb.shared.loader.rewriter(),
		Sequence: hb.outgoing.sequence, Tables: tables,
	}
}

func (hb *heartbeats) tablesHash(h helloFrame) uint64 {
	return xxh3.Hash(hb.shared.codec.Encode(h.Tables))
}

// onBeat handles a beat like a repetition of the sender's last hello. If this node has missed that
// hello, it requests it.
func (hb *heartbeats) onBeat(from clock.Actor, f beatFrame) error {
	if f.Ask {
		hb.members.home.noteHelloRequest(from)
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

// askHello requests a full hello from a node, unless that node was replaced or refused.
func (hb *heartbeats) askHello(from clock.Actor) {
	_, gone := hb.members.replaced[from]
	_, foreign := hb.members.foreign[from]
	if !gone && !foreign {
		hb.send(from, LaneFast, hb.shared.codec.frame(frameBeat, beatFrame{Ask: true}))
	}
}

// noteSequence triggers repair at once if the last frames that a peer sent were lost.
func (hb *heartbeats) noteSequence(p *peer, sequence uint64) {
	if sequence > p.sequence {
		p.sequence = sequence
		p.nextSync = hb.now
		hb.members.home.handoff.invalidate(p)
	}
}

// lag returns which retirements the sender has missed and not yet applied.
func (h helloFrame) lag() lag {
	for _, d := range h.Tables {
		if d.Table == lagDigest {
			return lag{missed: d.Epoch, which: d.Clocks}
		}
	}
	return lag{}
}

// hasDisk reports whether the sender persists tables.
func (h helloFrame) hasDisk() bool {
	return h.Tables[len(h.Tables)-1].Clocks&flagHasDisk != 0
}

// diskState returns the state of the sender's disk.
func (h helloFrame) diskState() diskState {
	return diskState(h.Tables[len(h.Tables)-1].Clocks) & diskStates
}

// horizon returns the pseudo-tables that carry the sender's retirement horizon, the time before
// which it has deleted retirement records.
func (h helloFrame) horizon() (horizon []tableDigest) {
	for _, d := range h.Tables {
		if d.Table == horizonDigest {
			horizon = append(horizon, d)
		}
	}
	return horizon
}

// release returns the sender's release.
func (h helloFrame) release() Release {
	if n := len(h.Tables); n > 0 && h.Tables[n-1].Table == releaseDigest {
		return Release(min(h.Tables[n-1].Epoch, 1<<30))
	}
	return FirstRelease
}

// wall returns the sender's wall clock.
func (h helloFrame) wall() time.Time { return time.UnixMilli(h.began() + int64(h.Uptime)) }

// began returns the sender's start time by its wall clock, in Unix milliseconds.
func (h helloFrame) began() int64 { return int64(h.Tables[len(h.Tables)-1].Sum) }

// digests returns the digests of the sender's tables, without those of the release, horizon, lag,
// storage changes, memory, disk space, peers, links, repair progress and site.
func (h helloFrame) digests() []tableDigest {
	marks := []string{releaseDigest, horizonDigest, lagDigest, onDiskDigest, memoryDigest, diskRoomDigest, peersDigest, pulledDigest, originDigest}
	return slices.DeleteFunc(slices.Clone(h.Tables), func(d tableDigest) bool {
		return slices.Contains(marks, d.Table) || strings.HasPrefix(d.Table, siteDigestPrefix) || strings.HasPrefix(d.Table, linkDigestPrefix)
	})
}
