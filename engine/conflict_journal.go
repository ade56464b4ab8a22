package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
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

// Conflicts lists the journal, newest first: the conflicts that this node has seen, with the verdicts that it knows of. With OfTable the table must be
// there: ErrNoTable, ErrNotReady.
func (e *Engine) Conflicts(ctx context.Context, opts ...JournalOption) ([]Conflict, error) {
	o := GatherJournalOptions(opts...)
	if o.Table != "" {
		if _, err := e.Table(ctx, o.Table); err != nil {
			return nil, err
		}
	}
	return e.core.listed(o), nil
}

// listed are the entries of the journal that options choose, newest first, with what is known of them now.
func (c *Core) listed(o JournalOptions) []Conflict {
	out := []Conflict{}
	for _, entry := range c.journal.list() {
		if o.Limit > 0 && len(out) == o.Limit {
			break
		}
		if o.Table != "" && entry.Table != o.Table || o.Key != "" && entry.Key != o.Key {
			continue
		}
		if c.refreshEntry(&entry); entry.Open || !o.Open {
			out = append(out, entry)
		}
	}
	return out
}

// refreshEntry fills in what is so now: whether the siblings are still there, and what readers see of them.
func (c *Core) refreshEntry(entry *Conflict) {
	t, versions := c.refreshOpen(entry)
	if !entry.Open {
		entry.State = orDefault(c.journal.ending(entry.ID), Overwritten)
		return
	}
	entry.State = orDefault(entry.State, Pending)
	c.refreshState(t, entry, versions)
}

// refreshOpen says whether the siblings of an entry are still there, and adds what is known of them.
func (c *Core) refreshOpen(entry *Conflict) (*table, []replica.Version) {
	t, err := c.store.table(entry.Table)
	if err != nil {
		return nil, nil
	}
	versions := t.siblings(entry.Key)
	entry.Open = len(versions) > 1 && conflictID(t.name, t.epoch, entry.Key, siblingsHash(versions)) == entry.ID
	if !entry.Open {
		return t, nil
	}
	if len(entry.Versions) == 0 {
		entry.Versions = publicVersions(versions)
	}
	base, isNew := c.store.originOf(versions).public()
	addOrigin(entry, base, isNew)
	return t, versions
}

// refreshState brings an open entry in line with the handler that is in force now, without running it.
func (c *Core) refreshState(t *table, entry *Conflict, versions []replica.Version) {
	job, have := c.job(t, entry.Key, versions)
	q, quarantined := c.store.quarantined(job)
	v, isCached := c.loader.cached(job)
	isOfAnother := entry.State == Quarantined && !quarantined || entry.SHA256 != "" && entry.SHA256 != job.handler.SHA256
	switch {
	case !have:
		v = policyView(job.versions, t.options.Unresolved)
		keepRecordedVerdict(entry)
		entry.State, entry.Verdict, entry.Value = v.state, kv.VerdictPolicy, v.value
	case job.handler.Disabled:
		keepRecordedVerdict(entry)
		entry.State, entry.Reason, entry.Value = Disabled, job.handler.WhyDisabled(), nil
		if entry.Verdict != kv.VerdictTrap {
			entry.Verdict = ""
		}
	case isCached && isOfAnother: // the verdict of an earlier handler has come later
		keepRecordedVerdict(entry)
		entry.State, entry.Verdict, entry.Reason, entry.Value = v.state, v.verdict, v.reason, v.value
	case quarantined && !isCached && (isOfAnother || entry.State != Quarantined):
		keepRecordedVerdict(entry)
		entry.State, entry.Verdict, entry.Reason, entry.Value = Quarantined, kv.VerdictTrap, q.Reason, nil
	case isOfAnother:
		keepRecordedVerdict(entry)
		entry.State, entry.Verdict, entry.Reason, entry.Value = Pending, "", "", nil
	}
}

// keepRecordedVerdict keeps the verdict that the journal has, before the entry says what is so now.
func keepRecordedVerdict(entry *Conflict) {
	if entry.Recorded == nil && entry.Verdict != "" {
		o := entry.Outcome()
		entry.Recorded = &o
	}
}

// Conflict shows one conflict, by ID or an unambiguous beginning of it. An open one is judged here and now, as a reader would see it.
func (e *Engine) Conflict(ctx context.Context, id string) (Conflict, error) {
	entry, err := e.core.findConflict(id)
	if err != nil {
		return Conflict{}, err
	}
	e.core.refreshEntry(&entry)
	if entry.Open {
		e.resolveNow(ctx, &entry)
	}
	return entry, nil
}

// findConflict finds an entry of the journal.
func (c *Core) findConflict(id string) (Conflict, error) {
	found := c.journal.list()
	found = slices.DeleteFunc(found, func(entry Conflict) bool { return id == "" || !strings.HasPrefix(entry.ID, id) })
	switch len(found) {
	case 0:
		return Conflict{}, fmt.Errorf("%w (asked for %.40q)", ErrNoConflict, id)
	case 1:
		return found[0], nil
	}
	return Conflict{}, fmt.Errorf("%w (%d begin with %.40q, give more of it)", ErrNoConflict, len(found), id)
}

// resolveNow adds what a reader sees of an open conflict to its entry.
func (e *Engine) resolveNow(ctx context.Context, entry *Conflict) {
	t, err := e.core.store.table(entry.Table)
	if err != nil {
		return
	}
	seen := e.read(ctx, t, entry.Key)
	if now, err := e.core.findConflict(entry.ID); err == nil && entry.Verdict == "" && now.State == seen.State {
		addVerdict(entry, now) // by whom, and at what cost
	}
	if seen.State == Unavailable {
		keepRecordedVerdict(entry)
	}
	entry.State, entry.Value, entry.Reason = seen.State, seen.Value, seen.Reason
	if seen.Deleted && entry.Verdict != kv.VerdictPolicy {
		entry.Verdict = string(VerdictDelete)
	}
}
