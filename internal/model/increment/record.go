package increment

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"

	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/zstd"

	"github.com/kvnode/kvnode/internal/base/format/archived"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// An increment is the byte formatVersion, followed by a zstd stream of records in CBOR.
const (
	formatVersion = 1
	windowBytes   = 1 << 20
)

// Record is one item of an increment. One field is set, except that Notes belongs to Entry.
type Record struct {
	Head   *archive.Head   `cbor:"1,keyasint,omitempty"`
	Plugin *archive.Plugin `cbor:"2,keyasint,omitempty"`
	Table  *Table          `cbor:"3,keyasint,omitempty"`
	// Entry has no versions if its key is absent.
	Entry    *archive.Entry    `cbor:"4,keyasint,omitempty"`
	Notes    archived.Notes    `cbor:"5,keyasint,omitempty"`
	History  *archived.History `cbor:"6,keyasint,omitempty"`
	Erasures *archive.Erasures `cbor:"7,keyasint,omitempty"`
	Horizon  int64             `cbor:"8,keyasint,omitempty"`
	Summary  *Summary          `cbor:"9,keyasint,omitempty"`
}

// Chunks yields the chunks of the record's entry, if it has one.
func (r Record) Chunks() iter.Seq[ref.Chunk] {
	return func(yield func(ref.Chunk) bool) {
		if r.Entry == nil {
			return
		}
		for _, v := range r.Entry.Versions {
			for _, c := range ChunksOf(v) {
				if !yield(c) {
					return
				}
			}
		}
	}
}

// ChunksOf returns the chunks of a version in order.
func ChunksOf(v archive.Version) (all []ref.Chunk) {
	if v.Chunked == nil {
		return nil
	}
	value := ref.Reference{Hash: v.Chunked.Hash, Size: v.Chunked.Size, Chunks: v.Chunked.Chunks}
	for i := range value.NumChunks() {
		all = append(all, value.Chunk(i))
	}
	return all
}

// Kind says which records a table has in a backup, where the kinds come in this order.
type Kind uint8

// The kinds. The numbers are part of the format.
const (
	Eventual Kind = iota
	Strong
	Content
)

// Table starts the records of a table.
type Table struct {
	Definition archive.Table `cbor:"1,keyasint"`
	Kind       Kind          `cbor:"2,keyasint,omitempty"`
	// ID changes when the table is created again or restored, and HistoryID also when its history is turned off.
	ID        string `cbor:"3,keyasint"`
	HistoryID string `cbor:"4,keyasint,omitempty"`
	// IsWhole says that the entries and marks replace those of earlier increments. Edits are always added.
	IsWhole bool `cbor:"5,keyasint,omitempty"`
}

// DefinitionHash returns TablePosition.Definition.
func (t Table) DefinitionHash() uint64 { return Hash([]any{t.Definition, t.HistoryID}) }

// Summary ends an increment.
type Summary struct {
	Position Position `cbor:"1,keyasint"`
	// HasChanges is false if the increment need not be stored.
	HasChanges bool `cbor:"2,keyasint,omitempty"`
	// HasPlugins says that its plugins, which may be none, replace the earlier ones.
	HasPlugins bool `cbor:"3,keyasint,omitempty"`
	// OnlyInFull names the tables whose changes no increment has.
	OnlyInFull []string `cbor:"4,keyasint,omitempty"`
	// MemberTables names the tables with the members of spaces.
	MemberTables []string `cbor:"5,keyasint,omitempty"`
	// IsRelative says that Position.Tables has only what differs from some earlier positions. Dropped then names those
	// of their tables that no longer exist.
	IsRelative bool     `cbor:"6,keyasint,omitempty"`
	Dropped    []string `cbor:"7,keyasint,omitempty"`
}

// RelativeTo returns a copy of a complete summary, without the positions that are as in earlier.
func (s Summary) RelativeTo(earlier map[string]TablePosition) Summary {
	all := s.Position.Tables
	s.IsRelative, s.Position.Tables = true, map[string]TablePosition{}
	for name, p := range all {
		if !p.equals(earlier[name]) {
			s.Position.Tables[name] = p
		}
	}
	for name := range earlier {
		if _, exists := all[name]; !exists {
			s.Dropped = append(s.Dropped, name)
		}
	}
	slices.Sort(s.Dropped)
	return s
}

// Completed is the inverse of RelativeTo. It returns a summary that is not relative as it is.
func (s Summary) Completed(earlier map[string]TablePosition) Summary {
	if !s.IsRelative {
		return s
	}
	all := make(map[string]TablePosition, len(earlier))
	maps.Copy(all, earlier)
	maps.Copy(all, s.Position.Tables)
	for _, name := range s.Dropped {
		delete(all, name)
	}
	s.Position.Tables, s.IsRelative, s.Dropped = all, false, nil
	return s
}

// Read yields the records of an increment, which is complete only if they end without an error.
func Read(from io.Reader) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		if err := read(from, func(r Record) bool { return yield(r, nil) }); err != nil {
			yield(Record{}, err)
		}
	}
}

func read(from io.Reader, yield func(Record) bool) error {
	var version [1]byte
	if _, err := io.ReadFull(from, version[:]); err != nil {
		return err
	}
	if version[0] != formatVersion {
		return fmt.Errorf("%w: an increment has format %d: use a release that reads it", kv.ErrBadBackup, version[0])
	}
	plain, err := zstd.NewReader(from, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(windowBytes))
	if err != nil {
		return fmt.Errorf("zstd: %w", err)
	}
	defer plain.Close()
	decoder, isComplete := cbor.NewDecoder(plain), false
	for isFirst := true; ; isFirst = false {
		var r Record
		switch err := decoder.Decode(&r); {
		case errors.Is(err, io.EOF) && isComplete:
			return nil
		case errors.Is(err, io.EOF):
			return io.ErrUnexpectedEOF
		case err != nil:
			return err
		case isFirst != (r.Head != nil && r.Head.Lineage != nil):
			return fmt.Errorf("%w: an increment does not begin with its head", kv.ErrBadBackup)
		case !yield(r):
			return nil
		}
		isComplete = r.Summary != nil
	}
}
