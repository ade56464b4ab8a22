package publisher

import (
	"bytes"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/lru"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

const (
	// bytesPerSentValue estimates the memory of a sentValue without its key and value.
	bytesPerSentValue = 384
	// Superseded values may use one of this many shares of the limit, for supersededLifetime.
	supersededShares, supersededLifetime = 4, 10 * time.Minute
	// sweepInterval is how often old and erased values are dropped.
	sweepInterval = 5 * time.Second
	// expiryMargin is how long before it expires a value is no longer a source. A catch-up leaves out an expired key,
	// so its replica would lack the source when the key is written again.
	expiryMargin = time.Second
)

// sentValues remembers the large values that replicas have been sent, as sources of patches. A key's current value
// is the one that all replicas have once they have caught up. Its superseded ones are for devices that have been
// away. It is safe for concurrent use.
type sentValues struct {
	cfg   Config
	bytes atomic.Int64 // may be read without the lock

	mu         sync.Mutex // guards the fields below, and the values
	current    lru.Cache[tableKey, *sentValue]
	superseded lru.Cache[valueID, *sentValue]
	// step is the ring's latest one, and complete is state.complete before it.
	step, complete uint64
	// isWanted says that a replica which reads patches was connected when that step began.
	isWanted bool
	// untrack is set while a sweep is scheduled, and erasures is the result of Config.Erasures before that.
	untrack  func()
	erasures uint64
}

type tableKey struct {
	table identity
	key   string
}

type valueID struct {
	tableKey

	id feed.SourceID
}

type sentValue struct {
	valueID

	value   []byte
	expires time.Time
	// All replicas have a current value once the logs are complete up to sharedFrom.
	sharedFrom uint64
	// supersededAt is zero for a current value.
	supersededAt time.Time
}

func sentBytes(key string, value []byte) int64 {
	return int64(bytesPerSentValue + len(key) + len(value))
}

// newSentValues keeps no reference to the source, which its timer would keep in memory after the core has stopped.
func newSentValues(cfg Config) *sentValues {
	return &sentValues{cfg: Config{SourceBytes: cfg.SourceBytes, Memory: cfg.Memory, Erasures: cfg.Erasures}}
}

// noteStep is called when a step begins.
func (s *sentValues) noteStep(step, complete uint64, isWanted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.step, s.complete, s.isWanted = step, complete, isWanted
}

// replace notes an entry of a Live section. It returns the key's previous value if replicas have that, or nil. now is
// the time by which the table's keys expire.
func (s *sentValues) replace(table identity, e *kv.Entry, now time.Time) (source []byte) {
	id := valueID{tableKey{table, e.Key}, feed.SourceIDOf(e.Value)}
	if id.id == 0 && s.bytes.Load() == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if old, ok := s.current.Peek(id.tableKey); ok {
		isExpiring := !old.expires.IsZero() && old.expires.Before(now.Add(expiryMargin))
		if old.sharedFrom <= s.complete && !isExpiring {
			source = old.value
		}
		s.supersedeLocked(old)
	}
	if s.isWanted && id.id != 0 && e.Exists() {
		s.addLocked(id, e, 0)
	}
	s.trimLocked()
	return source
}

// offer notes an entry of a catch-up or a fetch, unless its key has a current value. It evicts no current value, so
// that a full copy leaves the keys that are being edited in place.
func (s *sentValues) offer(table identity, e *kv.Entry) {
	if !e.Exists() || !feed.IsWorthPatching(e.Value) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	key := tableKey{table, e.Key}
	if _, hasCurrent := s.current.Peek(key); !hasCurrent && s.current.Bytes()+sentBytes(e.Key, e.Value) <= s.cfg.sourceBytes() {
		// The catch-up may be ahead of the logs. The other replicas then get this value only in a later step.
		s.addLocked(valueID{key, feed.SourceIDOf(e.Value)}, e, s.step+1)
		s.trimLocked()
	}
}

// find returns a current or superseded value of a key, or nil.
func (s *sentValues) find(table identity, key string, id feed.SourceID) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v, ok := s.current.Peek(tableKey{table, key}); ok && v.id == id {
		return v.value
	}
	if v, ok := s.superseded.Peek(valueID{tableKey{table, key}, id}); ok {
		return v.value
	}
	return nil
}

// supersede is called for tables of which replace has missed changes, or will miss them.
func (s *sentValues) supersede(isMissed func(identity) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.current.All() {
		if isMissed(v.table) {
			s.supersedeLocked(v)
		}
	}
	s.trimLocked()
}

// addLocked adds the value of a key that has no current one.
func (s *sentValues) addLocked(id valueID, e *kv.Entry, sharedFrom uint64) {
	if s.untrack == nil {
		s.untrack, s.erasures = s.cfg.Memory.Track(memlimit.Network, s.bytes.Load), s.cfg.erasures()
		time.AfterFunc(sweepInterval, s.sweep)
	}
	s.superseded.Remove(id)
	id.key = strings.Clone(id.key)
	v := &sentValue{valueID: id, value: bytes.Clone(e.Value), expires: e.Expires, sharedFrom: sharedFrom}
	s.current.Put(id.tableKey, v, sentBytes(v.key, v.value))
}

func (s *sentValues) supersedeLocked(v *sentValue) {
	s.current.Remove(v.tableKey)
	v.supersededAt = time.Now()
	s.superseded.Put(v.valueID, v, sentBytes(v.key, v.value))
}

// trimLocked follows every change. It evicts the oldest values, superseded ones first.
func (s *sentValues) trimLocked() {
	limit := s.cfg.sourceBytes()
	s.superseded.Trim(min(limit/supersededShares, limit-s.current.Bytes()))
	s.current.Trim(limit)
	s.bytes.Store(s.current.Bytes() + s.superseded.Bytes())
}

// sweep drops the values that were superseded long ago. After an erasure it drops all, since it is not told the key.
func (s *sentValues) sweep() {
	erasures := s.cfg.erasures()
	s.mu.Lock()
	defer s.mu.Unlock()
	if erasures != s.erasures {
		s.current.Trim(0)
		s.superseded.Trim(0)
	}
	for _, v := range s.superseded.All() {
		if time.Since(v.supersededAt) < supersededLifetime {
			break
		}
		s.superseded.Remove(v.valueID)
	}
	s.trimLocked()
	if s.bytes.Load() > 0 {
		time.AfterFunc(sweepInterval, s.sweep)
		return
	}
	s.untrack()
	s.untrack = nil
}
