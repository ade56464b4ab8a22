package replica

import (
	"bytes"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// The edit log hands the edits of clients to a table's history. It holds them only until the next disk batch.

const (
	// From dueLogBytes on, that batch should not wait.
	dueLogBytes = 256 << 10
	// Beyond maxReceivedLogBytes the log leaves out the edits of other members, from which the history copies them later.
	// Beyond maxLogBytes, which takes a disk that has stalled, it leaves out all.
	maxReceivedLogBytes, maxLogBytes = 4 << 20, 64 << 20
	// loggedEditBytes is the size of a LoggedEdit without its key and values.
	loggedEditBytes = 400
)

// LoggedEdit is a client's edit or, with the value merge.Expired, the expiry of a key. It is for package engine.
type LoggedEdit struct {
	merge.Record

	Key string
	// Read is the timestamp of the newest version that the edit has replaced, or 0 if it has replaced none.
	Read clock.Timestamp
}

type editLog struct {
	isOn       bool
	edits      []LoggedEdit
	bytes      int
	numOmitted uint64
}

// LogEdits turns the edit log on or off.
func (r *Replica) LogEdits(isOn bool) {
	r.threeWay.log.isOn = isOn
	if !isOn {
		r.TakeLoggedEdits()
	}
}

// LogsEdits reports whether the edit log is on.
func (r *Replica) LogsEdits() bool { return r.threeWay.log.isOn }

// LoggedEdits returns the edit log, which the caller must not modify.
func (r *Replica) LoggedEdits() []LoggedEdit { return r.threeWay.log.edits }

// TakeLoggedEdits empties the edit log.
func (r *Replica) TakeLoggedEdits() []LoggedEdit {
	l := &r.threeWay.log
	taken := l.edits
	l.edits, l.bytes = nil, 0
	return taken
}

// IsEditLogDue reports whether the edit log should be taken at once.
func (r *Replica) IsEditLogDue() bool { return r.threeWay.log.bytes >= dueLogBytes }

// NumEditGaps returns a number that grows whenever the edit log misses a write.
func (r *Replica) NumEditGaps() uint64 { return r.threeWay.log.numOmitted + r.threeWay.edits.NumGaps() }

// logWrite logs a local write that is about to become the version v.
func (r *Replica) logWrite(w *Write, old *entry, d *merge.Draft, v *Version) {
	l := &r.threeWay.log
	if !l.isOn {
		return
	}
	e := LoggedEdit{Record: d.RecordFor(v.ForMerge()), Key: old.at.key}
	if r.expiryRule.hasExpired(old.Versions, w.Time) {
		// The key is written again before its expiry has been carried out, which then leaves no record.
		expiry := merge.Version{Stamp: v.Stamp, Value: merge.Value{Kind: merge.Expired}}
		l.add(LoggedEdit{Record: merge.Record{Version: expiry}, Key: e.Key})
	}
	if w.Settles && e.Value.Kind != merge.Expired {
		return
	}
	for _, replaced := range old.Versions {
		if d.Replaces(replaced.Dot) {
			e.Read = max(e.Read, replaced.Stamp)
		}
	}
	e.Value.Bytes = bytes.Clone(e.Value.Bytes)
	l.add(e)
}

// unloggedDots returns the dots of the records in a peer's object that are new here. news is the result of prepareRecords.
func (r *Replica) unloggedDots(p *Packed, news []clock.Dot) (dots []clock.Dot) {
	if !r.threeWay.log.isOn {
		return nil
	}
	for i := range p.Records {
		d := p.Records[i].Dot
		isNew := !r.has(d) || slices.Contains(news, d)
		if isNew && !r.threeWay.edits.HasRecord(p.Key, d) {
			dots = append(dots, d)
		}
	}
	return dots
}

// logReceived logs the records that have just been stored.
func (r *Replica) logReceived(key string, dots []clock.Dot) {
	l := &r.threeWay.log
	for _, d := range dots {
		if l.bytes > maxReceivedLogBytes {
			l.numOmitted++
			return
		}
		rec, isWhole := r.threeWay.edits.WholeRecord(key, d)
		// Only its base tells a settlement from an edit without an ID. The node that has written it knows which it is.
		mayBeSettlement := rec.Base.Kind == merge.Missing && rec.ID == merge.ID{}
		if !isWhole || mayBeSettlement {
			l.numOmitted++
			continue
		}
		e := LoggedEdit{Record: rec, Key: key}
		if rec.Rank.Class == merge.Current {
			e.Read = rec.Rank.Stamp
		}
		l.add(e)
	}
}

func (l *editLog) add(e LoggedEdit) {
	switch {
	case !e.isListed():
	case l.bytes > maxLogBytes:
		l.numOmitted++
	default:
		e.Parents, e.Past = slices.Clone(e.Parents), nil
		l.edits = append(l.edits, e)
		l.bytes += loggedEditBytes + len(e.Key) + len(e.Base.Bytes) + len(e.Value.Bytes)
	}
}

// isListed leaves out the writes that change nothing, such as a settlement or a new time to live.
func (e *LoggedEdit) isListed() bool {
	switch role := merge.NotesOf(e.Version).Mark(); {
	case role == merge.Undo, role == merge.Deletes:
		return true
	case role == merge.CarriesLast:
		return false
	case e.Value.Kind == merge.Absent && e.Base.Kind == merge.Present:
		return false // a delete without a last value is that of an erasure
	}
	return e.Value.Kind != e.Base.Kind || !bytes.Equal(e.Value.Bytes, e.Base.Bytes)
}
