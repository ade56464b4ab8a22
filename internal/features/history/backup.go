package history

// Histories in backups.
//
// Entries are saved as they are stored, together with their snapshot, so a backup computes no patch. A restore adds them
// like the entries of a member, and so skips those that are obsolete or known.

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/archived"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/kv"
)

const (
	// exportedItems is how many log items an export groups by key at a time.
	exportedItems = 4096
	// A savedPart and a batch of an import end at one of these bounds. The batch delays the writes of clients.
	maxSavedEdits, maxSavedBytes = 512, 1 << 20
)

// savedPart is archived.History.Edits. It has either entries of one snapshot, or what outlives entries in the key's summary.
type savedPart struct {
	Snapshot  []byte          `cbor:"1,keyasint,omitempty"`
	Edits     []savedEdit     `cbor:"2,keyasint,omitempty"`
	Expired   clock.Timestamp `cbor:"3,keyasint,omitempty"`
	Evicted   clock.Timestamp `cbor:"4,keyasint,omitempty"`
	Shortened *shortening     `cbor:"5,keyasint,omitempty"`
	Losses    *losses         `cbor:"6,keyasint,omitempty"`
}

type savedEdit struct {
	Head

	Values     packedValues  `cbor:"15,keyasint"`
	SentValues *packedValues `cbor:"30,keyasint,omitempty"`
}

// IsFromBackup reports whether a restore has added the edit. The restored value contains it, under another dot.
func (d Details) IsFromBackup() bool { return d.Counter == 0 }

// LastNumber returns the number of the latest item in this node's log of a history.
func (s *Store) LastNumber(id TableID) uint64 { return s.loadTotals(s.newBatch(), id).LastNumber }

// Export saves the entries that this node has logged after one number, and up to another. Of later ones, it saves those
// whose edits are in the saved values.
type Export struct {
	Store        *Store
	Table        *Table
	After, Until uint64
	// LatestErasure returns the time of a key's latest mark in Unix milliseconds, or 0.
	LatestErasure func(key string) int64
	// IsSaved reports whether the saved value of a key contains the write with a dot.
	IsSaved func(key string, actor [16]byte, counter uint64) bool
	Write   func(*archived.History) error

	recent map[string][]byte
	// end is the number of the last entry that may be saved.
	end uint64
}

// Run does the export. Its cost depends only on what it saves.
func (x *Export) Run(ctx context.Context) error {
	x.end = max(x.Until, x.Store.LastNumber(x.Table.ID))
	if x.After == 0 {
		all := sweep{store: x.Store, table: x.Table}
		return all.eachKey(ctx, "", func(key string, _ *summary) error { return x.writeKey(key, (*keyHistory).allEntries) })
	}
	x.recent = x.Store.takeRecent(x.Table.ID)
	for after := x.After; after < x.end; {
		ids, last, err := x.readLog(after)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		for _, key := range slices.Sorted(maps.Keys(ids)) {
			if err := x.writeKey(key, func(k *keyHistory) []*placedEntry { return k.entriesOf(ids[key]) }); err != nil {
				return err
			}
		}
		after = last
	}
	return nil
}

// readLog returns the IDs of the next log items by key, and the number up to which it has read.
func (x *Export) readLog(after uint64) (ids map[string][]ID, last uint64, _ error) {
	b, left := x.Store.newBatch(), exportedItems
	ids, last = map[string][]ID{}, x.end
	b.scan(x.Table.ID.logRow(after+1), x.Table.ID.logRow(x.end+1), func(row, value []byte) bool {
		it := decode[logItem](b, value)
		ids[string(it.Key)] = append(ids[string(it.Key)], it.ID)
		left--
		if left == 0 {
			last = numberOfLogRow(row)
		}
		return left > 0
	})
	return ids, last, b.err
}

func (k *keyHistory) allEntries() (all []*placedEntry) {
	k.b.scan(k.row(entryTag, nil), prefixEnd(k.row(entryTag, nil)), func(row, value []byte) bool {
		all = append(all, place(positionAtEnd(row), decode[entry](k.b, value)))
		return true
	})
	slices.SortFunc(all, func(a, b *placedEntry) int { return cmp.Compare(a.number, b.number) })
	return all
}

func (k *keyHistory) entriesOf(ids []ID) (all []*placedEntry) {
	for _, id := range ids {
		at := k.positionOf(id)
		if e, found := get[entry](k.b, k.row(entryTag, at.encode())); found {
			all = append(all, place(at, e))
		}
	}
	return all
}

func (x *Export) writeKey(key string, choose func(*keyHistory) []*placedEntry) error {
	// The entries that are kept count as newer than this erasure, so it must be read before they are checked.
	erased := x.LatestErasure(key)
	b := x.Store.newBatch()
	b.changed = x.recent // where lookups go first; this batch only reads
	k := b.open(x.Table, key)
	write := func(part savedPart, created int64) {
		h := &archived.History{Key: []byte(key), Created: max(created, erased), Edits: k.b.codec.Encode(part)}
		if len(part.Edits) > 0 {
			h.Accepted = part.Edits[0].Accepted.Time().UnixMilli()
		}
		if k.b.err == nil {
			k.b.fail(x.Write(h))
		}
	}
	entries := slices.DeleteFunc(choose(k), func(e *placedEntry) bool {
		return !x.includes(key, e) || !k.keeps(&e.Head)
	})
	for len(entries) > 0 {
		part, found := k.firstPart(entries)
		if found { // otherwise a sweep has just removed them
			write(part, entries[0].Creation)
		}
		entries = entries[len(part.Edits):]
	}
	if k.Expired != 0 || k.Evicted != 0 {
		write(savedPart{Expired: k.Expired, Evicted: k.Evicted}, 0)
	}
	if k.Losses != nil && !k.hasErased() { // they name users, so an erasure applies to them as to entries
		write(savedPart{Shortened: k.Shortened, Losses: k.Losses}, k.Creation)
	}
	return k.b.err
}

func (x *Export) includes(key string, e *placedEntry) bool {
	if e.number <= x.Until {
		return true
	}
	return e.number <= x.end && !e.IsFromBackup() && x.IsSaved(key, e.Actor, e.Counter)
}

// firstPart returns a part with the first entries, and reports whether their snapshot still exists.
func (k *keyHistory) firstPart(entries []*placedEntry) (part savedPart, found bool) {
	snapshot, size := entries[0].snapshot, 0
	for _, e := range entries[:min(len(entries), maxSavedEdits)] {
		if e.snapshot != snapshot || size >= maxSavedBytes {
			break
		}
		saved := savedEdit{Head: e.Head, Values: e.values, SentValues: e.sentValues}
		saved.Actor, saved.Counter = [16]byte{}, 0
		saved.Delivery = ""
		part.Edits = append(part.Edits, saved)
		size += saved.Values.size() + saved.SentValues.size()
	}
	part.Snapshot, found = get[[]byte](k.b, k.prefix.snapshotRow(snapshot))
	return part, found
}

// Import adds the parts of a backup to a table's history. The caller must call Flush at the end.
type Import struct {
	Store *Store
	Table *Table

	keys            []string
	parts           []savedPart
	numEdits, bytes int
}

// Add adds a part.
func (im *Import) Add(h *archived.History) error {
	part, err := record.Decode[savedPart](im.Store.codec, h.Edits)
	if err != nil {
		return fmt.Errorf("%w: the history of key %.64q: %w", kv.ErrBadBackup, h.Key, err)
	}
	im.keys, im.parts = append(im.keys, string(h.Key)), append(im.parts, part)
	im.numEdits += len(part.Edits)
	im.bytes += len(h.Key) + len(h.Edits)
	if im.numEdits < maxSavedEdits && im.bytes < maxSavedBytes {
		return nil
	}
	return im.Flush()
}

// Flush writes the parts that have been added.
func (im *Import) Flush() error {
	err := im.Store.update(im.Table.ID, func(b *batch) {
		for i, key := range im.keys {
			k := b.open(im.Table, key)
			k.addSaved(&im.parts[i], im.Store.keyBytes)
			k.save()
		}
	})
	*im = Import{Store: im.Store, Table: im.Table}
	return err
}

func (k *keyHistory) addSaved(part *savedPart, maxBytes int64) {
	for _, saved := range part.Edits {
		e := Edit{Head: saved.Head, Key: k.key}
		k.b.fail(e.unpack(part.Snapshot, saved.Values))
		k.b.fail(e.unpackSent(saved.SentValues))
		k.add(e)
		k.trim(maxBytes, e.Kind == Deleted)
	}
	k.expire(part.Expired)
	k.Evicted = max(k.Evicted, part.Evicted)
	k.Shortened = cmp.Or(k.Shortened, part.Shortened)
	if part.Losses != nil {
		for _, l := range *part.Losses {
			k.Losses = k.Losses.with(l)
		}
	}
}
