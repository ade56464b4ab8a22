package queue

// Discarding a diverged write keeps the later writes of its key, whose values still contain its edit. A merge
// would take that out again, because their bases contain it too. But a value that is the key's only one is
// never merged: if the key is absent or gets deleted, the discarded edit would come back.
//
// So such a write asks the core to rebase it (push.RebaseContext). The version that the core makes has another
// value than the write. A later write therefore cannot name it, and waits until the core has it (save.go).
// That write is rebased in turn, until the device shows its copy again.

// isRebased reports whether the core stores the write's change, and not its value.
func (w *write) isRebased() bool { return w.hasDiscardedBase && !w.IsDelete }

// followRebased makes a write an edit of one that is rebased. That is undelivered unless parent is zero.
func (w *write) followRebased(parent Position) {
	w.link, w.parent, w.hasDiscardedBase = awaits, parent, !w.IsNew
}

// rebaseLater marks the writes whose values contain the edit of one that is about to be discarded.
func (q *Queue) rebaseLater(c *Changes, discarded *write) {
	q.forgetMerges(c, discarded.key())
	isRebased := map[Position]bool{}
	writes := q.undelivered(discarded.key())
	for i, w := range writes[1:] {
		read := w.parent
		if w.link == follows {
			read = writes[i].position
		}
		switch {
		case read == discarded.position:
			q.update(c, w, func() { w.hasDiscardedBase = !w.IsNew })
		case isRebased[read]:
			q.update(c, w, func() { w.followRebased(read) })
		case w.awaitsFrom != 0: // its base is a merge, which may include the discarded write
			q.update(c, w, func() { w.hasDiscardedBase = true })
		}
		isRebased[w.position] = w.isRebased()
	}
}
