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
			if err := to.Write(archive.Record{Erasures: archivedMarks(t, batch)}); err != nil {
				return err
			}
		}
	}
	return nil
}

func archivedMarks(t *table, marks []erasure.Named) *archive.Erasures {
	saved := &archive.Erasures{Table: t.name, Marks: make([]archive.ErasureMark, len(marks))}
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
		marks[i] = erasure.Named{Name: name, Record: erasure.Record{Time: erasure.Time(m.Time), Owner: erasure.Owner(m.Owner)}}
	}
	return marks, nil
}
