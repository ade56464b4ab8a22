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
	loggedEditBytes = 432
)

// LoggedEdit is a client's edit or, with the value merge.Expired, the expiry of a key. It is for package engine.
type LoggedEdit struct {
	merge.Record

	Key string
	// Read is the timestamp of the newest version that the edit has replaced, or 0 if it has replaced none.
	Read clock.Timestamp

	previous  *Version
	newExpiry Instant
	isLate    bool
	// isAlwaysListed, delivery and sent are those of the Write.
	isAlwaysListed bool
	delivery       string
	sent           *SentEdit
	isVoid         bool
}

// SentEdit is what the client of a rebased write has read and written. Its values are immutable.
type SentEdit struct {
	Base, Value merge.Value
}

// SetSent makes the edit log list the write with its client's own edit, even if it changes nothing.
func (w *Write) SetSent(sent *SentEdit) { w.sent = sent }

// Sent returns what SetSent has said about a local write, or nil.
func (e *LoggedEdit) Sent() *SentEdit { return e.sent }

// IsVoid reports whether the write has changed nothing, and is listed only because of Sent.
func (e *LoggedEdit) IsVoid() bool { return e.isVoid }

// SetDelivery describes how a device has sent the write. The replica only passes that to its edit log.
func (w *Write) SetDelivery(delivery string) { w.delivery = delivery }

// SetDeliveryToKeep is SetDelivery for a write that the edit log must list even if it changes nothing.
func (w *Write) SetDeliveryToKeep(delivery string) {
	w.delivery = delivery
	w.isAlwaysListed = true
}

// Delivery returns what SetDelivery has said.
func (w *Write) Delivery() string { return w.delivery }

// Delivery returns what SetDelivery has said about a local write.
func (e *LoggedEdit) Delivery() string { return e.delivery }

// Previous returns the version that has expired or, for a late edit at this node, the key's only version. It may be nil.
func (e *LoggedEdit) Previous() *Version { return e.previous }

// NewExpiry returns the edit's expiry time, unless the key had that already.
func (e *LoggedEdit) NewExpiry() Instant { return e.newExpiry }

// IsLate reports whether the edit's base may differ from what the key had.
func (e *LoggedEdit) IsLate() bool { return e.isLate }

// compareWith sets what follows from the key's versions before the edit. ends is the edit's expiry time.
func (e *LoggedEdit) compareWith(old []Version, ends Instant) {
	if !slices.ContainsFunc(old, func(v Version) bool { return v.Ends == ends }) {
		e.newExpiry = ends
	}
	if IsAbsent(old) {
		e.isLate = e.Base.Kind != merge.Absent
		return
	}
	e.isLate = len(old) > 1 || e.Base.Kind != merge.Present || !bytes.Equal(old[0].Value, e.Base.Bytes)
}

func copyForLog(v Version) *Version {
	v.Value = valueForLog(v.Value)
	return &v
}

// valueForLog shares a value that is too large for a flat cell, since that has memory of its own, which never changes.
func valueForLog(value []byte) []byte {
	if len(value) > maxFlatValue {
		return value
	}
	return bytes.Clone(value)
}

// logExpiry logs that a key with these versions has expired.
func (r *Replica) logExpiry(key string, versions []Version, at clock.Timestamp) {
	e := LoggedEdit{Stamp: at, Value: merge.Value{Kind: merge.Expired}, Key: key}
	e.isLate = len(versions) > 1 // previous is only one of them
	end := r.expiryRule.ExpiryOf(versions)
	for _, v := range versions {
		isNewest := e.previous == nil || v.Stamp > e.previous.Stamp
		if !v.Deleted && v.Ends == end && isNewest {
			e.previous = copyForLog(v)
		}
	}
	r.threeWay.log.add(e)
}

type editLog struct {
	isOn       bool
	edits      []LoggedEdit
	bytes      int
	numOmitted uint64
	// hasSent says that the log has a rebased write, which may be the only change of the replica.
	hasSent bool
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
	l.hasSent = false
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
	e := LoggedEdit{Record: d.RecordFor(v.ForMerge()), Key: old.at.key, delivery: w.delivery, isAlwaysListed: w.isAlwaysListed, sent: w.sent}
	unexpired := r.expiryRule.Unexpired(old.Versions, w.Time)
	isExpiry := e.Value.Kind == merge.Expired && !IsAbsent(old.Versions) // the tombstone of a lost key has that kind too
	// A key may be written again before its expiry has been carried out, which then leaves no record.
	if isExpiry || len(unexpired) < len(old.Versions) {
		r.logExpiry(e.Key, old.Versions, v.Stamp)
	}
	if w.Settles || e.Value.Kind == merge.Expired {
		l.addVoid(e)
		return
	}
	e.compareWith(unexpired, v.Ends)
	if e.isLate && len(unexpired) == 1 && !unexpired[0].Deleted {
		e.previous = copyForLog(unexpired[0])
	}
	for _, replaced := range old.Versions {
		if d.Replaces(replaced.Dot) {
			e.Read = max(e.Read, replaced.Stamp)
		}
	}
	e.Value.Bytes = valueForLog(e.Value.Bytes)
	l.add(e)
}

// logNoOp logs a rebased write that makes no version, such as a delete that has lost. Its dot has no counter.
func (r *Replica) logNoOp(w *Write, old *entry, d *merge.Draft) {
	l := &r.threeWay.log
	if !l.isOn || w.sent == nil || !d.Repeats.IsZero() {
		return
	}
	v := Version{Dot: clock.Dot{Actor: r.self}, Stamp: r.stamp(w, old, nil), Deleted: true}
	v.Past = onlyMetadata(w.metadataAt(v.Stamp, ""))
	l.addVoid(LoggedEdit{Record: d.RecordFor(v.ForMerge()), Key: old.at.key, sent: w.sent})
}

// unloggedDots returns the dots of the records in a peer's object that are new here. news is the result of prepareRecords.
func (r *Replica) unloggedDots(p *Packed, news []clock.Dot) (dots []clock.Dot) {
	if !r.threeWay.log.isOn {
		return nil
	}
	for i := range p.Records {
		d := p.Records[i].Dot
		isNew := !r.has(d) || slices.Contains(news, d)
		// The history of a restored edit comes from the backup too, under the edit's own ID and author.
		if isNew && !p.Records[i].IsRestored() && !r.threeWay.edits.HasRecord(p.Key, d) {
			dots = append(dots, d)
		}
	}
	return dots
}

// logReceived logs the records that have just been stored, after the key has changed from old to merged.
func (r *Replica) logReceived(key string, dots []clock.Dot, old, merged []Version) {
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
		if rec.Value.Kind == merge.Expired {
			r.logReceivedExpiry(key, old, rec.Stamp)
			continue
		}
		e := LoggedEdit{Record: rec, Key: key}
		e.compareWith(old, Instant{})
		// Without a change of the value it may be a settlement, which only passes an expiry time on.
		if at := slices.IndexFunc(merged, func(v Version) bool { return v.Dot == d }); at >= 0 && e.isListed() {
			e.compareWith(old, merged[at].Ends)
		}
		if rec.Rank.Class == merge.Current {
			e.Read = rec.Rank.Stamp
		}
		l.add(e)
	}
}

// logReceivedExpiry leaves an expiry to the other members' histories if this node has missed the write that set it.
// They know whether that was an end user's, which must not cost the key its history.
func (r *Replica) logReceivedExpiry(key string, old []Version, at clock.Timestamp) {
	if r.expiryRule.hasExpired(old, InstantOf(at.Time().UnixMilli())) {
		r.logExpiry(key, old, at)
	} else {
		r.threeWay.log.numOmitted++
	}
}

func (l *editLog) add(e LoggedEdit) {
	if e.isListed() {
		l.append(e)
	} else {
		l.addVoid(e)
	}
}

// addVoid takes a write that changes nothing, and logs it if it was rebased.
func (l *editLog) addVoid(e LoggedEdit) {
	if e.sent != nil {
		record := merge.Record{Version: e.Version, ID: e.ID}
		record.Value = merge.Value{}
		l.append(LoggedEdit{Record: record, Key: e.Key, sent: e.sent, isVoid: true, isLate: true})
	}
}

func (l *editLog) append(e LoggedEdit) {
	if l.bytes > maxLogBytes {
		l.numOmitted++
		return
	}
	e.Parents, e.Past = slices.Clone(e.Parents), nil
	l.edits = append(l.edits, e)
	l.bytes += loggedEditBytes + len(e.Key) + len(e.delivery) + len(e.Base.Bytes) + len(e.Value.Bytes)
	if e.previous != nil {
		l.bytes += len(e.previous.Value)
	}
	if e.sent != nil {
		l.bytes += len(e.sent.Base.Bytes) + len(e.sent.Value.Bytes)
		l.hasSent = true
	}
}

// isListed leaves out the writes that change nothing, such as a settlement.
func (e *LoggedEdit) isListed() bool {
	switch role := merge.NotesOf(e.Version).Mark(); {
	case role == merge.Undo, role == merge.Deletes, !e.newExpiry.IsNever(), e.isAlwaysListed:
		return true
	case role == merge.CarriesLast:
		return false
	case e.Value.Kind == merge.Absent && e.Base.Kind == merge.Present:
		return false // a delete without a last value is that of an erasure
	}
	// A late write that changes nothing still leaves siblings, after which the next has no previous version to pass on.
	passesPrevious := e.previous != nil && e.Value.Kind == merge.Present
	return passesPrevious || e.Value.Kind != e.Base.Kind || !bytes.Equal(e.Value.Bytes, e.Base.Bytes)
}
