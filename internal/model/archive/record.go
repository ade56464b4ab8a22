// Package archive reads and writes the backup format: a stream of plugins and of tables with their
// entries.
//
// An archive starts with a line of text, "kvnode backup 1.2", followed by blocks. Each block is:
//
//	4 bytes   length of the data, big-endian
//	4 bytes   checksum of the length
//	n bytes   data, compressed with zstd
//	8 bytes   checksum of everything since the start of the archive
//
// The data is a sequence of records, each a CBOR map with small integer keys (see [Record]). The
// head comes first, then the plugins, then each table followed by its entries. A final record holds
// the number of records, so that truncation is detected.
//
// A reader skips fields and records that it does not know. Adding one therefore raises only the
// minor version. A reader must not skip the table option WatchPrevious, so an archive that has such
// a table says "kvnode backup 2.0", which older readers refuse. Nothing else differs. For the same
// reason, an archive with an index or a bag says "kvnode backup 3.0", one with an owned table
// "kvnode backup 4.0", one with a sharded table "kvnode backup 5.0", and one with a Redis table, whose
// values are in their stored form, "kvnode backup 6.0".
//
// Content tables come last, in records of their own. An archive that has one raises its minor
// version by one, as in "kvnode backup 1.3". One that records a merge mode, a handler configuration or
// a limit per byte raises it by two instead. An older reader may skip these: no value depends on them,
// since a resolved key of a three-way table is stored as its result. The same version is written if a
// content table may have media types. An older reader restores its values without them.
//
// An archive with Table.OptionalIndexes raises its minor version by two as well. An older reader
// restores such a table without those indexes. The same goes for the table options Evict and Scope.
//
// An archive with Head.Lineage raises its minor version by three, as in "kvnode backup 1.5", and may have
// the receipts of devices' writes. An older reader skips both. A write whose answer was lost may then count
// twice after the restore.
//
// One with Head.HasErasures raises it by four, as in "kvnode backup 1.6". An older reader skips the marks, and a
// device can then bring an erased key back.
//
// Since version 0.4.0, nodes raise it by five, as in "kvnode backup 1.7", and add histories, field stamps and watermarks. An older
// reader skips them. They are in no exported field, but a [Writer] keeps those of the records that [Read] has returned.
//
// Since version 0.5.0, nodes raise it by six, as in "kvnode backup 1.8", and add Entry.Edits. An older reader skips them, and
// can then merge only siblings that have a common base.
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
	"github.com/kvnode/kvnode/internal/base/format/archived"
	"github.com/kvnode/kvnode/internal/base/format/bag"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// The format version that this package writes. It reads any archive with the same major version.
const (
	Major = 1
	Minor = 2
)

// watchPreviousMajor is the major version of an archive with Head.HasWatchPrevious. Package kinds has
// those that the kinds of table need. This package reads and writes them too.
const watchPreviousMajor = 2

// newestMajor returns the highest major version that this package reads.
func newestMajor() (major int) {
	for _, k := range kinds.All() {
		major = max(major, k.BackupFormat())
	}
	return major
}

// Record is one item of an archive. One field is set, or none for a history or a kind of record from
// a later minor version.
type Record struct {
	// Head is the first record, and occurs once.
	Head *Head `cbor:"1,keyasint,omitempty"`
	// Plugin is an installed module. All come before the first table.
	Plugin *Plugin `cbor:"2,keyasint,omitempty"`
	// Table starts an eventual table. The Entry records that follow belong to it.
	Table *Table `cbor:"3,keyasint,omitempty"`
	Entry *Entry `cbor:"4,keyasint,omitempty"`

	// Consistent and Row are Table and Entry for a strong table. They are separate kinds of record
	// so that an older reader skips them instead of restoring an eventual table. Since version 1.2.
	Consistent *Table `cbor:"6,keyasint,omitempty"`
	Row        *Entry `cbor:"7,keyasint,omitempty"`

	// ContentTable and ContentEntry are Table and Entry for a content table, and Chunk holds a part
	// of its values. Since version 1.3.
	ContentTable *Table `cbor:"8,keyasint,omitempty"`
	Chunk        *Chunk `cbor:"9,keyasint,omitempty"`
	ContentEntry *Entry `cbor:"10,keyasint,omitempty"`

	// AbsentKey is a key of an eventual table that has Receipts, but no versions. Since version 1.5.
	AbsentKey *Entry `cbor:"11,keyasint,omitempty"`
	// Horizon follows the keys of an eventual table that has forgotten some receipts. Their send times were below it.
	// Since version 1.5.
	Horizon int64 `cbor:"12,keyasint,omitempty"`
	// Erasures follow all tables. Since version 1.6.
	Erasures *Erasures `cbor:"13,keyasint,omitempty"`

	End *end `cbor:"5,keyasint,omitempty"`

	// history follows the keys of an eventual table. Since version 1.7.
	history *archived.History
}

// Head says where an archive comes from.
type Head struct {
	// Made is when the backup started, in Unix milliseconds.
	Made    int64      `cbor:"1,keyasint"`
	Release kv.Release `cbor:"2,keyasint"`
	Cluster string     `cbor:"3,keyasint"`
	Node    string     `cbor:"4,keyasint"`
	// HasWatchPrevious must be set if a table has the option WatchPrevious. Since version 2.0.
	HasWatchPrevious bool `cbor:"5,keyasint,omitempty"`
	// HasIndexesOrBags must be set if a table has an index or is a bag. Since version 3.0.
	HasIndexesOrBags bool `cbor:"6,keyasint,omitempty"`
	// HasOwnedTables must be set if a table has the option Owned. Since version 4.0.
	HasOwnedTables bool `cbor:"7,keyasint,omitempty"`
	// HasContentTables says that the archive has a content table. Since version 1.3.
	HasContentTables bool `cbor:"8,keyasint,omitempty"`
	// HasShards must be set if a table is sharded. Its policy is stored, but not the boundaries of its
	// shards. Since version 5.0.
	HasShards bool `cbor:"9,keyasint,omitempty"`
	// HasRedisTables must be set if a table has the type kv.Redis. Since version 6.0.
	HasRedisTables bool `cbor:"10,keyasint,omitempty"`
	// HasMergeModes says that some Handler has a merge mode, a configuration or RolledBackFrom, or some
	// Plugin a limit per byte or Standby. Since version 1.4.
	HasMergeModes bool `cbor:"11,keyasint,omitempty"`
	// HasOptionalIndexes says that some table has OptionalIndexes. Since version 1.4.
	HasOptionalIndexes bool `cbor:"20,keyasint,omitempty"`
	// HasCaches says that some table has the option Evict, or some eventual Redis table a TTL. Since
	// version 1.4.
	HasCaches bool `cbor:"21,keyasint,omitempty"`
	// HasSiteOptions says that some table has kv.SiteScope or kv.AckRemote. Since version 1.4.
	HasSiteOptions bool `cbor:"22,keyasint,omitempty"`
	// StrongVersion is the highest version of the strong tables when the backup started, or 0. A restore
	// continues above it, so that fencing tokens keep growing. No data depend on it, so it does not change
	// the version of the archive.
	StrongVersion uint64 `cbor:"30,keyasint,omitempty"`
	// IsPartial says that the backup was limited to named tables. It does not change the version either.
	IsPartial bool `cbor:"31,keyasint,omitempty"`
	// Lineage identifies the cluster, or is nil. Since version 1.5.
	Lineage *Lineage `cbor:"32,keyasint,omitempty"`
	// HasErasures says that the cluster had erased keys when the backup started. Since version 1.6.
	HasErasures bool `cbor:"33,keyasint,omitempty"`
}

// Erasures has some of the marks that erasing has left in a table.
type Erasures struct {
	Table string        `cbor:"1,keyasint"`
	Marks []ErasureMark `cbor:"2,keyasint"`
}

// ErasureMark says when a key or a prefix was erased.
type ErasureMark struct {
	// Name is a hash of the key or prefix.
	Name string `cbor:"1,keyasint"`
	// Time is in Unix milliseconds.
	Time int64 `cbor:"2,keyasint"`
	// Owner is a hash of the prefix towards whose quota the mark counts, or 0.
	Owner uint64 `cbor:"3,keyasint,omitempty"`
}

// versionLine returns the first line of an archive with this head.
func (h Head) versionLine() []byte {
	major, minor := Major, Minor
	switch {
	case h.HasRedisTables:
		major, minor = kinds.Redis.BackupFormat(), 0
	case h.HasShards:
		major, minor = kinds.Sharded.BackupFormat(), 0
	case h.HasOwnedTables:
		major, minor = kinds.Owned.BackupFormat(), 0
	case h.HasIndexesOrBags:
		major, minor = kinds.Bag.BackupFormat(), 0
	case h.HasWatchPrevious:
		major, minor = watchPreviousMajor, 0
	}
	switch {
	case h.Lineage != nil && h.Release >= editsLevel:
		minor += 6
	case h.Lineage != nil && h.Release >= historyLevel:
		minor += 5
	case h.HasErasures:
		minor += 4
	case h.Lineage != nil:
		minor += 3
	case h.HasOptionalIndexes, h.HasCaches, h.HasSiteOptions, h.HasMergeModes, h.HasContentTables && h.Release >= contentTypesLevel:
		minor += 2
	case h.HasContentTables:
		minor++
	}
	return fmt.Appendf(nil, "%s%d.%d\n", magic, major, minor)
}

// Time returns when the backup started.
func (h Head) Time() time.Time { return time.UnixMilli(h.Made).UTC() }

// Plugin is an installed module with its bytes.
type Plugin struct {
	Name   string    `cbor:"1,keyasint"`
	SHA256 string    `cbor:"2,keyasint"`
	Number int       `cbor:"3,keyasint"`
	Limits kv.Limits `cbor:"4,keyasint"`
	// Check is the check report that the module was installed with, if any.
	Check  []byte `cbor:"5,keyasint,omitempty"`
	Module []byte `cbor:"6,keyasint"`
	// Standby says that the name did not mean this module, whatever its number is. Such modules precede
	// the others of their name. Since version 1.4.
	Standby bool `cbor:"7,keyasint,omitempty"`
}

// Table is a table without its entries.
type Table struct {
	Name    string          `cbor:"1,keyasint"`
	Options kv.TableOptions `cbor:"2,keyasint"`
	// Handler is the active handler, or nil. Earlier lists the previous ones, oldest first.
	Handler *Handler  `cbor:"3,keyasint,omitempty"`
	Earlier []Handler `cbor:"4,keyasint,omitempty"`
	// Indexes defines the indexes of a strong table. Their rows are not stored. Since version 3.0.
	Indexes []kv.Index `cbor:"5,keyasint,omitempty"`
	// OptionalIndexes defines the indexes that an older reader cannot build, and skips: those of an
	// eventual table, and those with kv.Index.Each. Since version 1.4.
	OptionalIndexes []kv.Index `cbor:"6,keyasint,omitempty"`
}

// AllIndexes returns Indexes followed by OptionalIndexes.
func (t *Table) AllIndexes() []kv.Index { return slices.Concat(t.Indexes, t.OptionalIndexes) }

func hasEach(x kv.Index) bool { return x.Each }

// HasIndexesOrIsBag reports whether the table needs Head.HasIndexesOrBags.
func (t *Table) HasIndexesOrIsBag() bool {
	return len(t.Indexes) > 0 || kinds.Has(t.Options, kinds.ManyValues)
}

func (t *Table) checkIndexes(isStrong bool) error {
	all := t.AllIndexes()
	if len(all) > jsonindex.MaxMergedIndexes || isStrong && len(all) > kv.MaxIndexes {
		return fmt.Errorf("the table %.128q has %d indexes", t.Name, len(all))
	}
	for i, x := range all {
		if jsonindex.CheckField(x.Field) != nil {
			return fmt.Errorf("the table %.128q has an index on %.64q, which is not a field", t.Name, x.Field)
		}
		if slices.ContainsFunc(all[:i], func(earlier kv.Index) bool { return earlier.Field == x.Field }) {
			return fmt.Errorf("the table %.128q has two indexes on %.64q", t.Name, x.Field)
		}
	}
	return nil
}

// Handler identifies a module that is or was a table's handler.
type Handler struct {
	Plugin   string `cbor:"1,keyasint"`
	SHA256   string `cbor:"2,keyasint"`
	Disabled bool   `cbor:"3,keyasint,omitempty"`
	// ByHand reports that a user disabled the handler. If it is false, version 0.4.0 or an earlier
	// one has disabled it for its traps, and it runs again after a restore.
	ByHand bool `cbor:"4,keyasint,omitempty"`
	// Merge is the merge mode. Empty means kv.MergeSiblings that nobody has chosen. Since version 1.4.
	Merge kv.MergeMode `cbor:"5,keyasint,omitempty"`
	// Config is the handler configuration. Since version 1.4.
	Config string `cbor:"6,keyasint,omitempty"`
	// RolledBackFrom is the SHA-256 of the built-in module to which an operator has preferred this earlier
	// one, or empty. Since version 1.4.
	RolledBackFrom string `cbor:"7,keyasint,omitempty"`
	// RemovalsWin is the table's option. Version 0.4.0 skips it, and lets edits win.
	RemovalsWin bool `cbor:"8,keyasint,omitempty"`
}

// Entry is a key with all its versions.
type Entry struct {
	Key []byte `cbor:"1,keyasint"`
	// Versions are in canonical order. At least one is not a delete.
	Versions []Version `cbor:"2,keyasint"`
	// Base is the common ancestor of several versions, if known. New reports that there never was
	// one.
	Base *Version `cbor:"3,keyasint,omitempty"`
	New  bool     `cbor:"4,keyasint,omitempty"`
	// Receipts are those of the devices' writes that Versions contain. Since version 1.5.
	Receipts []Receipt `cbor:"5,keyasint,omitempty"`
	// Edits say how to merge several versions of a three-way table. The last is one of Versions, or a delete that the
	// table hides. Since version 1.8.
	Edits []Edit `cbor:"6,keyasint,omitempty"`

	notes archived.Notes // since version 1.7
}

// Version is a value of a key, or a delete. For a key of a bag, Value is the byte 1 followed by each
// value as a varint length and its bytes, in byte order.
type Version struct {
	Value   []byte          `cbor:"1,keyasint,omitempty"`
	Stamp   clock.Timestamp `cbor:"2,keyasint"`
	Deleted bool            `cbor:"3,keyasint,omitempty"`
	// Expires is the expiry time in Unix milliseconds, or 0 for none. Since version 1.1.
	Expires int64 `cbor:"4,keyasint,omitempty"`
	// Chunked may replace Value in a ContentEntry. Since version 1.3.
	Chunked *Chunked `cbor:"5,keyasint,omitempty"`
	// ContentType is the media type of a value in a ContentEntry, or empty. Since version 1.4.
	ContentType string `cbor:"6,keyasint,omitempty"`
}

// End returns the expiry time, or the zero time if there is none.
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

// validator checks that records are valid and come in a valid order.
type validator struct {
	records uint64
	tables  map[string]struct{}
	// takesEntries is set if the current table is eventual, and takesRows if it is strong.
	takesEntries, takesRows, isBag bool
	// chunks has the sizes of the chunks of the current table. It is nil before the first content table.
	chunks map[ref.Hash]int32
}

// accept validates the next record.
func (p *validator) accept(r Record) error {
	if isFirst := p.records == 0; isFirst != (r.Head != nil) {
		return errors.New("its head is not where it begins")
	}
	if p.records++; r.isOfContent() {
		return p.acceptContent(r)
	}
	return cmp.Or(p.checkNoContent(r), p.acceptOther(r))
}

func (p *validator) acceptOther(r Record) error {
	switch {
	case r.Plugin != nil && len(p.tables) > 0:
		return errors.New("a handler comes after the tables")
	case r.Plugin != nil:
		return r.Plugin.check()
	case r.Table != nil && r.Table.HasIndexesOrIsBag():
		return fmt.Errorf("the eventual table %.128q has an index or is a bag", r.Table.Name)
	case r.Table != nil, r.Consistent != nil:
		t := cmp.Or(r.Table, r.Consistent)
		p.takesEntries, p.takesRows, p.isBag = r.Table != nil, r.Table == nil, kinds.Has(t.Options, kinds.ManyValues)
		return cmp.Or(p.begin(t.Name), t.checkIndexes(p.takesRows))
	case cmp.Or(r.Entry, r.AbsentKey) != nil && !p.takesEntries, r.Row != nil && !p.takesRows:
		return errors.New("an entry is in no table")
	case r.Horizon < 0, r.Horizon > 0 && !p.takesEntries:
		return errors.New("a horizon is negative or in no table")
	case r.history != nil && (!p.takesEntries || len(r.history.Key) == 0 || len(r.history.Key) > kv.MaxKeyBytes):
		return errors.New("a history is in no table, or has no valid key")
	case r.AbsentKey != nil:
		return r.AbsentKey.checkAbsent()
	case r.Row != nil && len(r.Row.Versions) > 1:
		return fmt.Errorf("the key %.64q of a strong table has several versions", r.Row.Key)
	case r.Row != nil && p.isBag && (len(r.Row.Versions) == 0 || !bag.IsValid(r.Row.Versions[0].Value)):
		return fmt.Errorf("the values of the key %.64q of a bag are malformed", r.Row.Key)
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
	return e.checkEdits()
}

// Equals reports whether two versions look the same to a reader.
func (v Version) Equals(w Version) bool {
	if isChunked(v) != isChunked(w) || isChunked(v) && !bytes.Equal(v.Chunked.Chunks, w.Chunked.Chunks) {
		return false
	}
	return v.Deleted == w.Deleted && v.Expires == w.Expires && v.ContentType == w.ContentType && bytes.Equal(v.Value, w.Value)
}
