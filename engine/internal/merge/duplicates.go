package merge

import (
	"bytes"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// AreValuesReplaced reports whether there is a version with a value, and each of those adds nothing to what has been
// deleted. Where deletes are hidden, the key is then absent. There are two such versions:
//
//   - The duplicate of a write that has been replaced. Otherwise a repeated write would undo the delete of its first attempt.
//   - The settlement of versions that a delete has replaced too.
func (s *Store) AreValuesReplaced(key string, versions []Version) (are bool) {
	h := s.histories[key]
	if h == nil || !slices.ContainsFunc(versions, func(v Version) bool { return v.Value.Kind != Present }) {
		return false
	}
	for _, v := range versions {
		if v.Value.Kind != Present {
			continue
		}
		r := h.find(v.Dot)
		are = r != nil && (h.hasReplacedTwin(r, versions) || h.settlesDeleted(r, versions))
		if !are {
			return false
		}
	}
	return are
}

func (h *history) hasReplacedTwin(r *Record, versions []Version) bool {
	return slices.ContainsFunc(h.twins(), func(o *Record) bool { return r.isDuplicateOf(o) && !hasDot(versions, o.Dot) })
}

// settlesDeleted reports whether r is a settlement, and one of the versions is a delete that has seen all its edits.
func (h *history) settlesDeleted(r *Record, versions []Version) bool {
	// Anna reads two siblings and deletes the key. Meanwhile a node settles them, which stores their merged
	// value unchanged. That is nobody's edit, and must not win against her delete as a concurrent put would.
	isSettlement := len(r.Parents) > 1 && r.Base.Kind == Present && bytes.Equal(r.Base.whole().Bytes, r.Value.whole().Bytes)
	return isSettlement && slices.ContainsFunc(versions, func(v Version) bool {
		deletion := h.find(v.Dot)
		if deletion == nil || deletion.Value.Kind != Absent || deletion.IsPlaceholder {
			return false
		}
		return !slices.ContainsFunc(r.Parents, func(parent clock.Dot) bool { return !h.hasSeenAttempt(deletion, parent) })
	})
}

// hasSeenAttempt reports whether r was written after a write, or after another attempt at it. A device sends its edit to two
// nodes. Whoever has read one of the two versions has read that edit.
func (h *history) hasSeenAttempt(r *Record, write clock.Dot) bool {
	if r.Past.Covers(write) {
		return true
	}
	unseen := h.find(write)
	return unseen != nil && slices.ContainsFunc(h.twins(), func(o *Record) bool { return unseen.isDuplicateOf(o) && r.Past.Covers(o.Dot) })
}

// IsRewritten reports whether the key has only the value that the client of a write has read, but as another version.
// The client has read siblings that were settled since, or is a device, and somebody has changed only the expiry time.
func (k *Key) IsRewritten(e *Edit) bool {
	hasReadSiblings := e.Read == FullRead && len(e.Parents) > 1
	isOutdatedPush := e.Writer == Device && !k.hasExactly(e.Parents)
	hasReadValue := (hasReadSiblings || isOutdatedPush) && e.Base.Kind == Present
	hasOneLiveVersion := len(k.Versions) == 1 && !k.HasExpired
	if !hasReadValue || !hasOneLiveVersion {
		return false
	}
	sole := k.Versions[0]
	isSameValue := sole.Value.Kind == Present && bytes.Equal(sole.Value.Bytes, e.Base.Bytes)
	// If a version that the client has read has not arrived, the equal value here may be an older one.
	return isSameValue && !slices.ContainsFunc(e.Parents, k.lacksParent)
}

// isPushBesideValue reports whether a device's write leaves a sibling that has the value of another edit. Only then may
// it settle the key. A settlement is a value that the device has not seen, so its delete would lose against it,
// whereas it wins beside a tombstone or beside a duplicate of its own write.
func (h *history) isPushBesideValue(k *Key, e *Edit, d *Draft) bool {
	if e.Writer != Device {
		return false
	}
	return slices.ContainsFunc(k.Versions, func(v Version) bool {
		r := h.find(v.Dot)
		isReplacedTwin := func(o *Record) bool { return r.isDuplicateOf(o) && (d.Replaces(o.Dot) || !hasDot(k.Versions, o.Dot)) }
		isRepetition := r != nil && slices.ContainsFunc(h.twins(), isReplacedTwin)
		isKeptValue := v.Value.Kind == Present && !d.Replaces(v.Dot)
		return isKeptValue && !isRepetition && !h.deletesOneOfTwoCreations(e, r)
	})
}

// deletesOneOfTwoCreations reports whether a device deletes its creation of a key that another, whose record may be nil,
// has created too. The two writes of the device then cancel out, as they do in its queue.
//
// Whichever version came first may have been collected by now, and a placeholder does not say whether its write has created the
// key. The result must not depend on that, so only the later version counts.
func (h *history) deletesOneOfTwoCreations(e *Edit, other *Record) bool {
	editsOneWrite := e.Read == PartialRead && len(e.Parents) == 1
	if !e.IsDelete || !editsOneWrite || other == nil {
		return false
	}
	own := h.find(e.Parents[0])
	if isOwnLater := own != nil && !own.IsPlaceholder && (other.IsPlaceholder || other.Stamp < own.Stamp); isOwnLater {
		return own.isCreation()
	}
	return other.isCreation()
}

// isCreation reports whether r, which may be nil, is known to have found its key absent.
func (r *Record) isCreation() bool { return r != nil && !r.IsPlaceholder && r.Base.Kind == Absent }
