package engine

import (
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/engine/internal/replica"
	journallog "github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/kv"
)

// maxJournal and maxJournalBytes bound the journal's recent entries and the values that they retain.
// The oldest entries are evicted first.
const (
	maxJournal      = 4096
	maxJournalBytes = 64 << 20
)

// journal is the bounded record of the conflicts that this node has seen. It has the recent ones in
// memory, where they are updated. Its log has copies that last longer, and all that is known about
// overlaps (conflict_journal_store.go). Safe for concurrent use.
type journal struct {
	log *journallog.Log
	// wake is signalled when heard has entries.
	wake chan struct{}

	mu    sync.Mutex // guards what follows; taken before the log's locks
	m     map[string]*journalEntry
	order []*journalEntry
	bytes int
	limit int           // of bytes
	spare *journalEntry // the last evicted entry, for reuse
	// lastPosition is that of the newest entry. hasUnsaved is set if some entry may be unsaved.
	lastPosition int64
	hasUnsaved   bool
	// arriving has the handler of each conflict whose overlaps are on their way to the log. heard has
	// those that other members have reported.
	arriving    map[string]uint64
	heard       []loggedEntry
	heardBytes  int
	numOverlaps map[string]uint64 // by table
}

// journalEntry is one recorded conflict. After a network split most entries are evicted unread, so
// versions are converted to their API form only when they are listed.
type journalEntry struct {
	kv.Conflict

	siblings []replica.Version // without ancestry; used while Versions is empty
	calls    *mergeCalls       // nil unless a plan has run here
	end      kv.State          // how it ended, if known
	bytes    int               // the result of valueBytes
	epoch    uint64            // of the table, or 0 if unknown
	position int64             // see journallog.Head
	// isUnsaved is set if the entry has changed since it was offered to the log.
	isUnsaved bool
}

func newJournal() *journal {
	return &journal{
		log: journallog.Open(journallog.Config{}), wake: make(chan struct{}, 1), limit: maxJournalBytes,
		m: map[string]*journalEntry{}, arriving: map[string]uint64{}, numOverlaps: map[string]uint64{},
	}
}

// note records a conflict, or updates its entry with the fields that are set in c. It returns true
// if the entry is new, or if c is the first to name its merger.
func (j *journal) note(c kv.Conflict) (first bool) { return j.noteOf(0, nil, c) }

// noteOf is note for a conflict in the given epoch of its table, whose versions are these siblings.
func (j *journal) noteOf(epoch uint64, siblings []replica.Version, c kv.Conflict) (first bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	held, ok := j.m[c.ID]
	first = !ok || held.Merger == "" && c.Merger != ""
	if ok {
		j.bytes -= held.bytes
		held.amend(c)
	} else {
		held = j.addLocked(c)
	}
	if len(held.Versions)+len(held.siblings) == 0 {
		for _, v := range siblings {
			held.siblings = append(held.siblings, v.WithAuthor(v.Author()))
		}
	}
	held.bytes, held.epoch = held.valueBytes(), orDefault(held.epoch, epoch)
	if j.bytes += held.bytes; first || c.State != "" || c.Restarted != "" {
		held.isUnsaved, j.hasUnsaved = true, true
	}
	j.trimLocked()
	return first
}

// noteCalls records the calls of a plan, if its conflict is in the journal. calls may be nil.
func (j *journal) noteCalls(id string, calls *mergeCalls) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if held, ok := j.m[id]; ok && calls != nil {
		j.bytes -= held.bytes
		held.calls, held.Calls, held.NumCalls = calls, nil, calls.count
		held.isUnsaved, j.hasUnsaved = true, true
		held.bytes = held.valueBytes()
		j.bytes += held.bytes
		j.trimLocked()
	}
}

// amend copies the fields that are set in c. The versions that were recorded first are kept.
func (e *journalEntry) amend(c kv.Conflict) {
	if len(e.siblings) > 0 {
		c.Versions = nil
	}
	isOfAnotherHandler := c.State != "" && e.SHA256 != "" && (c.SHA256 != e.SHA256 || c.Config != e.Config)
	if c.NumOverlaps > 0 {
		e.Overlaps, e.NumOverlaps, e.EarlierOverlaps, e.Discarded = c.Overlaps, c.NumOverlaps, false, c.Discarded
	} else if e.NumOverlaps > 0 && !e.Discarded && isOfAnotherHandler {
		e.EarlierOverlaps = true
	}
	addVerdict(&e.Conflict, c)
	e.Merger = orDefault(c.Merger, e.Merger)
	e.Type = orDefault(c.Type, e.Type)
	e.Restarted = orDefault(c.Restarted, e.Restarted)
}

// resolvedBy returns the hash of the module whose verdict is recorded for a conflict, if any, followed by
// its configuration.
func (j *journal) resolvedBy(id string) (handler string, isResolved bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if held, ok := j.m[id]; ok {
		return held.SHA256 + held.Config, held.Verdict != ""
	}
	return "", false
}

// end records how a conflict ended, if it is in the journal.
func (j *journal) end(id string, how kv.State) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if held, ok := j.m[id]; ok {
		held.end = how
	}
	j.log.End(id, how)
}

// ending returns how a conflict ended, or "" if that is unknown.
func (j *journal) ending(id string) kv.State {
	j.mu.Lock()
	defer j.mu.Unlock()
	if held, ok := j.m[id]; ok && held.end != "" {
		return held.end
	}
	h, _ := j.log.Find(id)
	return h.End
}

// trim bounds the values of the recent entries from now on, and returns the memory of the whole journal.
func (j *journal) trim(limit int) int64 {
	const entryBytes = 1 << 10 // without its values
	j.mu.Lock()
	defer j.mu.Unlock()
	j.limit = limit
	j.trimLocked()
	return int64(j.bytes+j.heardBytes+len(j.order)*entryBytes) + j.log.MemoryBytes()
}

// trimLocked evicts the oldest entries beyond the bounds, but never the newest.
func (j *journal) trimLocked() {
	for len(j.order) > 1 && (len(j.order) > maxJournal || j.bytes > j.limit) {
		old := j.order[0]
		j.order[0], j.order = nil, j.order[1:] // avoids moving the other entries
		j.bytes -= old.bytes
		delete(j.m, old.ID)
		clear(old.siblings)
		*old = journalEntry{siblings: old.siblings[:0]}
		j.spare = old
	}
}

// addVerdict copies the verdict of c into entry, and its versions and origin where they are
// missing.
func addVerdict(entry *kv.Conflict, c kv.Conflict) {
	if len(entry.Versions) == 0 {
		entry.Versions = c.Versions
	}
	if addOrigin(entry, c.Base, c.New); c.Calls != nil {
		entry.Calls, entry.NumCalls = c.Calls, c.NumCalls
	}
	if c.State != "" {
		entry.State, entry.Verdict, entry.Value, entry.Reason, entry.Fuel, entry.Took = c.State, c.Verdict, c.Value, c.Reason, c.Fuel, c.Took
		entry.Plugin, entry.SHA256, entry.Config = c.Plugin, c.SHA256, c.Config
	}
}

// addOrigin sets the origin of entry, if it is known.
func addOrigin(entry *kv.Conflict, base *kv.Version, isNew bool) {
	if base != nil || isNew {
		entry.Base, entry.New = base, isNew
	}
}

func (j *journal) addLocked(c kv.Conflict) *journalEntry {
	e := j.spare
	if e == nil {
		e = new(journalEntry)
	}
	e.Conflict, e.position, j.spare = c, j.nextPositionLocked(c.Time), nil
	j.m[c.ID] = e
	j.order = append(j.order, e)
	return e
}

// nextPositionLocked returns the position of a conflict that is noticed now.
func (j *journal) nextPositionLocked(now time.Time) int64 {
	j.lastPosition = max(j.lastPosition+1, now.UnixNano())
	return j.lastPosition
}

// get returns a copy of a recent entry.
func (j *journal) get(id string) (kv.Conflict, bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if held, ok := j.m[id]; ok {
		return held.public(), true
	}
	return kv.Conflict{}, false
}

// head returns the head of an entry, preferring the log's.
func (j *journal) head(id string) (journallog.Head, bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	h, ok := j.log.Find(id)
	if held := j.m[id]; !ok && held != nil {
		return held.listedHead(), true
	}
	return h, ok
}

// unloggedBefore returns the heads of the entries that are older than start and not in the log, newest
// first.
func (j *journal) unloggedBefore(start journallog.Head) (out []journallog.Head) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range slices.Backward(j.order) {
		if _, isLogged := j.log.Find(e.ID); !isLogged && e.head().IsOlder(start) {
			out = append(out, e.listedHead())
		}
	}
	return out
}

func (e *journalEntry) head() journallog.Head {
	return journallog.Head{ID: e.ID, Table: e.Table, Key: e.Key, Epoch: e.epoch, Position: e.position, End: e.end}
}

// listedHead is head for an entry that the log lacks, perhaps because it has evicted the overlaps.
func (e *journalEntry) listedHead() journallog.Head {
	h := e.head()
	if e.NumOverlaps > 0 && e.epoch != 0 {
		h.Rank = journallog.Heard
	}
	return h
}

// public returns the entry in its API form. The journal must be locked.
func (e *journalEntry) public() kv.Conflict {
	if len(e.siblings) > 0 {
		e.Versions, e.siblings = publicVersions(e.siblings), nil
	}
	if e.calls != nil && e.Calls == nil {
		e.Calls = e.calls.public(false)
	}
	return e.Conflict
}

// valueBytes returns the size of the values, the configuration and the places that an entry retains.
func (e *journalEntry) valueBytes() int {
	n := len(e.Value) + len(e.Config)
	for _, place := range e.Overlaps {
		n += len(place)
	}
	for _, v := range e.Versions {
		n += len(v.Value) + authorBytes(v)
	}
	for _, v := range e.Edits {
		n += len(v.Value) + authorBytes(v)
	}
	for _, v := range e.siblings {
		n += len(v.Value) + v.Author().Bytes()
	}
	if e.calls != nil {
		n += e.calls.bytes + e.calls.unlisted.Size()
	}
	if e.Base != nil {
		n += len(e.Base.Value)
	}
	return n
}
