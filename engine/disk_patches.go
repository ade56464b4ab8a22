package engine

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/patch"
)

// Patches on disk.
//
// One typed key changes a few bytes of a large document. So the disk may hold the object of a three-way table as
// an earlier encoding, its base, and one patch against that base. The next edit replaces the patch. Patches never form
// a chain: reading a key takes two rows at most, however often it was edited. When the patch has grown too large, the
// object is written whole again.
//
// The step knows nothing of this but that a key may have a patch. It asks for the whole object to be written, and for
// the patch to be deleted, which is always correct. Save.Write then reads the base, and writes only a new patch if
// that is small. So no memory is needed between batches, and a base that has become unreadable is simply replaced.
//
// A base without its patch is an old value beside a clock that covers the new one. It would look like the successor of
// that new value, so a key whose patch is unreadable counts as lost.

// maxPatchedBytes bounds the memory that a damaged patch can claim. A larger object is written whole.
const maxPatchedBytes = 64 << 20

// objectWriter turns the objects of one partition into changes.
type objectWriter struct {
	prefix []byte
	arena  *replica.Arena
	// mayHavePatches is set if the disk has the format for patches, and all of the partition.
	mayHavePatches bool
	// wantsPatches is set if the partition's large values are usually edited rather than replaced.
	wantsPatches bool
}

func (w objectWriter) append(out []DiskChange, o replica.PersistedObject) []DiskChange {
	object := DiskChange{Key: rowKey(w.arena, w.prefix, objectKeyByte, o.Key), Value: o.Object}
	if !w.mayHavePatches || o.Replaces == replica.SmallObject {
		return append(out, object)
	}
	object.mayBecomePatch = w.wantsPatches && o.Replaces == replica.EarlierEdit
	return append(out, object, DiskChange{Key: rowKey(w.arena, w.prefix, patchKeyByte, o.Key)})
}

// withPatches replaces large objects by patches against what the disk has. It does not modify changes.
func withPatches(d Disk, changes []DiskChange) []DiskChange {
	if !slices.ContainsFunc(changes, func(c DiskChange) bool { return c.mayBecomePatch }) {
		return changes
	}
	out := make([]DiskChange, 0, len(changes))
	var pending []byte
	for _, c := range changes {
		switch {
		case pending != nil: // c is the deletion of the patch
			c.Value, pending = pending, nil
		case c.mayBecomePatch:
			if pending = patchFor(d, c); pending != nil {
				continue
			}
		}
		out = append(out, c)
	}
	return out
}

// patchFor returns the patch that turns the stored base into the object, or nil if the object is better written whole.
func patchFor(d Disk, object DiskChange) (p []byte) {
	size := len(object.Value)
	err := readRow(d, object.Key, func(base []byte) {
		// Loading looks for the patches of large bases only. A document that has shrunk must free its space.
		isSuitable := len(base) >= replica.LargeObjectBytes && len(base) <= size+size/8
		if isSuitable && size <= maxPatchedBytes {
			p = patch.Make(base, object.Value, patch.XXH3)
		}
	})
	if err != nil || len(p) > maxPatchBytes(size) {
		return nil
	}
	return p
}

// maxPatchBytes balances two costs: every edit writes the patch again, and the edit that exceeds the bound writes the
// whole object. If each adds editBytes to the patch, their sum is smallest at this bound, which is 3.6 kB for 100 kB.
func maxPatchBytes(objectBytes int) int {
	const editBytes = 64
	return int(math.Sqrt(2 * editBytes * float64(objectBytes)))
}

// readRow calls use with the value under a key, if there is one. The value is valid only during that call.
func readRow(d Disk, key []byte, use func(value []byte)) error {
	return d.Scan(key, append(slices.Clip(key), 0), func(_, value []byte) bool {
		use(value)
		return false
	})
}

// hasPatches reports whether a partition may have any patch.
func hasPatches(d Disk, partition []byte) (found bool) {
	first := patchKey(partition, "")
	err := d.Scan(first, prefixEnd(first), func(_, _ []byte) bool {
		found = true
		return false
	})
	return found || err != nil
}

// patched returns the current object of a key, given what is stored as its object. The result may be that slice.
func patched(d Disk, partition []byte, key string, stored []byte) ([]byte, error) {
	if len(stored) < replica.LargeObjectBytes {
		return stored, nil
	}
	object := stored
	var mismatch error
	unread := readRow(d, patchKey(partition, key), func(p []byte) {
		object, mismatch = patch.Apply(stored, p, maxPatchedBytes)
	})
	if err := errors.Join(unread, mismatch); err != nil {
		return nil, fmt.Errorf("the patch of key %.64q: %w", key, err)
	}
	return object, nil
}
