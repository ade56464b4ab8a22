package strong

import (
	"context"
	"sync"
	"time"
)

// partyPatience is how long reads wait together. After that each asks by itself, and gets its own error.
const partyPatience = time.Second

// party is linearizable reads of the data that have come before the step has seen the first of them. That one makes
// the call, and the others are its guests: they cost the step nothing.
type party struct {
	door *door
	// The door guards guests, which does not change any more once hasEnded.
	guests   int
	hasEnded bool
	// over is closed once reply is set. If that has a view, each guest has a share in it.
	over  chan struct{}
	reply Reply
}

// door leads to the party that still takes guests. It is safe for concurrent use.
type door struct {
	mu   sync.Mutex // guards open
	open *party
}

// mayJoin reports whether a call asks what all of a party ask, and has the time.
func (call Call) mayJoin() bool {
	return call.Timeout > 2*partyPatience && call == Call{Shard: Data, Timeout: call.Timeout}
}

// join returns the open party, which is a new one if the caller is to be its host.
func (d *door) join() (p *party, isHost bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.open == nil {
		d.open = &party{door: d, over: make(chan struct{})}
		return d.open, true
	}
	d.open.guests++
	return d.open, false
}

// shut lets no more guests in.
func (p *party) shut() {
	p.door.mu.Lock()
	defer p.door.mu.Unlock()
	if p.door.open == p {
		p.door.open = nil
	}
}

// partyCall is the call of a host.
type partyCall struct {
	Call
	party *party
}

// enter shuts the party first: who comes once the leader is asked may know of a write that the answer lacks.
func (x partyCall) enter(c *Core) {
	x.party.shut()
	x.Call.enter(c)
}

// end gives the host's reply to the guests, who count as resuming from then on.
func (p *party) end(r Reply, cs *callers) {
	p.shut()
	p.door.mu.Lock()
	p.hasEnded = true
	p.door.mu.Unlock()
	for i := 0; i < p.guests && r.View != nil; i++ {
		r.View.Share()
	}
	cs.resuming.Add(int64(p.guests))
	p.reply = r
	close(p.over)
}

// await is what a guest does. The reply has no view if the host has failed, or the context has ended.
func (p *party) await(ctx context.Context, cs *callers) Reply {
	select {
	case <-p.over:
	case <-ctx.Done():
		if p.leave() {
			return Reply{}
		}
		<-p.over
	}
	cs.resume()
	return p.reply
}

// leave takes a guest off the list, unless it has its share already.
func (p *party) leave() bool {
	p.door.mu.Lock()
	defer p.door.mu.Unlock()
	if !p.hasEnded {
		p.guests--
	}
	return !p.hasEnded
}
