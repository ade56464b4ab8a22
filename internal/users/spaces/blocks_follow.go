package spaces

// A read replica or a device that serves end users has no copy of the members, and so asks its node who is blocked.

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

const (
	// blocksInterval lets a block reach a replica within two seconds, and blocksTimeout ends a request to a frozen node.
	blocksInterval, blocksTimeout = time.Second, 5 * time.Second
	// connectWait is how long after its start a replica keeps logins waiting for a node. A device then serves offline.
	connectWait = 3 * time.Second
	// refusedBlocksInterval follows an answer that is not going to change soon, such as that of a node before 0.4.0.
	refusedBlocksInterval = time.Minute
)

// Blocks lists the blocked users of one issuer. It is immutable.
type Blocks struct {
	// Version is a hash of the list.
	Version string `json:"version"`
	// Accounts is sorted. It is left out if the caller has named this version.
	Accounts []string `json:"accounts,omitempty"`
}

// BlockSource asks a node for Service.Blocks. Its error wraps kv.ErrUnsupported if that node does not tell them.
type BlockSource func(ctx context.Context, issuer, knownVersion string) (Blocks, error)

// Blocks returns the accounts that an operator has blocked, unless the caller knows that version of them.
func (s *Service) Blocks(knownVersion string) (Blocks, error) {
	if err := s.Ready(); err != nil {
		return Blocks{}, err
	}
	accounts := s.mirror.blockedAccounts()
	slices.Sort(accounts)
	b := Blocks{Version: hashOf(strings.Join(accounts, " "))}
	if b.Version != knownVersion {
		b.Accounts = accounts
	}
	return b, nil
}

// IsBlocked reports whether an operator has blocked an account, as far as this node or replica knows. s may be nil.
func (s *Service) IsBlocked(account string) bool {
	if s == nil {
		return false
	}
	if followed := s.mirror.followedBlocks.Load(); followed != nil {
		_, isListed := slices.BinarySearch(followed.Accounts, account)
		return isListed
	}
	return s.Profile(account).IsBlocked
}

// blockFollower is how a replica learns of blocks.
type blockFollower struct {
	source BlockSource
	since  time.Time
}

// FollowBlocks takes the place of Start at a replica. One goroutine runs until stop, which waits for it. While the source
// fails, the last list stays in effect. r may be nil.
func (r *Registry) FollowBlocks(source BlockSource, log *slog.Logger) (stop func()) {
	if r == nil {
		return func() {}
	}
	r.blockFollower.Store(&blockFollower{source: source, since: time.Now()})
	ctx, cancel := context.WithCancel(context.Background())
	var task sync.WaitGroup
	task.Go(func() { r.keepFetchingBlocks(ctx, log) })
	return func() {
		cancel()
		task.Wait()
	}
}

func (r *Registry) keepFetchingBlocks(ctx context.Context, log *slog.Logger) {
	refusedAt := map[string]time.Time{} // by issuer
	for wait.Sleep(ctx, blocksInterval) {
		for _, s := range r.Services() {
			last, wasRefused := refusedAt[s.Issuer]
			if wasRefused && time.Since(last) < refusedBlocksInterval {
				continue
			}
			switch err := s.fetchBlocks(ctx); {
			case err == nil:
				delete(refusedAt, s.Issuer)
			case errors.Is(err, kv.ErrUnsupported):
				refusedAt[s.Issuer] = time.Now()
				if !wasRefused {
					log.Warn("this replica cannot learn of 'kvnode user block': list such users under blocked in its users file", "issuer", s.Issuer, "error", err)
				}
			}
		}
	}
}

// AwaitBlocks must precede a login. A replica that has just started would otherwise serve a blocked user until its first
// fetch, and a device would deliver that user's writes. s may be nil.
func (s *Service) AwaitBlocks(ctx context.Context) {
	if s == nil {
		return
	}
	f := s.registry.blockFollower.Load()
	for f != nil && s.mirror.followedBlocks.Load() == nil {
		mayConnectSoon := s.fetchBlocks(ctx) != nil && time.Since(f.since) < connectWait
		if !mayConnectSoon || !wait.Sleep(ctx, refreshInterval) {
			return
		}
	}
}

func (s *Service) fetchBlocks(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, blocksTimeout)
	defer cancel()
	var known string
	if followed := s.mirror.followedBlocks.Load(); followed != nil {
		known = followed.Version
	}
	b, err := s.registry.blockFollower.Load().source(ctx, s.Issuer, known)
	if errors.Is(err, kv.ErrUnsupported) {
		s.mirror.followedBlocks.CompareAndSwap(nil, &Blocks{}) // logins need not ask again
	}
	if err != nil || b.Version == known {
		return err
	}
	s.mirror.followedBlocks.Store(&b)
	s.registry.onBlock()
	return nil
}

func (m *mirror) blockedAccounts() []string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return slices.Collect(maps.Keys(m.index.blocked))
}
