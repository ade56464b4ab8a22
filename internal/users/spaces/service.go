package spaces

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

const (
	// refreshInterval is how often a mirror looks for changes, and eraseInterval how often a node looks for deleted spaces.
	refreshInterval, eraseInterval = 100 * time.Millisecond, time.Second
	// retryInterval follows a failure to erase.
	retryInterval = 10 * time.Second
	// confirmTimeout is how long a request waits for a majority to confirm the mirror.
	confirmTimeout = 2 * time.Second
	// MaxMembers is the highest Limits.Members, because one transaction deletes a space with all its members.
	MaxMembers = 2000
	// MaxInvitations is the same for Limits.Invitations.
	MaxInvitations = 1000
)

// Config is what the users file says about the spaces of one issuer.
type Config struct {
	// Table is the strong table with the members.
	Issuer, Table    string
	Shared, Authored []string
	Limits           Limits
	// NewPeriod is how long an account is new.
	NewPeriod time.Duration
	// NewPercent is the share of the room that new accounts have together, or 0 if it is not fixed.
	NewPercent int
	// Blocked lists users as ISSUER:SUBJECT.
	Blocked []string
}

// Limits has those of access.Limits that concern spaces.
type Limits struct {
	Spaces, DeletedSpaces, Memberships, Members, Invitations, SharesPerDay int
	Bytes, ContentBytes                                                    int64
}

// Node is what spaces need of the node that they run in.
type Node interface {
	// Snapshot returns a table as the local replica has it. It fails with kv.ErrNoTable if the cluster has no strong tables.
	Snapshot(ctx context.Context, table string) (Snapshot, error)
	// CatchUp returns once the local replica has everything that was committed before the call.
	CatchUp(ctx context.Context) error
	// Transact runs a serializable transaction, repeatedly if necessary.
	Transact(ctx context.Context, do func(Tx) error) error
	ErasePrefix(ctx context.Context, table, prefix string) error
	// IsErased reports whether a whole prefix has ever been erased in one of some tables.
	IsErased(tables []string, prefix string) (bool, error)
	// Keys yields the keys with a prefix in a table of spaces, without their values.
	Keys(ctx context.Context, table, prefix string) iter.Seq2[kv.Entry, error]
	// Names returns the name of this node, and those of all known nodes. It fails unless the node is ready.
	Names() (self string, all []string, err error)
	// HasCommonUsers reports whether the node reaches a majority, and all that it reaches have its users file.
	HasCommonUsers() bool
	// Now returns the node's time, which ignores short jumps of the system's clock.
	Now() time.Time
}

// Snapshot is one state of the table of members.
type Snapshot interface {
	Position() Position
	// Changes visits the rows that have changed after a version, in order. It fails if it would miss one.
	Changes(after uint64, visit func(*kv.Entry)) error
	Scan(visit func(*kv.Entry)) error
	// Sync returns once a crash can no longer take the replica back behind the snapshot.
	Sync(ctx context.Context) error
	Close()
}

// Position identifies a Snapshot.
type Position struct {
	// Epoch is the same at all nodes, and changes when the table is restored or created again. It is empty if the table is missing.
	Epoch string
	// Replica changes when the node replaces its replica, as after a recovery.
	Replica any
	Version uint64
}

// Tx is one attempt of a transaction.
type Tx interface {
	Get(table, key string) (kv.Entry, error)
	Scan(table string, q kv.Query) iter.Seq2[kv.Entry, error]
	PutFor(table, key string, value []byte, ttl time.Duration) error
	Delete(table, key string) error
	// AllowReserve lets the commit use the disk space that is reserved for deletes.
	AllowReserve()
}

// Service is the spaces of one issuer, under one version of the users file. It is safe for concurrent use.
type Service struct {
	Config
	registry *Registry
	mirror   *mirror
	// shareFullAt is the time of the last NoteFullShare, in Unix milliseconds.
	shareFullAt atomic.Int64
	// established is the last result of HasEstablished.
	established atomic.Pointer[search]
}

// Registry has the services of a process. Until Start, and so at a read replica, they know no members.
// The zero Registry is ready, and safe for concurrent use.
type Registry struct {
	node     atomic.Pointer[Node]
	services atomic.Pointer[[]*Service]
	// hasTried is set by the first call of tryMajority that returns true.
	hasTried atomic.Bool
	// notesPausedUntil is when Service.NoteWrite tries again, in Unix milliseconds.
	notesPausedUntil atomic.Int64
	onBlock          func()
	// blockFollower is nil except at a replica.
	blockFollower atomic.Pointer[blockFollower]

	mu sync.Mutex // guards begin
	// begin starts the background tasks. It is nil before Start, and once it has been called.
	begin func()
}

// Configure replaces the services. One with the same table as before keeps its mirror. Calls must not overlap.
func (r *Registry) Configure(configs []Config) {
	var services []*Service
	for _, c := range configs {
		s := &Service{Config: c, registry: r, mirror: newMirror(c.Table)}
		s.mirror.onBlock = r.onBlock
		for _, earlier := range r.Services() {
			if earlier.Table == c.Table {
				s.mirror = earlier.mirror
			}
		}
		services = append(services, s)
	}
	r.services.Store(&services)
	r.maybeBegin()
}

// Services returns one service for each issuer that has spaces. r may be nil.
func (r *Registry) Services() []*Service {
	if r == nil || r.services.Load() == nil {
		return nil
	}
	return *r.services.Load()
}

// ConfirmSettings returns an error that wraps kv.ErrNotReady if a table may have spaces at other nodes, although it has none
// here. That happens while an operator reloads one node after another. r may be nil.
func (r *Registry) ConfirmSettings() error {
	if r == nil {
		return nil
	}
	if node := r.node.Load(); node != nil && !(*node).HasCommonUsers() {
		return fmt.Errorf("%w: this node has no spaces in that table, but its users file may be out of date: "+
			"try another node, or give all nodes the same file", kv.ErrNotReady)
	}
	return nil
}

// Bytes returns about how much memory the mirrors take.
func (r *Registry) Bytes() (bytes int64) {
	for _, s := range r.Services() {
		bytes += s.mirror.bytes.Load()
	}
	return bytes
}

// Start connects the services to a node. Once there is one, two goroutines run until stop, which waits for them.
func (r *Registry) Start(node Node, log *slog.Logger) (stop func()) {
	r.node.Store(&node)
	ctx, cancel := context.WithCancel(context.Background())
	var tasks sync.WaitGroup
	r.setBegin(func() {
		tasks.Go(func() { r.keepRefreshing(ctx, log) })
		tasks.Go(func() { r.keepErasing(ctx, log) })
	})
	r.maybeBegin()
	return func() {
		r.setBegin(nil)
		cancel()
		tasks.Wait()
	}
}

func (r *Registry) setBegin(begin func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.begin = begin
}

func (r *Registry) maybeBegin() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.begin != nil && len(r.Services()) > 0 {
		r.begin()
		r.begin = nil
	}
}

func (r *Registry) keepRefreshing(ctx context.Context, log *slog.Logger) {
	logged := map[string]string{}
	for isRunning := true; isRunning; isRunning = wait.Sleep(ctx, refreshInterval) {
		if !r.tryMajority(ctx) {
			continue
		}
		for _, s := range r.Services() {
			if s.mirror.refresh(ctx, s.node()) != nil {
				continue // the health of the strong tables has the reason
			}
			problem := s.Ready()
			if problem != nil && problem.Error() != logged[s.Table] {
				log.Warn("spaces are unavailable", "issuer", s.Issuer, "error", problem)
			}
			logged[s.Table] = fmt.Sprint(problem)
		}
	}
}

// tryMajority reports whether the node has caught up since it started, or has tried for confirmTimeout while it was ready.
// Until then no mirror is loaded, or a member who was removed while the node was down could read new documents.
func (r *Registry) tryMajority(ctx context.Context) bool {
	if r.hasTried.Load() {
		return true
	}
	node := *r.node.Load()
	limited, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	_, _, notReady := node.Names()
	for hasTime := true; hasTime && !r.hasTried.Load(); hasTime = wait.Sleep(limited, refreshInterval) {
		if err := node.CatchUp(limited); err == nil || errors.Is(err, kv.ErrNoTable) {
			break
		}
		if notReady != nil {
			return false
		}
	}
	r.hasTried.CompareAndSwap(false, ctx.Err() == nil)
	return r.hasTried.Load()
}

func (r *Registry) keepErasing(ctx context.Context, log *slog.Logger) {
	for pause := eraseInterval; wait.Sleep(ctx, pause); {
		pause = eraseInterval
		for _, s := range r.Services() {
			err := s.eraseDeleted(ctx)
			isExpected := errors.Is(err, kv.ErrNotReady) || ctx.Err() != nil
			if err != nil && !isExpected {
				log.Warn("the keys of a deleted space are not yet erased; retrying", "issuer", s.Issuer, "error", err)
				pause = retryInterval
			}
		}
	}
}

// node returns nil before Registry.Start.
func (s *Service) node() Node {
	if node := s.registry.node.Load(); node != nil {
		return *node
	}
	return nil
}

// HasMembersOf reports whether a reload has kept the table of members. Either service may be nil.
func (s *Service) HasMembersOf(earlier *Service) bool {
	if s == nil || earlier == nil {
		return s == earlier
	}
	return s.mirror == earlier.mirror
}

// Ready returns an error that wraps kv.ErrNotReady unless the node has a copy of the members, however old.
func (s *Service) Ready() error {
	_, err := s.mirror.current(s.Issuer)
	return err
}

// Problem is Ready for a status, which must not report a table as missing that was created a moment ago.
func (s *Service) Problem(ctx context.Context) error {
	if errors.Is(s.Ready(), ErrMissingTable) {
		limited, cancel := context.WithTimeout(ctx, confirmTimeout)
		defer cancel()
		_ = s.mirror.refresh(limited, s.node()) // the health of the strong tables has the reason
	}
	return s.Ready()
}

// Confirm returns nil once the node knows every change that was made before the call. Otherwise its error wraps
// kv.ErrNotReady.
func (s *Service) Confirm(ctx context.Context) error {
	node := s.node()
	ctx = kv.WithCallOptions(ctx, kv.CallOptions{})
	if node == nil || !s.registry.tryMajority(ctx) {
		return errUnconfirmed
	}
	limited, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	failure := errors.Join(node.CatchUp(limited), s.mirror.refresh(limited, node))
	if err := s.Ready(); err != nil || failure == nil {
		return err
	}
	return errUnconfirmed
}

// Await is Confirm for a device that has seen a version of its user's memberships. It needs no majority if the node has
// reached that version. With one, any version will do, since it may be from another cluster.
func (s *Service) Await(ctx context.Context, version uint64) error {
	err := s.Confirm(ctx)
	if at, _ := s.mirror.current(s.Issuer); at.Version >= version {
		return nil
	}
	return err
}

// ConfirmUser is Confirm, but fails only if the node has no record of a user, who would then seem to have no spaces.
func (s *Service) ConfirmUser(ctx context.Context, user string) error {
	if err := s.Confirm(ctx); s.VersionOf(user) == 0 {
		return err
	}
	return nil
}

// VersionOf returns the version of a user's memberships, which is 0 if there have never been any.
func (s *Service) VersionOf(user string) uint64 { return s.mirror.membershipsOf(user).version }

// Watch calls changed after each change of a user's memberships. It must not block, and may be called once more after stop.
func (s *Service) Watch(user string, changed func()) (stop func()) {
	return s.mirror.watchers.Add(user, changed)
}

// Account returns the name of the quota that a space counts towards, and the prefixes of all its spaces.
func (s *Service) Account(prefix string) (name string, prefixes []string) {
	return s.mirror.accountOf(idOfPrefix(prefix))
}
