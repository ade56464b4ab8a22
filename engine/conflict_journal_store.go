package engine

import (
	"maps"
	"time"

	journallog "github.com/kvnode/kvnode/internal/features/journal"

	"github.com/kvnode/kvnode/kv"
)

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
	epochs := make(map[string]uint64, len(s.facts.Tables))
	for name, fact := range s.facts.Tables {
		epochs[name] = fact.Epoch
	}
	return epochs
}

// dropJournalEntries removes the entries of dropped tables from the log. The recent ones stay until they
// are evicted, and show that their conflicts have ended. It must follow Core.noteMoved.
func (c *conflictManager) dropJournalEntries() {
	for _, m := range c.moved {
		c.shared.journal.move(m)
	}
	epochs := c.shared.store.tableEpochs()
	if maps.Equal(epochs, c.journalEpochs) {
		return
	}
	isDropped := func(table string) bool { return epochs[table] != c.journalEpochs[table] && c.journalEpochs[table] != 0 }
	maps.DeleteFunc(c.overlapEvents, func(table string, _ overlapEvents) bool { return isDropped(table) })
	c.shared.journal.drop(epochs, isDropped)
	c.journalEpochs = epochs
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
