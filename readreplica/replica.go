package readreplica

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/features/owned"
	"github.com/kvnode/kvnode/internal/model/recentsaves"
	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/sync/device/login"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

// Errors that only a replica returns.
var (
	// ErrStale refuses a read because of Config.MaxStaleness. It wraps kv.ErrNotReady.
	ErrStale = kv.ErrStale
	// ErrTooLarge refuses a read of a table that was given up because of Config.MaxBytes.
	ErrTooLarge = follower.ErrTooLarge
)

var _ kv.Store = (*Replica)(nil)

// internalHandle gives package kvnode access to the follower.
type internalHandle = follower.Handle

// Replica is a read replica. It is safe for concurrent use. The bytes that its reads return belong to
// it and must not be modified.
type Replica struct {
	internalHandle
	deviceHandle

	follower *follower.Follower
	owner    *owned.Owner
	device   *device.Device // nil without a data directory
	// cores is not embedded, and neither is a client: a method that a client gains would otherwise
	// write without a sync.
	cores     *cores
	saves     *recentsaves.List
	dismissed *dismissals
}

// Open starts a replica, which connects in the background until it is closed. It fails only for an
// invalid configuration. Use [Replica.AwaitReady] or [Replica.AwaitTables] to wait for the copies.
func Open(cfg Config) (*Replica, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.Cores = slices.Clone(cfg.Cores)
	for i, addr := range cfg.Cores {
		if cfg.needsTLS() && !strings.Contains(addr, "://") {
			cfg.Cores[i] = "https://" + addr // as the node advertises it, so that it is probed once
		}
	}
	r := &Replica{cores: &cores{cfg: cfg}, saves: &recentsaves.List{}, dismissed: &dismissals{}}
	random := rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	following := cfg.follower()
	if stores := device.ConfigOf(&cfg); stores != nil {
		r.cores.loginMu.Lock() // the follower must not change the login before the device has started
		defer r.cores.loginMu.Unlock()
		r.cores.hasOtherToken = make(chan struct{}, 1)
		current, _ := withCurrentToken(context.Background(), cfg)
		stores.Login, r.cores.cfg = claimOf(current)
		var err error
		if r.device, err = device.Open(*stores); err != nil {
			return nil, err
		}
		r.cores.device, r.cores.question = r.device, r.device.Question()
		following.Device = r.device.FollowerConfig()
	}
	r.follower = follower.Start(following, r.cores, random, func(e follower.Event) {
		if cfg.OnEvent != nil {
			cfg.OnEvent(Event{Kind: EventKind(e.Kind), Core: e.Core, Table: e.Table, Err: e.Err})
		}
	})
	r.internalHandle, r.deviceHandle = r.follower.Handle(), r.device.Handle()
	if r.device != nil {
		r.device.Start(r.follower, r.cores)
		r.startAdopting()
	}
	r.startOwner(following)
	return r, nil
}

// Close stops the replica and releases its copies. Later calls fail with kv.ErrClosed. Forwarded calls
// that have begun, such as watches, last until their contexts are done. It first takes up to 2 s to
// delete its rows from the owned tables that have a grace period.
func (r *Replica) Close() {
	r.owner.Close()
	if r.device != nil {
		r.cores.stopAdopting()
		r.device.Close()
	}
	r.follower.Close()
	r.cores.close()
}

// Ready reports whether the replica has copied the selected tables that existed when it started, has
// given up none for its size, and is within Config.MaxStaleness. It does not need a core for that,
// but is not ready if it has reached nodes for 10 s without being able to follow one.
func (r *Replica) Ready() bool {
	_, err := r.follower.Snapshot().CheckReady(r.follower.Now())
	return err == nil
}

// AwaitReady waits until the replica is ready. If ctx is done first it returns kv.ErrNotReady with the
// reason. It fails at once with [ErrTooLarge].
func (r *Replica) AwaitReady(ctx context.Context) error { return r.follower.AwaitReady(ctx) }

// AwaitTables adds tables to the selection, and waits until they exist and have been copied. If ctx is
// done first, the error says which are missing and why. It fails at once for a table that is local,
// too large, or forbidden to the replica's user. The tables stay selected after an error.
func (r *Replica) AwaitTables(ctx context.Context, names ...string) error {
	return r.follower.AwaitTables(ctx, names)
}

// Sync waits until the copies have everything that the core had when Sync was called. If the core
// changes meanwhile, the new one counts. It returns kv.ErrNotReady if ctx is done first, or after 5 s
// if ctx has no deadline.
func (r *Replica) Sync(ctx context.Context) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	return r.follower.Sync(ctx)
}

// Staleness returns how long ago all copies were last known to be up to date, or kv.Forever if they
// never were. It is up to a second in normal operation. For eventual tables it does not include how
// far the core lags behind other nodes.
func (r *Replica) Staleness() time.Duration { return r.follower.Snapshot().Staleness(r.follower.Now()) }

// Status describes the replica. Tables and Keys count its copies of both kinds, and Members is as for
// [Replica.Members]. The fields that describe a member of a cluster are zero.
func (r *Replica) Status(context.Context) (kv.Status, error) {
	status := r.follower.Snapshot().Status(r.follower.Now())
	if err := r.owner.Problem(); err != nil && status.ReadReplica.Problem == "" {
		status.ReadReplica.Problem = err.Error()
	}
	if r.device != nil {
		r.describeDevice(status.ReadReplica)
	}
	return status, nil
}

// Members lists the names and addresses of the nodes that the last core knew. They are Connected and
// Ready if the replica has a core that reaches them.
func (r *Replica) Members(context.Context) ([]kv.Member, error) {
	return r.follower.Snapshot().Status(r.follower.Now()).Members, nil
}

// SetLogin replaces the replica's login with User, Password, Token, TokenFunc and TLS of a valid configuration,
// and ignores its other fields. The copy is kept. An open feed keeps its login until that is revoked.
//
// If a device gets another user's login, it hides its copy and its pending writes; see [kv.HiddenWrites].
func (r *Replica) SetLogin(cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	r.cores.replaceMu.Lock()
	defer r.cores.replaceMu.Unlock()
	next, _ := r.cores.login()
	next.User, next.Password, next.Token, next.TokenFunc, next.TLS = cfg.User, cfg.Password, cfg.Token, cfg.TokenFunc, cfg.TLS
	if r.device == nil {
		r.cores.setLogin(next, login.Answered)
		return nil
	}
	defer r.follower.RequestSync() // which asks for the user, if that is still necessary
	next, _ = withCurrentToken(context.Background(), next)
	return r.cores.setDeviceLogin(next, r.follower.Snapshot().Core)
}

// ReadyPeer returns the address of the replica's core, if it has one.
func (r *Replica) ReadyPeer() (httpAddr string, ok bool) {
	addr := r.follower.Snapshot().Core.Addr
	return addr, addr != ""
}
