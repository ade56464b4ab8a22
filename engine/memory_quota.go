package engine

import (
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/internal/users/quota"
)

// What the prefixes of end users take; package quota has the overview. A table is counted from the first time
// that somebody asks for it with rules that cover it.

// QuotaTable returns the count of a table under the rules, or nil if they do not cover it.
func (e *Engine) QuotaTable(rules *quota.Rules, name string) quota.Table {
	t, err := e.shared.store.table(name)
	if err != nil {
		return nil
	}
	if m := e.shared.meterOf(t, rules); m.ledger != nil {
		return m
	}
	return nil
}

// QuotaLedgers yields the ledgers of the tables that the rules cover, by name.
func (e *Engine) QuotaLedgers(rules *quota.Rules) iter.Seq2[string, *quota.Ledger] {
	return func(yield func(string, *quota.Ledger) bool) {
		for _, t := range e.shared.store.sortedTables() {
			if m := e.shared.meterOf(t, rules); m.ledger != nil && !yield(t.name, m.ledger) {
				return
			}
		}
	}
}

// QuotaRoom says how full the memory of the smallest member is.
func (e *Engine) QuotaRoom() quota.Room { return e.shared.endUserRoom() }

func (sh *sharedState) endUserRoom() quota.Room {
	room := quota.Room{Used: sh.lastingBytes()}
	if sh.cfg.Memory.Bytes() > 0 {
		room.Capacity = memlimit.UncrowdedShare(sh.cfg.Memory.DataShare())
	}
	least, peers := sh.writeCeiling(), sh.published.Load().peers
	for i := range peers {
		if ceiling := peers[i].writeCeiling; ceiling > 0 && ceiling < least {
			least = ceiling
			room.Capacity = memlimit.UncrowdedShare(ceiling / 9 * 8) // a ceiling is at most an eighth above the share
		}
	}
	return room
}

// meterCache has the current meter of a table.
type meterCache struct {
	mu      sync.Mutex // held while the table is counted; taken before a partition's lock
	current atomic.Pointer[tableMeter]
}

// meterOf counts the table again if its grants have changed.
func (sh *sharedState) meterOf(t *table, rules *quota.Rules) *tableMeter {
	if m := t.meters.current.Load(); m != nil && m.rules == rules && m.table == t {
		return m
	}
	m := &tableMeter{table: t, rules: rules, now: sh.cfg.Now, marks: &sh.store.marks, markTable: sh.markTable(t)}
	t.meters.replace(m)
	return m
}

// replace makes m the current meter. It takes over the ledger of the last one, or counts the table.
func (c *meterCache) replace(m *tableMeter) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.current.Store(m)
	grants := m.rules.Of(m.table.name)
	if earlier := c.current.Load(); earlier != nil && earlier.ledger.Counts(grants) {
		m.ledger = earlier.ledger
		return
	}
	if len(grants) > 0 {
		m.ledger = quota.NewLedger(grants)
	}
	for _, p := range m.table.parts {
		p.update(func(r *replica.Replica) {
			p.meter = m
			m.move(r, r)
		})
	}
	if m.ledger != nil {
		m.ledger.StartDating()
	}
}

// tableMeter passes the changes of a table's replicas to its ledger. It is immutable, and implements quota.Table.
type tableMeter struct {
	table     *table
	rules     *quota.Rules
	ledger    *quota.Ledger // nil if the rules do not cover the table
	now       func() time.Time
	marks     *erasure.Index
	markTable string
}

// move counts one replica in place of another. m may be nil.
func (m *tableMeter) move(from, to *replica.Replica) {
	from.SetMeter(nil)
	if m != nil && m.ledger != nil {
		to.SetMeter(m)
	}
}

func (m *tableMeter) Ledger() *quota.Ledger { return m.ledger }

func (m *tableMeter) MarkBytes(prefix string) int64 { return m.marks.BytesOf(m.markTable, prefix) }

// ownerOf returns the prefix towards whose quota the mark of a key or prefix counts, or 0.
func (t *table) ownerOf(key string) erasure.Owner {
	m := t.meters.current.Load()
	if m == nil {
		return 0
	}
	if prefix, _ := m.rules.Owner(t.name, key); prefix != "" {
		return erasure.OwnerOf(prefix)
	}
	return 0
}

func (m *tableMeter) MergeTime(key string) time.Duration {
	if m.table.partition(key).isSpilled(key) {
		return 0
	}
	return time.Duration(m.table.views.fuelOf(key, siblingsHash(m.table.siblings(key))) / fuelPerNanosecond)
}

func (m *tableMeter) ValueBytes(key string) (bytes int64, ok bool) {
	p := m.table.partition(key)
	if s, isSpilled := p.spilled(key); isSpilled {
		return int64(s.Size()), true
	}
	v, isSole := p.sole(key)
	if !isSole || v.Deleted {
		return -1, replica.IsAbsent(p.versions(key))
	}
	if r, isChunked := m.reference(v.Value); isChunked {
		return r.Size, true
	}
	return int64(len(v.Value)), true
}

func (m *tableMeter) CountHistory(key string, change int64) {
	m.ledger.Add(key, quota.Size{Retained: change})
}

func (m *tableMeter) CountSize(key string, valueBytes, sign int) {
	m.ledger.Add(key, quota.Size{Stored: int64(sign * (len(key) + quota.KeyOverhead + valueBytes))})
}

func (m *tableMeter) CountVersions(key string, old, next []replica.Version) {
	m.ledger.Add(key, m.sizeOf(key, next).Minus(m.sizeOf(key, old)))
	for i := range old {
		r, isChunked := m.reference(old[i].Value)
		hasSameChunks := func(v replica.Version) bool {
			other, _ := m.reference(v.Value)
			return other.Hash == r.Hash
		}
		if isChunked && !slices.ContainsFunc(next, hasSameChunks) {
			m.ledger.AddGarbage(key, quota.ChunkBytes(r.Size), m.now())
		}
	}
}

func (m *tableMeter) sizeOf(key string, vs []replica.Version) (size quota.Size) {
	if len(vs) == 0 {
		return size
	}
	bytes := int64(len(key) + len(vs)*quota.KeyOverhead)
	if replica.IsAbsent(vs) {
		return quota.Size{Retained: bytes}
	}
	for i := range vs {
		if r, isChunked := m.reference(vs[i].Value); isChunked {
			size.Chunks += quota.ChunkBytes(r.Size)
		} else {
			bytes += int64(len(vs[i].Value))
		}
	}
	size.Stored = bytes + size.Chunks
	return size
}

func (m *tableMeter) reference(value []byte) (_ ref.Reference, isChunked bool) {
	if !m.table.hasReferences() {
		return ref.Reference{}, false
	}
	return ref.Parse(value)
}
