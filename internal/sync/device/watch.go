package device

// A watch on a device compares snapshots of the copy, so it works offline and shows pending writes. The
// follower names the keys that may have changed. A watcher collects them until its caller is ready, and
// then yields their newest entries. If there are too many, it compares the whole table instead.
//
// A resume token names a state of the table in this process. The device keeps no log, so a watch can
// resume only if nothing has changed since. Otherwise it restarts.

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

const (
	// watchToken is a kind of its own, so that a core refuses it.
	watchToken backend.TokenKind = 'd'
	// maxChangedBytes limits the keys that a watcher collects. Each counts for keyOverhead more.
	maxChangedBytes = 256 << 10
	keyOverhead     = 32
)

// watchers tells the watchers of a device about snapshots.
type watchers struct {
	// run distinguishes the tokens of this process.
	run string

	mu       sync.Mutex // guards the fields below, and the changes of each watcher
	snapshot *follower.Snapshot
	all      map[*watcher]struct{}
	// versions has for each table the value of counter at its last change.
	versions map[string]uint64
	counter  uint64
}

// changedKeys are the keys of a table that may have changed.
type changedKeys struct {
	keys  map[string]struct{}
	bytes int
	isAll bool
}

// watcher is one watch.
type watcher struct {
	device  *Device
	table   string
	pattern kv.Pattern
	matcher backend.Matcher
	// isResumable is set for a watch that can be resumed.
	isResumable bool
	wake        signal
	changed     changedKeys

	// seen is the table as the caller knows it, and token names that state.
	seen  follower.Reader
	token string
}

func (ws *watchers) init() {
	ws.run, ws.all, ws.versions = rand.Text()[:12], map[*watcher]struct{}{}, map[string]uint64{}
}

func (ws *watchers) publish(s *follower.Snapshot, changes []follower.Change) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.snapshot = s
	for _, c := range changes {
		ws.counter++
		ws.versions[c.Table] = ws.counter
		if _, exists := s.Table(c.Table); !exists {
			delete(ws.versions, c.Table)
		}
		for w := range ws.all {
			if w.table == c.Table {
				w.addLocked(c)
			}
		}
	}
}

func (w *watcher) addLocked(c follower.Change) {
	to := &w.changed
	for _, key := range c.Keys {
		_, isKnown := to.keys[key]
		isNoted := to.isAll || isKnown
		if !isNoted && w.matcher.MatchKey(key) {
			to.keys[key], to.bytes = struct{}{}, to.bytes+len(key)+keyOverhead
		}
	}
	if c.IsReplaced || to.bytes > maxChangedBytes {
		*to = changedKeys{isAll: true}
	}
	if to.isAll || len(to.keys) > 0 {
		w.wake.raise()
	}
}

// ServesWatch reports whether the device serves the watches of a table itself. Those of a strong table
// must not skip a change, and so are forwarded. It waits for the table's first copy.
func (d *Device) ServesWatch(ctx context.Context, table string) (bool, error) {
	if t, _ := d.follower.Snapshot().Table(table); kinds.Has(t.Options, kinds.Linearizable) {
		return false, nil
	}
	r, err := d.follower.Read(ctx, table)
	return r.HasCopy() && r.Version.Version == 0, err
}

// Watch is kv.Resumer.WatchSince on the copy, or kv.Store.Watch if since is empty.
func (d *Device) Watch(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	p.Deleted = false
	matcher, err := backend.Compile(p)
	if err != nil {
		return nil, err
	}
	if since, err = checkSince(table, since); err != nil {
		return nil, err
	}
	d.follower.AwaitOnPublish() // the caller may have seen a copy that the watchers have not
	w := &watcher{device: d, table: table, pattern: p, matcher: matcher, isResumable: since != "", wake: newSignal()}
	if w.seen, _, w.token, err = w.take(); err != nil {
		w.close()
		return nil, err
	}
	stop := context.AfterFunc(ctx, w.close)
	return func(yield func(kv.Change, error) bool) {
		defer stop()
		defer w.close()
		emit := func(c kv.Change) bool { return yield(c, nil) }
		if !w.begin(ctx, since, emit) {
			return
		}
		if err := w.follow(ctx, emit); err != nil {
			yield(kv.Change{}, fmt.Errorf("watch: %w", err))
		}
	}, nil
}

// checkSince returns a token in its canonical form, and kv.SinceStart for that of a core.
func checkSince(table, since string) (string, error) {
	if slices.Contains([]string{"", kv.SinceNow, kv.SinceStart}, since) {
		return since, nil
	}
	if body, err := watchToken.Unwrap(table, since); err == nil {
		return watchToken.Wrap(table, body), nil
	}
	_, err := backend.WatchToken.Unwrap(table, since)
	return kv.SinceStart, err
}

// take subscribes the watcher, and returns the table with the keys that have changed since the last call.
func (w *watcher) take() (_ follower.Reader, _ changedKeys, token string, _ error) {
	ws := &w.device.watchers
	ws.mu.Lock()
	s, changed, version := ws.snapshot, w.changed, ws.versions[w.table]
	ws.all[w], w.changed = struct{}{}, changedKeys{keys: map[string]struct{}{}}
	ws.mu.Unlock()
	r, _, err := s.Route(w.device.follower.Now(), w.table, kv.CallOptions{}, 0)
	isEventualCopy := err == nil && r.HasCopy() && r.Version.Version == 0
	if err == nil && !isEventualCopy {
		err = reword.As("the table has been replaced by one of another kind: watch it again", kv.ErrNoTable)
	}
	if err == nil {
		err = r.CheckFollowed(w.matcher.Prefix())
	}
	return r, changed, watchToken.Wrap(w.table, binary.AppendUvarint([]byte(ws.run), version)), err
}

func (w *watcher) close() {
	ws := &w.device.watchers
	ws.mu.Lock()
	defer ws.mu.Unlock()
	delete(ws.all, w)
}

// begin yields what comes before the live changes, and reports whether to continue.
func (w *watcher) begin(ctx context.Context, since string, yield func(kv.Change) bool) bool {
	if !w.isResumable {
		return true
	}
	if since != kv.SinceNow && since != w.token {
		restart := watchToken.Wrap(w.table, nil) // it names no state
		continues := yield(kv.Change{Table: w.table, Mark: kv.Restarted, Token: restart})
		err := w.seen.Scan(ctx, kv.Query{Pattern: w.pattern}, func(e kv.Entry) bool {
			continues = continues && yield(kv.Change{Table: w.table, Entry: e, Token: restart})
			return continues
		})
		if err != nil || !continues { // the pattern is valid, so ctx is done, which follow reports
			return continues
		}
	}
	return yield(kv.Change{Table: w.table, Mark: kv.Synced, Token: w.token})
}

// follow yields changes until the caller stops, or there is an error.
func (w *watcher) follow(ctx context.Context, yield func(kv.Change) bool) error {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-w.device.stopped:
			return errClosed
		case <-w.wake:
			if continues, err := w.advance(ctx, yield); !continues {
				return err
			}
		}
	}
	return ctx.Err()
}

// advance yields the changes up to the current snapshot. It holds each back until the next is known, so
// that only the last has the new token.
func (w *watcher) advance(ctx context.Context, yield func(kv.Change) bool) (continues bool, _ error) {
	current, changed, token, err := w.take()
	if err != nil {
		return false, err
	}
	var held *kv.Change
	for c := range w.changes(ctx, current, changed) {
		if held != nil && !yield(*held) {
			return false, nil
		}
		c.Token, held = w.token, &c
	}
	w.seen, w.token = current, token
	if held == nil || ctx.Err() != nil {
		return true, nil
	}
	held.Token = token
	return yield(*held), nil
}

// changes yields what the caller has to learn about the current table.
func (w *watcher) changes(ctx context.Context, current follower.Reader, changed changedKeys) iter.Seq[kv.Change] {
	keys := slices.Values(slices.Sorted(maps.Keys(changed.keys)))
	if changed.isAll {
		keys = w.allKeys(ctx, current)
	}
	return func(yield func(kv.Change) bool) {
		for key := range keys {
			old, _ := w.seen.Get(key) // an absent key has an entry too
			e, _ := current.Get(key)
			if w.isNews(old, e) && !yield(kv.Change{Table: w.table, Entry: e, Deleted: !e.Exists()}) {
				return
			}
		}
	}
}

// isNews is true for a key that was absent before too, because it may have been hidden by its expiry.
func (w *watcher) isNews(old, e kv.Entry) bool {
	if !e.Exists() {
		// The watcher was told of a pending delete when it was queued, and is not told again when the copy has it.
		wasPendingDelete := !old.Exists() && old.Pending && old.Context != ""
		return !wasPendingDelete
	}
	isSame := old.Exists() && kv.Tag(old.Context) == kv.Tag(e.Context) && old.State == e.State && bytes.Equal(old.Value, e.Value)
	return !isSame && w.matcher.MatchValue(e.Value)
}

// allKeys yields the selected keys of the current table, and then those that it has lost.
func (w *watcher) allKeys(ctx context.Context, current follower.Reader) iter.Seq[string] {
	q := kv.Query{Key: w.pattern.Key, JSONKey: w.pattern.JSONKey, KeysOnly: true}
	return func(yield func(string) bool) {
		continues := true
		_ = current.Scan(ctx, q, func(e kv.Entry) bool { // it fails only when ctx is done
			continues = yield(e.Key)
			return continues
		})
		_ = w.seen.Scan(ctx, q, func(e kv.Entry) bool {
			if _, err := current.Value(e.Key); err != nil && continues {
				continues = yield(e.Key)
			}
			return continues
		})
	}
}
