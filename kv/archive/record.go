// Package archive reads and writes backups: a stream of tables with their entries, and of handlers.
//
// An archive begins with a line of text, "kvnode backup 1.2". Blocks follow: four bytes that say how
// long a block is, four bytes that check this length, the block, packed with zstd, and eight bytes
// that check everything from the first byte of the archive on. A block holds records in CBOR, maps
// whose keys are small numbers. What a reader does not know in them it passes over, so that a record
// can get fields, and an archive records, of which it knows nothing; with them the minor version
// grows. The last record says that it is the last.
package archive

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

// The version of the format that this package writes. It reads all of the same major version.
const (
	Major = 1
	Minor = 2
)

// Record is one thing in an archive: one of its fields is set, or none when a later minor version has
// put something there that this one does not know.
type Record struct {
	// Head comes first, and once.
	Head *Head `cbor:"1,keyasint,omitempty"`
	// Plugin is an installed module. All come before the first table.
	Plugin *Plugin `cbor:"2,keyasint,omitempty"`
	// Table begins a table; the entries after it are in it.
	Table *Table `cbor:"3,keyasint,omitempty"`
	Entry *Entry `cbor:"4,keyasint,omitempty"`

	// Consistent and Row are Table and Entry for a consistent table. They are records of their own, so
	// that no reader takes it for one that is always writable. Since version 1.2.
	Consistent *Table `cbor:"6,keyasint,omitempty"`
	Row        *Entry `cbor:"7,keyasint,omitempty"`

	End *end `cbor:"5,keyasint,omitempty"`
}

// Head says where an archive comes from.
type Head struct {
	// Made is when it was begun, in milliseconds since 1970.
	Made    int64      `cbor:"1,keyasint"`
	Release kv.Release `cbor:"2,keyasint"`
	Cluster string     `cbor:"3,keyasint"`
	Node    string     `cbor:"4,keyasint"`
}

// Time is when the archive was begun.
func (h Head) Time() time.Time { return time.UnixMilli(h.Made).UTC() }

// Plugin is an installed module with its bytes.
type Plugin struct {
	Name   string    `cbor:"1,keyasint"`
	SHA256 string    `cbor:"2,keyasint"`
	Number int       `cbor:"3,keyasint"`
	Limits kv.Limits `cbor:"4,keyasint"`
	// Check is the report that it was installed with, if any.
	Check  []byte `cbor:"5,keyasint,omitempty"`
	Module []byte `cbor:"6,keyasint"`
}

// Table is a table without its entries.
type Table struct {
	Name    string          `cbor:"1,keyasint"`
	Options kv.TableOptions `cbor:"2,keyasint"`
	// Handler is in force; nil when there is none. Earlier are those before it, the latest last.
	Handler *Handler  `cbor:"3,keyasint,omitempty"`
	Earlier []Handler `cbor:"4,keyasint,omitempty"`
}

// Handler names the module that judges, or has judged, a table's conflicts.
type Handler struct {
	Plugin   string `cbor:"1,keyasint"`
	SHA256   string `cbor:"2,keyasint"`
	Disabled bool   `cbor:"3,keyasint,omitempty"`
	// ByHand says that somebody has disabled it; else it has trapped too often.
	ByHand bool `cbor:"4,keyasint,omitempty"`
}

// Entry is a key with all its versions.
type Entry struct {
	Key []byte `cbor:"1,keyasint"`
	// Versions are in canonical order, one of them a value.
	Versions []Version `cbor:"2,keyasint"`
	// Base is what all of several versions have overwritten, if that is known. New says that there
	// never was one.
	Base *Version `cbor:"3,keyasint,omitempty"`
	New  bool     `cbor:"4,keyasint,omitempty"`
}

// Version is a value of a key, or a delete.
type Version struct {
	Value   []byte          `cbor:"1,keyasint,omitempty"`
	Stamp   clock.Timestamp `cbor:"2,keyasint"`
	Deleted bool            `cbor:"3,keyasint,omitempty"`
	// Expires is when a value ends, in milliseconds since 1970; 0 for never. Since version 1.1.
	Expires int64 `cbor:"4,keyasint,omitempty"`
}

// End is when the version ends, the zero time for never.
func (v Version) End() time.Time {
	if v.Expires == 0 {
		return time.Time{}
	}
	return time.UnixMilli(v.Expires).UTC()
}

// end is the last record. Records counts those before it.
type end struct {
	Records uint64 `cbor:"1,keyasint"`
}

// validator is what a reader knows of the records before the next one.
type validator struct {
	records uint64
	tables  map[string]struct{}
	// One of these says of which kind the last table is.
	takesEntries, takesRows bool
}

// accept says what is wrong with a record at this place, and goes on behind it.
func (p *validator) accept(r Record) error {
	if isFirst := p.records == 0; isFirst != (r.Head != nil) {
		return errors.New("its head is not where it begins")
	}
	p.records++
	switch {
	case r.Plugin != nil && len(p.tables) > 0:
		return errors.New("a handler comes after the tables")
	case r.Plugin != nil:
		return r.Plugin.check()
	case r.Table != nil, r.Consistent != nil:
		p.takesEntries, p.takesRows = r.Table != nil, r.Table == nil
		return p.begin(cmp.Or(r.Table, r.Consistent).Name)
	case r.Entry != nil && !p.takesEntries, r.Row != nil && !p.takesRows:
		return errors.New("an entry is in no table")
	case r.Row != nil && len(r.Row.Versions) > 1:
		return fmt.Errorf("the key %.64q of a consistent table has several versions", r.Row.Key)
	case r.Entry != nil, r.Row != nil:
		return cmp.Or(r.Entry, r.Row).check()
	}
	return nil
}

func (p *validator) begin(table string) error {
	if _, twice := p.tables[table]; twice {
		return fmt.Errorf("the table %.128q comes twice", table)
	}
	p.tables[table] = struct{}{}
	return nil
}

func (p *Plugin) check() error {
	if sum := sha256.Sum256(p.Module); hex.EncodeToString(sum[:]) != p.SHA256 {
		return fmt.Errorf("the handler %.128q has other bytes than its SHA-256 says", p.Name)
	}
	return nil
}

func (e *Entry) check() error {
	isTooLarge := func(v Version) bool { return len(v.Value) > kv.MaxValueBytes }
	switch {
	case len(e.Key) == 0 || len(e.Key) > kv.MaxKeyBytes:
		return fmt.Errorf("a key has %d bytes", len(e.Key))
	case !slices.ContainsFunc(e.Versions, func(v Version) bool { return !v.Deleted }):
		return fmt.Errorf("the key %.64q has no value", e.Key)
	case slices.ContainsFunc(e.Versions, isTooLarge) || e.Base != nil && isTooLarge(*e.Base):
		return fmt.Errorf("a value of the key %.64q is too large", e.Key)
	}
	return nil
}

// Equals reports whether readers see the same in both versions.
func (v Version) Equals(w Version) bool {
	return v.Deleted == w.Deleted && v.Expires == w.Expires && bytes.Equal(v.Value, w.Value)
}
