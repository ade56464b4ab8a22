package engine

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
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
// overlaps. Safe for concurrent use.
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

// What the journal passes on to its log.
//
// The log may wait for the disk, so the step never adds to it. Whoever runs a handler adds its overlaps.
// One goroutine, keepJournal, adds those that other members report, and once a second the entries without
// overlaps. Of those it takes only a limited amount, so that the end of a network split does not flood the
// disk; the others are evicted from memory unwritten.

const (
	journalInterval = time.Second
	// maxSavedEntries and maxSavedBytes bound the entries without overlaps that are written per interval.
	maxSavedEntries = 1024
	maxSavedBytes   = 1 << 20
	// maxHeardBytes bounds the entries that wait in journal.heard, each of which takes entryBytes and its
	// values. Further ones are only in the journal of the member that reported them.
	maxHeardBytes = 64 << 20
	entryBytes    = 1 << 10
)

// loggedEntry is an entry on its way to the log.
type loggedEntry struct {
	head  journallog.Head
	entry kv.Conflict
}

// beginOverlaps prepares an entry with overlaps for the log, and reports whether they are news to this
// node. The caller must store it if so, and then call endOverlaps.
func (j *journal) beginOverlaps(head *journallog.Head, entry *kv.Conflict) (isNew bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	stored, isStored := j.log.Find(head.ID)
	held := j.m[head.ID]
	position, wasEvicted := j.log.Evicted(*head)
	switch {
	case isStored:
		head.Position = stored.Position
	case wasEvicted:
		head.Position = position
	case held != nil:
		head.Position = held.position
	default:
		head.Position = j.nextPositionLocked(entry.Time)
	}
	if held != nil {
		head.End, entry.Time, entry.Merger, entry.Restarted = held.end, held.Time, orDefault(held.Merger, entry.Merger), held.Restarted
		j.bytes -= held.bytes
		held.amend(kv.Conflict{Overlaps: entry.Overlaps, NumOverlaps: entry.NumOverlaps, Discarded: entry.Discarded}) // which may outlast the log's entry
		held.bytes = held.valueBytes()
		j.bytes += held.bytes
	}
	arriving, isArriving := j.arriving[head.ID]
	if wasEvicted || isArriving && arriving == head.Handler || stored.Rank > journallog.Plain && stored.Handler == head.Handler {
		return false
	}
	j.arriving[head.ID] = head.Handler
	return true
}

func (j *journal) endOverlaps(id string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if held := j.m[id]; held != nil && held.end != "" {
		j.log.End(id, held.end) // it may have ended meanwhile
	}
	delete(j.arriving, id)
}

// queueHeard leaves an entry to keepJournal.
func (j *journal) queueHeard(head journallog.Head, entry kv.Conflict) {
	size := entryBytes + (&journalEntry{Conflict: entry}).valueBytes()
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.heard) > 0 && j.heardBytes+size > maxHeardBytes {
		delete(j.arriving, head.ID)
		return
	}
	j.heard, j.heardBytes = append(j.heard, loggedEntry{head, entry}), j.heardBytes+size
	select {
	case j.wake <- struct{}{}:
	default:
	}
}

func (j *journal) takeHeard() []loggedEntry {
	j.mu.Lock()
	defer j.mu.Unlock()
	heard := j.heard
	j.heard, j.heardBytes = nil, 0
	return heard
}

// storeHeard adds the queued entries to the log.
func (sh *sharedState) storeHeard() {
	j := sh.journal
	for _, e := range j.takeHeard() {
		if len(e.entry.Versions) == 0 {
			// A key can stay unresolved for so long that only the log has its versions. They must not be replaced
			// by an entry without any.
			logged, _ := j.log.Load(e.head.ID, true)
			e.entry.Versions, e.entry.Base, e.entry.New, e.entry.Type = logged.Versions, logged.Base, logged.New, logged.Type
		}
		sh.storeOverlaps(e.head, e.entry)
	}
}

// takeUnsaved returns the oldest entries that have changed since they were last taken, until they reach
// one of the limits, and their size.
func (j *journal) takeUnsaved(maxEntries, maxBytes int) (out []loggedEntry, size int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.hasUnsaved {
		return nil, 0
	}
	for _, e := range j.order {
		if len(out) == maxEntries || size >= maxBytes {
			return out, size
		}
		if !e.isUnsaved {
			continue
		}
		e.isUnsaved = false
		stored, isStored := j.log.Find(e.ID)
		if stored.Rank > journallog.Plain || e.NumOverlaps > 0 || len(e.Versions)+len(e.siblings) == 0 || isStored && e.Verdict == "" {
			continue // it would add nothing
		}
		out, size = append(out, loggedEntry{e.head(), e.public()}), size+e.bytes
		if isStored {
			out[len(out)-1].head.Position = stored.Position
		}
	}
	j.hasUnsaved = false
	return out, size
}

// saveEntries writes entries without overlaps to the log, and returns their size.
func (sh *sharedState) saveEntries(maxEntries, maxBytes int) (size int) {
	unsaved, size := sh.journal.takeUnsaved(maxEntries, maxBytes)
	for _, e := range unsaved {
		if t, err := sh.store.tableAt(e.head.Table, e.head.Epoch); err == nil && sh.journal.log.Persists(t.isPersistent) {
			e.entry.ThreeWay = t.isThreeWay()
			sh.nameAuthors(&e.entry)
			sh.journal.log.Add(e.head, &e.entry, t.isPersistent)
		}
	}
	return size
}

// keepJournal feeds and maintains the journal's log until the engine closes.
func (e *Engine) keepJournal() {
	j := e.shared.journal
	var ticks <-chan time.Time
	if j.log.HasFiles() {
		ticker := time.NewTicker(journalInterval)
		defer ticker.Stop()
		ticks = ticker.C
	}
	for allowance := 0; ; {
		select {
		case <-j.wake:
			e.shared.storeHeard()
		case <-ticks:
			allowance = min(allowance, 0) + maxSavedBytes // a large entry is paid for by the following intervals
			allowance -= e.shared.saveEntries(maxSavedEntries, allowance)
			j.log.Maintain()
		case <-e.ctx.Done():
			return
		}
	}
}

// flushJournal writes all that is left, when the engine has stopped.
func (sh *sharedState) flushJournal() {
	if sh.storeHeard(); sh.journal.log.HasFiles() {
		sh.saveEntries(maxJournal, maxJournalBytes)
		sh.purge()
		sh.journal.log.Maintain()
	}
}

// tableEpochs returns the epoch of every table that the catalogue knows. A drop increments it.
func (s *store) tableEpochs() map[string]uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.tableEpochsLocked()
}

func (s *store) tableEpochsLocked() map[string]uint64 {
	epochs := make(map[string]uint64, len(s.facts.Tables))
	for name, fact := range s.facts.Tables {
		epochs[name] = fact.Epoch
	}
	return epochs
}

// knownEpochs is a result of tableEpochs, with the facts from which it was derived.
type knownEpochs struct {
	byTable map[string]uint64
	facts   *catalogue.Facts
}

// takeEpochs is tableEpochs for the step. It looks only at the tables whose records have changed since its last result,
// which it does not modify.
func (s *store) takeEpochs(last knownEpochs) (_ knownEpochs, hasChanged bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	names := s.relearned
	s.relearned = nil
	if last.facts != s.facts { // the incarnation is new, or a standalone node has set its catalogue aside
		next := knownEpochs{s.tableEpochsLocked(), s.facts}
		return next, !maps.Equal(next.byTable, last.byTable)
	}
	if !slices.ContainsFunc(names, func(name string) bool { return last.byTable[name] != s.facts.Tables[name].Epoch }) {
		return last, false
	}
	next := knownEpochs{maps.Clone(last.byTable), s.facts}
	for _, name := range names {
		next.byTable[name] = s.facts.Tables[name].Epoch
	}
	return next, true
}

// dropJournalEntries removes the entries of dropped tables from the log. The recent ones stay until they
// are evicted, and show that their conflicts have ended. It must follow Core.noteMoved.
func (c *conflictManager) dropJournalEntries() {
	for _, m := range c.moved {
		c.shared.journal.move(m)
		if store := c.shared.cfg.Reports; store != nil {
			store.Move(m.Table, m.From, m.To)
		}
	}
	next, hasChanged := c.shared.store.takeEpochs(c.journalEpochs)
	before, epochs := c.journalEpochs.byTable, next.byTable
	c.journalEpochs = next
	if !hasChanged {
		return
	}
	isDropped := func(table string) bool { return epochs[table] != before[table] && before[table] != 0 }
	maps.DeleteFunc(c.overlapEvents, func(table string, _ overlapEvents) bool { return isDropped(table) })
	c.shared.journal.drop(epochs, isDropped)
}

// move keeps the entries of a table that continues in another epoch.
func (j *journal) move(m Moved) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range j.order {
		if e.Table == m.Table && e.epoch == m.From {
			e.epoch = m.To
		}
	}
	j.log.Move(m.Table, m.From, m.To)
}

// drop removes the log's entries of earlier epochs, and the counts of the tables that have just been dropped.
func (j *journal) drop(epochs map[string]uint64, isDropped func(table string) bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	maps.DeleteFunc(j.numOverlaps, func(table string, _ uint64) bool { return isDropped(table) })
	j.log.SetEpochs(epochs)
}

func (j *journal) countOverlaps(table string, n int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.numOverlaps[table] += uint64(n)
}

// JournalStats describes a node's journal of conflicts.
type JournalStats struct {
	// Overlaps counts, by table, the overlaps in the conflicts of which this node was the merger, since the
	// first incarnation in this process.
	Overlaps map[string]uint64
	// DiskBytes is the space that the journal takes on disk.
	DiskBytes int64
	// Evicted counts the conflicts with overlaps that were evicted, for lack of room or for their age.
	Evicted uint64
}

// JournalStats never blocks for long, and works while the node is not ready.
func (e *Engine) JournalStats() JournalStats { return e.shared.journal.stats() }

func (j *journal) stats() JournalStats {
	j.mu.Lock()
	defer j.mu.Unlock()
	return JournalStats{Overlaps: maps.Clone(j.numOverlaps), DiskBytes: j.log.FileBytes(), Evicted: j.log.NumEvicted()}
}
