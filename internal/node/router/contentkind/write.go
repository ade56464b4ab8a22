package contentkind

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/mediatype"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/internal/node/router/eventualkind"
	"github.com/kvnode/kvnode/kv"
)

// openPut is a content.Put that deals in stored values.
type openPut struct {
	*content.Put

	link   *Link
	marker ref.Marker
}

// begin opens a put at a level, which is the table's if it is empty. The caller must close it.
func (t *Table) begin(ctx context.Context, table string, level kv.AckLevel) (openPut, error) {
	n, err := t.link.start()
	if err != nil {
		return openPut{}, err
	}
	marker, err := t.link.source.Marker(ctx)
	if err != nil {
		return openPut{}, err
	}
	return openPut{Put: n.Begin(source.Table{Name: table, Copies: t.options.Copies}, cmp.Or(level, t.options.Ack)), link: t.link, marker: marker}, nil
}

// put takes the three steps of a put of at least one key. write stores the chunks and writes the
// references, and put then has them confirmed.
func (t *Table) put(ctx context.Context, table string, keys []string, o kv.WriteOptions, write func(openPut) (kv.Written, error)) (kv.Written, error) {
	if err := t.link.source.CheckWrite(ctx, table, keys[0], o); err != nil {
		return kv.Written{}, err // before a long upload
	}
	p, err := t.begin(ctx, table, o.Ack)
	if err != nil {
		return kv.Written{}, err
	}
	defer p.Close()
	written, err := t.link.kind.hideWritten(write(p))
	if err == nil {
		written.Copies, err = p.Confirm(ctx, keys...)
	}
	return written, err
}

// store returns what the table stores for a client's value.
func (p openPut) store(ctx context.Context, value []byte) ([]byte, error) {
	switch {
	case ref.IsInline(value):
		return value, nil
	case len(value) > kv.MaxValueBytes:
		return nil, fmt.Errorf("%w, or stream it with PutFrom", kv.ErrValueTooLarge)
	}
	return p.Upload(ctx, p.marker, bytes.NewReader(value))
}

// reuse prepares a stored value to be written again.
func (p openPut) reuse(ctx context.Context, stored []byte) error {
	r, isChunked, err := p.link.reference(stored)
	if !isChunked {
		return err
	}
	return p.Reuse(ctx, r)
}

// storeKV replaces the values of an item by what the table stores. It drops a base that would need
// chunks, since only a handler could use it.
func (p openPut) storeKV(ctx context.Context, item *kv.KV) (err error) {
	if len(item.Siblings) == 0 {
		item.Value, err = p.storeTyped(ctx, item.Value, item.ContentType)
		return err
	}
	if item.Base != nil && !ref.IsInline(item.Base.Value) {
		item.Base = nil
	}
	item.Siblings = slices.Clone(item.Siblings)
	for i := 0; i < len(item.Siblings) && err == nil; i++ {
		if v := &item.Siblings[i]; !v.Deleted && !valueio.IsOmitted(v.Value, v.Content) { // the engine refuses the latter
			v.Value, err = p.storeTyped(ctx, v.Value, v.Content.MediaType())
		}
	}
	return err
}

// Put implements router.FullBackend. It modifies the slice kvs, which the node has copied.
func (t *Table) Put(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	kvs, indexes := eventualkind.Deduplicate(kvs, func(item kv.KV) string { return item.Key })
	keys := make([]string, len(kvs))
	for i, item := range kvs {
		keys[i], kvs[i].ContentType = item.Key, cmp.Or(item.ContentType, o.ContentType)
	}
	write := func(p openPut) (kv.Written, error) {
		stores, storing := errgroup.WithContext(ctx)
		stores.SetLimit(content.ChunksInFlight)
		for i := range kvs {
			stores.Go(func() error { return p.storeKV(storing, &kvs[i]) })
		}
		if err := stores.Wait(); err != nil {
			return kv.Written{}, err
		}
		return t.link.engine.Put(source.WithReferences(ctx), table, kvs, eventualkind.WithOptions(o))
	}
	return eventualkind.WriteBatch(ctx, t.link.engine, table, len(kvs), indexes, func() (kv.Written, error) { return t.put(ctx, table, keys, o, write) })
}

// Set implements router.FullBackend.
func (t *Table) Set(ctx context.Context, table, key string, value []byte, o kv.WriteOptions) error {
	_, err := t.Put(ctx, table, []kv.KV{{Key: key, Value: value}}, o)
	return err
}

// PutFrom writes a value of any size.
func (t *Table) PutFrom(ctx context.Context, table, key string, value io.Reader, o kv.WriteOptions) (kv.Written, error) {
	return t.upload(ctx, table, key, value, o, func(stored []byte) (kv.Written, error) {
		return t.link.engine.Put(source.WithReferences(ctx), table, []kv.KV{{Key: key, Value: stored}}, eventualkind.WithOptions(o))
	})
}

// upload is a put of a streamed value, whose reference the callback writes.
func (t *Table) upload(ctx context.Context, table, key string, value io.Reader, o kv.WriteOptions, write func(stored []byte) (kv.Written, error)) (kv.Written, error) {
	mediaType, err := mediatype.Normalize(o.ContentType)
	if err != nil {
		return kv.Written{}, err // before any of the value is read
	}
	return t.put(ctx, table, []string{key}, o, func(p openPut) (kv.Written, error) {
		stored, err := p.Upload(ctx, p.marker, value)
		if err != nil {
			return kv.Written{}, err
		}
		return write(ref.WithType(stored, mediaType))
	})
}

// Delete implements router.Backend.
func (t *Table) Delete(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	keys, indexes := eventualkind.Deduplicate(keys, func(key string) string { return key })
	return eventualkind.WriteBatch(ctx, t.link.engine, table, len(keys), indexes, func() (kv.Written, error) {
		return t.link.kind.hideWritten(t.link.engine.Delete(source.WithReferences(ctx), table, keys, eventualkind.WithOptions(o)))
	})
}

// DeleteMatching implements router.Backend.
func (t *Table) DeleteMatching(ctx context.Context, table string, p kv.Pattern, opts ...kv.WriteOption) (int, error) {
	return t.link.engine.DeleteMatching(source.WithReferences(ctx), table, p, opts...)
}

// Update implements router.Backend. The key keeps its media type, unless the options have another.
func (t *Table) Update(ctx context.Context, table, key string, fn kv.UpdateFunc, o kv.WriteOptions) (kv.Written, error) {
	return t.put(ctx, table, []string{key}, o, func(p openPut) (kv.Written, error) {
		return t.link.engine.Update(source.WithReferences(ctx), table, key, func(stored kv.Entry) ([]byte, error) {
			e, err := t.link.loadEntry(ctx, stored)
			if err != nil {
				return nil, err
			}
			value, err := fn(e)
			if err != nil {
				return nil, err
			}
			return p.storeTyped(ctx, value, cmp.Or(o.ContentType, e.Content.MediaType()))
		}, eventualkind.WithOptions(o))
	})
}

// UpdateAll implements router.Backend.
func (t *Table) UpdateAll(ctx context.Context, table string, fn kv.UpdateFunc, o kv.WriteOptions) (int, error) {
	var scanErr error
	keys := func(yield func(string) bool) {
		scanErr = t.scan(ctx, table, kv.Query{AnyOrder: true, KeysOnly: true}, func(e kv.Entry) bool { return yield(e.Key) })
	}
	n, err := backend.UpdateAll(keys, fn, func(key string, fn kv.UpdateFunc) (kv.Written, error) { return t.Update(ctx, table, key, fn, o) })
	return n, errors.Join(err, scanErr)
}

// Expire implements router.Backend.
func (t *Table) Expire(ctx context.Context, table, key string, ttl time.Duration, o kv.WriteOptions) (kv.Written, error) {
	o.TTL = &ttl
	return t.put(ctx, table, []string{key}, o, func(p openPut) (kv.Written, error) {
		return t.link.source.Expire(ctx, table, key, o, func(stored []byte) error { return p.reuse(ctx, stored) })
	})
}

// Resolve ends a conflict of the engine's journal. The engine writes only if the key still has the
// versions of that conflict. A new value gets the media type that all of them have.
func (t *Table) Resolve(ctx context.Context, c kv.Conflict, r kv.Resolution) (kv.Written, error) {
	e, _ := t.link.engine.Get(source.WithReferences(ctx), c.Table, c.Key) // after an error there is no conflict either
	if e.Conflict != c.ID {
		return kv.Written{}, kv.ErrNotOpen
	}
	return t.put(ctx, c.Table, []string{c.Key}, kv.WriteOptions{}, func(p openPut) (_ kv.Written, err error) {
		switch {
		case r.Value != nil:
			r.Value, err = p.storeTyped(ctx, r.Value, commonType(e.Siblings))
		case r.Pick > 0 && r.Pick <= len(e.Siblings):
			err = p.reuse(ctx, e.Siblings[r.Pick-1].Value)
		}
		if err != nil {
			return kv.Written{}, err
		}
		return t.link.engine.Resolve(ctx, c.ID, r)
	})
}

// Settle writes back what readers see of the keys, or of all that have siblings.
func (t *Table) Settle(ctx context.Context, table string, keys ...string) (out kv.Settlement, err error) {
	if len(keys) == 0 {
		keys = t.link.source.Conflicts(table)
	}
	for _, key := range keys {
		_, err := t.put(ctx, table, []string{key}, kv.WriteOptions{}, func(p openPut) (kv.Written, error) {
			return kv.Written{}, t.link.source.Settle(ctx, table, key, &out, func(stored []byte) error { return p.reuse(ctx, stored) })
		})
		if err != nil {
			return out, fmt.Errorf("settle key %.64q: %w", key, err)
		}
	}
	return out, nil
}
