package engine

import (
	"context"
	"math"

	"github.com/kvnode/kvnode/engine/internal/changes"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

// Subscription is a watch that is polled rather than waited for. Not safe for concurrent use.
type Subscription struct{ feed *feed }

// Watch is a non-blocking Engine.Watch. Errors: ErrNotReady, ErrNoTable, ErrBadPattern.
func (d *Driver) Watch(table string, p kv.Pattern) (*Subscription, error) {
	return d.WatchSince(table, p, kv.SinceNow, nil)
}

// WatchSince is a non-blocking Engine.WatchSince. The given members answer its queries at once.
func (d *Driver) WatchSince(table string, p kv.Pattern, since string, members []*Driver) (*Subscription, error) {
	if !d.engine.Ready() {
		return nil, kv.ErrNotReady
	}
	s, err := backend.Select(table, kv.Query{Pattern: p, AnyOrder: true})
	if err != nil {
		return nil, err
	}
	t, err := d.core.shared.store.table(table)
	if err != nil {
		return nil, err
	}
	var others []func(queryFrame) replyFrame
	for _, m := range members {
		others = append(others, func(q queryFrame) replyFrame { return m.listChanges(q, keysWithPrefixes(s.Prefix())) })
	}
	f, err := d.engine.openFeed(t, s, since, func(from changes.Position) *resumption { return t.resume(from, t.log.Resume, others) })
	if err != nil {
		return nil, err
	}
	f.narrow(p)
	return &Subscription{feed: f}, nil
}

func (d *Driver) listChanges(f queryFrame, wanted keyPrefixes) replyFrame {
	r := d.core.shared.store.listChanges(f, wanted)
	if r == nil {
		return replyFrame{}
	}
	defer r.reader.Close()
	r.gather(math.MaxInt)
	return r.reply
}

// Changes returns the changes since the last call. An error, ErrNoTable or ErrOverloaded, ends the
// subscription.
func (s *Subscription) Changes() (out []kv.Change, err error) {
	_, err = s.feed.drain(func(key string, mark kv.WatchMark) bool {
		if c, isShown := s.feed.change(context.Background(), key, mark); isShown && mark == "" {
			out = append(out, c)
		}
		return true
	})
	return out, err
}

// Keys calls take with each key that Changes would read, and with its mark and token, until take
// returns false. It runs no handler, and so leaves no trace in a simulated history.
func (s *Subscription) Keys(take func(key string, mark kv.WatchMark, token string) bool) error {
	_, err := s.feed.drain(func(key string, mark kv.WatchMark) bool { return take(key, mark, s.feed.token()) })
	return err
}

// Versions returns the versions of a key in the watched table.
func (s *Subscription) Versions(key string) []replica.Version {
	return s.feed.table.partition(key).versions(key)
}

// Close ends the subscription.
func (s *Subscription) Close() { s.feed.close() }
