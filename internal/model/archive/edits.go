package archive

// What a backup has in order to merge the siblings of a three-way table later.

import (
	"fmt"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

// editsLevel is the protocol level that added Entry.Edits.
const editsLevel = 17

// Edit is one of the versions that a merge of an entry goes through. The merge begins with the first, and applies to it
// what each of the others has changed in its base.
type Edit struct {
	// Replaced is the version, unless that is one of the entry's. Then Sibling is its index.
	Replaced *Version `cbor:"1,keyasint,omitempty"`
	Sibling  int      `cbor:"2,keyasint,omitempty"`
	// IsExpiry says that a deleted version is nobody's delete, but the removal of an expired key.
	IsExpiry bool `cbor:"3,keyasint,omitempty"`
	// Base is the value that the writer had read. It is nil if that is unknown, or if BaseIsPrevious says that it is the
	// value of the edit before this one.
	Base           *Version `cbor:"4,keyasint,omitempty"`
	BaseIsPrevious bool     `cbor:"5,keyasint,omitempty"`
	// Read is 0, or the time of the newest version that the writer had read.
	Read clock.Timestamp `cbor:"6,keyasint,omitempty"`
	// Role is 0, or says that the edit is an undo or the like, by a number of the engine's package merge.
	Role uint8 `cbor:"7,keyasint,omitempty"`
	// Stamps and Writers are a sibling's, as in archived.Notes.
	Stamps  []byte `cbor:"8,keyasint,omitempty"`
	Writers []byte `cbor:"9,keyasint,omitempty"`
	// IsForBase says that the edit is applied to the base of the next one without this flag, and not to the result. A client
	// has sent it twice, and both that edit and the result contain it.
	IsForBase bool `cbor:"10,keyasint,omitempty"`
}

// VersionOf returns the version that one of the entry's edits has written.
func (e *Entry) VersionOf(edit Edit) Version {
	if edit.Replaced != nil {
		return *edit.Replaced
	}
	return e.Versions[edit.Sibling]
}

// EditBytes returns the size of the values and stamps that only the entry's edits have.
func (e *Entry) EditBytes() (n int) {
	for _, edit := range e.Edits {
		n += edit.Replaced.size() + edit.Base.size() + len(edit.Stamps) + len(edit.Writers)
	}
	return n
}

// size returns 0 for nil.
func (v *Version) size() int {
	if v == nil {
		return 0
	}
	return len(v.Value)
}

func (e *Entry) checkEdits() error {
	if !e.hasValidEdits() {
		return fmt.Errorf("the edits of the key %.64q do not fit its versions", e.Key)
	}
	return nil
}

func (e *Entry) hasValidEdits() bool {
	isNamed, hasPreviousValue := map[int]bool{}, false
	for i, edit := range e.Edits {
		namesNewSibling := edit.Sibling >= 0 && edit.Sibling < len(e.Versions) && !isNamed[edit.Sibling]
		endsWithReplacedValue := i == len(e.Edits)-1 && edit.Replaced != nil && !edit.Replaced.Deleted
		switch {
		case edit.Replaced == nil && !namesNewSibling, endsWithReplacedValue:
			return false
		case edit.BaseIsPrevious && !hasPreviousValue, edit.IsExpiry && !e.VersionOf(edit).Deleted:
			return false
		case edit.IsForBase && (edit.Replaced == nil || i == 0 || i == len(e.Edits)-1):
			return false
		case max(edit.Replaced.size(), edit.Base.size()) > kv.MaxValueBytes:
			return false
		case edit.Replaced == nil:
			isNamed[edit.Sibling] = true
		}
		hasPreviousValue = !e.VersionOf(edit).Deleted
	}
	return true
}
