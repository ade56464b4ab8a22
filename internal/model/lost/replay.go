package lost

// Recovery by replay.
//
// An entry has the restored value and some lost edits. If the table's history has every edit since the restore, the key
// should therefore get the entry's value, plus each of those edits that the entry lacks. It can already have two kinds:
//
//   - Another device's recovery. Its write ID says which versions that device had read, and the reads of one node's
//     versions are ordered: the later one contains the earlier.
//   - A write that the old cluster has applied but not answered, and that its device has repeated. The history has a
//     [Delivery] for each write of a device, which is compared with the entry's siblings.
//
// If that cannot be decided for some edit, nothing is replayed. So a lost change of a sum is refused if:
//
//   - the history lacks one of the key's edits since the restore, or has more than 1,024 of them, or 32 MiB;
//   - one of them has created or deleted the key, or overlaps with the entry;
//   - one of them was rebased for a check, and differs by more than 4 KiB from what its device has sent (sent.go),
//     or is followed by an undo;
//   - the entry is the device's own write, which its copy had not received yet;
//   - a write that got no answer may be in the entry, but is not one of its siblings;
//   - another entry has been recovered, and different nodes had accepted the last edits of the two.

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/base/format/mergecheck"
)

// ErrUnproved means that a replay might discard an edit, or count one twice.
var ErrUnproved = errors.New("the history does not prove which edits the entry lacks")

// MaxSiblings bounds Entry.Siblings and Delivery.Read. A longer list is left out.
const MaxSiblings = 64

// Sibling describes one of the versions that were merged into an entry's value.
type Sibling struct {
	Hash     uint64 `json:"hash,string"`
	EditedAt int64  `json:"edited_at_ms"`
}

// Delivery describes a write as its device has sent it. It is zero unless the write was made for a predecessor of its table.
type Delivery struct {
	// Read has the versions of the predecessor that the write replaces.
	Read     Dots   `json:"read,omitempty"`
	Hash     uint64 `json:"hash,omitempty"`
	EditedAt int64  `json:"time,omitempty"`
	// IsRepeated says that an earlier attempt has got no answer.
	IsRepeated bool `json:"repeated,omitempty"`
	// Sent is set if the node has rebased the write, as for a check; see sent.go. That also applies to the later writes that
	// the device has made on top of it, whose other fields are zero.
	Sent *SentChange `json:"sent,omitempty"`
}

// Edit is a write to the key since the restore.
type Edit struct {
	ID [16]byte
	// Base and Value are valid only with IsChange, which is not set for a creation or a delete.
	Base, Value []byte
	IsChange    bool
	IsUndo      bool
	// Delivery is nil for a device's write about which no member knows more.
	Delivery *Delivery
}

// Replay is what a node knows about a lost entry and its key.
type Replay struct {
	Entry *Entry
	Read  Read
	// Edits has all edits since the restore, oldest first.
	Edits []Edit
	// WasAbsent says that the backup lacks the key.
	WasAbsent bool
	// Merge runs the table's handler. It returns ErrUnproved if that has to choose between two changes.
	Merge func(older, newer, base []byte) ([]byte, error)
}

// IsRecovered reports whether an earlier recovery has brought all edits of the entry back.
func (r *Replay) IsRecovered() bool {
	own, _ := parseRecoveryID(r.Entry.OrderedRecoveryID(r.Read))
	return slices.ContainsFunc(r.Edits, func(e Edit) bool {
		other, isRecovery := parseRecoveryID(e.ID)
		isLater := other.isFull && Dots{other.newest}.Covers(r.Read.Dots)
		return isRecovery && (other.entry == own.entry || isLater)
	})
}

// Run returns the value that has each edit of the entry and of the key once, or ErrUnproved.
func (r *Replay) Run() ([]byte, error) {
	if !r.Read.IsFull {
		return nil, ErrUnproved // it may lack edits that the backup has
	}
	if r.mayUndoRebasedWrite() {
		return nil, ErrUnproved
	}
	value := r.Entry.Value
	for _, e := range r.Edits {
		isContained, err := r.contains(e)
		if err == nil && !isContained {
			value, err = r.apply(value, e)
		}
		if err != nil {
			return nil, err
		}
	}
	return value, nil
}

// contains reports whether the entry already has an edit.
func (r *Replay) contains(e Edit) (bool, error) {
	other, isRecovery := parseRecoveryID(e.ID)
	switch {
	case isRecovery && r.Read.Dots.Covers(Dots{other.newest}):
		return true, nil
	case isRecovery, e.Delivery == nil:
		return false, ErrUnproved
	case e.Delivery.IsRepeated:
		return r.containsAttempt(e.Delivery)
	}
	return false, nil
}

func (r *Replay) containsAttempt(d *Delivery) (bool, error) {
	siblings := r.Entry.Siblings
	keepsParent := slices.ContainsFunc(d.Read, func(parent Dot) bool { return slices.Contains(r.Read.Dots, parent) })
	hasSameValue := slices.ContainsFunc(siblings, func(s Sibling) bool { return s.Hash == d.Hash })
	switch {
	case keepsParent, d.Read.Covers(r.Read.Dots):
		// The write would have replaced a version that the entry still has, or was made after all of them.
		return false, nil
	case slices.Contains(siblings, Sibling{Hash: d.Hash, EditedAt: d.EditedAt}):
		return true, nil
	case len(siblings) == 0, hasSameValue:
		// Two sales have each made 9 of 10, or there was only one, whose time the old cluster has corrected.
		return false, ErrUnproved
	case d.EditedAt > r.Entry.EditedAt:
		// A version that had replaced the write would be newer than it.
		return false, nil
	}
	return false, ErrUnproved
}

// apply adds an edit that the entry lacks.
func (r *Replay) apply(value []byte, e Edit) ([]byte, error) {
	e, err := e.asSent()
	if err != nil {
		return nil, err
	}
	isFromBeforeRestore := e.Delivery.Hash != 0
	// The node has stored another value than the device has sent, and has not kept that, as for a creation.
	isRebased := isFromBeforeRestore && e.Delivery.Hash != xxh3.Hash(e.Value)
	// An edit of an absent key has stored its whole value, with lost edits that a replay on an older entry would discard.
	hasOtherLostEdits := isFromBeforeRestore && r.WasAbsent && !r.Read.Dots.Covers(e.Delivery.Read)
	switch {
	case !e.IsChange, isRebased, hasOtherLostEdits:
		return nil, ErrUnproved
	case bytes.Equal(value, e.Base):
		return e.Value, nil
	}
	merged, err := r.Merge(value, e.Value, e.Base)
	if err != nil {
		return nil, err
	}
	return merged, r.checkKeepsBoth(value, e, merged)
}

// checkKeepsBoth swaps the sides of a merge, because a handler that lets the newest win need not report an overlap.
func (r *Replay) checkKeepsBoth(value []byte, e Edit, merged []byte) error {
	swapped, err := r.Merge(e.Value, value, e.Base)
	switch {
	case err != nil, mergecheck.Equal(merged, swapped):
		return err
	case !mergecheck.EqualInAnyOrder(merged, swapped):
		return ErrUnproved
	}
	// Both sides have added to a list, or both have reordered it. Only in the first case does taking the edit out again
	// give the entry's value.
	without, err := r.Merge(merged, e.Base, e.Value)
	if err == nil && !mergecheck.Equal(without, value) {
		return ErrUnproved
	}
	return err
}

// recovered is what the write ID of a recovery says about its entry.
type recovered struct {
	// entry is the start of the entry's RecoveryID.
	entry uint32
	// newest is zero unless one actor has written all versions.
	newest Dot
	isFull bool
}

// The second half of such an ID has the counter, the flag isFull, and a checksum that tells it from other IDs.
const (
	checksumMask = 1<<24 - 1
	fullFlag     = 1 << 24
	counterShift = 25
	maxCounter   = 1<<(64-counterShift) - 1
)

// OrderedRecoveryID takes the place of RecoveryID in a restored table with a history.
func (e *Entry) OrderedRecoveryID(read Read) [16]byte {
	id, newest := e.RecoveryID(), read.Dots.newest()
	if newest.Counter > maxCounter {
		newest = Dot{}
	}
	binary.BigEndian.PutUint32(id[4:], newest.Actor)
	rest := newest.Counter << counterShift
	if read.IsFull {
		rest |= fullFlag
	}
	binary.BigEndian.PutUint64(id[8:], rest|xxh3.HashSeed(id[:8], rest)&checksumMask)
	return id
}

func parseRecoveryID(id [16]byte) (_ recovered, ok bool) {
	rest := binary.BigEndian.Uint64(id[8:])
	return recovered{
		entry:  binary.BigEndian.Uint32(id[:]),
		newest: Dot{Actor: binary.BigEndian.Uint32(id[4:]), Counter: rest >> counterShift},
		isFull: rest&fullFlag != 0,
	}, rest&checksumMask == xxh3.HashSeed(id[:8], rest&^checksumMask)&checksumMask
}
