package holders

import (
	"maps"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/ordered"
	"github.com/kvnode/kvnode/kv"
)

// MaxRecords limits the records that are listed for one user within one prefix, as holder and again as former holder.
// Her device copies only those. She has her rights on further ones too.
const MaxRecords = 1000

// About the memory of a record and of one of its holders, apart from their names.
const recordBytes, holderBytes = 320, 96

// Table has the holders of the records in one table. It is safe for concurrent use.
type Table struct {
	name     string
	registry *Registry
	bytes    atomic.Int64

	mu sync.RWMutex // guards the fields below
	// epoch is that of the table which has been read completely, if isRead is set.
	epoch   uint64
	isRead  bool
	records map[string]record
	// lists has the end of each holder's rights, under the keys of listKey.
	lists ordered.Map[string, int64]
	// reading counts the times that the watch has started from the first key.
	reading uint64
}

type record struct {
	ends ends
	// reading is the one that has last yielded the record.
	reading uint64
}

func newTable(name string, r *Registry) *Table {
	return &Table{name: name, registry: r, records: map[string]record{}, lists: ordered.NewMap[string, int64](ordered.DefaultDegree)}
}

// Name returns the name of the table.
func (t *Table) Name() string { return t.name }

// Ready returns an error that wraps kv.ErrNotReady until the node's present table has been read. A user would otherwise
// seem to hold nothing after a restart or a restore, and her device would drop its records.
func (t *Table) Ready() error {
	run := t.registry.running.Load()
	if run == nil {
		return notReadyError(t.name)
	}
	epoch, isKnown := run.node.Epoch(t.name)
	t.mu.RLock()
	defer t.mu.RUnlock()
	if !isKnown || !t.isRead || t.epoch != epoch {
		return notReadyError(t.name)
	}
	return nil
}

// IsMissing reports whether the node has found no such table.
func (t *Table) IsMissing() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.isRead && t.epoch == 0
}

// RoleOf returns what a user is to a record now.
func (t *Table) RoleOf(user, key string) Role {
	now := t.registry.now()
	t.mu.RLock()
	defer t.mu.RUnlock()
	if end := t.records[key].ends[user]; end > now {
		return roleOf(end)
	}
	return None
}

func roleOf(end int64) Role {
	if end == never {
		return Holder
	}
	return Former
}

// List returns the first MaxRecords records of a held prefix in which a user has a role, in order. Its cost depends
// only on their number.
func (t *Table) List(user string, role Role, prefix string) (keys []string, isTruncated bool) {
	now, from := t.registry.now(), listOf(user, role, prefix)
	t.mu.RLock()
	defer t.mu.RUnlock()
	ordered.WalkMap(t.lists, ordered.Range[string]{From: from}, func(listed string, end int64) bool {
		segment, isInList := strings.CutPrefix(listed, from)
		if !isInList || end <= now {
			return isInList
		}
		if isTruncated = len(keys) == MaxRecords; !isTruncated {
			keys = append(keys, prefix+segment)
		}
		return !isTruncated
	})
	return keys, isTruncated
}

// listOf returns the start of the keys of one list. The separator is not UTF-8, so no name or held prefix contains it.
func listOf(user string, role Role, prefix string) string {
	return user + "\xff" + string(role) + "\xff" + prefix + "\xff"
}

func listKey(user string, end int64, key string) string {
	segmentStart := strings.LastIndexByte(key[:len(key)-1], '/') + 1
	return listOf(user, roleOf(end), key[:segmentStart]) + key[segmentStart:]
}

// beginReading precedes all keys of the table.
func (t *Table) beginReading() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reading++
}

func (t *Table) applyEntry(c *kv.Change) {
	key := c.Entry.Key
	if !t.registry.IsRecord(t.name, key) {
		return
	}
	var next ends
	if !c.Deleted || len(c.Entry.Siblings) > 1 {
		next = endsOfEntry(&c.Entry)
	}
	changed := map[string]bool{}
	t.mu.Lock()
	if known, isKnown := t.records[key]; isKnown && c.Entry.State == kv.Unavailable {
		next = known.ends // the handler cannot run for the moment, which says nothing about the record
	}
	t.setLocked(strings.Clone(key), next, changed)
	t.mu.Unlock()
	t.registry.notify(changed)
}

// finishReading removes the records that the watch has not yielded since its last start.
func (t *Table) finishReading(epoch uint64) {
	changed := map[string]bool{}
	t.mu.Lock()
	for key, r := range t.records {
		if r.reading != t.reading {
			t.setLocked(key, nil, changed)
		}
	}
	t.epoch = epoch
	t.isRead = true
	t.mu.Unlock()
	t.registry.notify(changed)
}

// dropEnded frees the memory of the former holders whose time has passed.
func (t *Table) dropEnded() {
	now, changed := t.registry.now(), map[string]bool{}
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, r := range t.records {
		if r.reading == t.reading && r.ends.hasEnded(now) {
			t.setLocked(key, r.ends, changed)
		}
	}
}

func (e ends) hasEnded(now int64) bool {
	for _, end := range e {
		if end <= now {
			return true
		}
	}
	return false
}

// setLocked replaces the holders of a record, and adds the users whose rights that changes.
func (t *Table) setLocked(key string, next ends, changed map[string]bool) {
	now, old := t.registry.now(), t.records[key].ends
	next = maps.Clone(next)
	maps.DeleteFunc(next, func(_ string, end int64) bool { return end <= now })
	for user, end := range old {
		if next[user] != end {
			t.lists.Delete(listKey(user, end, key))
			changed[user] = true
		}
	}
	for user, end := range next {
		if old[user] != end {
			t.lists.Set(listKey(user, end, key), end)
			changed[user] = true
		}
	}
	t.bytes.Add(next.bytes(key) - old.bytes(key))
	if len(next) == 0 {
		delete(t.records, key)
		return
	}
	t.records[key] = record{ends: next, reading: t.reading}
}

func (e ends) bytes(key string) (total int64) {
	if len(e) == 0 {
		return 0
	}
	for user := range e {
		total += int64(holderBytes + 2*len(user) + len(key))
	}
	return total + int64(recordBytes+len(key))
}
