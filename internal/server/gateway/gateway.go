package gateway

import (
	"cmp"
	"context"
	"log/slog"
	"sync"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/turns"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/internal/users/signup"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/internal/users/userlimit"
	"github.com/kvnode/kvnode/kv"
)

// Config configures a Gateway.
type Config struct {
	// Store serves the operations. Required.
	Store Store
	// Builtins names the handlers that the store installs on first use. Every user may choose them.
	Builtins []string
	// Limits configures admission control.
	Limits Limits
	// Feed serves read replicas. Without it, the verb Feed is not supported.
	Feed Feeds
	// ReplayModule implements the verb of that name, which is not supported without it.
	ReplayModule ModuleReplayer
	// Redis runs the commands of Redis clients, which are not supported without it.
	Redis redis.Tables
	// Spaces is that of the users, if there are any.
	Spaces *spaces.Registry
	// Memory is the node's memory limit. Default: none.
	Memory *memlimit.Limit
	// Logger receives advice for the operator. Default: discarded.
	Logger *slog.Logger
}

// Gateway is the entry point of a protocol server to one store. It is safe for concurrent use.
type Gateway struct {
	store     Store
	node      Node // the same store, or nil at a read replica
	builtins  []string
	admission *Admission
	sessions  sessions
	redis     redis.Tables
	feeds     Feeds
	spaces    *spaces.Registry
	writers   caller.Cache
	turns     turns.ByName
	untrack   func()
	log       *slog.Logger

	// users and storage have the accounts of end users, and warned the tables whose type has made a scan slow.
	users   userlimit.Users
	storage userlimit.Storage
	warned  tableSet

	// counter is nil unless the store counts the bytes under prefixes. pending then takes the place of storage.
	counter  quota.Node
	pending  quota.Pending
	refusals userlimit.Refusals
	// pendingByTable is pending for the tables with a limit of their own. newAccounts has a *signup.Total for each issuer.
	pendingByTable quota.Pending
	newAccounts    sync.Map
	// The baselines limit the new accounts of issuers without a fixed share.
	memoryBaseline, chunkBaseline signup.Baseline

	// bulkUndos allows one for each end user. It cannot hold the user's turn, which each of its merges takes.
	bulkUndos turns.ByName

	replayModule ModuleReplayer
	replaying    chan struct{} // a semaphore for replayModule
}

// New returns a gateway to config.Store.
func New(config Config) *Gateway {
	admission := newAdmission(config.Limits, config.Memory)
	g := &Gateway{
		store:     config.Store,
		builtins:  config.Builtins,
		admission: admission,
		sessions:  sessions{memory: config.Memory},
		log:       cmp.Or(config.Logger, slog.New(slog.DiscardHandler)),
		feeds:     config.Feed,
		spaces:    config.Spaces,
		redis:     config.Redis,

		replayModule: config.ReplayModule,
		replaying:    make(chan struct{}, 1),
	}
	if node, ok := config.Store.(Node); ok {
		g.node, g.counter = node, node.Quota()
	}
	g.users.Shared = admission.shareOfEndUsers
	g.users.SharedStreams = admission.streamsOfNewAccounts
	g.untrack = config.Memory.Track(memlimit.Connections, func() int64 { return admission.slotBytes() + g.users.Bytes() + g.storage.Bytes() })
	return g
}

// Close aborts the open sessions, waits for them and refuses new ones. It does not close the store,
// and may be called more than once.
func (g *Gateway) Close() {
	g.sessions.close()
	g.untrack()
	g.users.Close()
	g.storage.Close()
}

// As returns the store as seen by an authenticated user. It does not allocate.
func (g *Gateway) As(user access.Session) View { return View{gateway: g, user: user} }

// Admission returns the admission control that all users share.
func (g *Gateway) Admission() *Admission { return g.admission }

// HasStrongTables reports whether an operation may have a version to report. While it is false, a
// server can save the cost of setting kv.CallOptions.Report. It never blocks.
func (g *Gateway) HasStrongTables() bool { return g.store.HasConsistentTables() }

// Ready reports whether the node serves requests from its own data.
func (g *Gateway) Ready() bool { return g.store.Ready() }

// AwaitReady waits until the node is ready. It returns kv.ErrNotReady if ctx is done first.
func (g *Gateway) AwaitReady(ctx context.Context) error { return g.store.AwaitReady(ctx) }

// Members returns the members for forwarding a request, or none if they are unknown. Its user need not be allowed to see them.
func (g *Gateway) Members(ctx context.Context) []kv.Member {
	if g.node != nil {
		return g.node.MembersWithoutSeats()
	}
	members, _ := g.store.Members(ctx) // a store without members has nobody to forward to
	return members
}

// ReadyPeer returns the HTTP address of a ready node to forward requests to while this one is not.
func (g *Gateway) ReadyPeer() (httpAddr string, ok bool) { return g.store.ReadyPeer() }
