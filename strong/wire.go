package strong

import (
	"sync"

	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/shard"
)

const (
	// format is the version of frames, and of the node's own rows.
	format = 1
	// frameBytes is from which size on a frame takes no further part. With an entry more it still travels in one piece.
	frameBytes = 48 << 10
)

// frame is what one step has for one disc in one lane.
type frame struct {
	from incarnation
	// toDisk is 0 for whichever disc the node has.
	toDisk uint64
	parts  []part
}

type part struct {
	kind      partKind
	message   shard.Message
	greeting  *greeting
	refused   uint64 // a start that is taken for that of a copy
	bootstrap *bootstrapMessage
}

type partKind uint8

// The kinds of part. Their numbers travel.
const (
	messagePart partKind = iota
	greetingPart
	refusalPart
	bootstrapPart
)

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

// recentStarts returns that of the frame's greeting, or nil.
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
	default:
		c.Require(false)
	}
}

func (g *greeting) code(c *codec.Coder) {
	c.NumberList(&g.recentStarts)
	codec.Number(c, &g.wall)
	codec.List(c, &g.reports, (*shard.Report).Code)
}

// outbox gathers the frames of a step.
type outbox struct {
	from   incarnation
	frames []Frame
	disks  []uint64 // for which each frame is
	pool   payloadPool
}

// payloadPool has the payloads of bulk frames that were sent, whose memory serves later ones. It is safe for concurrent use.
type payloadPool struct{ pool sync.Pool }

func (s *payloadPool) get(lane int) []byte {
	if lane == LaneBulk {
		if payload, ok := s.pool.Get().(*[]byte); ok {
			return (*payload)[:0]
		}
	}
	return make([]byte, 0, 128)
}

func (s *payloadPool) put(f Frame) {
	if f.Lane == LaneBulk {
		s.pool.Put(new(f.Payload))
	}
}

func (p *outbox) addMessage(e *shard.Envelope) {
	lane := LaneQuick
	if e.Message.IsBulk() {
		lane = LaneBulk
	}
	p.add(e.To, lane, &part{message: e.Message})
}

func (p *outbox) add(to shard.Address, lane int, next *part) {
	f := p.open(to, lane)
	f.Payload = codec.Append(f.Payload, next.code)
}

func (p *outbox) open(to shard.Address, lane int) *Frame {
	for i := range p.frames {
		if f := &p.frames[i]; p.disks[i] == to.Disc && f.To == to.Node && f.Lane == lane && len(f.Payload) < frameBytes {
			return f
		}
	}
	head := frame{from: p.from, toDisk: to.Disc}
	p.frames = append(p.frames, Frame{to.Node, lane, codec.Append(p.pool.get(lane), head.codeHead)})
	p.disks = append(p.disks, to.Disc)
	return &p.frames[len(p.frames)-1]
}

func (p *outbox) take() []Frame {
	frames := p.frames
	p.frames, p.disks = p.frames[:0], p.disks[:0]
	return frames
}
