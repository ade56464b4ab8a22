package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
)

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
