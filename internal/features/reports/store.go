package reports

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/kv"
)

const (
	// MaxAge is how long a row is kept.
	MaxAge = 90 * 24 * time.Hour
	// maxPersonBytes bounds the rows of one person, and maxBytes those of all, which leastBytes does under any memory limit.
	maxPersonBytes, maxBytes, leastBytes = 4 << 20, 64 << 20, 1 << 20
)

// Config configures a Store. The zero Config is that of a store in memory.
type Config struct {
	// Path is the file. Default: none.
	Path string
	// Memory is the node's memory limit. Default: none.
	Memory *memlimit.Limit
	// OnError is told when the file cannot be read, or can no longer be written. It may be nil.
	OnError func(error)
}

// Store has the rows of all people. It is safe for concurrent use. Only Open, Flush and Sync wait for the disk.
type Store struct {
	memory *memlimit.Limit
	file   file
	// last is the number of the last change. It changes only with mu held.
	last, bytes atomic.Int64

	mu     sync.RWMutex // guards what follows; taken after file.mu
	people map[string]*person
	// log has the changes in order, including some that later ones have replaced.
	log     []change
	numRows int
	// numErasures counts the removals that must also leave the file.
	numErasures int
	// scrubbedUntil is the argument of the last Sweep that has counted as one.
	scrubbedUntil time.Time
}

type person struct {
	rows  map[string]numberedRow
	bytes int64
	// version is the number of the last change.
	version int64
}

type numberedRow struct {
	Row
	number int64
}

type change struct {
	number     int64
	person, id string
}

// Open returns a store with the rows of its file.
func Open(cfg Config) *Store {
	s := &Store{memory: cfg.Memory, people: map[string]*person{}}
	s.file.path, s.file.onError = cfg.Path, cfg.OnError
	s.file.load(s)
	return s
}

// Version returns a number that grows whenever a row is added or changed.
func (s *Store) Version() int64 { return s.last.Load() }

// VersionOf is Version for the rows of one person.
func (s *Store) VersionOf(p kv.Person) int64 {
	if s.Bytes() == 0 {
		return 0
	}
	name := hashOfPerson(p)
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.people[name] == nil {
		return 0
	}
	return s.people[name].version
}

// Bytes returns about the memory of the rows.
func (s *Store) Bytes() int64 { return s.bytes.Load() }

// Add merges rows into the store, which keeps them.
func (s *Store) Add(rows ...Row) {
	s.mu.Lock()
	defer s.mu.Unlock()
	erasuresBefore := s.numErasures
	for _, r := range rows {
		s.addLocked(r)
	}
	if s.numErasures != erasuresBefore {
		s.applyErasuresLocked()
	}
	s.shrinkLocked()
}

func (s *Store) addLocked(r Row) {
	if r.ID != erasureID && r.Found <= s.erasedAtLocked(r.Person) {
		return
	}
	if r.Report.isLossToRemoval() && !r.Report.IsSeparate {
		r = s.separateLossesLocked(r)
	}
	s.separateUnreadLocked(&r)
	kept, exists := s.findLocked(r.Person, r.ID)
	if !exists {
		kept.Row = r
	}
	r = join(kept.Row, r)
	r.Report = r.Report.withoutErased(s.isErasedLocked)
	if exists && r == kept.Row {
		return
	}
	s.putLocked(r)
	if r.ID == erasureID {
		s.numErasures++
	}
	if p := s.people[r.Person]; p.bytes > maxPersonBytes {
		s.trimLocked(p, maxPersonBytes/8*7)
	}
}

func (s *Store) findLocked(person, id string) (r numberedRow, exists bool) {
	if p := s.people[person]; p != nil {
		r, exists = p.rows[id]
	}
	return r, exists
}

func (s *Store) putLocked(r Row) {
	s.removeLocked(r.Person, r.ID)
	p := s.people[r.Person]
	if p == nil {
		p = &person{rows: map[string]numberedRow{}}
		s.people[r.Person] = p
	}
	number := s.last.Add(1)
	p.rows[r.ID] = numberedRow{r, number}
	p.version = number
	p.bytes += r.size()
	s.bytes.Add(r.size())
	s.numRows++
	s.log = append(s.log, change{number, r.Person, r.ID})
}

func (s *Store) removeLocked(person, id string) {
	r, exists := s.findLocked(person, id)
	if !exists {
		return
	}
	p := s.people[person]
	delete(p.rows, id)
	p.bytes -= r.size()
	s.bytes.Add(-r.size())
	s.numRows--
	if len(p.rows) == 0 {
		delete(s.people, person)
	}
}

// trimLocked removes a person's oldest rows until the rest have at most size bytes.
func (s *Store) trimLocked(p *person, size int64) {
	if p.bytes <= size {
		return
	}
	// The newest dismissed rows may keep half of the room. Without its row, a report could be shown again.
	var removable []numberedRow
	numToSpare := size / 2 / rowBytes
	for _, r := range slices.Backward(slices.SortedFunc(maps.Values(p.rows), byAge)) {
		switch {
		case r.ID == erasureID:
		case r.Report == nil && numToSpare > 0:
			numToSpare--
		default:
			removable = append(removable, r)
		}
	}
	for _, r := range slices.Backward(removable) {
		if p.bytes > size {
			s.removeLocked(r.Person, r.ID)
		}
	}
}

func byAge(a, b numberedRow) int {
	return cmp.Or(cmp.Compare(a.Found, b.Found), cmp.Compare(a.Order, b.Order), cmp.Compare(a.ID, b.ID))
}

// shrinkLocked applies the bound on all rows, and drops the changes that the log no longer needs.
func (s *Store) shrinkLocked() {
	if limit := s.memory.ScaleDownTo(maxBytes, leastBytes); s.Bytes() > limit {
		people := slices.Sorted(maps.Keys(s.people)) // all members then drop the same rows
		for share := int64(maxPersonBytes); share > 0; share /= 2 {
			for _, name := range people {
				if p := s.people[name]; p != nil && s.Bytes() > limit/8*7 {
					s.trimLocked(p, share/2)
				}
			}
		}
	}
	if len(s.log) > 2*s.numRows {
		s.log = slices.Clone(slices.DeleteFunc(s.log, func(c change) bool {
			r, _ := s.findLocked(c.person, c.id)
			return r.number != c.number
		}))
	}
}

// Of returns a person's rows that have a report, oldest first.
func (s *Store) Of(p kv.Person) (rows []Row) {
	if s.Bytes() == 0 {
		return nil
	}
	name := hashOfPerson(p)
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.people[name] == nil {
		return nil
	}
	var shown []numberedRow
	for _, r := range s.people[name].rows {
		// A move that has won or lost no longer matters once a removal has won against that edit, or a later one.
		if r.Report != nil && r.Order > s.people[name].rows[idOfRemoval(r.ID)].Order {
			shown = append(shown, r)
		}
	}
	slices.SortFunc(shown, byAge)
	for _, r := range shown {
		rows = append(rows, r.Row)
	}
	return rows
}

// Dismiss hides a report, also if it has yet to arrive here.
func (s *Store) Dismiss(p kv.Person, id string, order int64, now time.Time) {
	seen := Row{Person: hashOfPerson(p), ID: id, Found: now.UnixMilli(), Order: order, Seen: order}
	s.mu.Lock()
	defer s.mu.Unlock()
	if kept, _ := s.findLocked(seen.Person, id); kept.Order == order && kept.Report != nil {
		seen.SeenDigest, seen.SeenLoss = kept.Report.Digest, kept.Report.loss()
	}
	s.addLocked(seen)
	s.shrinkLocked()
}

// IsID reports whether a text has the form of a report's ID.
func IsID(id string) bool { return len(id) == len(hashOf()) }

// Erase removes a user's rows, and the user's name from those of others. Each member does so when it learns of that.
func (s *Store) Erase(user string, now time.Time) {
	s.Add(Row{Person: hashOfPerson(kv.Person{User: user}), ID: erasureID, Found: now.UnixMilli(), Order: now.UnixMilli()})
}

func (s *Store) erasedAtLocked(person string) int64 {
	erasure, _ := s.findLocked(person, erasureID)
	return erasure.Order
}

func (s *Store) isErasedLocked(side *Side) bool {
	return side.User != "" && side.Time <= s.erasedAtLocked(hashOfPerson(kv.Person{User: side.User}))
}

// applyErasuresLocked takes one pass, however many users have been erased.
func (s *Store) applyErasuresLocked() {
	for _, r := range s.afterLocked(0, math.MaxInt64) {
		switch report := r.Report.withoutErased(s.isErasedLocked); {
		case r.ID != erasureID && r.Found <= s.erasedAtLocked(r.Person):
			s.removeLocked(r.Person, r.ID)
		case report != r.Report:
			r.Report = report
			s.putLocked(r.Row)
		}
	}
}

// Sweep removes the rows from before a time, and those with a report that isGone chooses. That is called without a lock.
func (s *Store) Sweep(earliest time.Time, isGone func(*Row) bool) {
	gone := slices.DeleteFunc(s.after(0, math.MaxInt64), func(r numberedRow) bool {
		hasExpired := r.Found < earliest.UnixMilli()
		return !hasExpired && (r.Report == nil || !isGone(&r.Row))
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range gone {
		if kept, _ := s.findLocked(r.Person, r.ID); kept.number == r.number {
			s.removeLocked(r.Person, r.ID)
		}
	}
	// The values of old and of dismissed reports leave the file once a day, and those of other removed ones at once.
	isRecent := func(r numberedRow) bool { return r.Found >= earliest.UnixMilli() }
	if slices.ContainsFunc(gone, isRecent) || earliest.Sub(s.scrubbedUntil) > 24*time.Hour {
		s.numErasures++
		s.scrubbedUntil = earliest
	}
	s.shrinkLocked()
}

// Scrub makes the next Flush rewrite the file, which may have earlier versions of erased rows.
func (s *Store) Scrub() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.numErasures++
}

// Move keeps the rows of a table that continues in another epoch.
func (s *Store) Move(table string, from, to uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.afterLocked(0, math.MaxInt64) {
		if r.Report != nil && r.Report.Table == table && r.Report.Epoch == from {
			r.Report = new(*r.Report)
			r.Report.Epoch = to
			s.putLocked(r.Row)
		}
	}
}

// after returns the rows that have changed after a number, in order, until they have size bytes.
func (s *Store) after(number, size int64) []numberedRow {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.afterLocked(number, size)
}

func (s *Store) afterLocked(number, size int64) (rows []numberedRow) {
	first, _ := slices.BinarySearchFunc(s.log, number+1, func(c change, n int64) int { return cmp.Compare(c.number, n) })
	for _, c := range s.log[first:] {
		if r, _ := s.findLocked(c.person, c.id); r.number == c.number {
			rows = append(rows, r)
			size -= r.size()
		}
		if size < 0 {
			break
		}
	}
	return rows
}

func (s *Store) erasures() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.numErasures
}
