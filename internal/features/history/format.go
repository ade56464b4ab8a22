package history

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/kv"
)

// Each row on disk begins with historyTag, the TableID and one of the other tags. The values are CBOR.
//
//	t                       totals
//	k  key                  summary
//	d  key                  true, if the key has a delete
//	e  key's hash, position entry
//	i  key's hash, ID       attempt, which completes the entry's position
//	s  key's hash, number   snapshot
//	x  key's hash           the key, if its summary has an expiry
//	l  number               logItem
//	u  key                  uncheckedUndos
const (
	historyTag  = 'h'
	totalsTag   = 't'
	summaryTag  = 'k'
	deletedTag  = 'd'
	entryTag    = 'e'
	idTag       = 'i'
	snapshotTag = 's'
	logTag      = 'l'
	expiredTag  = 'x'
	// Version 0.3.0 ignores this one.
	uncheckedTag = 'u'

	keyHashBytes  = 10
	positionBytes = 8 + 8 + len(ID{})
	// summaryBytes is about the size of a key's rows apart from its entries and snapshots, without the key itself.
	summaryBytes = 200
	// maxListedUndos bounds summary.BulkUndos, which is written with each edit.
	maxListedUndos = 32
)

// TableID identifies one history of a table. A table gets another when it is created again, or its history is turned off.
type TableID [6]byte

// NewTableID derives a TableID. cleared says when the history was last turned off.
func NewTableID(name string, epoch uint64, cleared string) TableID {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%d/%s", name, epoch, cleared))
	return TableID(sum[:])
}

func (id TableID) prefix() []byte { return append([]byte{historyTag}, id[:]...) }

func (id TableID) row(tag byte, rest string) []byte {
	row := append(make([]byte, 0, 2+len(id)+len(rest)), historyTag)
	return append(append(append(row, id[:]...), tag), rest...)
}

// keyPrefix is what the rows of one key begin with, apart from their tags.
type keyPrefix struct {
	table TableID
	hash  [keyHashBytes]byte
}

func (id TableID) prefixOfKey(key string) keyPrefix {
	hash := sha256.Sum256([]byte(key))
	return keyPrefix{id, [keyHashBytes]byte(hash[:])}
}

func (p keyPrefix) row(tag byte, rest []byte) []byte {
	return slices.Concat([]byte{historyTag}, p.table[:], []byte{tag}, p.hash[:], rest)
}

func (p keyPrefix) snapshotRow(number uint64) []byte {
	return p.row(snapshotTag, binary.BigEndian.AppendUint64(nil, number))
}

func (id TableID) logRow(number uint64) []byte {
	return id.row(logTag, string(binary.BigEndian.AppendUint64(nil, number)))
}

func numberOfLogRow(row []byte) uint64 { return binary.BigEndian.Uint64(row[len(row)-8:]) }

// prefixEnd returns the first row after all that begin with a prefix, which begins with historyTag.
func prefixEnd(prefix []byte) []byte {
	end := slices.Clone(prefix)
	for end[len(end)-1] == 0xff {
		end = end[:len(end)-1]
	}
	end[len(end)-1]++
	return end
}

// successor returns the first possible row after one.
func successor(row []byte) []byte { return append(slices.Clip(row), 0) }

// encode returns bytes that sort as compare does.
func (p Position) encode() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, positionBytes), ^uint64(p.Time))
	return append(binary.BigEndian.AppendUint64(b, ^uint64(p.Accepted)), p.ID[:]...)
}

// positionAtEnd decodes the last bytes of a row.
func positionAtEnd(row []byte) Position {
	b := row[len(row)-positionBytes:]
	return Position{Time: clock.Timestamp(^binary.BigEndian.Uint64(b)), Accepted: clock.Timestamp(^binary.BigEndian.Uint64(b[8:])), ID: ID(b[16:])}
}

// totals describes a table's history at this node.
type totals struct {
	Bytes  int64           `cbor:"1,keyasint,omitempty"`
	Edits  int64           `cbor:"2,keyasint,omitempty"`
	Oldest clock.Timestamp `cbor:"3,keyasint,omitempty"`
	// LastNumber is that of the latest log item.
	LastNumber uint64 `cbor:"4,keyasint,omitempty"`
	// Copied says how far this node has followed the log of each member. The map is replaced, never modified.
	Copied map[string]uint64 `cbor:"5,keyasint,omitempty"`
	// IsRestored is set by NoteRestore. HasGap takes over summary.HasGap from a key that has no entries left.
	IsRestored bool `cbor:"6,keyasint,omitempty"`
	HasGap     bool `cbor:"7,keyasint,omitempty"`
	// LastDropped is the highest number of an entry that was removed for its age or for lack of room. DropVersion rises
	// with each such removal.
	LastDropped uint64 `cbor:"8,keyasint,omitempty"`
	DropVersion uint64 `cbor:"9,keyasint,omitempty"`
	// NumReplaced counts the entries that a better attempt has replaced.
	NumReplaced uint64 `cbor:"10,keyasint,omitempty"`
	// Missed has LastDropped and DropVersion of each member, from when it had last dropped an entry that this node had not copied.
	// The map is replaced, never modified.
	Missed map[string]logPosition `cbor:"11,keyasint,omitempty"`
}

// summary describes the history of one key.
type summary struct {
	Bytes int64 `cbor:"1,keyasint,omitempty"`
	Edits int64 `cbor:"2,keyasint,omitempty"`
	// Oldest and Creation are the earliest of those times among the entries.
	Oldest   clock.Timestamp `cbor:"3,keyasint,omitempty"`
	Creation int64           `cbor:"4,keyasint,omitempty"`
	// Created is when the key was last created, other than by a restore.
	Created clock.Timestamp `cbor:"5,keyasint,omitempty"`
	// Trash is the delete whose read was newest, and TrashRead the time of that read.
	Trash     *Position       `cbor:"6,keyasint,omitempty"`
	TrashRead clock.Timestamp `cbor:"7,keyasint,omitempty"`
	HasUndos  bool            `cbor:"8,keyasint,omitempty"`
	// Expired is when the key has last expired, and ExpiryNumber the log item that says so.
	Expired      clock.Timestamp `cbor:"9,keyasint,omitempty"`
	ExpiryNumber uint64          `cbor:"10,keyasint,omitempty"`
	Snapshot     currentSnapshot `cbor:"11,keyasint"`
	// Returned is like Created, but includes restores. Earlier deletes are not in the trash.
	Returned clock.Timestamp `cbor:"12,keyasint,omitempty"`
	// Evicted is the time of the latest undo or creation that a full history has lost.
	Evicted clock.Timestamp `cbor:"13,keyasint,omitempty"`
	// Shortened and Losses are replaced, never modified.
	Shortened    *shortening `cbor:"14,keyasint,omitempty"`
	Losses       *losses     `cbor:"15,keyasint,omitempty"`
	HasBulkUndos bool        `cbor:"16,keyasint,omitempty"`
	// HasGap says that there was no room for some edit, other than one from a backup.
	HasGap bool `cbor:"17,keyasint,omitempty"`
	// NumVoid counts those of the edits that are void.
	NumVoid int64 `cbor:"18,keyasint,omitempty"`
	// BulkUndos has the IDs of all bulk undos, or is nil if there are more than maxListedUndos. Version 0.4.0 drops it when it
	// changes the summary. It is replaced, never modified.
	BulkUndos *[]ID `cbor:"19,keyasint,omitempty"`
}

// currentSnapshot describes the snapshot that a key's next entry may use.
type currentSnapshot struct {
	_ struct{} `cbor:",toarray"`
	// Number, Accepted and Creation are those of the entry that has made it.
	Number   uint64
	Accepted clock.Timestamp
	Creation int64
	// PatchBytes is the size of all patches against it.
	PatchBytes int
}

// count adds an entry to everything but Bytes.
func (s *summary) count(h *Head) {
	if s.Edits == 0 {
		s.Oldest, s.Creation = h.Accepted, h.Creation
	}
	s.Edits++
	if h.IsVoid {
		s.NumVoid++
	}
	s.Oldest = min(s.Oldest, h.Accepted)
	s.Creation = min(s.Creation, h.Creation)
	s.HasUndos = s.HasUndos || h.IsUndo
	if h.IsBulk {
		s.listBulkUndo(h.ID)
	}
	if h.Kind == Created {
		s.Created = max(s.Created, h.Accepted)
	}
	if h.Kind == Created || h.Kind == Restored {
		s.Returned = max(s.Returned, h.Accepted)
	}
	if s.Trash != nil && s.Trash.Accepted < s.Returned {
		s.Trash, s.TrashRead = nil, 0
	}
	hasLastValue := h.Kind == Deleted && h.HasBase() && h.Accepted >= s.Returned
	isNewest := s.Trash == nil || h.hasNewerRead(s.TrashRead, *s.Trash)
	if hasLastValue && isNewest {
		s.Trash, s.TrashRead = new(h.Position), h.Read
	}
}

func (s *summary) listBulkUndo(id ID) {
	switch {
	case !s.HasBulkUndos:
		s.HasBulkUndos, s.BulkUndos = true, &[]ID{id}
	case s.BulkUndos != nil && len(*s.BulkUndos) < maxListedUndos:
		s.BulkUndos = new(append(slices.Clip(*s.BulkUndos), id))
	default:
		s.BulkUndos = nil
	}
}

// hasNewerRead compares two deletes. The office sells 40 of 100 and deletes the key, and then an old form deletes it too.
// The last value is 60.
func (h Head) hasNewerRead(read clock.Timestamp, other Position) bool {
	return cmp.Or(cmp.Compare(h.Read, read), other.compare(h.Position)) > 0
}

// entryHead is the part of an entry that can be decoded without copying its values.
type entryHead struct {
	Details

	// Number is that of its log item, and SnapshotAge how much lower that of its snapshot is.
	Number        uint64 `cbor:"12,keyasint"`
	SnapshotAge   uint64 `cbor:"13,keyasint,omitempty"`
	SnapshotBytes int64  `cbor:"14,keyasint,omitempty"`
}

func (e *entryHead) snapshot() uint64 { return e.Number - e.SnapshotAge }

// entry is a stored edit, without its position.
type entry struct {
	entryHead

	Values     packedValues  `cbor:"15,keyasint"`
	SentValues *packedValues `cbor:"30,keyasint,omitempty"`
}

// logItem announces an entry or, with the zero ID, the expiry of a key. The last two fields of an entry's item
// are filled in only when it is sent.
type logItem struct {
	_         struct{} `cbor:",toarray"`
	Key       []byte
	ID        ID
	Accepted  clock.Timestamp
	LacksBase bool
}

// packedValues has the values of an edit, relative to a source. First is its base or, if it has none, its value. Second is
// its value relative to its base, if it has both.
type packedValues struct {
	_             struct{} `cbor:",toarray"`
	First, Second patch.Delta
}

// size returns 0 for nil.
func (p *packedValues) size() int {
	if p == nil {
		return 0
	}
	return len(p.First) + len(p.Second)
}

func (e *Edit) firstValue() []byte {
	if e.HasBase() {
		return e.Base
	}
	return e.Value
}

func (e *Edit) secondDelta() patch.Delta {
	if e.HasBase() && e.HasValue() {
		return patch.NewDelta(e.Base, e.Value)
	}
	return nil
}

// unpack sets the values that the edit has, which are then not nil.
func (e *Edit) unpack(source []byte, p packedValues) error {
	value, err := p.First.Apply(source, maxValueBytes)
	if err != nil {
		return err
	}
	if e.HasBase() {
		e.Base = value
	}
	if e.HasValue() {
		e.Value, err = p.Second.Apply(value, maxValueBytes)
	}
	return err
}

// maxValueBytes allows for a base that a merge has made larger than any written value.
const maxValueBytes = 4 * kv.MaxValueBytes
