package member

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
)

// reopenPause is how long a store that has failed is left alone before it is opened again.
const reopenPause = 5 * time.Second

// Slot keeps a member running. It is empty, and costs nothing, until it is woken or finds a store. When
// the member's store fails, the slot opens it again. When its disc does not count any more, the slot
// puts that aside and goes on with an empty one. What was begun with the earlier member ends with
// kv.ErrClosed. It is safe for concurrent use.
type Slot struct {
	cfg     Config
	network *network
	member  atomic.Pointer[Member]
	wanted  chan struct{} // closed once a member is first tried
	want    sync.Once

	// adopting lets one adoption run at a time; taken before mu.
	adopting sync.Mutex
	// saved is the folder in which tables wait for their adoption. Without a data directory it is nil until some do.
	saved atomic.Pointer[string]
	// mu guards isClosed and tried, and is held while the member is replaced.
	mu       sync.Mutex
	isClosed bool
	tried    time.Time // when Wake last failed
	// failed is since when the member's store has been seen to fail, and failure why. The watch owns the first.
	failed  time.Time
	failure atomic.Pointer[error]
	// promised is a group for which the member waits in vain; MindPromise owns it.
	promised struct {
		origin uint64
		since  time.Time
	}

	stop     context.CancelFunc
	watching sync.WaitGroup
}

// NewSlot returns an empty slot. It hears nobody before Attach.
func NewSlot(cfg Config) *Slot {
	s := &Slot{cfg: cfg, network: newNetwork(cfg.Alarm), wanted: make(chan struct{}), stop: func() {}}
	if cfg.Dir != "" {
		s.saved.Store(new(filepath.Dir(cfg.Dir)))
	}
	return s
}

// Resume wakes the slot if an earlier one has left a store. A later Wake says why that has failed.
func (s *Slot) Resume() {
	if found, err := os.Stat(s.cfg.Dir); err == nil && found.IsDir() {
		if _, err := s.Wake(); err == nil { // then no other process uses the directory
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
	defer s.want.Do(func() { close(s.wanted) })
	m, err := s.openAsItIs()
	if err != nil {
		err = fmt.Errorf("%w; if that lasts and others have a copy, remove the folder %s", err, s.cfg.Dir)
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

// Member returns the member that runs now, or nil if the slot is empty.
func (s *Slot) Member() *Member { return s.member.Load() }

// Attach puts a slot that is awake on two ports of a network, in place of earlier ones.
func (s *Slot) Attach(frames, hellos Port) { s.network.attach(frames, hellos) }

// Greet tells the others of the member now, and not with the next chores.
func (s *Slot) Greet() { s.network.greet() }

// Close hands the member's leaderships over, and ends it. It may be called more than once.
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
	status, err := m.status(ctx) // without one nothing is known
	if why := m.whySpent(status); why != "" {
		if err := s.renew(m, why); err != nil && ctx.Err() == nil {
			s.cfg.Alarm(fmt.Errorf("stopped for now: %w", err))
		}
	} else if status.Err != nil || errors.Is(err, kv.ErrClosed) {
		s.maybeReopen(m, status.Err)
	}
}

// maybeReopen starts the member anew from its store, as a restart of the process would: it has confirmed
// nothing that is not there.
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
	if err := s.replace(m, s.openAsItIs); err != nil {
		s.failure.Store(&err)
		return
	}
	s.cfg.Logger.Warn("the store of consistent tables is open again")
}

// renew replaces a member by one with an empty disc, unless that has happened.
func (s *Slot) renew(old *Member, why string) error {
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
	closeErr := old.close() // a store that has failed says so again
	m, err := next()
	if err != nil {
		return errors.Join(err, closeErr)
	}
	if len(m.Known()) == 0 {
		m.names.Store(old.names.Load())
	}
	if old.isFounded.Load() {
		m.isFounded.Store(true)
	}
	s.failure.Store(nil)
	s.member.Store(m)
	return nil
}

func (s *Slot) openAsItIs() (*Member, error) {
	m, err := open(s.cfg, s.network)
	if errors.Is(err, strong.ErrCopiedDisk) {
		return s.openEmpty(err.Error())
	}
	return m, err
}

func (s *Slot) openEmpty(why string) (*Member, error) {
	aside := ""
	if s.cfg.Dir != "" {
		aside = s.cfg.Dir + time.Now().UTC().Format(".until-20060102-150405.000")
		if err := os.Rename(s.cfg.Dir, aside); err != nil {
			return nil, fmt.Errorf("put the store aside: %w", err)
		}
	}
	s.cfg.Logger.Warn("consistent tables join the others with an empty store", "cause", why, "put_aside", aside)
	return open(s.cfg, s.network)
}

// whySpent says why the member's disc does not count, if it has nothing that anybody could want.
func (m *Member) whySpent(status strong.Status) string {
	switch {
	case errors.Is(status.Err, strong.ErrCopiedDisk):
		return status.Err.Error()
	case status.Standing == strong.Obsolete && m.network.hearsRecovered(status.Origin): // else its copy may be the last
		return "they were recovered from another copy"
	case status.Origin != 0 && m.network.hasHeardOfAdoption(status):
		return "the others have adopted this node's tables"
	}
	return ""
}
