package device

// How the pusher delivers large writes. Their values go in parts, which take turns with the pushes of small
// writes; package push has the protocol.

import (
	"context"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/parts"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
)

// uploadID identifies the value and base of a write in one encoding.
type uploadID struct {
	write    push.ContentID
	encoding push.Encoding
}

func idOf(w *push.Write) uploadID { return uploadID{w.ContentID(), w.Encoding} }

// advanceLarge takes one step for each of the large writes. It forgets the uploads of all others, which the
// core continues if they are chosen again. sent has the writes in the encoding in which they travel.
func (p *pusher) advanceLarge(ctx context.Context, core follower.Core, writes, sent []push.Write) error {
	maps.DeleteFunc(p.uploads, func(id uploadID, _ *parts.Upload) bool {
		return !slices.ContainsFunc(sent, func(w push.Write) bool { return idOf(&w) == id })
	})
	for i, w := range sent {
		if p.uploads[idOf(&w)] == nil {
			p.uploads[idOf(&w)] = parts.New(w.EncodeValues())
		}
		if err := p.advanceWrite(ctx, core, writes[i], w, p.uploads[idOf(&w)]); err != nil {
			return err
		}
	}
	return nil
}

// advanceWrite sends the next part of a write or, if none is left, the write.
func (p *pusher) advanceWrite(ctx context.Context, core follower.Core, w, sent push.Write, u *parts.Upload) error {
	whole := push.Request{Writes: []push.Write{w}}
	switch {
	case p.sender.IsNeedless(u):
		u.Doubt() // if this push fails, parts may still get through
		return p.deliverLarge(ctx, core, whole, push.Request{Writes: []push.Write{sent}})
	case u.IsComplete():
		u.Doubt()
		return p.deliverLarge(ctx, core, whole, push.WithUpload(w, u.Digest()))
	}
	before := u.Received()
	err := p.sender.Step(ctx, u, func(ctx context.Context, part push.Part) (received int, err error) {
		part.Feed = core.Feed
		p.attempt(ctx, core, len(part.Data), func(ctx context.Context) { received, err = p.transport.PushPart(ctx, core.Addr, part) })
		return received, err
	})
	switch {
	case err != nil:
		return p.handleFailure(ctx, whole, err)
	case u.Received() > before:
		return p.device.do(ctx, func(s *step) error {
			s.queue.Progressed(&w)
			return nil
		})
	}
	return nil
}

// deliverLarge stores that a core may apply a large write from now on, and then pushes it.
func (p *pusher) deliverLarge(ctx context.Context, core follower.Core, whole, sent push.Request) error {
	var isPending bool
	err := p.device.do(ctx, func(s *step) error {
		var changes queue.Changes
		isPending, changes = s.queue.BeginLargePush(&whole.Writes[0])
		s.add(changes)
		return nil
	})
	if err != nil || !isPending {
		return err
	}
	return p.deliver(ctx, core, whole, sent)
}
