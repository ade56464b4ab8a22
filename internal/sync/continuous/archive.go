package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// ErrDamagedValue accompanies the FileError of a chunk.
var ErrDamagedValue = errors.New("read a value")

// Tables returns the sorted names of the state's tables.
func (s *State) Tables() []string { return slices.Sorted(maps.Keys(s.tables)) }

// WriteArchive writes the state as an ordinary backup.
func (s *State) WriteArchive(ctx context.Context, w io.Writer) error {
	if _, err := s.erasures.refresh(ctx); err != nil {
		return err
	}
	to, err := archive.NewWriter(w, s.head)
	if err != nil {
		return err
	}
	err = each(s.kept(s.plugins), func(r increment.Record) error { return to.Write(archive.Record{Plugin: r.Plugin}) })
	if err != nil {
		return err
	}
	names := s.Tables()
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(s.tables[a].Kind, s.tables[b].Kind) })
	for _, name := range names {
		if err := s.writeTable(ctx, to, s.tables[name]); err != nil {
			return err
		}
	}
	for _, name := range names {
		for marks := range slices.Chunk(slices.Collect(maps.Values(s.erasures.marks[name])), kv.MaxBatch) {
			if err := to.Write(archive.Record{Erasures: &archive.Erasures{Table: name, Marks: marks}}); err != nil {
				return err
			}
		}
	}
	return to.Close()
}

// entries yields the entries of a table. Those of absent and erased keys have no versions.
func (s *State) entries(t *table) iter.Seq2[*archive.Entry, error] {
	return func(yield func(*archive.Entry, error) bool) {
		for r, err := range s.kept(t.entries) {
			if err != nil {
				yield(nil, err)
				return
			}
			if len(r.Entry.Versions) > 0 && s.erasures.appliesToEntry(t.Definition.Name, r.Entry, r.Notes.Created) {
				s.NumErased++
				r.Entry, r.Notes.Stamps = &archive.Entry{Key: r.Entry.Key, Receipts: r.Entry.Receipts}, nil
			}
			*r.Entry.Notes() = r.Notes
			if !yield(r.Entry, nil) {
				return
			}
		}
	}
}

func (s *State) writeTable(ctx context.Context, to *archive.Writer, t *table) error {
	if t.Kind == increment.Content {
		return s.writeContent(ctx, to, t)
	}
	isStrong, first := t.Kind == increment.Strong, archive.Record{Table: &t.Definition}
	if isStrong {
		first = archive.Record{Consistent: &t.Definition}
	}
	if err := to.Write(first); err != nil {
		return err
	}
	err := each(s.entries(t), func(e *archive.Entry) error {
		switch hasValue := len(e.Versions) > 0; {
		case hasValue && isStrong:
			return to.Write(archive.Record{Row: e})
		case hasValue:
			return to.Write(archive.Record{Entry: e})
		case len(e.Receipts) > 0:
			return to.Write(archive.Record{AbsentKey: e})
		}
		return nil
	})
	if err == nil && t.horizon != 0 {
		err = to.Write(archive.Record{Horizon: t.horizon})
	}
	if err != nil {
		return err
	}
	return s.writeHistory(to, t)
}

func (s *State) writeHistory(to *archive.Writer, t *table) error {
	var oldestFirst sections
	for _, some := range slices.Backward(t.histories) {
		oldestFirst = append(oldestFirst, some...)
	}
	return each(s.kept(oldestFirst), func(r increment.Record) error {
		if s.erasures.appliesTo(t.Definition.Name, r.History.Key, r.History.Created, r.History.Accepted) {
			return nil
		}
		var out archive.Record
		out.SetHistory(r.History)
		return to.Write(out)
	})
}

// contentItem is an entry, an error, or else a chunk.
type contentItem struct {
	entry *archive.Entry
	err   error

	chunk  ref.Chunk
	data   []byte
	isLost bool
}

func (s *State) writeContent(ctx context.Context, to *archive.Writer, t *table) error {
	if err := to.Write(archive.Record{ContentTable: &t.Definition}); err != nil {
		return err
	}
	load := func(ctx context.Context, it contentItem) (contentItem, error) {
		if it.entry != nil || it.err != nil {
			return it, it.err
		}
		data, err := s.from.readChunk(ctx, it.chunk)
		it.data, it.isLost = data, isFileError(err) && s.selection.SkipsDamaged
		switch {
		case it.isLost:
			return it, nil
		case isFileError(err):
			return it, fmt.Errorf("%w of table %s: %w", ErrDamagedValue, t.Definition.Name, err)
		}
		return it, err
	}
	lost := map[ref.Hash]bool{}
	isLost := func(c ref.Chunk) bool { return lost[c.Hash] }
	return each(prefetch(ctx, s.contentItems(t), load), func(it contentItem) error {
		switch {
		case it.isLost:
			lost[it.chunk.Hash] = true
			return nil
		case it.entry == nil:
			return to.Write(archive.Record{Chunk: &archive.Chunk{Data: it.data, Slot: it.chunk.Slot}})
		case slices.ContainsFunc(slices.Collect(increment.Record{Entry: it.entry}.Chunks()), isLost):
			s.Skipped = append(s.Skipped, fmt.Sprintf("key %q of table %s", it.entry.Key, t.Definition.Name))
			return nil
		}
		return to.Write(archive.Record{ContentEntry: it.entry})
	})
}

// contentItems yields each entry with a value, after those of its chunks that are new.
func (s *State) contentItems(t *table) iter.Seq[contentItem] {
	return func(yield func(contentItem) bool) {
		seen := map[ref.Hash]bool{}
		for e, err := range s.entries(t) {
			for _, it := range itemsOf(e, err, seen) {
				if !yield(it) {
					return
				}
			}
		}
	}
}

func itemsOf(e *archive.Entry, err error, seen map[ref.Hash]bool) (items []contentItem) {
	if err == nil && len(e.Versions) == 0 {
		return nil
	}
	for c := range (increment.Record{Entry: e}).Chunks() {
		if !seen[c.Hash] {
			seen[c.Hash] = true
			items = append(items, contentItem{chunk: c})
		}
	}
	return append(items, contentItem{entry: e, err: err})
}
