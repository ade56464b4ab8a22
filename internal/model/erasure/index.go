package erasure

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/zeebo/xxh3"
)

// Index finds the marks that apply to a key. The zero Index is empty. It is safe for concurrent use, and its lock
// is taken after all others.
type Index struct {
	count   atomic.Int64
	version atomic.Uint64
	scope   atomic.Uint32

	mu     sync.RWMutex // guards what follows
	tables map[string]*table
	scopes counts[Scope]
}

type table struct {
	marks map[Name]entry
	// byFast has the latest Erased.Learned for each Name.Fast. It spares most lookups the strong hash.
	byFast     map[uint64]fastEntry
	lengths    []int16 // of the prefixes that have had a mark, sorted
	owners     counts[Owner]
	latest     Time
	version    uint64 // of the newest entry
	news       News
	isUnpurged bool
}

type entry struct {
	Record

	learned Time
	version uint64 // of the index, once it had the mark
}

type fastEntry struct {
	numMarks int
	learned  Time
}

type counts[K comparable] map[K]int

func (c counts[K]) add(key K, n int) {
	c[key] += n
	if c[key] == 0 {
		delete(c, key)
	}
}

// Erased is the effect of all marks on one key. It is zero if there are none.
type Erased struct {
	// Latest is the time of the latest mark. Edits of older values are refused.
	Latest Time
	// Removing is the latest mark of the present scope. Older versions are removed.
	Removing Mark
	// Learned is no earlier than Latest. Until then, this node may have made copies of erased values.
	Learned Time
}

// With adds a mark. present is the cluster's scope.
func (e Erased) With(m Mark, present Scope) Erased {
	if m.Scope == present && present != 0 && m.Time > e.Removing.Time {
		e.Removing = m
	}
	e.Latest = max(e.Latest, m.Time)
	e.Learned = max(e.Learned, m.Time)
	return e
}

// Shown returns the creation time that a reader is told of a value. One that no mark removes counts as newer than
// all marks: after a restore, for example, its edits must be accepted.
func (e Erased) Shown(created Time) Time {
	if created < e.Removing.Time {
		return created
	}
	return max(created, e.Latest)
}

// News are the marks that a table has gained.
type News struct {
	Keys []Name
	// NeedsScan is set if one is of a prefix, or if there are too many to list.
	NeedsScan bool
}

const maxNews = 16384

// IsEmpty reports whether no table has a mark.
func (x *Index) IsEmpty() bool { return x.count.Load() == 0 }

// Bytes returns the approximate memory of the index.
func (x *Index) Bytes() int64 { return x.count.Load() * indexBytes }

// Version returns a number that grows with each new mark.
func (x *Index) Version() uint64 { return x.version.Load() }

// Scope returns the cluster's present scope.
func (x *Index) Scope() Scope { return Scope(x.scope.Load()) }

// SetScope changes the cluster's scope.
func (x *Index) SetScope(s Scope) { x.scope.Store(uint32(s)) }

// Removes reports whether any mark has the present scope.
func (x *Index) Removes() bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.Scope() != 0 && x.scopes[x.Scope()] > 0
}

// Reset removes all marks.
func (x *Index) Reset() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.tables, x.scopes = nil, nil
	x.count.Store(0)
	x.scope.Store(0)
}

// Set stores a mark, or removes it if its record is zero. learned is this node's time, or 0 for a mark from its disk.
func (x *Index) Set(tableName string, m Named, learned Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	t := x.openLocked(tableName)
	old, existed := t.marks[m.Name]
	if existed && old.Record == m.Record {
		return // the record has only got a new dot
	}
	if existed {
		delete(t.marks, m.Name)
		x.countLocked(t, m.Name, old, -1)
	}
	if m.Time != 0 {
		t.version = x.version.Load() + 1
		t.marks[m.Name] = entry{m.Record, max(learned, m.Time), t.version}
		x.countLocked(t, m.Name, t.marks[m.Name], 1)
		t.noteNew(m)
		x.version.Add(1)
	}
	if len(t.marks) == 0 {
		delete(x.tables, tableName)
	}
}

func (x *Index) openLocked(name string) *table {
	if x.tables == nil {
		x.tables, x.scopes = map[string]*table{}, counts[Scope]{}
	}
	if x.tables[name] == nil {
		x.tables[name] = &table{marks: map[Name]entry{}, byFast: map[uint64]fastEntry{}, owners: counts[Owner]{}}
	}
	return x.tables[name]
}

func (x *Index) countLocked(t *table, name Name, e entry, n int) {
	x.count.Add(int64(n))
	x.scopes.add(e.Scope, n)
	t.owners.add(e.Owner, n)
	fast := t.byFast[name.Fast]
	t.byFast[name.Fast] = fastEntry{fast.numMarks + n, max(fast.learned, e.learned)}
	if fast.numMarks+n == 0 {
		delete(t.byFast, name.Fast)
	}
}

func (t *table) noteNew(m Named) {
	t.latest = max(t.latest, m.Time)
	t.isUnpurged = true
	if at, isKnown := slices.BinarySearch(t.lengths, m.Name.length); m.Name.IsPrefix() && !isKnown {
		t.lengths = slices.Insert(t.lengths, at, m.Name.length)
	}
	if m.Name.IsPrefix() || len(t.news.Keys) == maxNews {
		t.news.NeedsScan = true
		return
	}
	t.news.Keys = append(t.news.Keys, m.Name)
}

// TakeNews returns the marks that a table has gained since the last call.
func (x *Index) TakeNews(tableName string) (news News) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if t := x.tables[tableName]; t != nil {
		news, t.news = t.news, News{}
	}
	return news
}

// Rescan makes all marks of a table news again, for keys that were out of their reach when they arrived.
func (x *Index) Rescan(tableName string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if t := x.tables[tableName]; t != nil {
		t.news.NeedsScan = true
		t.isUnpurged = true
		x.version.Add(1)
	}
}

// TakeUnpurged reports whether a table has gained a mark since the last call.
func (x *Index) TakeUnpurged(tableName string) (is bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if t := x.tables[tableName]; t != nil {
		is, t.isUnpurged = t.isUnpurged, false
	}
	return is
}

// read calls do with a table's marks, if it has any.
func (x *Index) read(tableName string, do func(*table)) {
	if x.IsEmpty() {
		return
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	if t := x.tables[tableName]; t != nil {
		do(t)
	}
}

// Lookup returns the effect of the marks of a key and of its prefixes.
func (x *Index) Lookup(tableName, key string) (e Erased) {
	x.read(tableName, func(t *table) {
		e = t.addMark(e, key, wholeKey, x.Scope())
		for _, n := range t.lengths {
			if int(n) > len(key) {
				break
			}
			e = t.addMark(e, key[:n], n, x.Scope())
		}
	})
	return e
}

func (t *table) addMark(e Erased, text string, length int16, present Scope) Erased {
	fast := xxh3.HashString(text)
	if t.byFast[fast].numMarks == 0 {
		return e
	}
	found := t.marks[Name{fast, strongHash(text), length}]
	e.Learned = max(e.Learned, found.learned)
	return e.With(Mark{found.Time, found.Scope}, present)
}

// LearnedByFastHash is Erased.Learned for a cache that knows only a key's XXH3 hash. It leaves out the prefixes.
func (x *Index) LearnedByFastHash(tableName string, fast uint64) (learned Time) {
	x.read(tableName, func(t *table) { learned = t.byFast[fast].learned })
	return learned
}

// Latest returns the time of a table's latest mark, or 0 if it has none.
func (x *Index) Latest(tableName string) (latest Time) {
	x.read(tableName, func(t *table) { latest = t.latest })
	return latest
}

// Summary describes the marks of one table.
type Summary struct {
	Table  string
	Bytes  int64
	Latest Time
}

// Summaries describes the tables that have marks, beginning with the one that has the latest.
func (x *Index) Summaries() (all []Summary) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for name, t := range x.tables {
		all = append(all, Summary{Table: name, Bytes: int64(len(t.marks)) * RecordBytes, Latest: t.latest})
	}
	slices.SortFunc(all, func(a, b Summary) int { return cmp.Or(cmp.Compare(b.Latest, a.Latest), cmp.Compare(a.Table, b.Table)) })
	return all
}

// BytesOf returns the memory of the marks that count towards the quota of a prefix.
func (x *Index) BytesOf(tableName, prefix string) (bytes int64) {
	x.read(tableName, func(t *table) { bytes = int64(t.owners[OwnerOf(prefix)]) * RecordBytes })
	return bytes
}

// Where returns the marks of a table that match, in a fixed order.
func (x *Index) Where(tableName string, matches func(Record) bool) (found []Named) {
	x.read(tableName, func(t *table) {
		for name, e := range t.marks {
			if matches(e.Record) {
				found = append(found, Named{e.Record, name})
			}
		}
	})
	slices.SortFunc(found, func(a, b Named) int {
		return cmp.Or(cmp.Compare(a.Name.Strong, b.Name.Strong), cmp.Compare(a.Name.length, b.Name.length))
	})
	return found
}

// Since returns the marks that a table has gained since the index had a version, in any order.
func (x *Index) Since(tableName string, version uint64) (found []Named) {
	x.read(tableName, func(t *table) {
		if t.version <= version {
			return
		}
		for name, e := range t.marks {
			if e.version > version {
				found = append(found, Named{e.Record, name})
			}
		}
	})
	return found
}
