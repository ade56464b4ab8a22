package member

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/kv"
)

// reopenPause is how long to wait before reopening a store that has failed.
const reopenPause = 5 * time.Second

// Slot keeps a Member running. It is empty, and uses no resources, until Wake is called or Resume
// finds an existing store.
//
// If the member's store fails, the slot reopens it. If the store must not be used any more, the
// slot moves it aside and continues with an empty one. That happens if it is a copy of another
// node's, if a recovery has made it obsolete, or if another group has adopted its tables. Calls
// that were started on the previous member fail with kv.ErrClosed. A Slot is safe for concurrent
// use.
type Slot struct {
	cfg      Config
	network  *network
	member   atomic.Pointer[Member]
	wanted   chan struct{} // closed after the first attempt to start a member
	isWanted atomic.Bool

	// adopting serializes adoptions. It is locked before mu.
	adopting sync.Mutex
	// saved is the folder for backups that are awaiting adoption. Without a data directory it is
	// nil until the first one is written.
	saved atomic.Pointer[string]
	// mu guards isClosed and tried, and is held while the member is replaced.
	mu       sync.Mutex
	isClosed bool
	tried    time.Time // when Wake last failed
	// failed is when the store's failure was first noticed, and failure is its cause. failed
	// belongs to the watch goroutine.
	failed  time.Time
	failure atomic.Pointer[error]
	// promised is the unresolved bootstrap promise. It belongs to MindPromise.
	promised struct {
		origin uint64
		since  time.Time
	}

	stop     context.CancelFunc
	watching sync.WaitGroup
}

// NewSlot returns an empty slot. It receives nothing until Attach is called.
func NewSlot(cfg Config) *Slot {
	s := &Slot{cfg: cfg, network: newNetwork(cfg.Alarm), wanted: make(chan struct{}), stop: func() {}}
	if cfg.Dir != "" {
		s.saved.Store(new(filepath.Dir(cfg.Dir)))
	}
	return s
}

// Resume wakes the slot if a previous process has left a store. If that fails, a later Wake returns
// the error.
func (s *Slot) Resume() {
	if found, err := os.Stat(s.cfg.Dir); err == nil && found.IsDir() {
		if _, err := s.Wake(); err == nil { // success shows that no other process is using the directory
			s.removeParts()
		}
	}
}

// Wake returns the member, after starting one if the slot is empty.
func (s *Slot) Wake() (*Member, error) {
	if m := s.Member(); m != nil {
		return m, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.isClosed:
		return nil, kv.ErrClosed
	case s.Member() != nil:
		return s.Member(), nil
	case time.Since(s.tried) < reopenPause:
		return nil, *s.failure.Load()
	}
	defer s.markWanted()
	m, err := s.openExisting()
	if err != nil {
		err = fmt.Errorf("%w; if this persists and other nodes have a copy, remove the directory %s", err, s.cfg.Dir)
		s.tried = time.Now()
		s.failure.Store(&err)
		return nil, err
	}
	s.failure.Store(nil)
	s.member.Store(m)
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop
	s.watching.Go(func() { repeat(ctx, s.watch) })
	return m, nil
}

// Wanted is closed once the slot has a member, or has failed to start one.
func (s *Slot) Wanted() <-chan struct{} { return s.wanted }

// IsWanted is a cheaper way to check whether Wanted is closed.
func (s *Slot) IsWanted() bool { return s.isWanted.Load() }

func (s *Slot) markWanted() {
	if !s.isWanted.Swap(true) {
		close(s.wanted)
	}
}

// Member returns the current member, or nil if the slot is empty.
func (s *Slot) Member() *Member { return s.member.Load() }

// Attach connects an awake slot to two bus ports, replacing any previous ones.
func (s *Slot) Attach(frames, hellos Port) { s.network.attach(frames, hellos) }

// HasShards reports whether the member runs a host of sharded tables, which then needs AttachShardPort.
func (s *Slot) HasShards() bool { return s.Member() != nil && s.Member().shards.Load() != nil }

// AttachShardPort is like Attach, for the port of sharded tables.
func (s *Slot) AttachShardPort(frames Port) { s.network.shards.attach(frames) }

// Greet broadcasts a hello now, without waiting for the background task.
func (s *Slot) Greet() { s.network.broadcastHello() }

// Close transfers the member's leaderships and stops it. It may be called more than once.
func (s *Slot) Close() error {
	s.mu.Lock()
	s.isClosed = true
	s.stop()
	s.mu.Unlock()
	s.watching.Wait()
	if m := s.Member(); m != nil {
		return m.close()
	}
	return nil
}

func (s *Slot) watch(ctx context.Context) {
	m := s.Member()
	status, err := m.status(ctx) // on error the zero status does nothing
	if why := m.whyObsolete(status); why != "" {
		if err := s.reset(m, why); err != nil && ctx.Err() == nil {
			s.cfg.Alarm(fmt.Errorf("stopped for now: %w", err))
		}
	} else if status.Err != nil || errors.Is(err, kv.ErrClosed) {
		s.maybeReopen(m, status.Err)
	}
}

// maybeReopen restarts the member from its store once reopenPause has passed. That is as safe as
// restarting the process, because the member has acknowledged nothing that is not in the store.
func (s *Slot) maybeReopen(m *Member, cause error) {
	if cause != nil {
		s.failure.Store(&cause)
		m.failure.Store(&cause)
	}
	if s.failed.IsZero() {
		s.failed = time.Now()
	}
	if time.Since(s.failed) < reopenPause || s.cfg.Dir == "" {
		return
	}
	s.failed = time.Time{}
	if err := s.replace(m, s.openExisting); err != nil {
		s.failure.Store(&err)
		return
	}
	s.cfg.Logger.Warn("the store of strong tables is open again")
}

// reset replaces old with a member that has an empty store, unless old has already been replaced.
func (s *Slot) reset(old *Member, why string) error {
	return s.replace(old, func() (*Member, error) { return s.openEmpty(why) })
}

func (s *Slot) replace(old *Member, next func() (*Member, error)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.isClosed:
		return kv.ErrClosed
	case s.Member() != old:
		return nil
	}
	closeErr := old.close() // a failed store reports its failure again
	m, err := next()
	if err != nil {
		return errors.Join(err, closeErr)
	}
	if len(m.Known()) == 0 {
		m.names.Store(old.names.Load())
	}
	if old.isBootstrapped.Load() {
		m.isBootstrapped.Store(true)
	}
	s.failure.Store(nil)
	s.member.Store(m)
	return nil
}

func (s *Slot) openExisting() (*Member, error) {
	m, err := open(s.cfg, s.network)
	if errors.Is(err, strong.ErrCopiedDisk) {
		return s.openEmpty(err.Error())
	}
	return m, err
}

func (s *Slot) openEmpty(why string) (*Member, error) {
	aside, err := moveAside(s.cfg.Dir)
	if err != nil {
		return nil, err
	}
	s.cfg.Logger.Warn("strong tables are rejoining with an empty store", "cause", why, "put_aside", aside)
	return open(s.cfg, s.network)
}

// moveAside renames the directory of a store, if it has one, and returns the new name.
func moveAside(dir string) (string, error) {
	if dir == "" {
		return "", nil
	}
	aside := dir + time.Now().UTC().Format(".until-20060102-150405.000")
	_ = os.Remove(dirlayout.Marker(dir)) // at worst the next start reports the store as lost
	if err := os.Rename(dir, aside); err != nil {
		return "", fmt.Errorf("move the store aside: %w", err)
	}
	return aside, nil
}

// whyObsolete returns the reason why the member's store can be replaced without losing anything of
// value, or "".
func (m *Member) whyObsolete(status strong.Status) string {
	switch {
	case errors.Is(status.Err, strong.ErrCopiedDisk):
		return status.Err.Error()
	// Discard an obsolete replica only while the recovered group is reachable, since it might
	// otherwise be the last copy.
	case status.Standing == strong.Obsolete && m.network.hearsRecovered(status.Origin):
		return "they were recovered from another copy"
	case status.Origin != 0 && m.network.hasHeardOfAdoption(status):
		return "another group has adopted this node's tables"
	}
	return ""
}

// promiseTimeout is how long a bootstrap promise may stay unresolved before its coordinator's disk
// is presumed lost.
const promiseTimeout = 15 * time.Second

// MindPromise frees this node from a bootstrap that will never finish. A node that has promised to
// take part in a bootstrap (internal/strong/bootstrap.go) can join no other group until it learns the
// outcome. It gives up if, for promiseTimeout, no present node has the promised group, although all
// of the given nodes are present or another group exists.
//
// It then replaces the store by an empty one, and so becomes a new disk. If the bootstrap did
// succeed somewhere, that group simply sees the old disk as lost. MindPromise must be called
// periodically, from a single goroutine.
func (s *Slot) MindPromise(ctx context.Context, nodes []string) error {
	m := s.Member()
	status, _ := m.status(ctx) // on error the zero status does nothing
	all := s.network.all()
	isStuck := status.Origin != 0 && len(status.Shards) == 0 && status.Err == nil &&
		!slices.ContainsFunc(all, func(h hello) bool { return h.origin == status.Origin }) &&
		(areAmong(nodes, all) || s.network.hasHeardOfGroups())
	switch {
	case !isStuck || status.Origin != s.promised.origin:
		s.promised.origin, s.promised.since = status.Origin, time.Now()
	case time.Since(s.promised.since) >= promiseTimeout:
		return s.reset(m, "this node was waiting for a bootstrap that nobody will finish")
	}
	return nil
}

func areAmong(nodes []string, present []hello) bool {
	return !slices.ContainsFunc(nodes, func(node string) bool {
		return !slices.ContainsFunc(present, func(h hello) bool { return h.Node == node })
	})
}
