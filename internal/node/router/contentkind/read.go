package contentkind

import (
	"context"
	"fmt"
	"io"
	"iter"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
)

var errUnknownMarker = reword.As("content unavailable: this node cannot verify where the value comes from: "+
	"try again, and if that does not help, put the value again", kv.ErrContentUnavailable)

// reference parses a stored value. It fails for a reference that must not be followed.
func (l *Link) reference(stored []byte) (r ref.Reference, isChunked bool, err error) {
	if r, isChunked = ref.Parse(stored); isChunked && !l.source.HasMarker(r.Marker) {
		return r, false, errUnknownMarker
	}
	return r, isChunked, nil
}

// open returns a reader of the value that a stored value stands for.
func (l *Link) open(ctx context.Context, stored []byte) (io.ReadSeekCloser, error) {
	r, isChunked, err := l.reference(stored)
	switch {
	case err != nil:
		return nil, err
	case !isChunked:
		value, _ := ref.CutType(stored)
		return valueio.FromBytes(value), nil
	}
	n, err := l.start()
	if err != nil {
		return nil, err
	}
	return n.Open(ctx, r), nil
}

// load is open for a value that is wanted in memory.
func (l *Link) load(ctx context.Context, stored []byte) ([]byte, error) {
	r, isChunked := ref.Parse(stored)
	switch {
	case !isChunked:
		value, _ := ref.CutType(stored)
		return value, nil
	case r.Size > kv.MaxValueBytes:
		return nil, valueio.ErrNeedsStream
	case !l.source.HasMarker(r.Marker):
		return nil, errUnknownMarker
	}
	n, err := l.start()
	if err != nil {
		return nil, err
	}
	return n.Load(ctx, r)
}

// loadEntry hides the references of an entry, and loads the value that readers see.
func (l *Link) loadEntry(ctx context.Context, stored kv.Entry) (e kv.Entry, err error) {
	e = l.kind.hideEntry(stored)
	e.Value, err = l.load(ctx, stored.Value)
	return e, err
}

// Get implements router.FullBackend.
func (t *Table) Get(ctx context.Context, table, key string) (kv.Entry, error) {
	e, err := t.link.engine.Get(source.WithReferences(ctx), table, key)
	if err != nil {
		return t.link.kind.hideEntry(e), err
	}
	return t.link.loadEntry(ctx, e)
}

// Value implements router.FullBackend.
func (t *Table) Value(ctx context.Context, table, key string) ([]byte, clock.Dot, error) {
	value, version, err := t.link.engine.Value(source.WithReferences(ctx), table, key)
	if err == nil {
		value, err = t.link.load(ctx, value)
	}
	return value, version, err
}

// OpenValue opens a value of any size. The result is a valueio.Opened.
func (t *Table) OpenValue(ctx context.Context, table, key string) (io.ReadSeekCloser, error) {
	e, err := t.link.engine.Get(source.WithReferences(ctx), table, key)
	if err != nil {
		return nil, err
	}
	from, err := t.link.open(ctx, e.Value)
	if err != nil {
		return nil, err
	}
	return valueio.Opened{ReadSeekCloser: from, Entry: t.link.kind.hideEntry(e)}, nil
}

// OpenSibling opens one version of a key. The result is a valueio.Opened, whose entry has only the key
// and the Content of that version.
func (t *Table) OpenSibling(ctx context.Context, table, key, dot string) (io.ReadSeekCloser, error) {
	e, err := t.link.engine.Get(source.WithReferences(ctx), table, key)
	if err != nil && len(e.Siblings) == 0 { // readers may see a delete, while another sibling has a value
		return nil, err
	}
	i := slices.IndexFunc(e.Siblings, func(v kv.Version) bool { return v.Dot == dot })
	switch {
	case i < 0:
		return nil, fmt.Errorf("%w: the key has no sibling with the dot %.64q: read its siblings again", kv.ErrNotFound, dot)
	case e.Siblings[i].Deleted:
		return nil, fmt.Errorf("%w: this sibling is a delete, and has no value", kv.ErrNotFound)
	}
	from, err := t.link.open(ctx, e.Siblings[i].Value)
	if err != nil {
		return nil, err
	}
	return valueio.Opened{ReadSeekCloser: from, Entry: kv.Entry{Key: key, Content: t.link.kind.hideVersion(e.Siblings[i]).Content}}, nil
}

// GetMany implements router.Backend. It loads chunked values as long as they fit into
// kv.MaxValueBytes together. The other entries have only their Content.
func (t *Table) GetMany(ctx context.Context, table string, keys []string) ([]kv.Entry, error) {
	entries, err := t.link.engine.GetMany(source.WithReferences(ctx), table, keys)
	room := int64(kv.MaxValueBytes)
	for i, e := range entries {
		r, isChunked := ref.Parse(e.Value)
		if !isChunked || r.Size > room {
			entries[i] = t.link.kind.hideEntry(e)
			continue
		}
		room -= r.Size
		if entries[i], err = t.link.loadEntry(ctx, e); err != nil {
			return nil, fmt.Errorf("key %.64q: %w", e.Key, err)
		}
	}
	return entries, err
}

func checkPattern(table string, p kv.Pattern) error {
	if p.Value != "" {
		return kinds.Content.Refuse(kinds.MatchValues, table)
	}
	return nil
}

// Match implements router.Backend.
func (t *Table) Match(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Entry, error] {
	return t.Scan(ctx, table, kv.Query{Pattern: p})
}

// Scan implements router.Backend.
func (t *Table) Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	return func(yield func(kv.Entry, error) bool) {
		if err := t.scan(ctx, table, q, func(e kv.Entry) bool { return yield(e, nil) }); err != nil {
			yield(kv.Entry{}, err)
		}
	}
}

func (t *Table) scan(ctx context.Context, table string, q kv.Query, yield func(kv.Entry) bool) error {
	if err := checkPattern(table, q.Pattern); err != nil {
		return err
	}
	if q.Content != "" {
		return t.scanByContent(ctx, table, q, yield)
	}
	for e, err := range t.link.engine.Scan(source.WithReferences(ctx), table, q) {
		if err != nil || !yield(t.link.kind.hideEntry(e)) {
			return err
		}
	}
	return nil
}

func (t *Table) scanByContent(ctx context.Context, table string, q kv.Query, yield func(kv.Entry) bool) error {
	hash, ok := ref.ParseHash(q.Content)
	if !ok {
		return fmt.Errorf("%w: content %.80q: give the 64 hexadecimal digits of a content hash", kv.ErrBadPattern, q.Content)
	}
	all, wanted := q, hash.String()
	all.Content, all.KeysOnly, all.Limit = "", false, min(q.Limit, 0) // the engine refuses a negative one
	return t.scan(ctx, table, all, func(e kv.Entry) bool {
		if e.Content == nil || e.Content.Hash != wanted {
			return true
		}
		q.Limit--
		if q.KeysOnly {
			e = kv.Entry{Key: e.Key}
		}
		return yield(e) && q.Limit != 0
	})
}

// Count implements router.Backend.
func (t *Table) Count(ctx context.Context, table string, q kv.Query) (n int, err error) {
	if q.After != "" {
		return 0, backend.ErrCountOfPage
	}
	if backend.SelectsAll(q) {
		return t.link.engine.Count(source.WithReferences(ctx), table, q)
	}
	q.KeysOnly, q.AnyOrder, q.Reverse = true, true, false
	err = t.scan(ctx, table, q, func(kv.Entry) bool {
		n++
		return true
	})
	return n, err
}

// Watch implements router.Backend.
func (t *Table) Watch(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Change, error] {
	if err := checkPattern(table, p); err != nil {
		return func(yield func(kv.Change, error) bool) { yield(kv.Change{}, err) }
	}
	return t.link.kind.hideChanges(t.link.engine.Watch(source.WithReferences(ctx), table, p))
}

// WatchSince implements router.Backend.
func (t *Table) WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	if err := checkPattern(table, p); err != nil {
		return nil, err
	}
	changes, err := t.link.engine.WatchSince(source.WithReferences(ctx), table, p, since)
	if err != nil {
		return nil, err
	}
	return t.link.kind.hideChanges(changes), nil
}

// Explain reports which versions of a key each member has.
func (t *Table) Explain(ctx context.Context, table, key string) (kv.Explanation, error) {
	x, err := t.link.engine.Explain(source.WithReferences(ctx), table, key)
	x.Entry = t.link.kind.hideEntry(x.Entry)
	return x, err
}
