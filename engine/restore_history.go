package engine

// Histories in backups.
//
// A backup has the edits that its values contain (history_export.go). A restore that merges into an existing table keeps
// other values, and so leaves out the history.
//
// Only a current table has a history, so a restore adds it after the swap. The members then copy it from this node.

import (
	"context"
	"fmt"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/archived"
	"github.com/kvnode/kvnode/internal/features/history"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/kv"
)

// measureHistory counts a part of a history, which may be nil, if it is to be restored.
func (o *restoration) measureHistory(h *archived.History) {
	if h == nil || o.current == nil {
		return
	}
	if _, absent := o.shared.store.table(o.current.Name); absent != nil || o.asked.Mode != kv.RestoreMerge {
		o.current.getsHistory = true
		o.current.disk.add(string(h.Key), []replica.Version{{Value: h.Edits}})
	}
}

// restoreHistories reads the backup once more for each table that gets a history.
func (o *restoration) restoreHistories(ctx context.Context) error {
	for _, was := range o.order {
		var err error
		if was.getsHistory {
			err = o.restoreHistory(ctx, was)
		}
		if err == nil && was.beginsHistory {
			err = o.noteRestoreInHistory(was.Name)
		}
		if err == nil && o.asked.Mode == kv.RestoreMerge {
			err = o.noteMerge(was.Name)
		}
		if err != nil {
			return fmt.Errorf("restore the history of table %s, which only --replace completes: %w", was.Name, err)
		}
	}
	return nil
}

func (o *restoration) noteRestoreInHistory(name string) error {
	if t, err := o.shared.store.table(name); err == nil && t.keepsHistory() {
		return o.shared.history.NoteRestore(o.shared.store.historyID(t))
	}
	return nil
}

// noteMerge gives the table's feed of edits a gap at all members.
func (o *restoration) noteMerge(name string) error {
	if t, err := o.shared.store.table(name); err == nil && t.keepsHistory() {
		next := max(o.shared.time().UnixMilli(), o.shared.restoreTime(mergeEvent(t))+1)
		return o.shared.setRestoreTime(mergeEvent(t), next)
	}
	return nil
}

func (o *restoration) restoreHistory(ctx context.Context, was *restored) error {
	t, err := o.shared.store.table(was.Name)
	if err != nil || !t.keepsHistory() {
		return err
	}
	into, isInTable := history.Import{Store: o.shared.history, Table: o.shared.historyOf(t)}, false
	err = readBackup(ctx, o.from, func(r archive.Record) error {
		switch h := r.History(); {
		case isInTable && (r.Table != nil || r.Consistent != nil || r.ContentTable != nil):
			return errStopReading
		case r.Table != nil:
			isInTable = r.Table.Name == was.Name
		case isInTable && h != nil && !was.expiredKeys[string(h.Key)]:
			if o.isErased(t, string(h.Key), erasure.Time(h.Created), erasure.Time(h.Accepted)) {
				return nil
			}
			return into.Add(h)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return into.Flush()
}
