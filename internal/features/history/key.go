package history

import (
	"cmp"
	"encoding/hex"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/format/patch"
)

const (
	// indexBytes is the size of the two rows that point to an entry, without its key.
	indexBytes = 83
	// snapshotPeriod bounds how long a snapshot outlives the entry that has made it.
	snapshotPeriod = 7 * 24 * time.Hour
)

// keyHistory is the history of one key, as a batch sees it. To change it, the batch must have the table's totals, and save
// must be called afterwards.
type keyHistory struct {
	summary

	b      *batch
	table  *Table
	key    string
	prefix keyPrefix
	stored summary
}

// placedEntry is an entry that has been read, with its position.
type placedEntry struct {
	Head

	number, snapshot uint64
	values           packedValues
	sentValues       *packedValues
}

func place(p Position, e entry) *placedEntry {
	return &placedEntry{Position: p, Details: e.Details, number: e.Number, snapshot: e.snapshot(), values: e.Values, sentValues: e.SentValues}
}

func (b *batch) open(t *Table, key string) *keyHistory {
	s, _ := get[summary](b, t.ID.row(summaryTag, key))
	return &keyHistory{summary: s, b: b, table: t, key: key, prefix: t.ID.prefixOfKey(key), stored: s}
}

func (k *keyHistory) row(tag byte, rest []byte) []byte { return k.prefix.row(tag, rest) }

// eachEntry yields the entries in any order, with the batch's changes. It reads at most limit from the disk.
func (k *keyHistory) eachEntry(limit int, yield func(row, value []byte)) {
	all := k.row(entryTag, nil)
	k.b.scan(all, prefixEnd(all), func(row, value []byte) bool {
		if _, isChanged := k.b.changed[string(row)]; !isChanged {
			yield(row, value)
		}
		limit--
		return limit > 0
	})
	for _, row := range k.b.entriesOf[k.prefix] {
		if value := k.b.changed[row]; value != nil {
			yield([]byte(row), value)
		}
	}
}

// putEntry adds or replaces an entry, and returns the size of its row.
func (k *keyHistory) putEntry(h *Head, stored *entry) int64 {
	row := k.row(entryTag, h.encode())
	_, isChanged := k.b.changed[string(row)]
	if put := k.b.entriesOf[k.prefix]; !isChanged || !slices.Contains(put, string(row)) {
		k.b.entriesOf[k.prefix] = append(put, string(row))
	}
	logged := loggedAttempt{attempt: h.attempt(), isRebased: stored.Sent != nil}
	k.b.changedAttempts = append(k.b.changedAttempts, changedAttempt{name: entryName{k.prefix, h.ID}, now: logged})
	return k.b.put(row, stored)
}

// removeEntry removes an entry, and the rows that point to it.
func (k *keyHistory) removeEntry(it *item) {
	k.b.remove(k.row(entryTag, it.encode()))
	k.b.remove(k.row(idTag, it.ID[:]))
	k.b.remove(k.table.ID.logRow(it.number))
	k.b.changedAttempts = append(k.b.changedAttempts, changedAttempt{name: entryName{k.prefix, it.ID}, isRemoved: true})
}

func (k *keyHistory) keeps(h *Head) bool { return k.table.keeps(k.key, h, k.Expired) }

func (k *keyHistory) attempt(id ID) (attempt, bool) {
	if k.Edits == 0 {
		return attempt{}, false
	}
	return get[attempt](k.b, k.row(idTag, id[:]))
}

func (k *keyHistory) has(id ID) bool {
	_, found := k.attempt(id)
	return found
}

// matching returns up to two IDs that begin with some hexadecimal digits.
func (k *keyHistory) matching(digits string) (ids []ID) {
	start, _ := hex.DecodeString(digits[:len(digits)&^1])
	prefix := k.row(idTag, start)
	k.b.scan(prefix, prefixEnd(prefix), func(row, _ []byte) bool {
		if id := ID(row[len(row)-len(ID{}):]); strings.HasPrefix(id.String(), digits) {
			ids = append(ids, id)
		}
		return len(ids) < 2
	})
	return ids
}

func (k *keyHistory) positionOf(id ID) Position {
	a, _ := k.attempt(id)
	return a.position(id)
}

// head finds an edit that is not obsolete.
func (k *keyHistory) head(id ID) (Head, bool) {
	p := k.positionOf(id)
	e, found := get[entryHead](k.b, k.row(entryTag, p.encode()))
	h := Head{Position: p, Details: e.Details}
	return h, found && k.keeps(&h)
}

// edit is head with the values.
func (k *keyHistory) edit(id ID) (Edit, bool) {
	return k.editAt(k.positionOf(id))
}

func (k *keyHistory) editAt(p Position) (Edit, bool) {
	stored, found := get[entry](k.b, k.row(entryTag, p.encode()))
	if !found {
		return Edit{}, false
	}
	return k.expand(place(p, stored))
}

// expand returns the edit of an entry that is not obsolete.
func (k *keyHistory) expand(stored *placedEntry) (Edit, bool) {
	e := Edit{Head: stored.Head, Key: k.key}
	if !k.keeps(&e.Head) {
		return Edit{}, false
	}
	source, found := k.snapshot(stored.snapshot)
	if !found {
		return Edit{}, false // it has just been removed
	}
	k.b.fail(e.unpack(source, stored.values))
	k.b.fail(e.unpackSent(stored.sentValues))
	return e, k.b.err == nil
}

// snapshot reads a snapshot only once for a series of entries. The caller must not modify it.
func (k *keyHistory) snapshot(number uint64) (value []byte, found bool) {
	last := &k.b.lastSnapshot
	if last.key == k.prefix && last.number == number {
		return last.value, true
	}
	value, found = get[[]byte](k.b, k.prefix.snapshotRow(number))
	if found {
		*last = readSnapshot{k.prefix, number, value}
	}
	return value, found
}

// entriesFrom yields the entries on disk from a position on, newest first, unless they are obsolete. It reads ahead about
// as many as it has yielded, and the loop may use the disk.
func (k *keyHistory) entriesFrom(p Position) iter.Seq[*placedEntry] {
	const firstRead, largestRead = 16, 1024
	return func(yield func(*placedEntry) bool) {
		from := k.row(entryTag, p.encode())
		for limit := firstRead; ; limit = min(2*limit, largestRead) {
			some := make([]*placedEntry, 0, limit)
			k.b.scan(from, prefixEnd(k.row(entryTag, nil)), func(row, value []byte) bool {
				some = append(some, place(positionAtEnd(row), decode[entry](k.b, value)))
				return len(some) < limit
			})
			for _, e := range some {
				if k.keeps(&e.Head) && !yield(e) {
					return
				}
			}
			if len(some) < limit {
				return
			}
			from = successor(k.row(entryTag, some[limit-1].encode()))
		}
	}
}

// page returns the edits after an encoded position, which may be empty.
func (k *keyHistory) page(after []byte, limit int) (heads []Head, hasMore bool) {
	k.b.scan(successor(k.row(entryTag, after)), prefixEnd(k.row(entryTag, nil)), func(row, value []byte) bool {
		if h := (Head{Position: positionAtEnd(row), Details: decode[entryHead](k.b, value).Details}); k.keeps(&h) {
			heads = append(heads, h)
		}
		return len(heads) <= limit
	})
	bulkUndos := k.bulkUndos()
	k.b.withLookups(func() {
		for i := range heads {
			k.markUndone(&heads[i], bulkUndos)
		}
	})
	return heads[:min(limit, len(heads))], len(heads) > limit
}

// add stores an edit, unless it is obsolete or known.
func (k *keyHistory) add(e Edit) {
	if e.Kind == Expired {
		k.addExpiry(&e)
		return
	}
	k.maybeAddPrevious(&e)
	k.noteExpiryTime(&e)
	e.IsVoid = e.changesNothing()
	if e.IsVoid && !e.hasSentChange() {
		return
	}
	k.maybeForgetFutureExpiry(&e.Head)
	known, isKnown := k.attempt(e.ID)
	isNews := !isKnown || e.attempt().isBetter(known)
	if !isNews && e.Sent != nil && !e.IsVoid && k.lacksSent(e.ID, e.Accepted) {
		k.addSent(&e)
	}
	if !isNews || !k.keeps(&e.Head) {
		return
	}
	mayLoseToObsoleteDelete := e.Kind == Deleted && k.Trash != nil && k.hasObsolete(k.table, k.key)
	if isKnown || mayLoseToObsoleteDelete {
		k.removeIf(k.items(), func(it *item) bool { return it.ID == e.ID || !k.keeps(&it.Head) })
	}
	if isKnown {
		k.b.totals[k.table.ID].NumReplaced++
	}
	k.complete(&e)
	if k.Bytes == 0 {
		k.Bytes = k.emptyBytes()
	}
	stored := entry{Details: e.Details, Number: k.log(logItem{ID: e.ID}), SentValues: e.packSent()}
	k.pack(&e, &stored)
	k.b.put(k.row(idTag, e.ID[:]), e.attempt())
	k.Bytes += k.putEntry(&e.Head, &stored) + indexBytes + int64(len(k.key))
	k.maybeMarkForCheck(&e.Head, stored.Number)
	k.count(&e.Head)
}

// maybeForgetFutureExpiry is for a key that has expired while the clock was a year ahead, and is now created again.
// If the time of that expiry were kept, the key would have no history for a year.
func (k *keyHistory) maybeForgetFutureExpiry(h *Head) {
	isOfPresent := h.Accepted.Time().Sub(k.table.Now).Abs() <= clock.MaxDrift
	isNewCreation := h.Kind == Created && isOfPresent
	if isNewCreation && k.table.isInFuture(k.Expired) {
		k.removeObsolete()
		k.forgetExpiry()
	}
}

// complete sets the details that the engine leaves out.
func (k *keyHistory) complete(e *Edit) {
	if e.Kind == Changed && e.HasBase() && e.Places == nil {
		e.Places = placesOf(e.Base, e.Value)
	}
	e.completeSent()
	_, e.IsBulk = e.span(k.key)
	// The record of a delete or a restore does not say that it is an undo.
	if e.Kind != Changed && (e.IsBulk || k.has(e.ID.undone())) {
		e.IsUndo = true
	}
	if e.Kind == Deleted && e.Read == 0 {
		e.Read = k.timeOfRead(e.Parents)
	}
}

// maybeAddPrevious is for a document that is older than the history, and gets an end user's edit with an invented base.
// No entry would have the value to go back to.
func (k *keyHistory) maybeAddPrevious(e *Edit) {
	if k.Edits == k.NumVoid && e.Previous != nil && caller.IsEndUser(e.User) {
		previous := *e.Previous
		previous.Accepted = e.Accepted - 1
		previous.Expires, previous.ShortensLife = 0, false
		previous.IsUndo = false
		k.add(previous)
	}
}

func (k *keyHistory) emptyBytes() int64 { return summaryBytes + 2*int64(len(k.key)) }

// timeOfRead returns when the newest of some versions was accepted. One without a recent entry counts as old.
func (k *keyHistory) timeOfRead(parents []clock.Dot) (read clock.Timestamp) {
	const numRecent = 256
	k.eachEntry(numRecent, func(row, value []byte) {
		if e := decode[entryHead](k.b, value); !e.IsVoid && slices.Contains(parents, e.Dot()) {
			read = max(read, positionAtEnd(row).Accepted)
		}
	})
	return cmp.Or(read, k.Created)
}

// log appends an item, and returns its number.
func (k *keyHistory) log(it logItem) uint64 {
	t := k.b.totals[k.table.ID]
	t.LastNumber = k.table.numberAfter(t.LastNumber)
	it.Key = []byte(k.key)
	k.b.put(k.table.ID.logRow(t.LastNumber), it)
	return t.LastNumber
}

// pack gives an entry its values. The patches against a snapshot grow as the key changes, so a new snapshot is made once
// they have together taken as much room as it does.
func (k *keyHistory) pack(e *Edit, stored *entry) {
	first, current := e.firstValue(), &k.Snapshot
	source, isUsable := k.usableSnapshot(e)
	var d patch.Delta
	if isUsable {
		d = patch.NewDelta(source, first)
		current.PatchBytes += len(d)
	}
	if !isUsable || d.IsWhole() || current.PatchBytes > len(first) {
		*current = currentSnapshot{Number: stored.Number, Accepted: e.Accepted, Creation: e.Creation}
		source, d = first, nil
		k.b.put(k.prefix.snapshotRow(current.Number), source)
		k.Bytes += snapshotBytes(source)
	}
	stored.SnapshotAge, stored.SnapshotBytes = stored.Number-current.Number, snapshotBytes(source)
	stored.Values = packedValues{First: d, Second: e.secondDelta()}
}

func snapshotBytes(value []byte) int64 {
	const rowBytes = 29
	return rowBytes + int64(len(value))
}

func (k *keyHistory) usableSnapshot(e *Edit) ([]byte, bool) {
	// A record is erased, and a similar one is created. Its entries must not keep the erased value on disk.
	isOfSameValue := e.Kind != Created && e.Creation == k.Snapshot.Creation
	if !isOfSameValue || e.Accepted.Time().Sub(k.Snapshot.Accepted.Time()) > min(snapshotPeriod, k.table.Period) {
		return nil, false
	}
	return get[[]byte](k.b, k.prefix.snapshotRow(k.Snapshot.Number))
}

// expire makes the entries before a time obsolete. The time is kept, since an absent member still has them.
func (k *keyHistory) expire(at clock.Timestamp) {
	if k.Edits == 0 || at <= k.Expired {
		return
	}
	k.forgetExpiry()
	k.Expired, k.ExpiryNumber = at, k.log(logItem{Accepted: at})
	k.b.put(k.row(expiredTag, nil), []byte(k.key))
}

func (k *keyHistory) forgetExpiry() {
	if k.Expired != 0 {
		k.b.remove(k.table.ID.logRow(k.ExpiryNumber))
		k.b.remove(k.row(expiredTag, nil))
		k.Expired, k.ExpiryNumber = 0, 0
	}
}

// save writes the summary, and updates the table's totals.
func (k *keyHistory) save() {
	if k.summary == k.stored {
		return
	}
	id := k.table.ID
	if k.Edits == 0 {
		k.removeMarkForCheck()
	}
	if k.Edits == 0 && k.Expired == 0 {
		k.Bytes = 0
		k.b.totals[id].HasGap = k.b.totals[id].HasGap || k.HasGap
		k.b.remove(id.row(summaryTag, k.key))
	} else {
		k.b.put(id.row(summaryTag, k.key), &k.summary)
	}
	switch {
	case k.Trash != nil && k.stored.Trash == nil:
		k.b.put(id.row(deletedTag, k.key), true)
	case k.Trash == nil && k.stored.Trash != nil:
		k.b.remove(id.row(deletedTag, k.key))
	}
	t := k.b.totals[id]
	if t.Edits == 0 {
		t.Oldest = 0
	}
	t.Bytes += k.Bytes - k.stored.Bytes
	t.Edits += k.Edits - k.stored.Edits
	t.Oldest = earliest(t.Oldest, k.Oldest)
	k.stored = k.summary
}

// earliest is min, but ignores zero.
func earliest(a, b clock.Timestamp) clock.Timestamp { return min(cmp.Or(a, b), cmp.Or(b, a)) }
