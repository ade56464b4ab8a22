package redisserver

// The memory of all connections together. memory.go has that of one, and the overview.

import (
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/memlimit"
)

const (
	// maxBufferedBytes applies to all buffers. Scaled, it also applies to those without a reservation.
	maxBufferedBytes = 512 << 20
	// maxUnsentBytes is when reading pauses, and when a subscriber is closed.
	maxUnsentBytes = 64 << 20
	// maxBuildingBytes applies to the large replies that are not complete yet, also on a node without a memory limit.
	maxBuildingBytes = 256 << 20

	// firstBuffersBytes is what a connection's buffers may hold without counting towards the budget.
	// gateway.Connections allows for it.
	firstBuffersBytes = 4 * minBufferBytes
)

// How full the budget is, in quarters. A higher level includes the measures of the lower ones.
const (
	// freesBuffers: connections do not keep their empty buffers.
	freesBuffers = 1 + iota
	// reservesAll: they also reserve small requests and replies, and take no more subscriptions.
	reservesAll
	// pausesReading: they stop reading while their replies wait, and stalled ones are closed.
	pausesReading
)

// usage counts what the connections hold. It is safe for concurrent use.
type usage struct {
	limit *memlimit.Limit
	// covered is the part that the limit knows of already, by a reservation or as firstBuffersBytes.
	covered, unreserved atomic.Int64
	spares              spares
}

func (u *usage) isLimited() bool { return u.limit.Bytes() > 0 }

func (u *usage) budget() int64 { return u.limit.Scale(maxBufferedBytes) }

func (u *usage) buffered() int64 { return u.covered.Load() + u.unreserved.Load() }

// isAt reports whether a level has been reached. Without a memory limit, none ever is.
func (u *usage) isAt(level int64) bool { return u.wouldBeAt(level, 0) }

func (u *usage) wouldBeAt(level int64, more int) bool {
	return u.isLimited() && u.unreserved.Load()+int64(more) > u.budget()/4*level
}

// payload is a large reply, or a message that the queues of several connections share.
type payload struct {
	bytes      []byte
	usage      *usage
	isReserved bool
	references atomic.Int32
	// mayBeInUse is set if a connection was closed in the middle of writing it.
	mayBeInUse atomic.Bool
}

// newPayload takes over b, and returns the first reference. With isReserved, it also takes over a
// reservation of b's capacity.
func (u *usage) newPayload(b []byte, isReserved bool) *payload {
	p := &payload{bytes: b, usage: u, isReserved: isReserved}
	p.references.Store(1)
	p.counter().Add(int64(cap(b)))
	return p
}

func (p *payload) counter() *atomic.Int64 {
	if p.isReserved {
		return &p.usage.covered
	}
	return &p.usage.unreserved
}

// release drops one reference. p may be nil.
func (p *payload) release() {
	if p == nil || p.references.Add(-1) > 0 {
		return
	}
	if !p.mayBeInUse.Load() {
		p.usage.spares.put(p.bytes)
	}
	size := int64(cap(p.bytes))
	if p.counter().Add(-size); p.isReserved {
		p.usage.limit.Release(size)
	}
}
