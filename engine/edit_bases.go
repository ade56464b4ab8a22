package engine

import (
	"context"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/internal/base/lru"
	"github.com/kvnode/kvnode/kv"
)

// mergedValues keeps the results of merges that clients have read, which are the bases of their next
// writes. No version has such a value, so it is found by its hash. A large one is kept as a patch against one
// of its siblings, which the replica remembers for about as long. The zero value is ready, and safe for concurrent use.
type mergedValues struct {
	mu   sync.Mutex // guards byID
	byID lru.Cache[merge.ID, *mergedValue]
}

// mergedValue is immutable.
type mergedValue struct {
	id    merge.ID
	value []byte
	// source is the zero Dot unless value is a patch.
	source clock.Dot
	// table, key and firstRead let an erasure find the value.
	table, key string
	firstRead  clock.Timestamp
}

func (v *mergedValue) size() int64 { return 208 + int64(len(v.key)+len(v.value)) }

// mergedID identifies a value of one key.
func mergedID(t *table, key string, value []byte) merge.ID {
	return mergedIDWith(tokenBinding(t, key), value)
}

func mergedIDWith(binding uint64, value []byte) merge.ID {
	return xxh3.Hash128Seed(value, binding).Bytes()
}

// keepMerged notes that the merged value of some siblings has been read. It is not copied.
func (sh *sharedState) keepMerged(t *table, key string, id merge.ID, value []byte, siblings []replica.Version) {
	m := &sh.store.mergedValues
	if m.refresh(id, siblings) {
		return
	}
	v := &mergedValue{id: id, value: value, table: t.name, key: strings.Clone(key), firstRead: sh.stamp()}
	if at := slices.IndexFunc(siblings, func(s replica.Version) bool { return !s.Deleted }); at >= 0 && len(value) >= patch.MinBytes {
		if p := patch.Make(siblings[at].Value, value, patch.XXH3); p != nil {
			v.value, v.source = p, siblings[at].Dot
		}
	}
	m.add(v, sh.mergedBytes(v.value))
}

// refresh notes another read of a value, and reports whether it is kept. A patch counts only if its source is among
// the siblings, since others may have had the same result long ago.
func (m *mergedValues) refresh(id merge.ID, siblings []replica.Version) (isKept bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	v, ok := m.byID.Get(id)
	return ok && (v.source.IsZero() || slices.ContainsFunc(siblings, func(s replica.Version) bool { return s.Dot == v.source }))
}

func (m *mergedValues) add(v *mergedValue, maxBytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.byID.Put(v.id, v, v.size())
	m.byID.Trim(maxBytes)
}

// get returns a merged value of a key of p, which must not be locked.
func (m *mergedValues) get(p *partition, id merge.ID) (value []byte, ok bool) {
	v := m.find(id)
	switch {
	case v == nil:
		return nil, false
	case v.source.IsZero():
		return v.value, true
	}
	value, err := patch.Apply(p.ValueOf(v.key, v.source), v.value, math.MaxInt)
	return value, err == nil
}

func (m *mergedValues) find(id merge.ID) *mergedValue {
	m.mu.Lock()
	defer m.mu.Unlock()
	v, _ := m.byID.Peek(id)
	return v
}

func (m *mergedValues) size() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.byID.Bytes()
}

// fill gives an edit of a merged value its base, and reports whether it has one or needs none.
func (m *mergedValues) fill(p *partition, e *merge.Edit) bool {
	if e.Base.Kind != merge.Missing {
		return true
	}
	value, ok := m.get(p, e.MergedID)
	if ok {
		e.Base = merge.Value{Bytes: value}
	}
	return ok
}

// erase drops values of a table. It calls isErased without its lock.
func (m *mergedValues) erase(table string, isErased func(key string, firstRead clock.Timestamp) bool) {
	var values []*mergedValue
	m.mu.Lock()
	for _, v := range m.byID.All() {
		if v.table == table {
			values = append(values, v)
		}
	}
	m.mu.Unlock()
	values = slices.DeleteFunc(values, func(v *mergedValue) bool { return !isErased(v.key, v.firstRead) })
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range values {
		m.byID.Remove(v.id)
	}
}

// mergeAgain gives an edit of a merged value its base, if this node still has the records of the versions
// that were read. Equal siblings give equal results, and the hash confirms it.
func (e *Engine) mergeAgain(ctx context.Context, t *table, key string, edit *merge.Edit) {
	if edit.MergedID == (merge.ID{}) { // the read was of one version, which is lost
		return
	}
	read, isCurrent := t.recordedVersions(key, edit.Parents)
	siblings := t.mergeable(replica.Canonical(read))
	// The client has read a value beside a hidden delete, which needs no plan.
	hasOneValue := len(siblings) == 1 && !siblings[0].Deleted
	if hasOneValue && mergedID(t, key, siblings[0].Value) == edit.MergedID {
		edit.Base = merge.Value{Bytes: siblings[0].Value}
		return
	}
	job, have := e.shared.job(t, key, siblings)
	hasAllParents := len(read) >= len(edit.Parents)
	canRunPlan := have && job.planned != nil && !job.handler.Disabled
	if !hasAllParents || !canRunPlan {
		return
	}
	job.isShadow = t.mayHaveStamps() && !isCurrent // replaced versions may have lost their stamps, so the result is not cached
	v, ok := job.cached()
	if !ok {
		v, _ = e.shared.loader.run(ctx, job) // without a result, the members are asked
	}
	hasValue := v.state == kv.Resolved && !v.absent
	if hasValue && mergedID(t, key, v.value) == edit.MergedID {
		e.shared.keepMerged(t, key, edit.MergedID, v.value, read)
		edit.Base = merge.Value{Bytes: v.value}
	}
}

// recordedVersions returns the versions of those writes that have records, and whether the key still has exactly these.
func (t *table) recordedVersions(key string, writes []clock.Dot) (versions []replica.Version, isCurrent bool) {
	t.partition(key).view(func(r *replica.Replica) {
		for _, v := range r.Edits().Recorded(key, writes) {
			if t.mayHaveStamps() { // a record has no field stamps
				merge.SetNotes(&v, r.NotesOf(key, v.Dot))
			}
			versions = append(versions, handlerVersion(v))
		}
		isCurrent = r.IsCurrent(key, versions)
	})
	return versions, isCurrent
}
