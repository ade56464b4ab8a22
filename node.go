package kvnode

import (
	"context"
	"log/slog"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/recentsaves"
	"github.com/kvnode/kvnode/internal/node"
	"github.com/kvnode/kvnode/internal/node/datadir"
	"github.com/kvnode/kvnode/internal/node/metrics"
	"github.com/kvnode/kvnode/internal/node/replica"
	"github.com/kvnode/kvnode/internal/strong/tables"
)

// Errors of Open and Wait.
var (
	// ErrExitOnTrap is returned by Wait when a handler has trapped at a node with OnTrapExit. A
	// supervisor should start the process again.
	ErrExitOnTrap = node.ErrExitOnTrap
	// ErrDataDir means that the data directory cannot be written.
	ErrDataDir = datadir.ErrUnwritable
	// ErrStore means that the data on disk cannot be used. The message says why, and what to do.
	ErrStore = datadir.ErrStore
	// ErrMetrics means that the metrics cannot be registered with Config.Metrics.
	ErrMetrics = metrics.ErrRegister
)

// Node is one member of a cluster. All methods are safe for concurrent use.
//
// A node may restart in place, for example after a handler has trapped: it shuts its parts down
// gracefully and starts them again, under the same name and with its data. The Node stays valid,
// and calls made during the restart wait for it.
type Node struct {
	cfg   Config // as given to Open, with its defaults
	parts any    // see partsOf
	saves *recentsaves.List
}

// Open starts a node and returns as soon as it listens. It may still be catching up with its peers;
// see [Node.AwaitReady]. ctx applies only to the start.
//
// An unreachable Join address is logged and retried indefinitely. One that belongs to another
// cluster is an error.
func Open(ctx context.Context, cfg Config) (*Node, error) { return open(ctx, cfg, "") }

// open is Open. labSecret, if not empty, protects the routes unless cfg does.
func open(ctx context.Context, cfg Config, labSecret string) (*Node, error) {
	cfg = cfg.withStoredName().withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	n := &Node{cfg: cfg, saves: &recentsaves.List{}}
	parts := partsConfig(cfg)
	parts.OwnSecret = labSecret
	n.parts = node.New(parts)
	if err := partsOf(n).Start(ctx); err != nil {
		return nil, err
	}
	return n, nil
}

// Wait blocks until the node has stopped, and returns the reason: nil after Close, ErrExitOnTrap,
// ErrNameTaken, or the error that made a restart in place fail.
//
//go:noinline
func (n *Node) Wait() error { return partsOf(n).Wait() }

// Close stops the node gracefully: first the HTTP API, then the engine, the handlers and the
// network. It returns when all have stopped or ctx is done.
func (n *Node) Close(ctx context.Context) error { return partsOf(n).Close(ctx) }

// Drain makes /readyz fail from now on, and sends new clients of Redis Sentinel elsewhere, while the node
// keeps serving. Call it some time before Close, so that load balancers can stop sending requests first.
func (n *Node) Drain() { partsOf(n).Drain() }

// Reload reads the node's users, certificates and cluster secrets again. It takes MaxMemory,
// ClusterSecretFile and RouteTLS from cfg, which may be the Config that was given to Open. The new
// settings also apply after a restart in place.
//
// It returns the names of the other fields that differ from those given to Open; changing these
// needs a new node. Logger, Events, Metrics, WrapBus and Internal are ignored.
//
// An invalid cfg changes nothing. If a file is broken, its previous contents stay in effect and the
// error names it. The other files take effect regardless, so that a bad certificate cannot preserve
// the access of a user who has been removed.
func (n *Node) Reload(ctx context.Context, cfg Config) (needRestart []string, err error) {
	cfg = cfg.withStoredName().withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	return n.cfg.changesNeedingRestart(cfg), partsOf(n).Reload(ctx, cfg.MaxMemory, cfg.securityFiles())
}

// Ready reports whether the node has caught up with its peers and serves from its own data.
func (n *Node) Ready() bool { return partsOf(n).Ready() }

// AwaitReady waits until the node has caught up with its peers.
func (n *Node) AwaitReady(ctx context.Context) error { return partsOf(n).AwaitReady(ctx) }

// HTTPAddr returns the address on which the HTTP API listens, or "" if there is none.
//
//go:noinline
func (n *Node) HTTPAddr() string { return partsOf(n).HTTPAddr() }

// RESPAddr returns the address at which the node serves Redis clients once it is ready, or "" if it
// does not.
//
//go:noinline
func (n *Node) RESPAddr() string { return partsOf(n).RESPAddr() }

// RouteAddr returns the address at which other nodes can join this one, or "" with an external NATS.
func (n *Node) RouteAddr() string { return partsOf(n).RouteAddr() }

// ListenAddr returns the address on which the node accepts routes, or "" with an external NATS. It
// differs from RouteAddr if Config.Advertise is set.
func (n *Node) ListenAddr() string { return partsOf(n).ListenAddr() }

// Event is something that happened in a node and that an operator may want to know; see Config.Events.
type Event struct {
	Kind EventKind
	// Table, Key and Peer are empty unless the event concerns one.
	Table, Key, Peer string
	Err              error
	// Attrs holds further details.
	Attrs []slog.Attr
}

// EventKind says what happened. Its text is the message in the node's log.
type EventKind string

// The kinds of events.
const (
	EventMemberUp             = EventKind(engine.EventMemberUp)
	EventMemberDown           = EventKind(engine.EventMemberDown)
	EventLinksMissing         = EventKind(engine.EventLinksMissing)
	EventNotAtomic            = EventKind(engine.EventNotAtomic)
	EventForgotten            = EventKind(engine.EventForgotten)
	EventReady                = EventKind(engine.EventReady)
	EventRelease              = EventKind(engine.EventRelease)
	EventOptionsDiffer        = EventKind(engine.EventOptionsDiffer)
	EventTableDropped         = EventKind(engine.EventTableDropped)
	EventConflict             = EventKind(engine.EventConflict)
	EventResolved             = EventKind(engine.EventResolved)
	EventUnresolved           = EventKind(engine.EventUnresolved)
	EventOverlaps             = EventKind(engine.EventOverlaps)
	EventTrap                 = EventKind(engine.EventTrap)
	EventRestart              = EventKind(engine.EventRestart)
	EventHandlerActive        = EventKind(engine.EventHandlerActive)
	EventImpure               = EventKind(engine.EventImpure)
	EventHandlerDisabled      = EventKind(engine.EventRestartsPaused) // only its restarts are disabled
	EventShadowed             = EventKind(engine.EventShadowed)
	EventHandlerStopped       = EventKind(engine.EventHandlerStopped)
	EventBehind               = EventKind(engine.EventBehind)
	EventRepaired             = EventKind(engine.EventRepaired)
	EventAlarm                = EventKind(engine.EventAlarm)
	EventNameTaken            = EventKind(engine.EventNameTaken)
	EventClosed               = EventKind(engine.EventClosed)
	EventRetired              = EventKind(engine.EventRetired)
	EventRestored             = EventKind(engine.EventRestored)
	EventHistoryReleased      = EventKind(engine.EventHistoryReleased)
	EventWritesReplayed       = EventKind(engine.EventWritesReplayed)
	EventError                = EventKind(engine.EventError)
	EventCorrupt              = EventKind(engine.EventCorrupt)
	EventDiverged             = EventKind(engine.EventDiverged)
	EventCorruptionRepaired   = EventKind(engine.EventCorruptionRepaired)
	EventDisputed             = EventKind(engine.EventDisputed)
	EventCorruptionUnrepaired = EventKind(engine.EventCorruptionUnrepaired)
)

// The events of a node's own life. They alternate, since a restart in place causes both.
const (
	// EventStarted means that the node runs. EventReady, which may come first, says that it has caught
	// up with its peers.
	EventStarted = EventKind(node.EventStarted)
	// EventStopping means that the node is about to stop or to restart.
	EventStopping = EventKind(node.EventStopping)
)

// The events of sharded tables. Only the node that makes a change reports it. The attribute "detail"
// names the shard and the cause.
const (
	EventShardSplit  EventKind = "shard split"
	EventShardMerged EventKind = "shard merged"
	EventShardMoving EventKind = "shard moving"
)

// eventsTo passes the events of the parts to a program's function.
func eventsTo(report func(Event)) func(engine.Event) {
	return func(e engine.Event) {
		report(Event{Kind: EventKind(e.Kind), Table: e.Table, Key: e.Key, Peer: e.Peer, Err: e.Err, Attrs: e.Attrs})
	}
}

// Node, Replica and Tx hold their parts as values of type any, which keeps the builds of their users short.
//
// In every package that mentions a type, Go compiles the methods of all generic types that it reaches, even through
// unexported fields and the signatures of unexported methods. For the parts, those are thousands. So whatever names
// a part in its signature is a function, not a method. A method that is inlined into the user's package would
// bring those types along, so neither the accessors nor the shortest methods are. internal/dev/scripts/compiled.sh checks the result.

//go:noinline
func partsOf(n *Node) *node.Node { return n.parts.(*node.Node) }

//go:noinline
func innerOf(tx *Tx) *tables.Tx { return tx.inner.(*tables.Tx) }

//go:noinline
func processOf(r *Replica) *replica.Process { return r.process.(*replica.Process) }
