package engine

import (
	"slices"
	"sync"

	"github.com/kvnode/kvnode/engine/replica"
)

// maxJournal and maxJournalBytes bound the journal and the values that it keeps alive; the oldest entries go first.
const (
	maxJournal      = 4096
	maxJournalBytes = 64 << 20
)

// journal is the bounded record of the conflicts that this node has seen. Safe for concurrent use.
type journal struct {
	mu    sync.Mutex
	m     map[string]*journalEntry
	order []*journalEntry
	bytes int
	spare *journalEntry // the last one that was dropped, emptied for the next
}

// journalEntry is a conflict on record. After a split most are dropped unread, so versions get their
// public form when they are listed.
type journalEntry struct {
	Conflict

	siblings []replica.Version // without pasts; they stand for Versions where that is empty
	end      State             // how it has ended, where this node knows of it
}

func newJournal() *journal { return &journal{m: map[string]*journalEntry{}} }

// note records a conflict, or adds to the entry that it has: what is set in c replaces what was known. first says that it is new, or that its merger is
// known for the first time.
func (j *journal) note(c Conflict) (first bool) { return j.noteOf(nil, c) }

// noteOf is note for a conflict whose versions are these siblings.
func (j *journal) noteOf(siblings []replica.Version, c Conflict) (first bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	held, ok := j.m[c.ID]
	first = !ok || held.Merger == "" && c.Merger != ""
	if ok {
		j.bytes -= held.valueBytes()
		held.amend(c)
	} else {
		held = j.addLocked(c)
	}
	if len(held.Versions)+len(held.siblings) == 0 {
		for _, v := range siblings {
			v.Past = nil
			held.siblings = append(held.siblings, v)
		}
	}
	j.bytes += held.valueBytes()
	j.trimLocked()
	return first
}

// amend takes over what is set in c. The versions that were noted first stay.
func (e *journalEntry) amend(c Conflict) {
	if len(e.siblings) > 0 {
		c.Versions = nil
	}
	addVerdict(&e.Conflict, c)
	e.Merger = orDefault(c.Merger, e.Merger)
	e.Restarted = orDefault(c.Restarted, e.Restarted)
}

// resolvedBy returns which module's verdict on a conflict is on record, if any is.
func (j *journal) resolvedBy(id string) (sha256 string, isResolved bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if held, ok := j.m[id]; ok {
		return held.SHA256, held.Verdict != ""
	}
	return "", false
}

// end records how a conflict has ended, if it is known here.
func (j *journal) end(id string, how State) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if held, ok := j.m[id]; ok {
		held.end = how
	}
}

// ending is how a conflict has ended, empty when nobody has said.
func (j *journal) ending(id string) State {
	j.mu.Lock()
	defer j.mu.Unlock()
	if held, ok := j.m[id]; ok {
		return held.end
	}
	return ""
}

// trimLocked drops the oldest entries beyond the bounds, but never the newest.
func (j *journal) trimLocked() {
	for len(j.order) > 1 && (len(j.order) > maxJournal || j.bytes > maxJournalBytes) {
		old := j.order[0]
		j.order[0], j.order = nil, j.order[1:] // the others stay where they are
		j.bytes -= old.valueBytes()
		delete(j.m, old.ID)
		clear(old.siblings)
		*old = journalEntry{siblings: old.siblings[:0]}
		j.spare = old
	}
}

// addVerdict takes over the verdict that c has.
func addVerdict(entry *Conflict, c Conflict) {
	if len(entry.Versions) == 0 {
		entry.Versions = c.Versions
	}
	addOrigin(entry, c.Base, c.New)
	if c.State != "" {
		entry.State, entry.Verdict, entry.Value, entry.Reason, entry.Fuel, entry.Took = c.State, c.Verdict, c.Value, c.Reason, c.Fuel, c.Took
		entry.Plugin, entry.SHA256 = c.Plugin, c.SHA256
	}
}

// addOrigin takes over what the versions come from, if that is known.
func addOrigin(entry *Conflict, base *Version, isNew bool) {
	if base != nil || isNew {
		entry.Base, entry.New = base, isNew
	}
}

func (j *journal) addLocked(c Conflict) *journalEntry {
	e := j.spare
	if e == nil {
		e = new(journalEntry)
	}
	e.Conflict, j.spare = c, nil
	j.m[c.ID] = e
	j.order = append(j.order, e)
	return e
}

// list returns copies of all entries, newest first.
func (j *journal) list() []Conflict {
	j.mu.Lock()
	defer j.mu.Unlock()
	out := make([]Conflict, 0, len(j.order))
	for _, e := range slices.Backward(j.order) {
		if len(e.siblings) > 0 {
			e.Versions, e.siblings = publicVersions(e.siblings), nil
		}
		out = append(out, e.Conflict)
	}
	return out
}

// valueBytes counts the bytes of the values that an entry keeps alive.
func (e *journalEntry) valueBytes() int {
	n := len(e.Value)
	for _, v := range e.Versions {
		n += len(v.Value)
	}
	for _, v := range e.siblings {
		n += len(v.Value)
	}
	if e.Base != nil {
		n += len(e.Base.Value)
	}
	return n
}
