package parts

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/lru"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

const (
	// itemOverhead is what an item counts for besides its bytes and its owner's name.
	itemOverhead = 512
	// An owner may use one of this many shares of a store.
	shares = 4
	// checkInterval is how often an item's lifetime is checked.
	checkInterval = 5 * time.Second
)

// Errors of a store.
var (
	ErrBadPart    = errors.New("the part does not fit into its upload: check its size and offset")
	ErrIncomplete = errors.New("the node does not have the whole upload: send its parts again")
	ErrDamaged    = errors.New("the upload does not match its digest: send its parts again")

	errFull = fmt.Errorf("%w: the node has no room for another upload in parts: try again later", kv.ErrOverloaded)
)

// Limits bounds a Store.
type Limits struct {
	// MaxBytes limits all items. An owner may use a quarter of it, or have one larger item.
	MaxBytes func() int64
	// An item that has not been used for EvictAfter may give way to a new one, and after Lifetime it is removed.
	// Until then a new one is refused, since uploads that kept evicting each other would never finish.
	EvictAfter, Lifetime time.Duration
	// Erasures returns a number that changes when any key is erased. The store cannot tell which item has its value,
	// so LifetimeAfterErasure then applies to all that it has. Nil means that there are no erasures.
	Erasures             func() uint64
	LifetimeAfterErasure time.Duration
	// Memory is the node's memory limit, or nil.
	Memory *memlimit.Limit
}

// Store keeps in memory what travels in parts. Each item belongs to an owner, such as a user, and no other
// can reach it. It is safe for concurrent use.
type Store struct {
	limits Limits

	mu    sync.Mutex // guards the fields below, and the items
	items lru.Cache[itemKey, *item]
	owned map[string]int64
}

type itemKey struct {
	owner  string
	digest push.Digest
}

type item struct {
	itemKey

	// data has the bytes that have arrived, and the capacity for all. Those never change.
	data   []byte
	cost   int64
	usedAt time.Time
	expiry *time.Timer
	// erasures is the result of Limits.Erasures when the item was added.
	erasures uint64
}

// NewStore returns an empty store.
func NewStore(limits Limits) *Store {
	if limits.Erasures == nil {
		limits.Erasures = func() uint64 { return 0 }
	}
	return &Store{limits: limits, owned: map[string]int64{}}
}

// Add adds what is new in a part, and returns how many bytes of the upload the store has. It ignores a
// part that would leave a gap. Errors: ErrBadPart, kv.ErrOverloaded.
func (s *Store) Add(owner string, p push.Part) (received int, err error) {
	isInRange := p.Offset >= 0 && p.Offset <= p.Size && len(p.Data) <= p.Size-p.Offset
	if p.Size > push.MaxMessageBytes || !isInRange {
		return 0, ErrBadPart
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	key := itemKey{owner, p.Digest}
	it := s.useLocked(key)
	switch {
	case it != nil && cap(it.data) != p.Size:
		return 0, ErrBadPart
	case it != nil:
	case p.Offset > 0 || len(p.Data) == 0:
		// The store has dropped the upload, or never had it. The answer 0 makes the device begin again.
		return 0, nil
	default:
		if it = s.insertLocked(key, p.Size); it == nil {
			return 0, errFull
		}
		it.data = make([]byte, 0, p.Size)
	}
	if known := len(it.data) - p.Offset; known >= 0 && known < len(p.Data) {
		it.data = append(it.data, p.Data[known:]...)
	}
	return len(it.data), nil
}

// Put keeps a whole item if there is room. The data must not be modified afterwards.
func (s *Store) Put(owner string, digest push.Digest, data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if key := (itemKey{owner, digest}); s.useLocked(key) == nil {
		if it := s.insertLocked(key, cap(data)); it != nil {
			it.data = slices.Clip(data)
		}
	}
}

// Get returns a whole item, or nil. The result must not be modified.
func (s *Store) Get(owner string, digest push.Digest) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if it := s.useLocked(itemKey{owner, digest}); it != nil && len(it.data) == cap(it.data) {
		return it.data
	}
	return nil
}

// GetVerified is Get for an upload, which it removes unless it matches its digest. Errors: ErrIncomplete,
// ErrDamaged.
func (s *Store) GetVerified(owner string, digest push.Digest) ([]byte, error) {
	data := s.Get(owner, digest)
	if data == nil {
		return nil, ErrIncomplete
	}
	if push.DigestOf(data) != digest {
		s.Remove(owner, digest)
		return nil, ErrDamaged
	}
	return data, nil
}

// Remove removes an item, if it exists.
func (s *Store) Remove(owner string, digest push.Digest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if it, ok := s.items.Peek(itemKey{owner, digest}); ok {
		s.removeLocked(it)
	}
}

// Clear removes all items.
func (s *Store) Clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, it := range s.items.All() {
		s.removeLocked(it)
	}
}

func (s *Store) useLocked(key itemKey) *item {
	it, ok := s.items.Get(key)
	if ok {
		it.usedAt = time.Now()
	}
	return it
}

// insertLocked returns a new item without data, or nil if there is no room.
func (s *Store) insertLocked(key itemKey, size int) *item {
	it := &item{itemKey: key, cost: int64(size + len(key.owner) + itemOverhead), usedAt: time.Now()}
	if !s.makeRoomLocked(it) || !s.limits.Memory.ReserveIfFree(it.cost) {
		return nil
	}
	s.items.Put(key, it, it.cost)
	s.owned[key.owner] += it.cost
	it.erasures, it.expiry = s.limits.Erasures(), time.AfterFunc(checkInterval, func() { s.expire(it) })
	return it
}

// expire removes an item whose lifetime is over, or else schedules the next check.
func (s *Store) expire(it *item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lifetime := s.limits.Lifetime
	if s.limits.Erasures() != it.erasures {
		lifetime = s.limits.LifetimeAfterErasure
	}
	current, _ := s.items.Peek(it.itemKey)
	switch left := lifetime - time.Since(it.usedAt); {
	case current != it: // it was removed while the timer fired
	case left > 0:
		it.expiry.Reset(min(left, checkInterval))
	default:
		s.removeLocked(it)
	}
}

// makeRoomLocked evicts idle items until a new one fits, and reports whether it does.
func (s *Store) makeRoomLocked(next *item) bool {
	limit := s.limits.MaxBytes()
	exceedsShare := func() bool { return s.owned[next.owner] > 0 && s.owned[next.owner]+next.cost > limit/shares }
	exceedsLimit := func() bool { return s.items.Bytes()+next.cost > limit }
	if next.cost > limit {
		return false
	}
	for _, oldest := range s.items.All() {
		if fits := !exceedsShare() && !exceedsLimit(); fits || time.Since(oldest.usedAt) < s.limits.EvictAfter {
			break
		}
		if oldest.owner == next.owner || exceedsLimit() {
			s.removeLocked(oldest)
		}
	}
	return !exceedsShare() && !exceedsLimit()
}

func (s *Store) removeLocked(it *item) {
	it.expiry.Stop()
	s.items.Remove(it.itemKey)
	s.owned[it.owner] -= it.cost
	if s.owned[it.owner] == 0 {
		delete(s.owned, it.owner)
	}
	s.limits.Memory.Release(it.cost)
}
