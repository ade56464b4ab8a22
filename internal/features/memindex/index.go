package memindex

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/kv"
)

const (
	// keyBytes estimates the memory of a key in a map, and notedBytes that of a noted key beyond its
	// own bytes.
	keyBytes, notedBytes = 56, 24
	// minNotedLimit is the least that the noted keys of a partition may take.
	minNotedLimit = 256 << 10
	// Go maps do not shrink, so they are copied when they have lost this factor of their peak size.
	shrinkFactor = 4
)

// ErrNoRoom says that the index lacks the rows of some keys, because they exceed Source.Room.
var ErrNoRoom = errors.New("no room for the rows")

// Source is one partition of a table, as an index reads it.
type Source interface {
	// Rules changes whenever the siblings of a key may resolve to a different value.
	Rules() uint64
	// Bytes returns the size of the keys and values.
	Bytes() int64
	// Room returns how much more memory the rows may take.
	Room() int64
	// All returns all keys without running a handler. It leaves out the value of a key with siblings.
	All() []Document
	// Read returns what readers see of a key. It may run a handler.
	Read(ctx context.Context, key string) Document
}

// Document is a key with the value that readers see, which is nil if there is none.
type Document struct {
	Key   string
	Value []byte
	Kind  Kind
}

// Kind says what can change a document's value.
type Kind uint8

const (
	// Single is a key without siblings. Only a write changes it.
	Single Kind = iota
	// Resolved is a key with siblings. It also depends on Source.Rules.
	Resolved
	// Provisional is a key whose handler lacks something that may arrive at any time, such as its
	// module. Every catch-up reads it again.
	Provisional
)

// Index is one index of a table on a node. It is safe for concurrent use.
type Index struct {
	Definition

	parts []partition
	wake  func()
	// built counts the partitions that have been built, and builtKeys their keys at that time.
	built, builtKeys atomic.Int64
	// bytes is the memory of the partitions' contents.
	bytes atomic.Int64
}

// partition is the part of an index that covers one partition of the table.
type partition struct {
	changes changes

	// turn has an element while a catch-up runs, and guards the next fields. It is a channel so that
	// a lookup can stop waiting.
	turn    chan struct{}
	rules   uint64
	counted int64 // its part of Index.bytes
	// room is what the running catch-up may still take. postponed lists the keys whose rows have not fitted.
	room      int64
	postponed []string
	isBuilt   bool

	// mu guards changes of contents, which only a catch-up makes. No handler runs while it is held.
	mu       sync.RWMutex
	contents contents
}

// New returns an index that has yet to be built. It calls wake, which must not block, when there is
// something to catch up with.
func New(x kv.Index, partitions int, wake func()) *Index {
	out := &Index{Definition: Define(x), parts: make([]partition, partitions), wake: wake}
	for i := range out.parts {
		p := &out.parts[i]
		p.turn, p.contents = make(chan struct{}, 1), newContents(0)
		out.Reset(i)
	}
	return out
}

// Note records that a key may have changed. It is cheap, and may be called under any lock.
func (x *Index) Note(partition int, key string) {
	if x.parts[partition].changes.add(key) {
		x.wake()
	}
}

// Reset records that any key of a partition may have changed.
func (x *Index) Reset(partition int) {
	x.parts[partition].changes.addAll()
	x.wake()
}

// IsReady reports whether all partitions have been built.
func (x *Index) IsReady() bool { return int(x.built.Load()) == len(x.parts) }

// Bytes returns the memory of the rows as of the last catch-up. It takes no lock.
func (x *Index) Bytes() int64 { return x.bytes.Load() }

// Estimate returns the memory that an index would take for numKeys keys like those of the sample.
func (d Definition) Estimate(sample []Document, numKeys int) (bytes int64) {
	for _, doc := range sample {
		rows, _ := d.RowsOf(doc.Key, doc.Value)
		bytes += rows.memory(doc.Key)
	}
	return bytes * int64(numKeys) / int64(max(len(sample), 1))
}

// BuiltKeys returns the number of keys that the build has read.
func (x *Index) BuiltKeys() int { return int(x.builtKeys.Load()) }

// Info describes the index as of its last catch-up.
func (x *Index) Info() kv.IndexInfo {
	info := kv.IndexInfo{Index: x.Index, Ready: x.IsReady()}
	for i := range x.parts {
		p := &x.parts[i]
		p.mu.RLock()
		info.Rows += p.contents.rows.Len()
		info.TruncatedKeys += len(p.contents.truncated)
		info.Bytes += p.contents.bytes()
		p.mu.RUnlock()
		info.Bytes += p.changes.size()
	}
	return info
}

// CatchUp brings the rows of a partition up to date with all changes that were noted before the call.
// The error is that of ctx or ErrNoRoom, and the next call then continues the work.
func (x *Index) CatchUp(ctx context.Context, partition int, from Source) error {
	p := &x.parts[partition]
	if err := p.awaitTurn(ctx); err != nil {
		return err
	}
	defer func() {
		bytes := p.contents.bytes() + int64(len(p.postponed)*notedBytes)
		x.bytes.Add(bytes - p.counted)
		p.counted = bytes
		<-p.turn
	}()
	if p.room = from.Room(); p.room <= 0 && !p.isBuilt && p.counted == 0 {
		return ErrNoRoom
	}
	keys, isAll := p.changes.take(max(minNotedLimit, from.Bytes()))
	if isAll {
		keys = x.build(p, from.All())
	}
	if rules := from.Rules(); rules != p.rules {
		p.rules, keys = rules, slices.AppendSeq(keys, maps.Keys(p.contents.resolved))
	}
	keys = slices.AppendSeq(keys, maps.Keys(p.contents.provisional))
	slices.Sort(keys) // which also keeps simulations deterministic
	if err := x.updateKeys(ctx, partition, slices.Compact(keys), from); err != nil {
		return err
	}
	if err := x.updatePostponed(ctx, p, from); err != nil {
		return err
	}
	if !p.isBuilt {
		p.isBuilt = true
		x.built.Add(1)
	}
	return nil
}

// updateKeys updates the keys, and postpones those that do not fit. If ctx ends, it notes the rest again.
func (x *Index) updateKeys(ctx context.Context, partition int, keys []string, from Source) error {
	p := &x.parts[partition]
	earlier := len(p.postponed)
	for ; len(keys) > 0; keys = keys[1:] {
		if err := ctx.Err(); err != nil {
			for _, key := range keys {
				x.Note(partition, key)
			}
			return err
		}
		if !x.update(p, from.Read(ctx, keys[0])) {
			p.postponed = append(p.postponed, strings.Clone(keys[0]))
		}
	}
	if len(p.postponed) > earlier {
		slices.Sort(p.postponed)
		p.postponed = slices.Compact(p.postponed)
	}
	return nil
}

// updatePostponed updates the keys that have not fitted, up to the first that still does not.
func (x *Index) updatePostponed(ctx context.Context, p *partition, from Source) error {
	for ; len(p.postponed) > 0; p.postponed = p.postponed[1:] {
		if err := ctx.Err(); err != nil {
			return err
		}
		if !x.update(p, from.Read(ctx, p.postponed[0])) {
			return ErrNoRoom
		}
	}
	p.postponed = nil
	return nil
}

// take reports whether there is room to replace the rows of a key, and takes it.
func (p *partition) take(key string, old, next KeyRows) bool {
	more := next.memory(key) - old.memory(key)
	if more > max(p.room, 0) {
		return false
	}
	p.room -= more
	return true
}

func (p *partition) awaitTurn(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case p.turn <- struct{}{}:
		return nil
	default:
	}
	select {
	case p.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// build replaces the contents of a partition, and returns the keys with siblings or without room. Until
// they have been read they keep their rows, which a lookup in progress would otherwise miss.
func (x *Index) build(p *partition, all []Document) (unread []string) {
	next := newContents(len(all))
	next.rows = Build(func(yield func(string, KeyRows) bool) {
		for _, d := range all {
			rows, isTruncated := x.RowsOf(d.Key, d.Value)
			if d.Kind != Single || !p.take(d.Key, p.contents.byKey[d.Key], rows) {
				rows, unread = p.contents.byKey[d.Key], append(unread, d.Key)
			}
			if next.remember(d, rows, isTruncated); !yield(d.Key, rows) {
				return
			}
		}
	})
	next.peak = len(all)
	next.shrink()
	if !p.isBuilt {
		x.builtKeys.Add(int64(len(all)))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.contents = next
	return unread
}

// update reports whether the rows have fitted.
func (x *Index) update(p *partition, d Document) bool {
	rows, isTruncated := x.RowsOf(d.Key, d.Value)
	c := &p.contents
	old := c.byKey[d.Key]
	if !p.take(d.Key, old, rows) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if old == rows {
		rows = old // the tree shares its memory
	} else {
		c.rows.Replace(d.Key, old, rows)
	}
	c.remember(d, rows, isTruncated)
	c.shrink()
	return true
}

// Names yields the names of the rows in a range, in order. It holds no lock while it yields.
func (x *Index) Names(s Span) iter.Seq[string] {
	return func(yield func(string) bool) {
		cursors := make([]*cursor, len(x.parts))
		for i := range x.parts {
			cursors[i] = &cursor{p: &x.parts[i], left: s}
		}
		for {
			if cursors = slices.DeleteFunc(cursors, (*cursor).isExhausted); len(cursors) == 0 {
				return
			}
			first := slices.MinFunc(cursors, func(a, b *cursor) int { return s.Order.Compare(a.page[0], b.page[0]) })
			if !yield(first.take()) {
				return
			}
		}
	}
}
