package shard

import (
	"bytes"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/kvnode/kvnode/strong/internal/codec"
)

// timeInterval is how often an idle group writes its time down while keys wait for their end. A
// restart of all its nodes forgets what has passed since.
const timeInterval = 10 * time.Second

// expiryInterval is the least time between entries that are made only to expire keys.
const expiryInterval = 10 * time.Millisecond

// gatherTime is how long after an entry the next one waits for its commit, unless gatherBytes wait. So members
// that are far apart have several under way.
const (
	gatherTime  = 5 * time.Millisecond
	gatherBytes = 1 << 20
)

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
	lately uint64
	// proposed is the pace of the last entry of this term, if hasProposed.
	proposed    pace
	hasProposed bool
	// queue has the encoded proposals that wait, one after the other, and sizes how long each is.
	queue  []byte
	sizes  []int
	sender sender
	thrift thrift
}

// enqueue takes an encoded proposal, if there is room. Its client sends it again otherwise.
func (o *office) enqueue(proposal []byte) {
	o.enqueueCoded(func(c *codec.Coder) { *c = codec.Writer(append(c.Written(), proposal...)) })
}

func (o *office) enqueueCoded(proposal func(*codec.Coder)) {
	if before := len(o.queue); before < maxUncommittedBytes {
		o.queue = codec.Append(o.queue, proposal)
		o.sizes = append(o.sizes, len(o.queue)-before)
	}
}

// dequeue removes the first proposals, and keeps the memory for later ones unless that is much.
func (o *office) dequeue(n, size int) {
	o.queue, o.sizes = o.queue[:copy(o.queue, o.queue[size:])], slices.Delete(o.sizes, 0, n)
	if len(o.queue) == 0 && cap(o.queue) > 4*gatherBytes {
		o.queue = nil
	}
}

// propose makes entries of all that waits. What comes until they are committed shares the next one: an
// entry costs as much as dozens of proposals in it.
func (o *office) propose() {
	o.maybeExpire()
	if len(o.sizes) == 0 || !o.isEstablished || !o.r.host.Disc.IsWritten(o.r.log.synced) {
		return
	}
	if due := o.proposed.at + gatherTime; o.r.state.applied < o.r.log.last() && len(o.queue) < gatherBytes && o.r.host.Now.Mono < due {
		o.r.host.WakeAt(due)
		return
	}
	o.maybeRaise() // so that the first write to a new group need not wait for a tick
	a := agenda{time: o.time()}
	taken, from := 0, 0
	for taken < len(o.sizes) {
		next, to := taken+1, from+o.sizes[taken]
		for ; next < len(o.sizes) && to-from+o.sizes[next] <= maxEntryBytes; next++ {
			to += o.sizes[next]
		}
		data := bytes.Join([][]byte{codec.Encode(a.code), o.queue[from:to]}, nil) // unlike make, it clears no memory
		if o.r.raft.Propose(data) != nil {                                        // too much is uncommitted, or the office is being handed over
			break
		}
		o.proposed, o.hasProposed, taken, from = pace{a.time, o.r.host.Now.Mono}, true, next, to
	}
	o.dequeue(taken, from)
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
	return o.pace().next(clocks, now)
}

func (o *office) pace() pace {
	if o.hasProposed {
		return o.proposed
	}
	return o.r.pace()
}

// maybeExpire queues an entry as soon as a key's expiry time has come: linearizable reads show the key until then.
func (o *office) maybeExpire() {
	s, now := o.r.state, o.r.host.Now.Mono
	if len(o.sizes) > 0 || !o.isEstablished || s.applied < o.r.log.last() || s.nextEnd > o.pace().timeAt(now+TickInterval) {
		return
	}
	wait := max(time.Duration(s.nextEnd-o.time()), o.proposed.at+expiryInterval-now)
	if wait <= 0 {
		o.enqueue(nil)
	} else if wait < TickInterval {
		o.r.host.WakeAt(now + max(wait, time.Millisecond)) // the shard's time may be standing still
	}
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
			o.enqueueCoded(p.code)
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
