package history

// A replay must not decide again whether a delete has counted. It would bring a key back merely because the delete has read
// a value that the replay never reaches, or remove one that somebody has taken from the trash.

import "slices"

// hasRemovedKey reports whether a delete has counted. IsCurrent alone does not tell. A delete of two siblings is not current,
// although it has seen both. And one that has lost against a later edit at another node may be current.
func (r *replay) hasRemovedKey(h *Head) bool {
	at := r.indexOf[h.ID]
	hasSeenPrevious := h.IsCurrent || at > 0 && h.Read >= r.heads[at-1].Accepted
	for _, next := range r.heads[at+1:] {
		switch {
		case next.Kind == Deleted && next.Read == h.Read:
			// Two people have deleted the same value.
		case next.Kind == Created, next.Kind == Restored:
			return hasSeenPrevious
		default:
			return h.IsCurrent && !next.IsCurrent
		}
	}
	return hasSeenPrevious && !r.shown.Exists
}

// losesToDelete reports whether the key is deleted, and stays so after an edit of its value.
func (r *replay) losesToDelete(e *Edit) bool {
	if !r.k.table.RemovalsWin || e.Kind != Changed || r.value.Exists || !r.last.Exists {
		return false
	}
	merged, _, err := r.handler(Value{}, e.value(), e.base())
	return err == nil && !merged.Exists
}

// applyToDeleted adds such an edit to the last value, since an undo of the delete brings that back with it.
func (r *replay) applyToDeleted(e *Edit) error {
	r.set(r.last)
	err := r.apply(e)
	r.set(Value{})
	return err
}

// keepPutBack is for an undo that has taken the key from the trash. Dropping it together with its delete is not enough if two
// people have deleted the key at once.
func (r *replay) keepPutBack(at int) {
	h := r.heads[at]
	if h.Kind != Restored {
		return
	}
	var followsKeptDelete bool
	for i := at - 1; i >= 0 && r.heads[i].Kind == Deleted; i-- {
		followsKeptDelete = followsKeptDelete || !r.isDropped[r.heads[i].ID]
	}
	target, found := r.indexOf[h.ID.undone()]
	isFirstUndo := found && !r.heads[target].IsUndo
	// A delete that the undo has not seen, on the other side of a network split, still counts.
	hasLostToDelete := at+1 == len(r.heads) && !r.shown.Exists
	if followsKeptDelete && isFirstUndo && !hasLostToDelete && slices.Contains(r.inEffect, h) {
		r.set(r.last)
	}
}

// noteTrash updates inTrash. It leaves out an expiry, whose base may be only one of the siblings.
func (r *replay) noteTrash(e *Edit) {
	switch {
	case e.Kind != Deleted, r.k.isExpiry(&e.Head):
		r.inTrash = nil
	case e.HasBase() && (r.inTrash == nil || e.hasNewerRead(r.inTrash.Read, r.inTrash.Position)):
		r.inTrash = e
	}
}
