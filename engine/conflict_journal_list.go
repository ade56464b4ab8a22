package engine

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	journallog "github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/kv"
)

// Reading the journal.
//
// A conflict can be in memory, in the log, or in both. Entries are selected by their heads, and only those
// that are returned are read. What may have changed since, such as whether the conflict is open, is looked
// up each time.

// extent says how much of an entry is read.
type extent int

const (
	brief extent = iota
	withValues
	// withDetails adds Conflict.Details and Conflict.Edits.
	withDetails
)

// Conflicts lists the journal, newest first: the conflicts that this node has seen, with the
// verdicts that it knows. With OfTable it can fail with ErrNoTable or ErrNotReady, and with kv.OlderThan
// with ErrNoConflict.
func (e *Engine) Conflicts(ctx context.Context, opts ...kv.JournalOption) ([]kv.Conflict, error) {
	o := kv.GatherJournalOptions(opts...)
	if o.Table != "" {
		if _, err := e.Table(ctx, o.Table); err != nil {
			return nil, err
		}
	}
	return e.shared.listedFor(o, o.Internal.Filter)
}

// listed returns the journal entries that o selects, newest first, with their current state. It ignores
// o.Before.
func (sh *sharedState) listed(o kv.JournalOptions) []kv.Conflict {
	o.Before = ""
	out, _ := sh.listedFor(o, nil) // only Before can fail
	return out
}

// listedFor is listed for the entries that a filter accepts, if there is one.
func (sh *sharedState) listedFor(o kv.JournalOptions, filter caller.JournalFilter) (_ []kv.Conflict, err error) {
	start := newestHead()
	if sh.storeHeard(); o.Before != "" {
		if start, err = sh.findHead(o.Before, filter); err != nil {
			return nil, err
		}
	}
	out, room, limit := []kv.Conflict{}, int(sh.budget(journallog.MaxLoadedBytes, listingDivisor)), kv.MaxListedConflicts
	if o.Limit > 0 {
		limit = min(limit, o.Limit)
	}
	for h := range sh.heads(start, func(h journallog.Head) bool {
		return sh.isSelected(h, o) && (filter == nil || filter.Includes(h.Table, h.Key, h.ID))
	}) {
		entry, ok := sh.entryWithin(h.ID, o.Brief, &room)
		if ok && (entry.Open || !o.Open) {
			out = append(out, entry)
		}
		if len(out) == limit {
			break
		}
	}
	return out, nil
}

// entryWithin is listedEntry, and takes what it reads from the log out of room. The first entry that does not
// fit is brief, and so are all later ones.
func (sh *sharedState) entryWithin(id string, isBrief bool, room *int) (kv.Conflict, bool) {
	entry, isLoaded, ok := sh.listedEntry(id, isBrief || *room < 0)
	if isLoaded {
		if *room -= journallog.Size(&entry); *room < 0 {
			entry = entry.WithoutValues()
		}
	}
	return entry, ok
}

func (sh *sharedState) isSelected(h journallog.Head, o kv.JournalOptions) bool {
	if o.Table != "" && h.Table != o.Table || o.Key != "" && h.Key != o.Key || o.Overlaps && h.Rank == journallog.Plain {
		return false
	}
	if !o.Open {
		return true
	}
	t, err := sh.store.table(h.Table)
	if err != nil || t.partition(h.Key).isSpilled(h.Key) {
		return false
	}
	_, isSole := t.partition(h.Key).sole(h.Key)
	return !isSole && t.openSiblings(h.Key, h.ID) != nil
}

// openSiblings returns the siblings of a key if they are those of the given conflict, and otherwise nil.
func (t *table) openSiblings(key, id string) []replica.Version {
	if t.partition(key).isSpilled(key) {
		return nil
	}
	if versions := t.siblings(key); len(versions) > 1 && conflictID(t.name, t.epoch, key, siblingsHash(versions)) == id {
		return versions
	}
	return nil
}

// listedEntry returns an entry with its current state, and whether its values were read from the log.
func (sh *sharedState) listedEntry(id string, isBrief bool) (entry kv.Conflict, isLoaded, ok bool) {
	if !isBrief {
		entry, isLoaded, ok = sh.entry(id, withValues)
		sh.refreshEntry(&entry)
		return entry, isLoaded, ok
	}
	entry, _, ok = sh.entry(id, brief)
	sh.refreshEntry(&entry)
	return entry.WithoutValues(), false, ok
}

func newestHead() journallog.Head { return journallog.Head{Position: math.MaxInt64} }

// heads yields the wanted heads of all entries that are older than start, newest first.
func (sh *sharedState) heads(start journallog.Head, isWanted func(journallog.Head) bool) iter.Seq[journallog.Head] {
	return func(yield func(journallog.Head) bool) {
		epochs, seen := sh.store.tableEpochs(), map[string]bool{}
		offer := func(h journallog.Head) (more bool) {
			if isDropped := h.Rank > journallog.Plain && h.Epoch < epochs[h.Table]; isDropped || seen[h.ID] || !isWanted(h) {
				return true
			}
			seen[h.ID] = true // an entry may reach the log meanwhile
			return yield(h)
		}
		mergeHeads(sh.journal.unloggedBefore(start), sh.journal.log.Before(start), offer)
	}
}

// mergeHeads yields the heads of two lists, which must be newest first, in that order.
func mergeHeads(some []journallog.Head, others iter.Seq[journallog.Head], yield func(journallog.Head) bool) {
	for other := range others {
		for ; len(some) > 0 && other.IsOlder(some[0]); some = some[1:] {
			if !yield(some[0]) {
				return
			}
		}
		if !yield(other) {
			return
		}
	}
	for len(some) > 0 && yield(some[0]) {
		some = some[1:]
	}
}

// findHead returns the head of the one entry whose ID starts with prefix. filter may be nil.
func (sh *sharedState) findHead(prefix string, filter caller.JournalFilter) (journallog.Head, error) {
	var found []journallog.Head
	isWanted := func(h journallog.Head) bool {
		return strings.HasPrefix(h.ID, prefix) && (filter == nil || filter.Includes(h.Table, h.Key, h.ID))
	}
	switch h, ok := sh.journal.head(prefix); {
	case ok && isWanted(h):
		return h, nil
	case prefix != "":
		found = slices.Collect(sh.heads(newestHead(), isWanted))
	}
	switch len(found) {
	case 0:
		return journallog.Head{}, errNoConflict(prefix)
	case 1:
		return found[0], nil
	}
	return journallog.Head{}, fmt.Errorf("%w (%d begin with %.40q, give more of it)", kv.ErrNoConflict, len(found), prefix)
}

func errNoConflict(id string) error { return fmt.Errorf("%w (asked for %.40q)", kv.ErrNoConflict, id) }

// findConflict returns the one journal entry whose ID starts with id.
func (sh *sharedState) findConflict(id string) (kv.Conflict, error) {
	return sh.findEntry(id, withValues)
}

func (sh *sharedState) findEntry(id string, x extent) (kv.Conflict, error) {
	sh.storeHeard()
	h, err := sh.findHead(id, nil)
	if err != nil {
		return kv.Conflict{}, err
	}
	entry, _, ok := sh.entry(h.ID, x)
	if !ok {
		return entry, errNoConflict(id)
	}
	if x == withDetails {
		sh.addUnreadDetails(&entry)
	}
	return entry, nil
}

// entry combines what the memory and the log have of a conflict.
func (sh *sharedState) entry(id string, x extent) (_ kv.Conflict, isLoaded, ok bool) {
	if sh.isErased(id) {
		return kv.Conflict{}, false, false
	}
	recent, isRecent := sh.journal.get(id)
	if h, isLogged := sh.journal.log.Find(id); !isLogged || h.Rank == journallog.Plain && len(recent.Versions) > 0 && recent.Verdict != "" {
		return recent, false, isRecent
	}
	entry, ok := sh.journal.log.Load(id, x != brief)
	if !ok {
		return recent, false, isRecent
	}
	if x == withDetails && !hasReference(entry) && !hasReference(kv.Conflict{Versions: entry.Edits}) {
		sh.nameAuthors(&entry)
		rules, _ := sh.loader.loadedRules(entry.SHA256, entry.Config)
		describeOverlaps(&entry, rules)
	} else {
		entry.Details, entry.Edits = nil, nil
	}
	addRecent(&entry, recent)
	return entry, true, true
}

// addRecent updates an entry from the log with the one in memory, which may be zero. The overlaps stay even
// if another handler has given a verdict since, because a client may have built on the earlier one.
func addRecent(entry *kv.Conflict, recent kv.Conflict) {
	entry.Merger, entry.Restarted = orDefault(recent.Merger, entry.Merger), orDefault(recent.Restarted, entry.Restarted)
	if len(entry.Versions) == 0 {
		entry.Versions = recent.Versions
	}
	isOfAnother := recent.SHA256 != entry.SHA256 || recent.Config != entry.Config
	switch {
	case recent.Verdict == "", entry.Discarded:
	case entry.NumOverlaps == 0:
		addVerdict(entry, recent)
	case isOfAnother:
		entry.Calls, entry.NumCalls, entry.EarlierOverlaps = nil, 0, true
		addVerdict(entry, recent)
	}
	if entry.NumOverlaps == 0 {
		entry.Overlaps, entry.NumOverlaps, entry.EarlierOverlaps = recent.Overlaps, recent.NumOverlaps, recent.EarlierOverlaps
		entry.Discarded = recent.Discarded
	}
}

// refreshEntry updates a copy of a journal entry: who wrote its versions, whether the conflict is still
// open, and what readers see of it.
func (sh *sharedState) refreshEntry(entry *kv.Conflict) {
	t, versions := sh.refreshOpen(entry)
	if sh.nameAuthors(entry); entry.Type != "" {
		entry.Versions, entry.Base = showRedisVersions(entry.Versions, entry.Base)
		entry.Edits, _ = showRedisVersions(entry.Edits, nil)
	}
	if !entry.Open {
		entry.State = orDefault(sh.journal.ending(entry.ID), kv.Overwritten)
		return
	}
	entry.State = orDefault(entry.State, kv.Pending)
	sh.refreshState(t, entry, versions)
}

// refreshOpen sets entry.Open, and fills in the versions and origin of an open conflict.
func (sh *sharedState) refreshOpen(entry *kv.Conflict) (*table, []replica.Version) {
	t, err := sh.store.table(entry.Table)
	if err != nil {
		return nil, nil
	}
	versions := t.openSiblings(entry.Key, entry.ID)
	if entry.ThreeWay, entry.Open = t.isThreeWay(), versions != nil; !entry.Open {
		return t, nil
	}
	if len(entry.Versions) == 0 {
		entry.Versions = publicVersions(t.shown(versions))
	}
	entry.Type = t.conflictType(versions)
	base, isNew := originOf(versions).public()
	addOrigin(entry, base, isNew)
	return t, versions
}

// refreshState updates an open entry for the handler that is active now, without running it.
func (sh *sharedState) refreshState(t *table, entry *kv.Conflict, versions []replica.Version) {
	job, have := sh.job(t, entry.Key, versions)
	q, quarantined := sh.quarantined(job)
	v, isCached := sh.loader.cached(job)
	isLifted := entry.State == kv.Quarantined && !quarantined
	if isLifted && sh.endUserOf(job) != "" { // the trap may never have had a record; see keepTrapAsVerdict
		isLifted = isCached && v.state != kv.Quarantined
	}
	isOfAnother := isLifted || entry.SHA256 != "" && (entry.SHA256 != job.handler.SHA256 || entry.Config != job.handler.Config)
	switch {
	case !have:
		v = t.orMerged(policyView(job.versions, t.options.Unresolved), job.versions)
		keepRecordedVerdict(entry)
		entry.State, entry.Verdict, entry.Value = v.state, kv.VerdictPolicy, v.value
	case job.handler.Disabled:
		keepRecordedVerdict(entry)
		entry.State, entry.Reason, entry.Value = kv.Disabled, job.handler.WhyDisabled(), nil
		if entry.Verdict != kv.VerdictTrap {
			entry.Verdict = ""
		}
	case isCached && isOfAnother: // an earlier handler's verdict arrived last
		keepRecordedVerdict(entry)
		entry.State, entry.Verdict, entry.Reason, entry.Value = v.state, v.verdict, v.reason, v.value
	case quarantined && !isCached && (isOfAnother || entry.State != kv.Quarantined):
		keepRecordedVerdict(entry)
		entry.State, entry.Verdict, entry.Reason, entry.Value = kv.Quarantined, kv.VerdictTrap, q.Reason, nil
	case isOfAnother:
		keepRecordedVerdict(entry)
		entry.State, entry.Verdict, entry.Reason, entry.Value = kv.Pending, "", "", nil
	}
}

// keepRecordedVerdict saves the journal's verdict in entry.Recorded before it is replaced with the
// current state.
func keepRecordedVerdict(entry *kv.Conflict) {
	if entry.Recorded == nil && entry.Verdict != "" {
		o := entry.Outcome()
		entry.Recorded = &o
	}
}

// Conflict returns one conflict, by its ID or an unambiguous prefix. An open conflict is resolved
// on the spot, as it would be for a reader.
func (e *Engine) Conflict(ctx context.Context, id string) (kv.Conflict, error) {
	entry, err := e.shared.findEntry(id, brief)
	if err != nil {
		return kv.Conflict{}, err
	}
	var before kv.Conflict
	var seen kv.Entry
	if t, _ := e.shared.refreshOpen(&entry); entry.Open {
		before, _, _ = e.shared.listedEntry(entry.ID, false)
		seen = e.read(ctx, t, entry.Key) // which adds the verdict, the calls and the overlaps to the journal
	}
	e.shared.loadRulesOf(ctx, entry)
	if entry, err = e.shared.findEntry(entry.ID, withDetails); err != nil {
		return kv.Conflict{}, err
	}
	if hasTrapped := before.Verdict == kv.VerdictTrap; hasTrapped && len(entry.Calls) == 0 {
		e.shared.addTrappedCall(ctx, &entry)
	}
	if e.shared.refreshEntry(&entry); entry.Open && seen.State != "" {
		entry.Recorded = orDefault(before.Recorded, entry.Recorded)
		addSeen(&entry, seen)
	}
	e.shared.addDecisions(ctx, &entry)
	return entry, nil
}

// addSeen gives an open entry the result of a read of its key.
func addSeen(entry *kv.Conflict, seen kv.Entry) {
	if seen.State == kv.Unavailable {
		keepRecordedVerdict(entry)
	}
	entry.State, entry.Value, entry.Reason = seen.State, seen.Value, seen.Reason
	if seen.Deleted && entry.Verdict != kv.VerdictPolicy {
		entry.Verdict = string(kv.VerdictDelete)
	}
}
