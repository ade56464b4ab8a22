package engine

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/abbreviation"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// Abbreviated version vectors.
//
// An actor stays in the clocks while any of its values remains, so every start of a node may add an
// entry to all causal contexts, and to the clock in every mutation frame. But the entries of finalized
// actors are in their retirement records, which all members have. A vector can refer to those instead.
//
//   - A record has the time of the actor's finalization and, later, of its retirement. Each new time
//     is after all earlier ones, so the actors that were finalized and not retired at a past time never
//     change.
//   - The cutoff is the newest time that this node already knew one round of retirement ago. The
//     other members have had that long to get the record.
//   - A vector carries the cutoff and a hash in place of the final entries that those actors have in
//     its partition (package abbreviation).
//   - The node that receives it derives the entries for that time from its own records. If the hash
//     matches, it has exactly the original vector.
//
// The hash differs if the two nodes have different records: they have forgotten each other, one has not
// heard of a record yet, or a record has been deleted since. A mutation frame's group is then skipped, and
// repair delivers it. A causal context is then partial. It always lists the actors of the versions that
// were read, so a write still replaces those, and never one that its client has not seen.
//
// Simpler rules are wrong. Without the entries of finalized actors, a write does not replace an older
// value that its node still has. With those of all actors that the writing node has finalized, or without
// the hash, it discards versions that its client has never seen.

// finalEntries publishes the retirement records for abbreviation. The zero value has none.
type finalEntries struct {
	published atomic.Pointer[finalRecords]
}

// finalRecords is an immutable snapshot of the retirement records.
type finalRecords struct {
	// version is different in each snapshot of a store.
	version uint64
	// newest is the latest time in any record, including deleted ones. Both are Unix milliseconds.
	newest, cutoff uint64
	records        []finalRecord // sorted by actor
}

type finalRecord struct {
	catalogue.Retirement

	finalized uint64 // the result of FinalizedAt
}

// isSame reports whether r is still the given record. Entries are replaced, never modified.
func (r finalRecord) isSame(s catalogue.Retirement) bool {
	return r.Actor == s.Actor && r.Time == s.Time && r.Retired == s.Retired && len(r.Entries) == len(s.Entries) &&
		(len(s.Entries) == 0 || &r.Entries[0] == &s.Entries[0])
}

// find returns the record of an actor.
func (f finalRecords) find(a clock.Actor) (_ catalogue.Retirement, found bool) {
	i, found := slices.BinarySearchFunc(f.records, a, func(r finalRecord, a clock.Actor) int { return r.Actor.Compare(a) })
	if !found {
		return catalogue.Retirement{}, false
	}
	return f.records[i].Retirement, true
}

func (f *finalEntries) load() finalRecords {
	if snapshot := f.published.Load(); snapshot != nil {
		return *snapshot
	}
	return finalRecords{}
}

// publishRecords replaces the snapshot if the records or the cutoff have changed. A node that is starting
// has not seen the records age, and goes by its wall clock.
func (rt *retirement) publishRecords(records []catalogue.Retirement) {
	f, round := &rt.shared.store.finals, rt.shared.cfg.CloseAfter/retirementRounds
	last := f.load()
	next := finalRecords{version: last.version + 1, newest: rt.shared.store.latestRetirement(), records: last.records}
	for _, s := range records {
		next.newest = max(next.newest, s.Time)
	}
	if !rt.boot.ready || rt.now.Sub(rt.started) < round {
		rt.process.aged = max(rt.process.aged, min(next.newest, unixMilliOf(rt.now.Add(-round))))
	}
	next.cutoff = min(rt.process.aged, next.newest)
	if !slices.EqualFunc(last.records, records, finalRecord.isSame) {
		next.records = make([]finalRecord, len(records))
		for i, s := range records {
			next.records[i] = finalRecord{Retirement: s, finalized: s.FinalizedAt()}
		}
	} else if next.cutoff == last.cutoff && next.newest == last.newest {
		return
	}
	f.published.Store(&next)
}

func unixMilliOf(t time.Time) uint64 { return uint64(max(0, t.UnixMilli())) }

// advanceCutoff is called at the start of each round.
func (rt *retirement) advanceCutoff() {
	last := rt.shared.store.finals.load()
	rt.process.aged, rt.process.aging = max(rt.process.aged, rt.process.aging), last.newest
	if min(rt.process.aged, last.newest) != last.cutoff {
		rt.publishRecords(rt.shared.store.retirements())
	}
}

// abbreviations caches a partition's sets of final entries: the one for this node's cutoff, and the last
// other one that a vector has needed.
type abbreviations struct {
	own, other memo[abbreviationKey, *abbreviation.Set]
}

type abbreviationKey struct{ version, time uint64 }

// abbreviationFor returns the set with which to abbreviate the vectors of a table's partition, or nil.
func (s *store) abbreviationFor(p *partition, isReplicated bool) *abbreviation.Set {
	f := s.finals.load()
	if f.cutoff == 0 || !s.isReady() { // a starting node may lack records from before the cutoff
		return nil
	}
	return s.setAt(f, f.cutoff, p, isReplicated)
}

// abbreviationWith returns the set that another node has used, or nil if this node's records give a
// different one.
func (s *store) abbreviationWith(id abbreviation.ID, p *partition, isReplicated bool) *abbreviation.Set {
	f := s.finals.load()
	for _, at := range [...]uint64{f.cutoff, id.Time} { // most records change nothing in most partitions
		if set := s.setAt(f, at, p, isReplicated); set != nil && set.ID.Hash == id.Hash {
			return set
		}
	}
	return nil
}

// setAt returns a partition's final entries at a time. For a local table it takes the partition's lock.
func (s *store) setAt(f finalRecords, at uint64, p *partition, isReplicated bool) *abbreviation.Set {
	cache := &p.abbreviations.other
	if at == f.cutoff {
		cache = &p.abbreviations.own
	}
	return cache.of(abbreviationKey{f.version, at}, func() *abbreviation.Set {
		if !isReplicated {
			return abbreviation.NewSet(at, s.localEntriesAt(f, at, p))
		}
		return abbreviation.NewSet(at, f.entriesAt(at, p.id))
	})
}

// entriesAt returns the final entries of the actors that were finalized, and not retired, by a time.
func (f finalRecords) entriesAt(at uint64, id catalogue.PartitionID) (entries []clock.Dot) {
	for _, r := range f.records {
		wasRetired := r.Retired && r.Time <= at
		if r.finalized > at || wasRetired {
			continue
		}
		if last := r.LastCounter(id); last > 0 {
			entries = append(entries, clock.Dot{Actor: r.Actor, Counter: last})
		}
	}
	return entries
}

// localEntriesAt is entriesAt for a local table. No record has its entries, and it keeps retired actors, so
// they come from its clock. An actor without a record has been retired long ago, unless the catalogue's
// clock still has it.
func (s *store) localEntriesAt(f finalRecords, at uint64, p *partition) (entries []clock.Dot) {
	own, unretired := p.clock(), s.catalogue.clock()
	for _, a := range own.Actors() {
		i, isRecorded := slices.BinarySearchFunc(f.records, a, func(r finalRecord, a clock.Actor) int { return r.Actor.Compare(a) })
		wasFinalized := isRecorded && f.records[i].finalized <= at
		wasRetiredLongAgo := !isRecorded && unretired.Entry(a).IsEmpty()
		if isFinal := wasFinalized || wasRetiredLongAgo; isFinal && own.Base(a) > 0 {
			entries = append(entries, clock.Dot{Actor: a, Counter: own.Base(a)})
		}
	}
	return entries
}

// abbreviationOfGroup returns the set for the clock in a mutation frame, or nil. The catalogue's is never
// abbreviated, since its mutations deliver the records.
func (s *store) abbreviationOfGroup(p *partition) *abbreviation.Set {
	if p == s.catalogue {
		return nil
	}
	return s.abbreviationFor(p, true)
}

// parseGroup decodes the delta of a group. ok is false after an error, and if its clock cannot be expanded.
func (s *store) parseGroup(buf *replica.Buffer, p *partition, b []byte) (_ replica.Delta, ok bool, _ error) {
	var set *abbreviation.Set
	id, rest := replica.CutAbbreviation(b)
	if len(rest) < len(b) {
		if set = s.abbreviationWith(id, p, true); set == nil {
			return replica.Delta{}, false, nil
		}
	}
	delta, err := replica.ParsePatchedTo(buf, rest, set, p)
	return delta, err == nil, err
}
