package tablecopy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
)

const (
	// A batch is full at batchKeys keys or batchBytes bytes. Its last entry may exceed the latter.
	batchKeys  = 1000
	batchBytes = 4 << 20
	// maxSkipped bounds the keys that are remembered because the destination cannot hold them, and
	// maxNoted those that are named before the end.
	maxSkipped, maxNoted = 1000, 10
)

// batch collects the latest entry of each key.
type batch struct {
	entries []kv.Entry
	indexOf map[string]int
	bytes   int
}

// add reports whether the batch is now full.
func (b *batch) add(e kv.Entry) (isFull bool) {
	if b.indexOf == nil {
		b.indexOf = map[string]int{}
	}
	if i, ok := b.indexOf[e.Key]; ok {
		b.entries[i] = e
	} else {
		b.indexOf[e.Key], b.entries = len(b.entries), append(b.entries, e)
	}
	b.bytes += sizeOf(e)
	return len(b.entries) >= batchKeys || b.bytes >= batchBytes
}

// sizeOf estimates the memory of an entry.
func sizeOf(e kv.Entry) int {
	const overhead = 32 // of a value in a list
	size := len(e.Key) + len(e.Value)
	for _, value := range e.Values {
		size += len(value) + overhead
	}
	for _, v := range e.Siblings {
		size += len(v.Value) + overhead
	}
	if e.Base != nil {
		size += len(e.Base.Value)
	}
	return size
}

// flush applies a batch and empties it. The values of a content table are loaded only now, a part at a
// time, so that the response with their entries does not have to wait for them.
func (c *copier) flush(ctx context.Context, b *batch) error {
	rest := b.entries
	*b = batch{}
	for len(rest) > 0 {
		n := 0
		for bytes := int64(0); n < len(rest) && bytes < batchBytes; n++ {
			if isLoadable(rest[n]) {
				bytes += rest[n].Content.Size
			}
		}
		if err := c.apply(ctx, slices.Clone(rest[:n])); err != nil { // the clone takes the loaded values with it
			return err
		}
		rest = rest[n:]
	}
	return nil
}

// plan is what the destination must do to show some entries.
type plan struct {
	deletes []string
	puts    []kv.KV
	streams []kv.Entry
	// refused has the reason for each key that the destination cannot hold.
	refused map[string]error
}

// apply makes the destination show entries with distinct keys. It deletes the keys that it cannot
// copy, so that none keeps an outdated value, or keeps another key out of a unique index.
func (c *copier) apply(ctx context.Context, entries []kv.Entry) error {
	if err := c.from.load(ctx, entries); err != nil {
		return err
	}
	p := planOf(entries, c.from.traits, c.to.traits)
	if err := c.to.remove(ctx, p.deletes); err != nil {
		return err
	}
	if err := c.to.put(ctx, p.puts, p.refused); err != nil {
		return err
	}
	for _, e := range p.streams {
		if err := c.stream(ctx, e, p.refused); err != nil {
			return err
		}
	}
	if err := c.to.remove(ctx, slices.Collect(maps.Keys(p.refused))); err != nil {
		return err
	}
	return c.trackSkipped(entries, p.refused)
}

func planOf(entries []kv.Entry, from, to traits) plan {
	p := plan{refused: map[string]error{}}
	for _, e := range entries {
		if e.Deleted || to.isBag { // a put would add to the values in a bag
			p.deletes = append(p.deletes, e.Key)
		}
		switch item, err := convert(e, from, to); {
		case e.Deleted:
		case err != nil:
			p.refused[e.Key] = err
		case isOmitted(e):
			p.streams = append(p.streams, e)
		default:
			p.puts = append(p.puts, item)
		}
	}
	return p
}

// convert returns the put that recreates an entry, or the reason why there is none.
func convert(e kv.Entry, from, to traits) (kv.KV, error) {
	item := kv.KV{Key: e.Key, Value: e.Value, Expires: e.Expires, Persistent: e.Expires.IsZero(), ContentType: e.Content.MediaType()}
	switch {
	case e.Type.IsCollection():
		return item, fmt.Errorf("it is a Redis %s, which only a Redis client or 'kvnode restore' can write", e.Type)
	case tablerules.IsUnresolved(e) && from.movesSiblings() && to.movesSiblings():
		return kv.KV{Key: e.Key, Siblings: e.Siblings, Base: e.Base, New: e.New, Persistent: true}, nil // each has its own expiry time
	case tablerules.IsUnresolved(e):
		return item, fmt.Errorf("it has %d unresolved siblings: see 'kvnode conflict resolve' and 'kvnode conflict settle'", len(e.Siblings))
	case len(e.Values) > 1 && !to.isBag:
		return item, fmt.Errorf("it has %d values, which only a bag can hold", len(e.Values))
	case len(e.Values) > 1:
		item.Values = e.Values
	case len(e.Values) == 1:
		item.Value = e.Values[0]
	case from.isCounter && !to.isCounter && len(e.Value) > 0:
		if n, err := e.Number(); err == nil { // any other value is copied as it is
			item.Value = strconv.AppendInt(nil, n, 10)
		}
	}
	return item, nil
}

// stream copies the current value of a key of a content table, whatever its size.
func (c *copier) stream(ctx context.Context, e kv.Entry, refused map[string]error) error {
	if c.to.isContent && e.Expires.IsZero() && c.to.has(ctx, e.Key, e.Content) {
		return nil
	}
	// This also ends the download. Closing it would race with an upload that the node has refused early.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	value, err := c.from.node().OpenValue(ctx, c.from.name, e.Key)
	switch {
	case errors.Is(err, kv.ErrNotFound):
		return c.to.remove(ctx, []string{e.Key})
	case err != nil:
		return fmt.Errorf("key %s: %w", shell.Quoted(e.Key), err)
	case c.to.isContent:
		return c.to.putFrom(ctx, e.Key, value, kv.ContentOf(value).MediaType(), e.Expires)
	}
	whole, err := valueio.ReadAll(value)
	if errors.Is(err, kv.ErrValueTooLarge) {
		refused[e.Key] = errors.New("it has more than 8 MiB, which only a content table can hold")
		return nil
	}
	if err != nil {
		return err
	}
	return c.to.put(ctx, []kv.KV{{Key: e.Key, Value: whole, Expires: e.Expires, Persistent: e.Expires.IsZero()}}, refused)
}

// trackSkipped records which of the entries that were just applied are missing in the destination.
func (c *copier) trackSkipped(entries []kv.Entry, refused map[string]error) error {
	for _, e := range entries {
		reason := refused[e.Key]
		switch {
		case reason == nil:
			delete(c.skipped, e.Key)
			continue
		case c.skipped[e.Key] != nil:
		case len(c.skipped) == maxSkipped:
			return fmt.Errorf("%s cannot hold more than %d of the keys, such as %s: %s", c.to.name, maxSkipped, shell.Quoted(e.Key), reason.Error())
		case len(c.skipped) < maxNoted:
			c.sh.Notef("cannot copy %s for now: %s", shell.Quoted(e.Key), reason)
		}
		c.skipped[e.Key] = reason
	}
	return nil
}

// retrySkipped copies the current entries of the skipped keys whose reason is selected.
func (c *copier) retrySkipped(ctx context.Context, isSelected func(reason error) bool) error {
	var b batch
	for _, key := range slices.Sorted(maps.Keys(c.skipped)) {
		if !isSelected(c.skipped[key]) {
			continue
		}
		e, err := c.from.get(ctx, key)
		if err == nil && b.add(e) {
			err = c.flush(ctx, &b)
		}
		if err != nil {
			return err
		}
	}
	return c.flush(ctx, &b)
}
