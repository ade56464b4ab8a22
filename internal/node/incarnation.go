package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/bufpool"
	"github.com/kvnode/kvnode/internal/node/datadir"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/internal/node/registry"
	"github.com/kvnode/kvnode/internal/node/router/contentkind"
	"github.com/kvnode/kvnode/internal/node/router/strongkind"
	"github.com/kvnode/kvnode/internal/node/security"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/plugins"
)

const (
	// secretBytes is the length of the key with which a new cluster authenticates its causal contexts.
	secretBytes = 32
	// closeTimeout is how long handler calls in progress may take when a node stops.
	closeTimeout = 2 * time.Second
	// rejoinTimeout is how long a node without Config.Join waits for a route to a member that it
	// remembers. Messages that the engine sends before there is a route are lost.
	rejoinTimeout = time.Second
)

// incarnation is everything that runs between one boot of a node and the next. Each has its own actor.
//
// The first boot fails on problems that the operator should fix, such as an unwritable data
// directory or a refused join. After a restart in place the node has data to serve, so it reports
// them and continues.
type incarnation struct {
	isRestart bool

	host        *plugins.Host
	bus         *bus.NATS
	userCheck   *security.UserCheck // nil if the node does not compare users
	strongLink  *strongkind.Link
	contentLink *contentkind.Link
	history     *historyLink
	engine      *engine.Engine
	publisher   *publisher.Publisher
	replicas    *registry.Registry
	tasks       sync.WaitGroup // background tasks, which return when the engine stops
}

// boot starts an incarnation: the WebAssembly host, the network and then the engine.
// On failure it closes what it had started, and returns the carried state that the next attempt
// must begin with. On success that result is nil.
func boot(ctx context.Context, n *Node, state *engine.CarriedState) (*incarnation, *engine.CarriedState, error) {
	i := &incarnation{isRestart: n.numRestarts() > 0}
	if err := i.open(ctx, n, state); err != nil {
		newer, closeErr := i.close()
		if newer != nil {
			state = newer // peers may have seen this engine's actor, so the next one must know it as its own
		}
		return nil, state, errors.Join(err, closeErr)
	}
	return i, nil, nil
}

func (i *incarnation) open(ctx context.Context, n *Node, state *engine.CarriedState) error {
	actor, err := clock.NewActor(rand.Reader)
	if err != nil {
		return fmt.Errorf("generate an actor ID: %w", err)
	}
	if err := i.openHost(n); err != nil {
		return err
	}
	return i.openEngine(ctx, n, state, actor)
}

// openHost starts the WebAssembly host. After a restart, if the disk has failed, it starts the host
// without a compilation cache.
func (i *incarnation) openHost(n *Node) error {
	cfg := n.hostConfig()
	err := n.dir.Prepare()
	if err != nil && !i.isRestart {
		return err
	}
	if err == nil {
		i.host, err = plugins.NewHost(cfg)
	}
	if errors.Is(err, plugins.ErrCacheDir) && i.isRestart || errors.Is(err, datadir.ErrUnwritable) {
		n.reportDataDirFailure(err)
		cfg.CacheDir = ""
		i.host, err = plugins.NewHost(cfg)
	}
	if err != nil {
		return fmt.Errorf("handlers: %w", err)
	}
	return nil
}

// hostConfig configures the WebAssembly hosts: one for handlers, and one for functions.
func (n *Node) hostConfig() plugins.Config {
	return plugins.Config{CacheDir: cmp.Or(n.cfg.CacheDir, n.dir.CacheDir()), Logger: n.cfg.Logger, Listen: n.handlerLog.AddOutput, Memory: n.memory}
}

func (n *Node) reportDataDirFailure(err error) {
	n.handleEvent(engine.Event{Kind: engine.EventError, Err: fmt.Errorf("the node continues without its data directory: %w", err)})
}

// openEngine opens the bus and the engine, and starts the background tasks.
func (i *incarnation) openEngine(ctx context.Context, n *Node, state *engine.CarriedState, actor clock.Actor) error {
	known, err := i.knownRoutes(n, state)
	if err != nil {
		return err
	}
	signals := busSignals{lost: make(chan struct{}, 1), progress: make(chan engine.Heard, 16), engine: new(atomic.Pointer[engine.Engine])}
	if err := i.openBus(ctx, n, actor, known, signals); err != nil {
		return err
	}
	secret := make([]byte, secretBytes)
	if _, err := rand.Read(secret); err != nil {
		return fmt.Errorf("generate a secret: %w", err)
	}
	cfg := n.cfg.Engine
	cfg.Actor, cfg.Secret, cfg.Legacy, cfg.Restarts = actor, secret, state, n.numRestarts()
	cfg.HTTP, cfg.Route = i.advertisedHTTP(n), i.bus.RouteAddr()
	cfg.ExpectPeers = cfg.ExpectPeers || len(known) > 0
	cfg.HasNoAddresses = cfg.HasNoAddresses && len(known) == 0
	cfg.Events, cfg.Builtin, cfg.Scripts, cfg.LargeKeys = n.handleEvent, handlers.Builtin, n.scripts, n.largeKeys
	cfg.Journal, cfg.Memory, cfg.MayForget = n.journal, n.memory, n.Content.MayForget
	cfg.Reports = n.reports
	if !i.isRestart { // after a restart the node serves even without the network, as it would in a split
		cfg.Attached = func() bool { return i.bus.Health() == nil }
	}
	cfg.Disk, cfg.DiskFails = n.dir.EngineDisk()
	cfg.DiskIsOutdated = n.dir.MayLackWrites()
	cfg.IsIncomplete = n.dir.IsIncomplete
	cfg.Dropped = n.dir.Dropped()
	network := &peers{NATS: i.bus, members: n.dir.MemberSaver()}
	if i.engine, err = engine.Open(cfg, network, handlers.Resolver{Host: i.host, Recent: n.verdicts}); err != nil {
		return fmt.Errorf("engine: %w", err)
	}
	e := i.engine
	signals.engine.Store(e)
	n.Strong.LoadDirectories(e)
	i.contentLink = n.Content.Connect(i.bus, e)
	i.tasks.Go(i.contentLink.Run)
	i.history = newHistoryLink(n, i)
	i.tasks.Go(func() { i.history.run(e) })
	i.tasks.Go(func() { n.maintainReports(e) })
	i.tasks.Go(func() { i.strongLink.Run(e) })
	i.tasks.Go(func() { signals.forward(e) })
	i.tasks.Go(func() { network.members.Retry(e.Done()) })
	i.tasks.Go(func() { n.dir.Watch(e, n.Strong.NoteFull) })
	i.tasks.Go(func() { n.credentials.WarnOfExpiry(e.Done(), n.cfg.Logger.With("node", n.cfg.Name)) })
	i.tasks.Go(func() { n.credentials.Users.Run(e.Done()) })
	i.tasks.Go(func() { i.userCheck.Run(e) })
	i.tasks.Go(func() { n.watchClock(e.Done()) })
	i.tasks.Go(func() { n.watchMemory(e) })
	i.tasks.Go(func() { n.Functions.Follow(e) })
	if n.joinCount != nil {
		i.tasks.Go(func() { n.joinCount.refine(i, actor.String()) })
	}
	return errors.Join(i.openFeed(n), n.redis.connect(i))
}

// knownRoutes returns the addresses of members that the data directory or the previous incarnation
// remembers.
func (i *incarnation) knownRoutes(n *Node, state *engine.CarriedState) ([]string, error) {
	known, err := n.dir.LoadMembers()
	if err != nil && !i.isRestart {
		return nil, err
	}
	if err != nil {
		n.reportDataDirFailure(err)
	}
	known = append(known, state.Routes()...)
	slices.Sort(known)
	return slices.Compact(known), nil
}

// openBus opens the network, and waits for a first route if one is expected.
func (i *incarnation) openBus(ctx context.Context, n *Node, actor clock.Actor, known []string, signals busSignals) error {
	cfg := n.cfg.Bus
	cfg.ID, cfg.Join, cfg.Persist = actor.String(), append(known, cfg.Join...), i.isRestart
	cfg.TLS, cfg.External, cfg.Logger, cfg.Memory = n.credentials.RouteTLS(), n.credentials.External, n.cfg.Logger, n.memory
	cfg.OnLoss = func() { trySend(signals.lost, struct{}{}) }
	cfg.OnPart = func(from string, lane int) { trySend(signals.progress, engine.Heard{From: from, Lane: lane}) }
	cfg.OnTraffic = signals.countTraffic
	cfg.OnError = func(err error) { n.cfg.Logger.Error("network", "error", err) }
	var err error
	if i.bus, err = bus.Open(ctx, n.cfg.WrapBus(cfg)); err != nil {
		return fmt.Errorf("network: %w", err)
	}
	if n.cfg.Bus.URL == "" {
		n.pinRoutePort(i.bus.ListenAddr())
	}
	if err := i.openUserCheck(n); err != nil {
		return err
	}
	if i.strongLink, err = n.Strong.Connect(i.bus); err != nil {
		return err
	}
	return i.join(ctx, n, len(known) > 0)
}

// pinRoutePort makes the next incarnation listen on the same route port as this one, if the
// configured port was 0.
func (n *Node) pinRoutePort(addr string) {
	if _, port, err := net.SplitHostPort(n.cfg.Bus.Route); err == nil && port != "0" {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cfg.Bus.Route = addr
}

// join waits for a first route if one is expected. If no Join address answers, it only logs a
// warning. At the first boot it fails on signs of a wrong configuration: another cluster,
// mismatched TLS, or an HTTP server at the address.
func (i *incarnation) join(ctx context.Context, n *Node, knowsMembers bool) error {
	timeout := n.cfg.Engine.ReadyWait
	switch {
	case n.cfg.Bus.URL != "":
		return nil
	case len(n.cfg.Bus.Join) > 0:
	case knowsMembers:
		timeout = min(timeout, rejoinTimeout)
	default:
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch err := i.bus.Joined(ctx); {
	case !i.isRestart && errors.Is(err, bus.ErrTLS):
		return err
	case err == nil || len(n.cfg.Bus.Join) == 0:
	case !i.isRestart && (errors.Is(err, bus.ErrClusterName) || errors.Is(err, bus.ErrPassword) || errors.Is(err, bus.ErrHTTP)):
		return err
	default:
		n.cfg.Logger.Warn("none of the --join addresses answers yet; the node keeps trying", "error", err)
	}
	return nil
}

// advertisedHTTP returns the address to which other nodes forward requests. For HTTPS the scheme is
// part of the address, because nodes of earlier releases accept no additional field.
func (i *incarnation) advertisedHTTP(n *Node) string {
	addr := reachableAddr(n.http.Addr, i.bus.RouteAddr())
	if addr == "" || n.credentials.HTTP == nil {
		return addr
	}
	// A certificate is more likely to be for the configured host name than for the IP address behind it.
	if name, _, _ := net.SplitHostPort(n.cfg.HTTPAddr); name != "" && net.ParseIP(name) == nil {
		_, port, _ := net.SplitHostPort(addr)
		addr = net.JoinHostPort(name, port)
	}
	return "https://" + addr
}

// reachableAddr replaces a wildcard host in an HTTP address by the host of the route address.
func reachableAddr(http, route string) string {
	host, port, err := net.SplitHostPort(http)
	if ip := net.ParseIP(host); err != nil || ip != nil && !ip.IsUnspecified() {
		return http
	}
	if host, _, err = net.SplitHostPort(route); err != nil {
		return http
	}
	return net.JoinHostPort(host, port)
}

// close stops the engine, the WebAssembly host and the network, in that order. It skips
// parts that were never started.
func (i *incarnation) close() (*engine.CarriedState, error) {
	var errs []error
	var state *engine.CarriedState
	if i.engine != nil {
		var err error
		state, err = i.engine.Close()
		i.tasks.Wait()
		errs = append(errs, err)
	}
	if i.host != nil {
		errs = append(errs, closeWithTimeout(i.host.Close))
	}
	if i.bus != nil {
		errs = append(errs, i.bus.Close())
	}
	return state, errors.Join(errs...)
}

func closeWithTimeout(closePart func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return closePart(ctx)
}

// peers adapts the bus to the engine, and saves the members' addresses in the data directory.
type peers struct {
	*bus.NATS

	members *datadir.MemberSaver
}

var (
	_ engine.Peers       = (*peers)(nil)
	_ engine.DirectPeers = (*peers)(nil)
)

func (p *peers) Broadcast(lane int, payload []byte) error {
	return ignoreUnreachable(p.NATS.Broadcast(lane, payload))
}

func (p *peers) Send(to string, lane int, payload []byte) error {
	return ignoreUnreachable(p.NATS.Send(to, lane, payload))
}

// Recycle returns a frame's memory to the pool from which the bus and the engine take it.
func (*peers) Recycle(payload []byte) { bufpool.Put(payload) }

func (p *peers) SetRoutes(addrs []string) error {
	return errors.Join(p.NATS.SetRoutes(addrs), p.members.Save(addrs))
}

// ignoreUnreachable hides that an external NATS is down. The bus reports that once a minute,
// whereas the engine would report it with every heartbeat.
func ignoreUnreachable(err error) error {
	if errors.Is(err, bus.ErrUnreachable) {
		return nil
	}
	return err
}

// busSignals buffers the bus's notifications for the engine, which opens after the bus. A signal
// that finds its channel full is dropped, since it would add nothing.
type busSignals struct {
	lost     chan struct{}     // messages may have been lost
	progress chan engine.Heard // one part of a large message has arrived, so its sender is alive
	// engine is nil until the engine is open.
	engine *atomic.Pointer[engine.Engine]
}

func (s busSignals) countTraffic(peer string, sent, received uint64) {
	if e := s.engine.Load(); e != nil {
		e.CountTraffic(peer, sent, received)
	}
}

// forward delivers the signals until the engine stops.
func (s busSignals) forward(e *engine.Engine) {
	for {
		select {
		case <-s.lost:
			e.NetworkLost()
		case part := <-s.progress:
			e.Heard(part.From, part.Lane)
		case <-e.Done():
			return
		}
	}
}

func trySend[T any](to chan<- T, value T) {
	select {
	case to <- value:
	default:
	}
}
