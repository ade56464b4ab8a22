package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/logqueue"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/base/steady"
	"github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/internal/features/redis/largekeys"
	"github.com/kvnode/kvnode/internal/features/redis/script"
	"github.com/kvnode/kvnode/internal/features/reports"
	"github.com/kvnode/kvnode/internal/node/datadir"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/internal/node/httpport"
	"github.com/kvnode/kvnode/internal/node/metrics"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/internal/node/router/contentkind"
	"github.com/kvnode/kvnode/internal/node/router/strongkind"
	"github.com/kvnode/kvnode/internal/node/runner"
	"github.com/kvnode/kvnode/internal/node/security"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
)

// ErrExitOnTrap is kvnode.ErrExitOnTrap.
var ErrExitOnTrap = errors.New("a handler trapped, and this node is set to exit: start it again")

const (
	// A boot after a restart in place is retried, because the old sockets may linger.
	bootAttempts      = 20
	bootRetryInterval = 250 * time.Millisecond
	// resignTimeout bounds how long a node takes to leave the cluster permanently.
	resignTimeout = 15 * time.Second
)

// Node is the running parts of one member of a cluster. It is safe for concurrent use.
type Node struct {
	Router    *router.Router
	Strong    *strongkind.Kind
	Content   *contentkind.Kind
	Functions *runner.Runner
	Metrics   *metrics.Node

	cfg         Config
	handlerLog  *handlers.Log
	memory      *memlimit.Limit
	verdicts    *handlers.RecentVerdicts
	owned       ownedTables
	stopSpaces  func()
	stopHolders func()
	monitor     *health.Monitor
	dir         *datadir.Dir
	clock       *steady.Clock
	journal     *journal.Log
	reports     *reports.Store
	credentials *security.Credentials
	// joinCount is nil unless it is the default of BootstrapExpect.
	joinCount *joinCount
	// ledgerBytes is the memory in which the prefixes of end users are counted.
	ledgerBytes atomic.Int64
	logQueue    *logqueue.Queue // lines that Config.Logger has not taken yet
	scripts     *script.Runner
	largeKeys   *largekeys.Tracker
	http        httpport.Port
	redis       redisPort
	connections *gateway.Connections

	reloadMu sync.Mutex // held during Reload; taken before all other locks
	// wasGivenSecret says that the operator has named a secret or certificates for the routes. reloadMu guards it.
	wasGivenSecret bool

	// mu guards the fields below, and writes to cfg.Bus.Route.
	mu          sync.Mutex
	current     atomic.Pointer[incarnation] // may be read without mu
	changed     chan struct{}               // closed and replaced whenever current changes
	restarts    int
	pastTraffic bus.Stats // summed over the earlier incarnations

	closing   chan struct{}
	closeOnce sync.Once
	done      chan struct{} // closed when the node has stopped, after err is set
	err       error
}

var (
	_ gateway.Node    = (*Node)(nil)
	_ strongkind.Host = (*Node)(nil)
)

// New wires up the parts that outlive incarnations. It does no I/O. A new kind of table is
// added to the router here.
func New(cfg Config) *Node {
	n := &Node{handlerLog: handlers.NewLog(cfg.Name), changed: make(chan struct{}), closing: make(chan struct{}), done: make(chan struct{})}
	cfg.Logger, n.logQueue = logqueue.Wrap(cfg.Logger)
	n.cfg, n.memory = cfg, memlimit.New(cfg.MaxMemory)
	n.configureBootstrap()
	n.verdicts = handlers.NewRecentVerdicts(n.memory)
	n.dir = datadir.New(datadir.Config{
		Path: cfg.DataDir, Node: cfg.Name, Cluster: cfg.Cluster, Logger: cfg.Logger, Alarm: n.Alarm,
		HasPeers: len(otherAddrs(cfg.Bus)) > 0 || cfg.Bus.URL != "", IsRequired: cfg.Engine.Storage != kv.InMemory, Memory: n.memory,
	})
	n.Functions = runner.New(runner.Config{Host: n.hostConfig(), LogTrap: n.handlerLog.AddFunctionTrap}, n)
	n.Strong = strongkind.New(strongkind.Config{
		Name: cfg.Name, DataDir: cfg.DataDir, Join: cfg.Bus.Join, Logger: cfg.Logger, Functions: n.Functions,
		ShardDelays: cmp.Or(cfg.Tuning.ShardDelays, sharddelay.Default()), ShardEvent: n.handleShardEvent, Memory: n.memory, HasSite: cfg.Engine.Site != "",
	}, n)
	cfg.Content.HasLostKeys, cfg.Content.Alarm, cfg.Content.Memory = n.dir.HasLostKeys, n.Alarm, n.memory
	cfg.Content.CreateTable = func(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
		return n.Router.CreateTable(ctx, name, o)
	}
	n.Content = contentkind.New(cfg.Content, n)
	n.scripts, n.connections = script.NewRunner(n.memory), gateway.NewConnections(cfg.HTTP.MaxConnections, cfg.Logger).Within(n.memory)
	n.largeKeys = largekeys.New(cfg.Logger)
	n.Router = router.New(n, n.Strong, n.Content)
	n.monitor = health.NewMonitor(n.Status, cfg.Logger.With("node", cfg.Name))
	return n
}

// Start starts a new node, and returns as soon as it listens. After an error nothing is running.
func (n *Node) Start(ctx context.Context) error {
	n.memory.UseProcess(n.cfg.Tuning.Process)
	defer n.logQueue.Flush()
	n.cfg.Engine.ForgetDelay = n.cfg.Tuning.ForgetDelay
	n.cfg.Engine.ForgetDevicesAfter = cmp.Or(n.cfg.Tuning.ForgetDevicesAfter, n.cfg.Engine.ForgetDevicesAfter)
	n.warnOfForgetAfter()
	n.startClock()
	var err error
	if n.credentials, err = security.Read(n.cfg.Files, n.cfg.DataDir, n.cfg.Logger); err != nil {
		return err
	}
	if err := n.Content.ReadKey(n.cfg.ContentKeyFile); err != nil {
		return err
	}
	if err := n.prepareRedis(ctx); err != nil {
		return err
	}
	if err := n.openMetrics(); err != nil {
		n.redis.close()
		return err
	}
	n.startOwnedTables()
	first, err := n.bootFirst(ctx)
	if err != nil {
		n.redis.close()
		n.owned.close()
		n.Metrics.Unregister()
		return err
	}
	n.setCurrent(first)
	n.warnOfExposure(first)
	n.stopSpaces = n.startSpaces()
	n.stopHolders = n.startHolders()
	n.http.Serve()
	n.serveRedis()
	go n.supervise(first)
	return nil
}

// Wait implements the method of kvnode.Node.
func (n *Node) Wait() error {
	<-n.done
	return n.err
}

// Done returns a channel that is closed once the node has stopped.
func (n *Node) Done() <-chan struct{} { return n.done }

// Close implements the method of kvnode.Node.
func (n *Node) Close(ctx context.Context) error {
	n.closeOnce.Do(func() { close(n.closing) })
	select {
	case <-n.done:
		return n.err
	case <-ctx.Done():
		return fmt.Errorf("close: %w", ctx.Err())
	}
}

// RouteAddr implements the method of kvnode.Node.
func (n *Node) RouteAddr() string {
	if i := n.current.Load(); i != nil {
		return i.bus.RouteAddr()
	}
	return ""
}

// ListenAddr implements the method of kvnode.Node.
func (n *Node) ListenAddr() string {
	if i := n.current.Load(); i != nil {
		return i.bus.ListenAddr()
	}
	return ""
}

// Ready implements the method of kvnode.Node.
func (n *Node) Ready() bool {
	i := n.current.Load()
	return i != nil && i.contentLink.Ready()
}

// AwaitReady implements the method of kvnode.Node.
func (n *Node) AwaitReady(ctx context.Context) error {
	for {
		i, err := n.incarnation(ctx)
		if err != nil {
			return err
		}
		err = i.contentLink.AwaitReady(ctx)
		if hasGivenUp := err != nil && ctx.Err() != nil; hasGivenUp && n.dir.IsIncomplete() {
			return reword.As("node not ready: some of its stored data is damaged: see 'kvnode cluster health'", err)
		}
		if err == nil || ctx.Err() != nil || !errors.Is(err, kv.ErrNotReady) && !errors.Is(err, kv.ErrClosed) {
			return err
		}
	}
}

// bootFirst boots the first incarnation, with whatever an earlier process has left on disk.
func (n *Node) bootFirst(ctx context.Context) (*incarnation, error) {
	state, err := n.dir.Open(ctx)
	if err != nil {
		return nil, err
	}
	if err = n.protectRoutes(ctx, state); err == nil {
		err = n.protectData()
	}
	if err != nil {
		return nil, errors.Join(err, n.Strong.Close(), n.Functions.Close(), n.dir.Close())
	}
	n.dir.SaveName()
	journalCfg := n.cfg.Journal
	journalCfg.OnEvicted, journalCfg.Memory = n.warnOfEvictions, n.memory
	journalCfg.Owner = n.ownerOf
	n.journal = n.dir.OpenJournal(journalCfg)
	n.reports = n.dir.OpenReports(reports.Config{Memory: n.memory, OnError: n.warnOfReports})
	n.Strong.Resume()
	var first *incarnation
	if err = n.prepareHTTP(); err == nil {
		first, _, err = boot(ctx, n, state)
	}
	if err != nil {
		return nil, errors.Join(err, n.http.Close(), n.Strong.Close(), n.Functions.Close(), n.dir.Close())
	}
	if state != nil {
		first.tasks.Go(func() { n.warnOfEmptyTables(first.engine) })
	}
	return first, nil
}

// supervise boots a new incarnation after each restart in place, until the node stops.
func (n *Node) supervise(i *incarnation) {
	defer close(n.done)
	defer n.logQueue.Flush()
	defer n.Metrics.Unregister()
	defer func() { n.err = errors.Join(n.err, n.Strong.Close(), n.Functions.Close(), n.dir.Close()) }()
	defer n.journal.Close()
	defer n.reports.Sync()
	defer n.memory.Track(memlimit.Caches, n.reports.Bytes)()
	defer n.stopSpaces()
	defer n.stopHolders()
	defer n.owned.close()
	defer n.redis.close()
	defer func() { n.err = errors.Join(n.err, n.http.Close()) }() // still open if a restart has failed
	stopMonitor := n.startMonitor()
	defer stopMonitor()
	for {
		n.handleEvent(engine.Event{Kind: EventStarted})
		select {
		case <-n.closing:
			n.handleEvent(engine.Event{Kind: EventStopping})
			n.redis.close()
			n.owned.close()
			n.markDisposable(i.engine)
			_, n.err = n.stop(i, true, n.cfg.ForgetOnLeave && n.handOver(i))
			return
		case why := <-i.engine.Ended():
			n.handleEvent(engine.Event{Kind: EventStopping})
			if i, n.err = n.restart(i, why); i == nil {
				return
			}
		}
	}
}

// handOver gives the node's shards, chunks and vote to other members, and reports whether it may leave
// the cluster permanently.
func (n *Node) handOver(i *incarnation) bool {
	ctx, cancel := n.leaveContext()
	defer cancel()
	if !n.Strong.LeaveShards(ctx) || !i.contentLink.Leave(ctx) {
		return false
	}
	n.Strong.Leave()
	return true
}

// leaveContext ends after Config.LeaveTimeout, if there is one.
func (n *Node) leaveContext() (context.Context, context.CancelFunc) {
	if n.cfg.LeaveTimeout == 0 {
		return context.WithCancel(context.Background())
	}
	tooLong := fmt.Errorf("that takes longer than %s: start it again with a higher --leave-timeout (Config.LeaveTimeout), and stop it once more", n.cfg.LeaveTimeout)
	return context.WithTimeoutCause(context.Background(), n.cfg.LeaveTimeout, tooLong)
}

// restart stops an incarnation at its engine's request and boots the next. If the node has to stop
// instead, it returns the reason.
func (n *Node) restart(i *incarnation, why engine.Ending) (*incarnation, error) {
	n.cfg.Logger.Warn("node is shutting down", "node", n.cfg.Name, "reason", why.Reason, "restart", why.Restart, "error", why.Err)
	state, err := n.stop(i, why.Err != nil || why.Exit, false)
	switch {
	case why.Err != nil:
		return nil, errors.Join(why.Err, err)
	case why.Exit:
		return nil, errors.Join(ErrExitOnTrap, err)
	case err != nil:
		n.cfg.Logger.Error("closing before a restart failed", "error", err)
	}
	if why.Empty {
		state = nil
		n.dir.StartEmpty(why.Reason)
	}
	n.mu.Lock()
	n.restarts++
	n.mu.Unlock()
	next, err := n.reboot(state)
	if err != nil {
		return nil, err
	}
	n.setCurrent(next)
	return next, nil
}

func (n *Node) reboot(state *engine.CarriedState) (*incarnation, error) {
	var err error
	for range bootAttempts {
		var i *incarnation
		if i, state, err = boot(context.Background(), n, state); err == nil {
			return i, nil
		}
		n.cfg.Logger.Error("restart failed; retrying", "error", err)
		select {
		case <-n.closing:
			return nil, fmt.Errorf("closed while restarting: %w", err)
		case <-time.After(bootRetryInterval):
		}
	}
	return nil, fmt.Errorf("restart: %w", err)
}

// stop takes an incarnation out of service and closes it. If isLast is true, no other incarnation
// will follow. If resign is true, the node also leaves the cluster permanently.
func (n *Node) stop(i *incarnation, isLast, resign bool) (*engine.CarriedState, error) {
	var err error
	if isLast {
		err = n.http.Close() // while the requests in progress can still get the incarnation
		n.stopSpaces()
		n.stopHolders()
	}
	n.mu.Lock()
	n.pastTraffic = i.addTraffic(n.pastTraffic)
	n.setCurrentLocked(nil)
	n.mu.Unlock()
	if isLast {
		if err := i.engine.FinishRequests(context.Background()); err != nil {
			n.cfg.Logger.Warn("the node stops before it has finished its requests", "node", n.cfg.Name, "error", err)
		}
		// Close the strong tables now, since handing over leadership needs the network; supervise
		// collects the error.
		_ = n.Strong.Close()
	}
	if resign {
		n.resign(i.engine)
	}
	state, closeErr := i.close()
	return state, errors.Join(err, closeErr)
}

// resign removes the node from the cluster's members. If that fails, an operator has to do it at
// another node.
func (n *Node) resign(e *engine.Engine) {
	ctx, cancel := context.WithTimeout(context.Background(), resignTimeout)
	defer cancel()
	if err := e.Resign(ctx); err != nil {
		n.handleEvent(engine.Event{Kind: engine.EventError, Err: fmt.Errorf("leave the cluster: %w; see 'kvnode cluster members' at another node, and 'kvnode cluster forget %s' there", err, n.cfg.Name)})
		return
	}
	n.cfg.Logger.Info("node has left the cluster", "node", n.cfg.Name)
}

func (n *Node) numRestarts() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.restarts
}

func (n *Node) setCurrent(i *incarnation) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.setCurrentLocked(i)
}

func (n *Node) setCurrentLocked(i *incarnation) {
	n.current.Store(i)
	close(n.changed)
	n.changed = make(chan struct{})
}

// AwaitEngine returns the current engine. During a restart it waits for the next one.
func (n *Node) AwaitEngine(ctx context.Context) (*engine.Engine, error) {
	i, err := n.incarnation(ctx)
	if err != nil {
		return nil, err
	}
	return i.engine, nil
}

// incarnation returns the current incarnation. During a restart it waits for the next one.
func (n *Node) incarnation(ctx context.Context) (*incarnation, error) {
	if i := n.current.Load(); i != nil {
		return i, nil
	}
	for {
		n.mu.Lock()
		i, changed := n.current.Load(), n.changed
		n.mu.Unlock()
		if i != nil {
			return i, nil
		}
		select {
		case <-changed:
		case <-n.done:
			return nil, kv.ErrClosed
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: the node is restarting: %w", kv.ErrNotReady, ctx.Err())
		}
	}
}

// Engine returns the current engine, or nil during a restart.
func (n *Node) Engine() *engine.Engine {
	if i := n.current.Load(); i != nil {
		return i.engine
	}
	return nil
}

// erasureVersion is engine.ErasureVersion of the current engine, or 0.
func (n *Node) erasureVersion() uint64 {
	if e := n.Engine(); e != nil {
		return engine.ErasureVersion(e)
	}
	return 0
}

// Identify implements strongkind.Host.
func (n *Node) Identify(ctx context.Context, addr string) (string, error) {
	i, err := n.incarnation(ctx)
	if err != nil {
		return "", err
	}
	return i.bus.Identify(ctx, addr)
}

// Alarm reports a problem to the operator.
func (n *Node) Alarm(err error) {
	n.handleEvent(engine.Event{Kind: engine.EventAlarm, Err: err})
}
