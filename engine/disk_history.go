package engine

import (
	"slices"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/history"
)

// How the entries of histories get into the disk's batches; see history.go. They belong to no volume.

// historyDisk implements history.Disk.
type historyDisk struct{ Disk }

func (d historyDisk) Write(changes []history.Change) error {
	return d.Disk.Write(appendHistoryChanges(nil, changes))
}

func appendHistoryChanges(out []DiskChange, changes []history.Change) []DiskChange {
	out = slices.Grow(slices.Clip(out), len(changes))
	for _, c := range changes {
		out = append(out, DiskChange(c))
	}
	return out
}

// openHistory must follow the decision whether the store has a disk.
func (sh *sharedState) openHistory() *history.Store {
	h := history.NewStore(func(err error) { sh.report(Event{Kind: EventError, Err: err}) })
	if sh.store.hasDisk() {
		h.SetDisk(historyDisk{sh.cfg.Disk})
	}
	return h
}

// alignEditLogs turns a table's edit logs on if there is a history, and a disk for it.
func (s *store) alignEditLogs(t *table) {
	for _, p := range t.parts {
		p.update(func(r *replica.Replica) { r.LogEdits(t.keepsHistory() && p.dirtySet.Load() != nil) })
	}
	if t.keepsHistory() && !s.isHistoryInUse.Swap(true) {
		close(s.historyInUse)
	}
}

// writeBatch writes changes together with the entries of the edits that were taken with them.
func (sh *sharedState) writeBatch(d Disk, changes []DiskChange) error {
	queued := sh.store.unwrittenEdits.all()
	if len(queued) == 0 && !sh.history.IsDiscarded() {
		return d.Write(changes)
	}
	defer sh.store.unwrittenEdits.removeFirst(len(queued))
	var all []history.Edits
	for _, logged := range queued {
		t := sh.store.openAt(logged.p.id.Table, logged.p.id.Epoch)
		isOpen := t != nil && t.parts[logged.p.id.Index] == logged.p
		if !isOpen || !t.keepsHistory() {
			continue
		}
		some := history.Edits{Table: sh.historyOf(t)}
		for i := range logged.edits {
			some.Edits = append(some.Edits, sh.historyEdit(t, &logged.edits[i]))
		}
		all = append(all, some)
	}
	return sh.history.Commit(all, func(entries []history.Change) error { return d.Write(appendHistoryChanges(changes, entries)) })
}

// install replaces the old disk with a spare that has everything from memory. The histories are only on the old one.
func (sh *sharedState) install(old Disk, spare Spare) error {
	if old != nil && sh.store.isHistoryInUse.Load() {
		if err := sh.moveHistories(old, spare); err != nil {
			return err
		}
	}
	return spare.Install()
}

func (sh *sharedState) moveHistories(old Disk, spare Spare) error {
	// The disk of the only member has been full, and has a little room again. The last copy of the histories may use
	// the reserve. If it does not fit, the rebuild fails, and is repeated later.
	isLastCopy := len(sh.store.otherActors(sh.cfg.Name)) == 0
	hasRoom := func() bool {
		d, isKnown := spare.(spaceReporter)
		if !isKnown || isLastCopy {
			return true
		}
		isLow, _ := d.Space()
		return !isLow
	}
	from := &scanRecorder{Disk: old}
	if err := sh.history.Move(historyDisk{from}, historyDisk{spare}, hasRoom); err != nil {
		return err
	}
	isLost := isLastCopy && from.err != nil
	if tracker, ok := spare.(lossTracker); ok && isLost {
		return tracker.NoteLostHistory(from.err)
	}
	return nil
}
