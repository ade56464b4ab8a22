package replica

import (
	"fmt"
	"iter"

	"github.com/kvnode/kvnode/engine/internal/merge"
)

// The replica's side of the log of write IDs, by which a three-way table recognizes a repeated write; see package
// merge.

// ReportAttempts says what the log knows about the attempts at a write in the last age milliseconds.
func (r *Replica) ReportAttempts(key string, id merge.ID, age int64) merge.Report {
	if !r.threeWay.isOn { // the writes that it accepts have no IDs
		return merge.Report{Age: age}
	}
	return r.threeWay.edits.Report(r.keyForMerge(key), r.self, id, age)
}

// BeginSearch starts the search for the earlier attempts at a write that has failed with merge.ErrUndecidable. It
// returns the age about which to ask the members, or 0 if it cannot search now.
func (r *Replica) BeginSearch(w *Write) (age int64) {
	return r.threeWay.edits.BeginSearch(r.keyForMerge(w.Key), r.self, w.Edit.Attempt, w.Context)
}

// NoteReport enters a member's answer to a search, after its object of the key has been merged.
func (r *Replica) NoteReport(key string, id merge.ID, report merge.Report) {
	r.threeWay.edits.NoteReport(r.keyForMerge(key), id, report)
}

func (r *Replica) keyForMerge(key string) *merge.Key {
	e, _ := r.objects.get(key)
	return r.describe(&editScratch{}, key, e.Object)
}

// SetOutdated says that the replica has probably had more writes than it has started with.
func (r *Replica) SetOutdated() { r.threeWay.edits.SetOutdated(r.appendFilled(nil, nil)) }

// noteAuthor records that the log has the IDs of the current actor's writes.
func (r *Replica) noteAuthor() {
	if r.threeWay.isOn && r.clock.Base(r.self) > 0 {
		r.threeWay.edits.NoteAuthor(r.self)
	}
}

// keepIDs encodes the changes of the log.
func (r *Replica) keepIDs() (out []PersistedObject) {
	if !r.threeWay.isOn {
		return nil
	}
	r.noteAuthor()
	for _, c := range r.threeWay.edits.TakeIDChanges() {
		out = append(out, PersistedObject{Key: c.Key, Object: c.Value})
	}
	return out
}

// RestoreIDs gives a replica that [Restore] has just returned all that was stored of [PersistBatch].IDs, in the
// order of the keys. It must precede RestoreRecord, and retains nothing. After an error, the caller must store the
// replica again from the start.
func (r *Replica) RestoreIDs(entries iter.Seq2[[]byte, []byte]) error {
	t := &r.threeWay
	err := t.edits.RestoreIDs(entries, r.appendFilled(nil, nil))
	t.isOn = t.wasOn // so that SetThreeWay finds no change
	if !t.wasOn {    // a release without the log may have run meanwhile, or the table had another mode
		t.edits.NoteLostIDs()
	}
	if err != nil {
		return fmt.Errorf("persisted IDs: %w", err)
	}
	return nil
}
