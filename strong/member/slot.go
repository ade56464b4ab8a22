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

// Slot keeps a member running. When the member's disc does not count any more, the slot puts that
// aside and goes on with an empty one. What was begun with the earlier member ends with
// kv.ErrClosed: its versions and tables are not those of the next. It is safe for concurrent use.
type Slot struct {
	cfg     Config
	network *network
	member  atomic.Pointer[Member]

	// adopting lets one adoption run at a time; taken before mu.
	adopting sync.Mutex
	// saved is the folder in which tables wait for their adoption. Without a data directory it is nil until some do.
	saved atomic.Pointer[string]
	// mu guards isClosed, and is held while the member is replaced.
	mu       sync.Mutex
	isClosed bool

	stop     context.CancelFunc
	watching sync.WaitGroup
}

// Open starts a member. It hears nobody before Attach.
func Open(cfg Config) (*Slot, error) {
	s := &Slot{cfg: cfg, network: newNetwork(cfg.Alarm)}
	if cfg.Dir != "" {
		s.saved.Store(new(filepath.Dir(cfg.Dir)))
	}
	m, err := open(cfg, s.network)
	if errors.Is(err, strong.ErrCopiedDisc) {
		m, err = s.openEmpty(err.Error())
	}
	if err != nil {
		return nil, err
	}
	s.member.Store(m)
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop
	s.watching.Go(func() { repeat(ctx, s.watch) })
	return s, nil
}

// Member returns the member that runs now.
func (s *Slot) Member() *Member { return s.member.Load() }

// Attach puts the slot on two ports of a network, in place of earlier ones.
func (s *Slot) Attach(frames, hellos Port) { s.network.attach(frames, hellos) }

// Greet tells the others of the member now, and not with the next chores.
func (s *Slot) Greet() { s.network.greet() }

// Close hands the member's leaderships over, and ends it. It may be called more than once.
func (s *Slot) Close() error {
	s.stop()
	s.watching.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isClosed = true
	return s.Member().close()
}

func (s *Slot) watch(ctx context.Context) {
	m := s.Member()
	if why := m.whySpent(ctx); why != "" {
		if err := s.renew(m, why); err != nil {
			s.cfg.Alarm(fmt.Errorf("stopped until the node is started again: %w", err))
		}
	}
}

// renew replaces a member by one with an empty disc, unless that has happened.
func (s *Slot) renew(old *Member, why string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.isClosed:
		return kv.ErrClosed
	case s.Member() != old:
		return nil
	}
	if err := old.close(); err != nil {
		return fmt.Errorf("close the store: %w", err)
	}
	m, err := s.openEmpty(why)
	if err != nil {
		return err
	}
	m.names.Store(old.names.Load())
	s.member.Store(m)
	return nil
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
	m, err := open(s.cfg, s.network)
	if err == nil {
		m.isFounded.Store(true)
	}
	return m, err
}

// whySpent says why the member's disc does not count, if it has nothing that anybody could want.
func (m *Member) whySpent(ctx context.Context) string {
	status, _ := m.status(ctx) // without one nothing is known
	switch {
	case errors.Is(status.Err, strong.ErrCopiedDisc):
		return status.Err.Error()
	case status.Standing == strong.Spent && m.network.hearsRecovered(status.Origin): // else its copy may be the last
		return "they were recovered from another copy"
	case status.Origin != 0 && m.network.hasHeardOfAdoption(labelOf(status)):
		return "the others have adopted this node's tables"
	}
	return ""
}
