package engine

import (
	"time"

	"github.com/kvnode/kvnode/clock"
)

// Slow links.
//
// An import of 4 MiB takes 17 seconds to reach a member at 2 Mbit/s, and a small write behind it takes as long. So a wait
// for a member has no fixed length: it ends once the member has shown no progress for the whole timeout. These are progress:
//
//   - It acknowledges a frame that has been on its way for long, or a large chunk of a repair.
//   - It reports that a large payload is arriving slowly. That goes to all members, since their frames may share the link.
//   - It reports, as a home, that it waits for the acknowledgements of a forwarded write.
//   - It gets some of a waiter's writes, as by repair from a third member.
//
// Prompt acknowledgements are not progress. A member that keeps up with all other writes, but lacks one, has refused it.
//
// The network delivers a large payload in parts of 256 KiB. On such a link, one part takes as long as the failure timeout,
// and the sender's heartbeats wait behind it. So the sender announces each large payload, and until that has arrived, both
// ends allow more time before they suspect the other.
//
// Even the announcement may be late: a leaf node of NATS compresses its link in blocks of 1 MiB, and passes on only whole
// ones. The member then drops the sender, reports nothing, and keeps the large frames until they have met again. So the
// sender also presumes progress for as long as its large payloads would take at 1 Mbit/s, or until all are acknowledged.

const (
	// largePayloadBytes is the size from which a payload is announced.
	largePayloadBytes = 64 << 10
	// largePartTime is added to the failure timeout during a large payload, which allows for 500 kbit/s. Writes wait it
	// out, so that they still succeed if the member has crashed.
	largePartTime = 3500 * time.Millisecond
	// presumedByteTime is the time of one byte at 1 Mbit/s, and maxPresumedTime about that of a full window.
	presumedByteTime = 8 * time.Microsecond
	maxPresumedTime  = 70 * time.Second
	// slowPartTime is how long a part must take for its link to count as slow.
	slowPartTime = 100 * time.Millisecond
	// slowLinkInterval is the least time between two reports of progress, and between two checks of a waiter for it.
	slowLinkInterval = 500 * time.Millisecond
	// maxProgressWait ends every wait, since the progress may be that of other writes.
	maxProgressWait = 10 * time.Minute
	// slowLinkFactor is how many times its estimated transit time a frame may take on a link that shows progress.
	slowLinkFactor = 32
)

// progressFrame reports progress, or announces that the next payload of its lane is large.
type progressFrame struct {
	_              struct{} `cbor:",toarray"`
	IsAnnouncement bool
}

// progress is what a node knows about a slow link to a peer.
type progress struct {
	// shown is when the peer has last shown that it is getting what this node has sent, or is working on it.
	shown time.Time
	// presumedUntil is when the large payloads that were sent to the peer should have arrived, or zero if they have.
	presumedUntil time.Time
	// expected is when a large payload from the peer was announced, or its latest part arrived. It is zero once that is complete.
	expected time.Time
	// received is when large data has last arrived slowly from the peer.
	received time.Time
	// reported is when this node, as a home, has last reported progress to the peer.
	reported time.Time
}

// last returns the time of the peer's latest progress, shown or presumed.
func (p *progress) last(now time.Time) time.Time {
	switch {
	case now.Before(p.presumedUntil):
		return now
	case p.presumedUntil.After(p.shown):
		return p.presumedUntil
	}
	return p.shown
}

// inEitherDirection is last, but also counts what arrives from the peer, behind which its answers wait.
func (p *progress) inEitherDirection(now time.Time) time.Time {
	if last := p.last(now); last.After(p.received) {
		return last
	}
	return p.received
}

// sendProgress sends a frame to one node, or to all if to is empty.
func (en *env) sendProgress(to string, lane int, f progressFrame) {
	isUnderstood := en.shared.store.understands(level17) && !en.shared.store.hasPeerBefore(level17)
	if isUnderstood && en.maySend(frameProgress) {
		en.do(Transmit{To: to, Lane: lane, Payload: en.shared.codec.frame(frameProgress, f), early: true})
	}
}

// maybeAnnounce is called before each transmission.
func (en *env) maybeAnnounce(t Transmit) {
	if len(t.Payload) >= largePayloadBytes {
		en.largeSent = append(en.largeSent, largePayload{to: t.To, bytes: len(t.Payload)})
		en.sendProgress(t.To, t.Lane, progressFrame{IsAnnouncement: true})
	}
}

// largePayload is one that has been sent to a node, or to all if to is empty.
type largePayload struct {
	to    string
	bytes int
}

// presumeProgress ends a step that may have sent large payloads.
func (m *membership) presumeProgress() {
	for _, sent := range m.largeSent {
		for _, p := range m.sorted {
			if sent.to == "" || sent.to == p.actor.String() {
				left := max(p.progress.presumedUntil.Sub(m.now), 0) + time.Duration(sent.bytes)*presumedByteTime
				p.progress.presumedUntil = m.now.Add(min(left, maxPresumedTime))
			}
		}
	}
	m.largeSent = m.largeSent[:0]
}

func (m *membership) onProgress(from clock.Actor, f progressFrame) error {
	p := m.peers[from]
	if f.IsAnnouncement {
		p.progress.expected = m.now
	} else {
		p.progress.shown, p.reachability = m.now, reachability{}
	}
	return nil
}

// noteLargeData is called when a large payload from a peer has arrived, or a part of one.
func (m *membership) noteLargeData(p *peer, isComplete bool) {
	isSlow := !p.progress.expected.IsZero() && m.now.Sub(p.progress.expected) >= slowPartTime
	p.progress.expected = m.now
	if isComplete {
		p.progress.expected = time.Time{}
	}
	if !isSlow {
		return
	}
	p.progress.received = m.now
	if m.now.Sub(m.reportedSlowLink) >= slowLinkInterval {
		m.reportedSlowLink = m.now
		m.sendProgress("", LaneFast, progressFrame{})
	}
}

// reportWaiting asks a peer to keep waiting for the answers to its forwarded writes.
func (m *membership) reportWaiting(p *peer) {
	if m.now.Sub(p.progress.reported) >= slowLinkInterval {
		p.progress.reported = m.now
		m.sendProgress(p.actor.String(), LaneFast, progressFrame{})
	}
}

// isSilent reports whether a peer counts as disconnected.
func (en *env) isSilent(p *peer) bool {
	return en.isUnheard(p) && en.now.Sub(p.progress.expected) > en.failureTimeout(p)+largePartTime
}

// isUnheard is isSilent without the time that is added for a large payload.
func (en *env) isUnheard(p *peer) bool { return en.now.Sub(p.heard) > en.failureTimeout(p) }

// answerTimeout returns how long a peer may take to answer a frame that was sent at the given time. Presumed progress adds
// only largePartTime, or one large write would hide for a minute that the peer no longer hears this node.
func (en *env) answerTimeout(p *peer, sent time.Time) time.Duration {
	if mayWaitBehindPayload := sent.Sub(p.progress.last(en.now)) < largePartTime; mayWaitBehindPayload {
		return en.failureTimeout(p) + largePartTime + max(p.progress.shown.Sub(sent), 0)
	}
	return en.failureTimeout(p)
}

// confirmIn frees the frames of one of the peer's windows up to a sequence number, and notes whether that is progress.
func (p *peer) confirmIn(w *window, sequence uint64, now time.Time) {
	if len(w.frames) > 0 && w.frames[0].sequence <= sequence {
		isLate := now.Sub(w.frames[0].at) >= overdueAfter
		isLargeChunk := w == &p.chunks && w.frames[0].bytes >= chunkBytes/2
		if isLate || isLargeChunk {
			p.progress.shown = now
		}
	}
	w.confirm(sequence)
	if len(p.window.frames)+len(p.chunks.frames) == 0 {
		p.progress.presumedUntil = time.Time{}
	}
}

// resendTimer says when a frame of the home protocol counts as lost.
type resendTimer struct {
	// due applies to a fast link, and latest to one that shows progress. Another copy would only delay the first there.
	due, latest time.Time
}

// newResendTimer returns the timer of a frame that is sent now. delay is the time that its receiver may need.
func newResendTimer(now time.Time, transit, delay time.Duration) resendTimer {
	return resendTimer{due: now.Add(delay + transit), latest: now.Add(delay + slowLinkFactor*transit)}
}

// isDue reports whether to send the frame to a peer again. That is nil if it is not connected.
func (t resendTimer) isDue(now time.Time, to *peer) bool {
	if to != nil && now.Sub(to.progress.inEitherDirection(now)) < largePartTime {
		return !now.Before(t.latest)
	}
	return !now.Before(t.due)
}
