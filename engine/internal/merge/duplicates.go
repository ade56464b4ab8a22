package merge

import "slices"

// AreValuesReplaced reports whether each of the versions that has a value is the duplicate of a write
// that has been replaced, and there is such a version. Where deletes are hidden, the key is then absent.
// Otherwise a repeated write would undo the delete of its first attempt.
func (s *Store) AreValuesReplaced(key string, versions []Version) (are bool) {
	h := s.histories[key]
	if len(h.twins()) == 0 || !slices.ContainsFunc(versions, func(v Version) bool { return v.Value.Kind != Present }) {
		return false
	}
	for _, v := range versions {
		if v.Value.Kind != Present {
			continue
		}
		r := h.find(v.Dot)
		isReplacedTwin := func(o *Record) bool { return r.isDuplicateOf(o) && !hasDot(versions, o.Dot) }
		are = r != nil && slices.ContainsFunc(h.twins(), isReplacedTwin)
		if !are {
			return false
		}
	}
	return are
}
