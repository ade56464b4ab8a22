package engine

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
)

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
