package strong

import (
	"sync"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

const (
	// format is the version of the encoding of frames and of the node's own rows.
	format = 1
	// frameBytes is the size at which a frame stops taking further parts. Even with one more log
	// entry, it then still fits into a single bus message.
	frameBytes = 48 << 10
	// pooledBytes is the unscaled size of the largest buffer that is reused.
	pooledBytes = 32 << 20
)

// frame carries the parts that one step sends to one disk on one lane.
type frame struct {
	from incarnation
	// toDisk is the intended receiver, or 0 for whichever disk the node has.
	toDisk uint64
	parts  []part
}

type part struct {
	kind      partKind
	message   shard.Message
	greeting  *greeting
	refused   uint64 // the start that the sender considers a copy
	bootstrap *bootstrapMessage
	multi     *multiMessage
}

type partKind uint8

// The kinds of part. Their numbers are part of the wire format.
const (
	messagePart partKind = iota
	greetingPart
	refusalPart
	bootstrapPart
	multiPart // only between the hosts of sharded tables
)

// greeting is the status message that nodes send each other every greetTicks.
type greeting struct {
	recentStarts []uint64
	wall         shard.Time
	reports      []shard.Report
}

func (f *frame) code(c *codec.Coder) {
	f.codeHead(c)
	codec.Rest(c, &f.parts, (*part).code)
}

func (f *frame) codeHead(c *codec.Coder) {
	c.Format(format)
	f.from.code(c)
	c.Numbers(&f.toDisk)
}

// recentStarts returns the start history from the frame's greeting, or nil if it has none.
func (f *frame) recentStarts() []uint64 {
	for i := range f.parts {
		if g := f.parts[i].greeting; g != nil {
			return g.recentStarts
		}
	}
	return nil
}

func (p *part) code(c *codec.Coder) {
	codec.Number(c, &p.kind)
	switch p.kind {
	case messagePart:
		p.message.Code(c)
	case greetingPart:
		codec.Ensure(&p.greeting).code(c)
	case refusalPart:
		c.Numbers(&p.refused)
	case bootstrapPart:
		codec.Ensure(&p.bootstrap).code(c)
	case multiPart:
		codec.Ensure(&p.multi).code(c)
	default:
		c.Require(false)
	}
}

func (g *greeting) code(c *codec.Coder) {
	c.NumberList(&g.recentStarts)
	codec.Number(c, &g.wall)
	codec.List(c, &g.reports, (*shard.Report).Code)
}

// outbox packs the outgoing messages of a step into frames.
type outbox struct {
	from   incarnation
	frames []Frame
	disks  []uint64 // the receiving disk of each frame
	pool   payloadPool
	// coder is reused, because a local one would be allocated for each part.
	coder codec.Coder
}

// payloadPool recycles the buffers of bulk frames after they are sent. It is safe for concurrent
// use.
type payloadPool struct {
	pool  sync.Pool
	limit *memlimit.Limit
}

func (s *payloadPool) get(lane int) []byte {
	if lane == LaneBulk {
		if payload, ok := s.pool.Get().(*[]byte); ok {
			return (*payload)[:0]
		}
	}
	return make([]byte, 0, 128)
}

func (s *payloadPool) put(f Frame) {
	if f.Lane == LaneBulk && int64(cap(f.Payload)) <= s.limit.Scale(pooledBytes) {
		s.pool.Put(new(f.Payload))
	}
}

func (o *outbox) addMessage(e *shard.Envelope) {
	lane := LaneQuick
	if e.Message.IsBulk() {
		lane = LaneBulk
	}
	o.add(e.To, lane, &part{message: e.Message})
}

func (o *outbox) add(to shard.Address, lane int, next *part) {
	f := o.open(to, lane)
	o.coder = codec.Writer(f.Payload)
	next.code(&o.coder)
	f.Payload, o.coder = o.coder.Written(), codec.Coder{}
}

func (o *outbox) open(to shard.Address, lane int) *Frame {
	for i := range o.frames {
		if f := &o.frames[i]; o.disks[i] == to.Disc && f.To == to.Node && f.Lane == lane && len(f.Payload) < frameBytes {
			return f
		}
	}
	head := frame{from: o.from, toDisk: to.Disc}
	c := codec.Writer(o.pool.get(lane))
	head.codeHead(&c)
	o.frames = append(o.frames, Frame{to.Node, lane, c.Written()})
	o.disks = append(o.disks, to.Disc)
	return &o.frames[len(o.frames)-1]
}

func (o *outbox) take() []Frame {
	frames := o.frames
	o.frames, o.disks = o.frames[:0], o.disks[:0]
	return frames
}
