package engine

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// Frames that arrive before their sender's hello.
//
// Data is accepted only from peers, and a node becomes a peer with a hello. Other frames can arrive first:
// when the routes to a new node come up one by one, and when a stalled connection resumes after its sender
// was taken for down. Dropping them would do harm in two cases, so these wait briefly for the hello:
//
//   - A pull. The starting node that sent it could not continue until it repeats it.
//   - Mutations. If their sender has crashed meanwhile, repair cannot bring them, and the later edits of the same
//     three-way keys are lost with them.
//
// To the rest of the protocol, such a frame has merely been delayed.

// earlyFrames holds the frames of unknown senders, oldest first.
type earlyFrames struct {
	frames []earlyFrame
	bytes  int
}

type earlyFrame struct {
	Arrived

	from clock.Actor
	at   time.Time
}

// size includes the bookkeeping, so that the limit also applies to many small frames.
func (f earlyFrame) size() int { return len(f.Payload) + 128 }

// holdEarly keeps a frame of an unknown sender, if it is of such a kind and there is room. A sender stops
// once its window is full, so the same limit is enough here.
func (c *Core) holdEarly(kind frameKind, from clock.Actor, e Arrived) {
	if kind != frameMutations && kind != framePull || c.early.bytes >= c.shared.windowLimit() {
		return
	}
	e.Payload = slices.Clone(e.Payload) // the original is recycled after the step
	f := earlyFrame{Arrived: e, from: from, at: c.now}
	c.early.frames, c.early.bytes = append(c.early.frames, f), c.early.bytes+f.size()
}

// receiveEarly handles the frames that were held for a node, if it is a peer now.
func (c *Core) receiveEarly(from clock.Actor) {
	if c.members.peers[from] == nil {
		return
	}
	for _, f := range c.early.take(func(f earlyFrame) bool { return f.from == from }) {
		c.receive(f.Arrived)
	}
}

// expireEarly drops the frames that no hello has followed.
func (c *Core) expireEarly() {
	c.early.take(func(f earlyFrame) bool { return c.now.Sub(f.at) > c.shared.cfg.SuspectAfter })
}

// take removes and returns the frames that which selects.
func (e *earlyFrames) take(which func(earlyFrame) bool) (taken []earlyFrame) {
	e.frames = slices.DeleteFunc(e.frames, func(f earlyFrame) bool {
		if !which(f) {
			return false
		}
		taken, e.bytes = append(taken, f), e.bytes-f.size()
		return true
	})
	if len(e.frames) == 0 {
		e.frames = nil
	}
	return taken
}
