package engine

import (
	"bytes"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/lineage"
	"github.com/kvnode/kvnode/kv"
)

// helloEvery is the number of heartbeats between full hellos while nothing changes.
const helloEvery = 16

// heartbeats sends this node's heartbeats. A hello carries the node's identity and a digest of each
// table. While none of that changes, a short beat is sent instead.
type heartbeats struct {
	*env

	members   *membership
	boot      *boot
	repair    *repairs
	outgoing  *outgoing
	persister *persister

	last             []byte // the last hello, without the fields that always change
	digest           uint64 // its helloHash
	generation       uint64 // the membership generation when it was sent
	due              time.Time
	began            time.Time // start time by the wall clock, as hellos report it
	isHelloRequested bool      // a peer has missed the last hello
}

// hello is a full heartbeat: the sender's identity, state and table digests. wire_hello.go encodes it.
type hello struct {
	Cluster    string
	Name       string
	Actor      clock.Actor
	Site       string
	HTTP       string
	Route      string
	Level      kv.Release // of the protocol
	Partitions int
	Restarts   int
	Rewriter   int

	Ready    bool
	Leaving  bool
	Sequence uint64 // last mutation frame sent

	// Began is the incarnation's start time by its wall clock, in Unix milliseconds. Unlike the
	// current time, it does not change with every hello.
	Began  int64
	Uptime uint64 // milliseconds
	// HasReliableTime is set if the sender has heard minReliableClocks. Then the cluster time is about
	// ClusterTimeAhead milliseconds ahead of its wall clock.
	HasReliableTime  bool
	ClusterTimeAhead int64

	// A standalone node announces NumKeys in place of Tables, Horizon, Lag and Origins.
	IsStandalone bool
	NumKeys      uint64
	Tables       []tableDigest // the catalogue's is the first
	Horizon      announcedHorizon
	Lag          lag
	Origins      []uint64 // see store.scopeParts

	Lineage        lineage.Lineage // see member_replaced.go
	HasPartialCopy bool            // see member_bootstrap.go

	HasDisk       bool // the sender persists tables
	DiskState     diskState
	KnowsDiskRoom bool
	DiskRoom      int64        // bytes; see roomReporter
	MovedToDisk   []moveToDisk // the moves that are complete on the sender's disk

	MemoryState     memoryState
	HasWriteCeiling bool
	WriteCeiling    int64 // see sharedState.writeCeiling; 0 if there is none

	// MissesMembers is set if a known member is not connected to the sender. Then Connected says who is.
	MissesMembers   bool
	Connected       connectedSet
	Links           links
	NumPulledChunks uint64 // see siteRepair.progress
}

// wall returns the sender's wall clock.
func (h *hello) wall() time.Time { return time.UnixMilli(h.Began + int64(h.Uptime)) }

// beatFrame is a heartbeat that says that the last hello is still valid.
type beatFrame struct {
	_        struct{} `cbor:",toarray"`
	Sequence uint64   // last mutation frame sent
	Digest   uint64   // helloHash of the last hello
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
	f := h.frame()
	news := f
	news.Uptime, news.Sequence = 0, 0
	last := hb.shared.codec.Encode(news)
	if len(hb.members.sorted) > 0 && !hb.isHelloRequested && hb.generation == hb.members.generation && hb.now.Before(hb.due) && bytes.Equal(last, hb.last) {
		hb.members.broadcast(hb.shared.codec.frame(frameBeat, beatFrame{Sequence: h.Sequence, Digest: hb.digest}))
		return
	}
	hb.last, hb.digest, hb.generation, hb.isHelloRequested = last, hb.shared.codec.helloHash(f), hb.members.generation, false
	hb.due = hb.now.Add(helloEvery * hb.shared.cfg.HelloInterval)
	hb.members.broadcast(hb.shared.codec.frame(frameHello, f))
}

// hello returns this node's hello.
func (hb *heartbeats) hello() hello {
	uptime := hb.now.Sub(hb.started)
	if began := hb.wall.Round(0).Add(-uptime); began.Sub(hb.began).Abs() > clockSlack {
		hb.began = began
	}
	sh := hb.shared
	h := hello{
		Cluster: sh.cfg.Cluster, Name: sh.cfg.Name, Actor: sh.cfg.Actor, Site: sh.cfg.Site, HTTP: sh.cfg.HTTP, Route: sh.cfg.Route,
		Level: sh.cfg.Release, Partitions: Partitions, Restarts: sh.cfg.Restarts, Rewriter: sh.loader.rewriter(),
		Ready: hb.boot.ready, Leaving: hb.leaving != nil, IsStandalone: hb.boot.standalone, Sequence: hb.outgoing.sequence,
		Began: hb.began.UnixMilli(), Uptime: uint64(uptime.Milliseconds()),
		MemoryState: hb.announcedMemory, Links: hb.members.links, NumPulledChunks: hb.repair.sites.progress,
	}
	if h.IsStandalone {
		h.NumKeys = hb.boot.recountKeys()
	} else {
		h.Tables = sh.digests()
		h.Horizon = sh.store.announcedHorizon()
		h.Lag = hb.boot.retirement.lag()
		h.Origins = sh.store.scopeParts()
	}
	h.Lineage = sh.lineage()
	h.HasPartialCopy = hb.boot.hasPartialCopy()
	h.MovedToDisk = sh.completedMovesToDisk()
	h.HasDisk = sh.store.hasDisk()
	h.DiskState = sh.published.Load().diskState
	h.DiskRoom, h.KnowsDiskRoom = hb.persister.announcedRoom()
	h.WriteCeiling, h.HasWriteCeiling = sh.announcedWriteCeiling()
	h.Connected, h.MissesMembers = hb.members.announcement(hb.members.withForgotten(hb.members.knownActors()))
	h.ClusterTimeAhead, h.HasReliableTime = hb.process.clusterClock.ahead()
	return h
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
	if !known || p.helloHash != f.Digest {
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

// Round-trip times.
//
// The timeouts of the protocols suit a local network. For a peer in another site they grow with the
// round-trip time, which the node measures by sending that peer a ping with some of its heartbeats.
// The estimate is the median of the latest samples, so that one stall does not change it. Until there
// is a sample, the node assumes a link between continents. Nothing is sent to the peers in the node's
// own site, and their timeouts stay as they are.

const (
	// numRoundTripSamples is the number of samples that are kept. Until there are minRoundTripSamples,
	// every heartbeat has a ping. After that, one is sent every pingInterval.
	numRoundTripSamples = 5
	minRoundTripSamples = 3
	pingInterval        = 15 * time.Second
	// assumedRoundTrip applies until the first sample.
	assumedRoundTrip = 200 * time.Millisecond
	// maxRoundTrip bounds what timeouts allow for, so that a congested link cannot hide a failure for long.
	maxRoundTrip = time.Second
	// failureRoundTrips is how many round trips the failure timeout grows by. TCP's retransmission
	// timeout is about two round trips and doubles, so three retransmissions take fourteen.
	failureRoundTrips = 15
	// answerRoundTrips is how many round trips the wait for an answer grows by.
	answerRoundTrips = 2
)

// pingFrame measures the round-trip time. The receiver returns it with IsReply set.
type pingFrame struct {
	_       struct{} `cbor:",toarray"`
	Sent    uint64   // the uptime of the node that measures, in microseconds
	IsReply bool
}

// roundTrips measures the round-trip time to one peer. The zero value is that of a peer that is not
// measured: one in this node's site, or of a level without sites.
type roundTrips struct {
	isMeasured bool
	samples    []time.Duration // oldest first
	median     time.Duration
	nextPing   time.Time
}

// newRoundTrips returns the state for the sender of a hello.
func (en *env) newRoundTrips(h hello) roundTrips {
	return roundTrips{isMeasured: h.Site != en.shared.cfg.Site}
}

func (r *roundTrips) add(sample time.Duration) {
	r.samples = append(r.samples[max(len(r.samples)-numRoundTripSamples+1, 0):], sample)
	r.median = slices.Sorted(slices.Values(r.samples))[(len(r.samples)-1)/2]
}

// isRemote reports whether the peer is known to be in another site.
func (p *peer) isRemote() bool { return p.roundTrips.isMeasured }

// roundTrip returns the round-trip time that timeouts allow for. It is zero unless the peer is remote.
func (p *peer) roundTrip() time.Duration {
	if p.isRemote() && len(p.roundTrips.samples) == 0 {
		return assumedRoundTrip
	}
	return min(p.roundTrips.median, maxRoundTrip)
}

// failureTimeout returns how long a peer may be silent before it counts as disconnected.
func (en *env) failureTimeout(p *peer) time.Duration {
	return en.shared.cfg.SuspectAfter + failureRoundTrips*p.roundTrip()
}

// longestFailureTimeout returns the longest failure timeout of any peer.
func (m *membership) longestFailureTimeout() time.Duration {
	longest := m.shared.cfg.SuspectAfter
	for _, p := range m.sorted {
		longest = max(longest, m.failureTimeout(p))
	}
	return longest
}

// answerDelay returns what to add to a timeout that waits for the answers of some members, or to the
// time after which a frame is sent to them again.
func (m *membership) answerDelay(members ...clock.Actor) (delay time.Duration) {
	for _, a := range members {
		if p := m.peers[a]; p != nil {
			delay = max(delay, answerRoundTrips*p.roundTrip())
		}
	}
	return delay
}

// sendPings sends the pings that are due.
func (m *membership) sendPings() {
	for _, p := range m.sorted {
		if r := &p.roundTrips; r.isMeasured && (len(r.samples) < minRoundTripSamples || !m.now.Before(r.nextPing)) {
			r.nextPing = m.now.Add(pingInterval)
			m.sendPing(p.actor, pingFrame{Sent: uint64(m.now.Sub(m.started).Microseconds())})
		}
	}
}

// sendPing does not wait for the disk, whose latency is not that of the link.
func (m *membership) sendPing(to clock.Actor, f pingFrame) {
	m.do(Transmit{To: to.String(), Lane: LaneFast, Payload: m.shared.codec.frame(framePing, f), early: true})
}

// onPing answers a ping, or takes a sample from the answer to one.
func (m *membership) onPing(from clock.Actor, f pingFrame) error {
	uptime := uint64(m.now.Sub(m.started).Microseconds())
	switch p := m.peers[from]; {
	case !f.IsReply:
		m.sendPing(from, pingFrame{Sent: f.Sent, IsReply: true})
	case p.isRemote() && f.Sent <= uptime:
		p.roundTrips.add(time.Duration(max(uptime-f.Sent, 1)) * time.Microsecond)
		m.publishRoundTrips()
	}
	return nil
}

// publishRoundTrips is separate from publish, which would end idle mode with every sample.
func (m *membership) publishRoundTrips() {
	all := map[clock.Actor]time.Duration{}
	for _, p := range m.sorted {
		all[p.actor] = p.roundTrips.median
	}
	m.shared.publishedRoundTrips.Store(&all)
}

// measuredRoundTrip returns the round-trip time to a peer, or 0 if none was measured. Safe for
// concurrent use.
func (sh *sharedState) measuredRoundTrip(member clock.Actor) time.Duration {
	if all := sh.publishedRoundTrips.Load(); all != nil {
		return (*all)[member]
	}
	return 0
}
