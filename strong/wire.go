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
	from stamp
	// toDisc is 0 for whichever disc the node has.
	toDisc uint64
	parts  []part
}

type part struct {
	kind     partKind
	message  shard.Message
	greeting *greeting
	refused  uint64 // a start that is taken for that of a copy
	note     *note
}

type partKind uint8

// The kinds of part. Their numbers travel.
const (
	messagePart partKind = iota
	greetingPart
	refusalPart
	notePart
)

type greeting struct {
	lineage []uint64
	wall    shard.Time
	reports []shard.Report
}

func (f *frame) code(c *codec.Coder) {
	f.codeHead(c)
	codec.Rest(c, &f.parts, (*part).code)
}

func (f *frame) codeHead(c *codec.Coder) {
	c.Format(format)
	f.from.code(c)
	c.Numbers(&f.toDisc)
}

// lineage returns that of the frame's greeting, or nil.
func (f *frame) lineage() []uint64 {
	for i := range f.parts {
		if g := f.parts[i].greeting; g != nil {
			return g.lineage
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
		codec.Made(&p.greeting).code(c)
	case refusalPart:
		c.Numbers(&p.refused)
	case notePart:
		codec.Made(&p.note).code(c)
	default:
		c.Require(false)
	}
}

func (g *greeting) code(c *codec.Coder) {
	c.NumberList(&g.lineage)
	codec.Number(c, &g.wall)
	codec.List(c, &g.reports, (*shard.Report).Code)
}

// post gathers the frames of a step.
type post struct {
	from   stamp
	frames []Frame
	discs  []uint64 // for which each frame is
	spare  spare
}

// spare has the payloads of bulk frames that were sent, whose memory serves later ones. It is safe for concurrent use.
type spare struct{ pool sync.Pool }

func (s *spare) take(lane int) []byte {
	if lane == LaneBulk {
		if payload, ok := s.pool.Get().(*[]byte); ok {
			return (*payload)[:0]
		}
	}
	return make([]byte, 0, 128)
}

func (s *spare) give(f Frame) {
	if f.Lane == LaneBulk {
		s.pool.Put(new(f.Payload))
	}
}

func (p *post) message(e *shard.Envelope) {
	lane := LaneQuick
	if e.Message.IsBulk() {
		lane = LaneBulk
	}
	p.add(e.To, lane, &part{message: e.Message})
}

func (p *post) add(to shard.Address, lane int, next *part) {
	f := p.open(to, lane)
	f.Payload = codec.Append(f.Payload, next.code)
}

func (p *post) open(to shard.Address, lane int) *Frame {
	for i := range p.frames {
		if f := &p.frames[i]; p.discs[i] == to.Disc && f.To == to.Node && f.Lane == lane && len(f.Payload) < frameBytes {
			return f
		}
	}
	head := frame{from: p.from, toDisc: to.Disc}
	p.frames = append(p.frames, Frame{to.Node, lane, codec.Append(p.spare.take(lane), head.codeHead)})
	p.discs = append(p.discs, to.Disc)
	return &p.frames[len(p.frames)-1]
}

func (p *post) take() []Frame {
	frames := p.frames
	p.frames, p.discs = p.frames[:0], p.discs[:0]
	return frames
}
