package shard

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/kvnode/kvnode/strong/internal/codec"
)

// timeInterval is how often an idle group writes its time down while keys wait for their end. A
// restart of all its nodes forgets what has passed since.
const timeInterval = 10 * time.Second

// gatherTime is how long after an entry the next one waits for its commit, unless it is full. So members
// that are far apart have several under way.
const gatherTime = 5 * time.Millisecond

// office is one term of a replica as the leader.
type office struct {
	r     *Replica
	since time.Duration
	// isEstablished says that an entry of this term is applied, and so are all that were ever committed
	// before it.
	isEstablished bool
	// isChanging says that a change of members is proposed and not applied.
	isChanging bool
	// lately is what was applied a tick ago. Whoever has that much keeps up.
	lately      uint64
	queue       [][]byte
	queuedBytes int
	sender      sender
	thrift      thrift
}

// enqueue takes an encoded proposal, if there is room. Its client sends it again otherwise.
func (o *office) enqueue(proposal []byte) {
	if o.queuedBytes < maxUncommittedBytes {
		o.queue = append(o.queue, proposal)
		o.queuedBytes += len(proposal)
	}
}

// propose makes entries of all that waits. What comes until they are committed shares the next one: an
// entry costs as much as dozens of proposals in it.
func (o *office) propose() {
	if len(o.queue) == 0 || !o.isEstablished || !o.r.host.Disc.IsWritten(o.r.log.synced) {
		return
	}
	if due := o.r.pace.at + gatherTime; o.r.state.applied < o.r.log.last() && o.queuedBytes < maxEntryBytes && o.r.host.Now.Mono < due {
		o.r.host.WakeAt(due)
		return
	}
	a := agenda{time: o.time()}
	for len(o.queue) > 0 {
		n, bytes := 1, len(o.queue[0])
		for ; n < len(o.queue) && bytes+len(o.queue[n]) <= maxEntryBytes; n++ {
			bytes += len(o.queue[n])
		}
		data := codec.Append(make([]byte, 0, bytes+16), a.code)
		for _, p := range o.queue[:n] {
			data = append(data, p...)
		}
		if o.r.raft.Propose(data) != nil { // too much is uncommitted, or the office is being handed over
			return
		}
		o.r.pace = pace{a.time, o.r.host.Now.Mono}
		o.queue, o.queuedBytes = slices.Delete(o.queue, 0, n), o.queuedBytes-bytes
	}
}

// time returns the time of an entry that is made now.
func (o *office) time() Time {
	now := o.r.host.Now.Mono
	clocks := make([]Time, 0, 8)
	for _, id := range o.r.state.roster.Voters {
		if n, _ := o.r.recent(id); n.start != 0 {
			clocks = append(clocks, n.wall.add(now-n.at))
		}
	}
	return o.r.pace.next(clocks, now)
}

func (o *office) tick() {
	o.thrift.tick()
	o.sender.tick() // the majority for the first entry may need a snapshot
	if !o.isEstablished {
		return
	}
	s := o.r.state
	if now := o.time(); now >= s.due() || s.nextEnd != never && now >= s.time.add(timeInterval) {
		o.enqueue(nil) // any entry ends what is due
	}
	o.evictSilent()
	o.maybeRaise()
	if !o.handOver() {
		o.changeMembers()
	}
	o.lately = s.applied
}

// evictSilent ends the marks of sessions whose node has fallen silent, or has started anew.
func (o *office) evictSilent() {
	s := o.r.state
	if o.r.host.Now.Mono-o.since < silence/2 { // the leader itself may have been the one who was away
		return
	}
	for _, session := range s.sessions.all {
		owns := func(c *claim) bool { return c.session == session.id }
		hosts := func(m Member) bool {
			n, ok := o.r.recent(m.ID)
			return ok && n.start == session.start
		}
		if slices.ContainsFunc(s.marks.claims, owns) && !slices.ContainsFunc(s.roster.Members, hosts) {
			p := Proposal{Session: session.id, Request: Request{Verb: evict}}
			o.enqueue(codec.Encode(p.code))
		}
	}
}

// handOver passes the office on if the node leaves or loses its vote, and reports whether it tries to.
func (o *office) handOver() bool {
	r := o.r
	voters := r.state.roster.Voters
	if !r.host.IsLeaving && slices.Contains(voters, r.log.id) {
		return false
	}
	heir := first(voters, func(id uint64) bool { return id != r.log.id && o.keepsUp(id) })
	if heir != 0 {
		r.raft.TransferLeader(heir)
	}
	return heir != 0
}

func (o *office) changeMembers() {
	roster := &o.r.state.roster
	if o.isChanging || roster.IsSettled() {
		return
	}
	if change := roster.nextChange(o.keepsUp); change != nil {
		o.isChanging = o.r.raft.ProposeConfChange(change) == nil
	}
}

func (o *office) keepsUp(id uint64) bool {
	n, ok := o.r.recent(id)
	p := o.progress(id)
	return ok && n.report.id == id && n.report.applied > 0 && p.State == tracker.StateReplicate && p.Match >= o.lately
}

func (o *office) progress(id uint64) (found tracker.Progress) {
	o.r.raft.WithProgress(func(of uint64, _ raft.ProgressType, p tracker.Progress) {
		if of == id {
			found = p
		}
	})
	return found
}
