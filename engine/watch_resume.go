package engine

import (
	"context"
	"errors"
	"time"

	"github.com/kvnode/kvnode/engine/changes"
)

const (
	// resumeTimeout is how long a watch waits for what its token has seen, looking every resumePause.
	resumeTimeout = 2 * time.Second
	resumePause   = 20 * time.Millisecond
	// maxListedBytes bounds the keys that a member tells another.
	maxListedBytes = 16 << 20
)

// resumption is how a watcher gets from a position to the present: by the keys that another member
// has told, if this node's log does not reach back so far, and then by a reader of that log.
type resumption struct {
	from     changes.Position
	peerKeys [][]byte
	reader   *changes.Reader
}

// resume returns nil when neither this node nor another can tell what has changed since a position.
func (e *Engine) resume(ctx context.Context, t *table, from changes.Position) *resumption {
	ctx, cancel := context.WithTimeout(ctx, resumeTimeout)
	defer cancel()
	own := func(p changes.Position) (*changes.Reader, error) { return t.awaitPosition(ctx, p) }
	var others []func(queryFrame) replyFrame
	for _, p := range e.core.published.Load().peers {
		others = append(others, func(q queryFrame) replyFrame { return e.queryPeer(ctx, p, q) })
	}
	return t.resume(from, own, others)
}

// awaitPosition is Resume of the log, once the node has all that the position has seen.
func (t *table) awaitPosition(ctx context.Context, p changes.Position) (*changes.Reader, error) {
	for {
		r, err := t.log.Resume(p)
		if !errors.Is(err, changes.ErrAhead) || t.options.Local {
			return r, err
		}
		select {
		case <-time.After(resumePause):
		case <-ctx.Done():
			return nil, err
		}
	}
}

// resume asks the own log, and then one member after the other: a node that has just started, or has
// taken a whole table from another, does not know which keys were deleted before.
func (t *table) resume(from changes.Position, own func(changes.Position) (*changes.Reader, error), others []func(queryFrame) replyFrame) *resumption {
	switch r, err := own(from); {
	case err == nil:
		return &resumption{reader: r}
	case !errors.Is(err, changes.ErrForgotten) || t.options.Local:
		return nil
	}
	for _, ask := range others {
		reply := ask(queryFrame{Table: t.name, Epoch: t.epoch, Since: from.AppendBinary(nil)})
		if reached, err := changes.ParsePosition(reply.Position); err == nil {
			if r, err := own(reached); err == nil {
				return &resumption{from: from.Seeing(reached), peerKeys: reply.Keys, reader: r}
			}
		}
	}
	return nil
}

// changeListing gathers for another member which keys have changed since a position, and where that leads.
type changeListing struct {
	reader *changes.Reader
	reply  replyFrame
	bytes  int
}

// listChanges returns nil when this node cannot tell either.
func (s *store) listChanges(f queryFrame) *changeListing {
	t, err := s.tableAt(f.Table, f.Epoch)
	if err != nil {
		return nil
	}
	from, err := changes.ParsePosition(f.Since)
	if err != nil {
		return nil
	}
	r, err := t.log.Resume(from)
	if err != nil {
		return nil
	}
	return &changeListing{reader: r}
}

// gather takes up to so many keys, and reports whether the reply is complete.
func (r *changeListing) gather(keys int) (done bool) {
	for range keys {
		key, news, err := r.reader.Next()
		if err != nil || r.bytes > maxListedBytes {
			r.reply = replyFrame{}
			return true
		}
		if news == nil {
			r.reply.Keys, r.bytes = append(r.reply.Keys, []byte(key)), r.bytes+len(key)
		}
		if r.reader.IsCaughtUp() {
			r.reply.Knows, r.reply.Position = true, r.reader.Position().AppendBinary(nil)
			return true
		}
	}
	return false
}
