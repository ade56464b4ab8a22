package strong

// Reading through another node's replica.
//
// A node without a usable replica passes a read to a node that has one. That node serves it like a
// read of its own (reads.go), keeps the resulting view open, and returns a handle. The reader then
// fetches rows by that handle; see shard.OpenRemote.
//
// A view is held under a lease. The reader regularly lists the handles that it still uses and those
// that it has closed, and a view that is not mentioned for leaseTimeout is closed. If the other node
// falls silent or no longer has the view, reading fails with multiraft.ErrViewLost.
//
// Each fetch says how large its answer may be. If the rows are larger, the other node returns only their
// size, and the fetch waits until the answers that are on their way leave room for it. So many readers
// of large values do not fill the network and then repeat their requests.

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

const (
	// leaseTicks is the interval between renewals of a lease.
	leaseTicks   = 10
	leaseTimeout = 5 * time.Second
	// maxLeases bounds the views that a node keeps open for others. Further readers have to wait.
	maxLeases = 1 << 16
	// firstHandle is above the IDs of all local calls, so that a handle can serve as a call's ID.
	firstHandle = 1 << 63
	// fetchWindowBytes bounds the answers that a node expects at a time, apart from those of at most
	// smallFetchBytes. While it is mostly free, a fetch of unknown size may take usualFetchBytes.
	fetchWindowBytes, usualFetchBytes, smallFetchBytes = 16 << 20, 1 << 20, 32 << 10
)

// CallShard makes a call to a host of sharded tables. If the reply has a remote view, that view reads
// through the same node, and blocks while it does.
func CallShard(ctx context.Context, node Caller, call Call) Reply {
	reply := node.Call(ctx, call)
	if v := reply.remote; v != nil {
		v.call = func(fetch Call) Reply { return node.Call(context.WithoutCancel(ctx), fetch) }
	}
	return reply
}

// remoteView implements shard.RemoteSource.
type remoteView struct {
	at       shard.Address
	handle   uint64
	call     func(Call) Reply
	isClosed atomic.Bool
}

func (v *remoteView) Fetch(query []byte) ([]byte, error) {
	f := &fetch{view: v, query: query}
	if err := v.call(Call{Timeout: DefaultTimeout, fetch: f}).Err; err != nil {
		return nil, err
	}
	return f.rows, nil
}

func (v *remoteView) Close() { v.isClosed.Store(true) }

// fetch is a call for rows of a remote view.
type fetch struct {
	waiter

	view        *remoteView
	query, rows []byte
	// due is when the query is sent again. The wait doubles, because a large row may be on its way.
	due, wait time.Duration
	// size is that of the rows, once it is known. reserved is the fetch's share of the window.
	size, reserved int
}

func (f *fetch) awaitsRoom() bool { return f.size > f.reserved }

// viewClient is the reader's side.
type viewClient struct {
	multi   *multi
	views   []*remoteView
	fetches []*fetch
	// reserved is the sum over the fetches.
	reserved int
}

// open sends a group's reads that are new or presumed lost.
func (vc *viewClient) open(g *group, to shard.Address, leadership shard.Leadership) {
	now := g.host.Now.Mono
	for _, q := range g.reads.pending {
		if q.id != 0 && q.id < firstHandle && q.sent.isLost(leadership, now) {
			q.sent = attempt{leadership, now + g.host.RetryTimeout(0)}
			vc.multi.send(to, LaneQuick, g.id, &viewRequest{q.id, q.Read})
		}
	}
}

func (vc *viewClient) fetch(w waiter, f *fetch) {
	f.waiter, vc.fetches = w, append(vc.fetches, f)
	if vc.reserved < vc.windowBytes()/2 && !slices.ContainsFunc(vc.fetches, (*fetch).awaitsRoom) {
		vc.reserve(f, usualFetchBytes)
	}
	vc.send(f)
}

func (vc *viewClient) windowBytes() int {
	return int(vc.multi.core.host.Memory.ScaleDownTo(fetchWindowBytes, fetchWindowBytes/4))
}

func (vc *viewClient) reserve(f *fetch, bytes int) {
	vc.reserved, f.reserved = vc.reserved+bytes-f.reserved, bytes
}

// sendWaiting sends the oldest fetches that wait for room, as far as there is some.
func (vc *viewClient) sendWaiting() {
	for _, f := range vc.fetches {
		switch {
		case !f.awaitsRoom():
		case vc.reserved > 0 && vc.reserved+f.size > vc.windowBytes():
			return
		default:
			vc.reserve(f, f.size)
			vc.send(f)
		}
	}
}

func (vc *viewClient) send(f *fetch) {
	f.wait = max(2*f.wait, vc.multi.core.host.RetryTimeout(f.size))
	f.due = vc.multi.core.host.Now.Mono + f.wait
	vc.multi.send(f.view.at, LaneQuick, 0, &fetchRequest{f.id, f.view.handle, max(f.reserved, smallFetchBytes), f.query})
}

func (vc *viewClient) tick() {
	c := vc.multi.core
	vc.finish(func(f *fetch) bool { return !c.disks.isUp(f.view.at.Disc) }, nil, multiraft.ErrViewLost)
	for _, f := range vc.fetches {
		if f.due <= c.host.Now.Mono && !f.awaitsRoom() {
			vc.send(f)
		}
	}
	vc.sendWaiting()
	leases := map[uint64]lease{}
	vc.views = slices.DeleteFunc(vc.views, func(v *remoteView) bool {
		l, isClosed := leases[v.at.Disc], v.isClosed.Load()
		if isClosed {
			l.closed = append(l.closed, v.handle)
		} else if c.ticks%leaseTicks == 0 {
			l.renewed = append(l.renewed, v.handle)
		}
		leases[v.at.Disc] = l
		return isClosed
	})
	for _, to := range c.disks.present() {
		if l := leases[to.Disc]; len(l.closed)+len(l.renewed) > 0 {
			vc.multi.send(to, LaneQuick, 0, &l)
		}
	}
}

func (vc *viewClient) abandon(which func(waiter) bool, cause error) {
	vc.finish(func(f *fetch) bool { return which(f.waiter) }, nil, cmp.Or(cause, multiraft.ErrViewLost))
}

func (vc *viewClient) finish(which func(*fetch) bool, rows []byte, err error) {
	vc.fetches = slices.DeleteFunc(vc.fetches, func(f *fetch) bool {
		if !which(f) {
			return false
		}
		f.rows = rows
		vc.reserve(f, 0)
		vc.multi.core.admission.reply(f.waiter, Reply{Err: err})
		return true
	})
}

// viewServer is the side of the node that has the replica.
type viewServer struct {
	multi *multi
	// lastHandle starts at a random number, so that a handle of an earlier incarnation finds no view.
	lastHandle uint64
	// opening holds the reads that are waiting for a view, by handle. isOpening has the same elements.
	opening   map[uint64]remoteRead
	isOpening map[remoteRead]bool
	leased    map[uint64]leasedView
}

type remoteRead struct {
	viewRequest

	from  sender
	shard shard.ID
}

type leasedView struct {
	view    *shard.View
	expires time.Duration
}

func newViewServer(m *multi) viewServer {
	return viewServer{m, firstHandle + m.core.host.Start>>1, map[uint64]remoteRead{}, map[remoteRead]bool{}, map[uint64]leasedView{}}
}

// sendReplies takes the replies to other nodes' reads out of the step's replies, and sends them.
// Errors are dropped, because the reader tries again until its own deadline.
func (vs *viewServer) sendReplies() {
	m, c := vs.multi, vs.multi.core
	c.admission.replies = slices.DeleteFunc(c.admission.replies, func(r Reply) bool {
		if r.ID < firstHandle {
			return false
		}
		q := vs.opening[r.ID]
		delete(vs.opening, r.ID)
		if delete(vs.isOpening, q); r.View != nil {
			vs.leased[r.ID] = leasedView{r.View, c.host.Now.Mono + leaseTimeout}
			header := r.View.Export(m.Prefetch, q.Prefetch)
			m.send(q.from.Address, laneFor(header), q.shard, &viewReply{q.from.start, q.call, r.ID, r.Staleness, r.Time, header})
		}
		return true
	})
}

func (vs *viewServer) tick() { vs.closeExpired(vs.multi.core.host.Now.Mono) }

// stop releases everything that a stopped core holds for other nodes.
func (vs *viewServer) stop() {
	vs.sendReplies()
	vs.closeExpired(math.MaxInt64)
}

func (vs *viewServer) closeExpired(now time.Duration) {
	maps.DeleteFunc(vs.leased, func(_ uint64, l leasedView) bool {
		if l.expires <= now {
			l.view.Close()
		}
		return l.expires <= now
	})
}

// viewRequest passes on the read of a call.
type viewRequest struct {
	call uint64
	Read
}

func (*viewRequest) kind() multiKind { return viewRequestKind }

func (r *viewRequest) code(c *codec.Coder) {
	c.Numbers(&r.call)
	c.Bool(&r.Local)
	codec.Number(c, &r.AtLeast)
	codec.Number(c, &r.Unmarked)
	codec.Bytes(c, &r.Prefetch)
}

func (r *viewRequest) handle(m *multi, from sender, id shard.ID) {
	vs, q := &m.viewServer, remoteRead{*r, from, id}
	if m.servingGroup(id) == nil || vs.isOpening[q] || len(vs.leased)+len(vs.opening) >= maxLeases {
		return
	}
	vs.lastHandle++
	vs.opening[vs.lastHandle], vs.isOpening[q] = q, true
	Call{ID: vs.lastHandle, Shard: id, Timeout: relayTimeout, Read: r.Read}.applyTo(m.core)
}

// viewReply answers the viewRequest of an incarnation's call.
type viewReply struct {
	start, call, view uint64
	staleness         time.Duration
	time              shard.Time
	header            []byte
}

func (*viewReply) kind() multiKind { return viewReplyKind }

func (r *viewReply) code(c *codec.Coder) {
	c.Numbers(&r.start, &r.call, &r.view)
	codec.Number(c, &r.staleness)
	codec.Number(c, &r.time)
	codec.Bytes(c, &r.header)
}

// handle ignores a reply for which nobody waits. It must not close that view, because the reply may
// be a duplicate of one that is in use.
func (r *viewReply) handle(m *multi, from sender, id shard.ID) {
	g := m.core.findGroup(id)
	if g == nil || r.start != m.core.host.Start {
		return
	}
	i := slices.IndexFunc(g.reads.pending, func(q *read) bool { return q.id == r.call })
	if i < 0 {
		return
	}
	reply := Reply{Staleness: r.staleness, Time: r.time, remote: &remoteView{at: from.Address, handle: r.view}}
	if reply.View, reply.Err = shard.OpenRemote(r.header, reply.remote); reply.Err == nil {
		m.viewClient.views = append(m.viewClient.views, reply.remote)
	}
	m.core.admission.reply(g.reads.pending[i].waiter, reply)
	g.reads.pending = slices.Delete(g.reads.pending, i, i+1)
}

// fetchRequest asks for rows of a view, if they have at most the given size.
type fetchRequest struct {
	call, view uint64
	size       int
	data       []byte
}

func (*fetchRequest) kind() multiKind { return fetchRequestKind }

func (r *fetchRequest) code(c *codec.Coder) {
	c.Numbers(&r.call, &r.view)
	codec.Number(c, &r.size)
	codec.Bytes(c, &r.data)
}

func (r *fetchRequest) handle(m *multi, from sender, _ shard.ID) {
	reply := &fetchReply{fetchRequest{call: r.call, view: r.view}}
	if l, ok := m.viewServer.leased[r.view]; ok {
		if rows, err := l.view.Answer(r.data); err == nil && len(rows) <= r.size {
			reply.data = rows
		} else if err == nil {
			reply.size = len(rows)
		}
	}
	m.send(from.Address, laneFor(reply.data), 0, reply)
}

// fetchReply has the rows as its data, or only their size if they are too large, or neither if the
// view is lost.
type fetchReply struct{ fetchRequest }

func (*fetchReply) kind() multiKind { return fetchReplyKind }

func (r *fetchReply) handle(m *multi, _ sender, _ shard.ID) {
	vc := &m.viewClient
	isAnswered := func(f *fetch) bool { return f.id == r.call && f.view.handle == r.view }
	switch i := slices.IndexFunc(vc.fetches, isAnswered); {
	case i < 0:
	case r.data != nil:
		vc.finish(isAnswered, r.data, nil)
	case r.size <= 0:
		vc.finish(isAnswered, nil, multiraft.ErrViewLost)
	case r.size > vc.fetches[i].size: // otherwise it is a duplicate
		vc.fetches[i].size = r.size
		vc.reserve(vc.fetches[i], 0)
	}
	vc.sendWaiting()
}

// lease lists the handles that the sender still uses, and those that it has closed.
type lease struct{ renewed, closed []uint64 }

func (*lease) kind() multiKind { return leaseKind }

func (l *lease) code(c *codec.Coder) {
	c.NumberList(&l.renewed)
	c.NumberList(&l.closed)
}

func (l *lease) handle(m *multi, _ sender, _ shard.ID) {
	setExpiry := func(handles []uint64, expires time.Duration) {
		for _, h := range handles {
			if v, ok := m.viewServer.leased[h]; ok {
				m.viewServer.leased[h] = leasedView{v.view, expires}
			}
		}
	}
	setExpiry(l.renewed, m.core.host.Now.Mono+leaseTimeout)
	setExpiry(l.closed, 0)
}
