package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/kv"
)

// The marks of erasures in backups.
//
// They are saved after all keys, so that a key which is erased during the backup has its value or its mark. They are
// restored without their scope, and so remove nothing: neither the backup's values, nor those of a table into which
// it is merged. They only keep forms and devices from bringing back what was erased.

// backUpMarks writes the marks of the named tables, or of all.
func (sh *sharedState) backUpMarks(to *archive.Writer, names []string) error {
	for _, t := range sh.markedTables() {
		if len(names) > 0 && !slices.Contains(names, t.name) {
			continue
		}
		all := sh.store.marks.Where(sh.markTable(t), func(erasure.Record) bool { return true })
		for batch := range slices.Chunk(all, kv.MaxBatch) {
			if err := to.Write(archive.Record{Erasures: archivedMarks(t.name, batch)}); err != nil {
				return err
			}
		}
	}
	return nil
}

func archivedMarks(table string, marks []erasure.Named) *archive.Erasures {
	saved := &archive.Erasures{Table: table, Marks: make([]archive.ErasureMark, len(marks))}
	for i, m := range marks {
		saved.Marks[i] = archive.ErasureMark{Name: m.Name.String(), Time: int64(m.Time), Owner: uint64(m.Owner)}
	}
	return saved
}

// inspectMarks verifies marks of the backup, and counts their memory.
func (o *restoration) inspectMarks(saved *archive.Erasures) error {
	marks, err := restoredMarks(saved)
	if t := o.tables[saved.Table]; t != nil {
		t.memory += int64(len(marks)) * erasure.RecordBytes
		o.hasMarks = true
		for _, m := range marks {
			o.savedMarks.Set(saved.Table, m, 0)
		}
	}
	return err
}

// restoreMarks writes the marks of the restored tables, before those accept old writes.
func (o *restoration) restoreMarks(ctx context.Context) error {
	if !o.hasMarks {
		return nil
	}
	return readBackup(ctx, o.from, func(r archive.Record) error {
		if r.Erasures == nil || o.tables[r.Erasures.Table] == nil {
			return nil
		}
		t, err := o.shared.store.table(r.Erasures.Table)
		if err != nil {
			return fmt.Errorf("restore the erasures of table %s: %w", r.Erasures.Table, err)
		}
		marks, _ := restoredMarks(r.Erasures) // inspectMarks has verified them
		return o.engine.writeMarks(ctx, t, marks)
	})
}

func restoredMarks(saved *archive.Erasures) ([]erasure.Named, error) {
	marks := make([]erasure.Named, len(saved.Marks))
	for i, m := range saved.Marks {
		name, ok := erasure.ParseName(m.Name)
		if !ok || m.Time <= 0 {
			return nil, fmt.Errorf("%w: an erasure of table %.128q is malformed", kv.ErrBadBackup, saved.Table)
		}
		marks[i] = erasure.Named{Name: name, Time: erasure.Time(m.Time), Owner: erasure.Owner(m.Owner)}
	}
	return marks, nil
}

// A restore leaves out the values that this cluster has erased since the backup, and their histories.

// markLeadMillis is how far a mark's time can be ahead of its erasure, since it must be later than each erased version.
const markLeadMillis = 10

// isErasedEntry reports whether the value of a key in the backup has been erased.
func (o *restoration) isErasedEntry(t *table, e *archive.Entry) bool {
	if len(e.Versions) == 0 || o.shared.store.marks.IsEmpty() {
		return false
	}
	var written erasure.Time
	for _, v := range e.Versions {
		written = max(written, erasureTimeOf(v.Stamp))
	}
	return o.isErased(t, string(e.Key), erasure.Time(e.Notes().Created), written)
}

// isErased decides on a value by the times of its creation and of its last write. The creation time is 0 for long ago, but
// also in content tables and in backups from before 0.4.0, which have none.
func (o *restoration) isErased(t *table, key string, created, written erasure.Time) bool {
	erased, saved := o.shared.erased(t, key), o.savedMarks.Lookup(t.name, key)
	switch {
	case created >= erased.Latest:
		return false
	case saved.Latest >= erased.Latest:
		// The backup knows the erasure, so the key was created again after it, unless it was erased while the backup ran.
		return int64(saved.Latest) > o.madeAt+markLeadMillis && written < saved.Latest
	case written <= erased.Latest:
		return true
	}
	// A later write in this cluster is an edit of the erased value by a member that was cut off. In another cluster, such as the
	// one of which this is a copy for tests, it is a value that was never erased.
	isRemovedHere := erased.Removing.Time > max(created, saved.Latest)
	return isRemovedHere && o.isOfThisCluster()
}

func (o *restoration) isOfThisCluster() bool {
	own := originsOf(o.shared.store.secrets())
	return o.lineage != nil && slices.ContainsFunc(o.lineage.Origins, func(origin uint64) bool { return slices.Contains(own, origin) })
}

// applyLateMarks removes the keys that were erased while the restore filled their staged table, which no erasure examines.
func (o *restoration) applyLateMarks(since uint64) {
	marks := &o.shared.store.marks
	for _, t := range o.shared.markedTables() {
		if name := o.shared.markTable(t); o.tables[t.name] != nil && len(marks.Since(name, since)) > 0 {
			marks.Rescan(name)
			o.engine.wakeLoop()
		}
	}
}
