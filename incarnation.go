package kvnode

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/rest"
)

var (
	_ engine.Peers       = (*remembering)(nil)
	_ engine.DirectPeers = (*remembering)(nil)
	_ engine.Resolver    = resolver{}
	_ rest.Store         = (*Node)(nil)
)

// incarnation is everything that runs between a boot and a close: it has an actor of its own.
type incarnation struct {
	host   *plugins.Host
	bus    *bus.NATS
	engine *engine.Engine
	server *rest.Server
	http   string
	served chan error
	chores sync.WaitGroup

	fingerprints *fingerprints // nil if the node compares no users
	ports        consistentPorts
}

// secretBytes is the length of what a new cluster authenticates its tokens with.
const secretBytes = 32

// closePatience is how long requests under way may take when a node goes down.
const closePatience = 2 * time.Second

// againPatience is how long a node that comes back waits for a route to a member that it knows: what it asks before there is one is lost.
const againPatience = time.Second

// boot brings a node up in order: handlers, network, engine, HTTP. What was brought up is closed again when a later step fails.
// The legacy that comes back is what a next try has to begin with.
func boot(ctx context.Context, n *Node, legacy *engine.CarriedState) (*incarnation, *engine.CarriedState, error) {
	i := &incarnation{}
	if err := i.open(ctx, n, legacy); err != nil {
		left, closeErr := i.close()
		if left != nil {
			legacy = left // its actor was seen by others and must not come back as a stranger's
		}
		return nil, legacy, errors.Join(err, closeErr)
	}
	return i, nil, nil
}

func (i *incarnation) open(ctx context.Context, n *Node, legacy *engine.CarriedState) error {
	actor, err := clock.NewActor(rand.Reader)
	if err != nil {
		return fmt.Errorf("mint an actor: %w", err)
	}
	restarts, _, _ := n.tally()
	if err := i.openHost(n, restarts > 0); err != nil {
		return err
	}
	listener, err := n.listenHTTP()
	if err != nil {
		return err
	}
	if listener != nil {
		i.http = listener.Addr().String()
	}
	if err := i.openEngine(ctx, n, legacy, actor); err != nil {
		if listener != nil {
			err = errors.Join(err, listener.Close())
		}
		return err
	}
	return i.serve(n, listener)
}

// openHost prepares the data directory and the host of handlers. A disk that fails is said at the first start; a node that has run goes on without.
func (i *incarnation) openHost(n *Node, again bool) error {
	cache, err := n.cfg.prepareDataDir()
	if err != nil && !again {
		return err
	}
	if err == nil {
		i.host, err = plugins.NewHost(plugins.Config{CacheDir: cache, Logger: n.cfg.Logger, Listen: n.listen})
	}
	if errors.Is(err, plugins.ErrCacheDir) && again || errors.Is(err, ErrDataDir) {
		n.diskFailed(err)
		i.host, err = plugins.NewHost(plugins.Config{Logger: n.cfg.Logger, Listen: n.listen})
	}
	if err != nil {
		return fmt.Errorf("handlers: %w", err)
	}
	return nil
}

// diskFailed reports that the node goes on without what is on disk.
func (n *Node) diskFailed(err error) {
	n.event(engine.Event{Kind: engine.EventError, Err: fmt.Errorf("the node goes on without its data directory: %w", err)})
}

// listenHTTP takes the port first, so that a start with a port in use has no other effect.
func (n *Node) listenHTTP() (net.Listener, error) {
	if n.cfg.HTTP == noHTTP {
		return nil, nil
	}
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", n.cfg.HTTP)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("HTTP address %s is in use: end what listens there, or choose another with --http (Config.HTTP): %w", n.cfg.HTTP, err)
	case err != nil:
		return nil, fmt.Errorf("listen for HTTP on %s: %w", n.cfg.HTTP, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cfg.HTTP = l.Addr().String() // the next incarnation takes the same port
	return l, nil
}

func (i *incarnation) openEngine(ctx context.Context, n *Node, legacy *engine.CarriedState, actor clock.Actor) error {
	restarts, _, _ := n.tally()
	again := restarts > 0
	known, err := n.knownRoutes(legacy, again)
	if err != nil {
		return err
	}
	news := newNews()
	if err := i.openBus(ctx, n, actor, known, again, news); err != nil {
		return err
	}
	secret := make([]byte, secretBytes)
	if _, err := rand.Read(secret); err != nil {
		return fmt.Errorf("mint a secret: %w", err)
	}
	network := &remembering{NATS: i.bus, cfg: n.cfg}
	cfg := engine.Config{
		Name: n.cfg.Name, Cluster: n.cfg.Cluster, Actor: actor, Secret: secret, HTTP: i.announcedHTTP(n), Route: i.bus.RouteAddr(), ReadyWait: n.cfg.ReadyWait,
		ExpectPeers: n.cfg.AwaitOthers || n.cfg.NATSURL != "" || len(n.cfg.Join)+len(known) > 0, Restarts: restarts,
		ForgetAfter: n.cfg.ForgetAfter, LateBytes: n.cfg.LateBytes, SuspectAfter: n.cfg.suspectAfter(), Attached: i.attached(again),
		OnTrap: engine.TrapAction(n.cfg.OnTrap), Events: n.event, Legacy: legacy, Builtin: builtinHandler, Storage: n.cfg.Storage,
	}
	if n.storage.dir != "" {
		cfg.Disk, cfg.DiskFails = n.storage.begin()
	}
	i.engine, err = engine.Open(cfg, network, resolver{host: i.host})
	if err != nil {
		return fmt.Errorf("engine: %w", err)
	}
	n.consistent.Recall(i.engine.Censuses())
	i.chores.Go(func() { n.mindConsistent(i) })
	i.chores.Go(func() { i.passOn(news) })
	i.chores.Go(func() { i.keepSaving(network) })
	i.chores.Go(func() { i.watchDisc(n.storage, n.consistent.NoteFullDisks) })
	i.chores.Go(func() { n.credentials.warnOfEnding(i.engine.Done(), n.cfg.Logger.With("node", n.cfg.Name)) })
	if i.fingerprints != nil {
		i.chores.Go(func() { i.fingerprints.run(i.engine) })
	}
	return nil
}

// attached returns what tells the engine whether the network lets the node in. One that has run serves on without it, as in a split.
func (i *incarnation) attached(again bool) func() bool {
	if again {
		return nil
	}
	return func() bool { return i.bus.Health() == nil }
}

// knownRoutes are the addresses of members from earlier runs, and of those that the incarnation before knew. A node that has run goes on without the disk.
func (n *Node) knownRoutes(legacy *engine.CarriedState, again bool) ([]string, error) {
	known, err := n.cfg.loadRoutes()
	if err != nil && !again {
		return nil, err
	}
	if err != nil {
		n.diskFailed(err)
	}
	known = append(known, legacy.Routes()...)
	slices.Sort(known)
	return slices.Compact(known), nil
}

// news is what the network says besides payloads, on its way to an engine that may not be open yet. What finds no room says nothing new.
type news struct {
	lost  chan struct{}     // something may have been lost
	heard chan engine.Heard // a part of something large has come
}

func newNews() news { return news{lost: make(chan struct{}, 1), heard: make(chan engine.Heard, 16)} }

func tell[T any](to chan<- T, what T) {
	select {
	case to <- what:
	default:
	}
}

// openBus opens the network and waits for a first route where one is expected.
func (i *incarnation) openBus(ctx context.Context, n *Node, actor clock.Actor, known []string, again bool, news news) error {
	var err error
	cfg := n.busConfig(actor, known, news)
	cfg.Persist = again
	i.bus, err = bus.Open(ctx, n.cfg.WrapBus(cfg))
	if err != nil {
		return fmt.Errorf("network: %w", err)
	}
	if n.cfg.NATSURL == "" {
		n.keepRoute(i.bus.ListenAddr())
	}
	if err := i.openFingerprints(n); err != nil {
		return err
	}
	if err := i.ports.attach(i, n.consistent); err != nil {
		return err
	}
	return i.join(ctx, n, len(known) > 0)
}

// announcedHTTP is where other nodes pass requests on to. The scheme is part of the address, since
// nodes of earlier releases take no further field.
func (i *incarnation) announcedHTTP(n *Node) string {
	addr := reachableAt(i.http, i.bus.RouteAddr())
	if addr == "" || n.credentials.http == nil {
		return addr
	}
	// A certificate is more often for the name that was given than for the address behind it.
	if name, _, _ := net.SplitHostPort(n.opened.HTTP); name != "" && net.ParseIP(name) == nil {
		_, port, _ := net.SplitHostPort(addr)
		addr = net.JoinHostPort(name, port)
	}
	return "https://" + addr
}

// reachableAt is what other nodes are told of an HTTP address: one that listens on all interfaces is reached where the routes are.
func reachableAt(http, route string) string {
	host, port, err := net.SplitHostPort(http)
	if ip := net.ParseIP(host); err != nil || ip != nil && !ip.IsUnspecified() {
		return http
	}
	if host, _, err = net.SplitHostPort(route); err != nil {
		return http
	}
	return net.JoinHostPort(host, port)
}

// passOn tells the engine the news of the network until it ends.
func (i *incarnation) passOn(news news) {
	for {
		select {
		case <-news.lost:
			i.engine.NetworkLost()
		case part := <-news.heard:
			i.engine.Heard(part.From, part.Lane)
		case <-i.engine.Done():
			return
		}
	}
}

// keepSaving writes what the disk has refused, until the engine ends.
func (i *incarnation) keepSaving(network *remembering) {
	tick := time.NewTicker(saveInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			network.saveAgain()
		case <-i.engine.Done():
			return
		}
	}
}

func (n *Node) busConfig(actor clock.Actor, known []string, news news) bus.Config {
	return bus.Config{
		ID: actor.String(), Name: n.cfg.Name, Cluster: n.cfg.Cluster, Route: n.cfg.Route, Advertise: n.cfg.Advertise,
		Join: append(known, n.cfg.Join...), URL: n.cfg.NATSURL, StaleAfter: n.cfg.StaleAfter, Logger: n.cfg.Logger,
		TLS: n.credentials.ofRoutes().tls, External: n.credentials.external,
		RewriteRoute: n.cfg.dial,
		OnLoss:       func() { tell(news.lost, struct{}{}) },
		OnPart:       func(from string, lane int) { tell(news.heard, engine.Heard{From: from, Lane: lane}) },
		OnError:      func(err error) { n.cfg.Logger.Error("network", "error", err) },
	}
}

// keepRoute makes the next incarnation listen where this one does.
func (n *Node) keepRoute(addr string) {
	if _, port, err := net.SplitHostPort(n.cfg.Route); err == nil && port != "0" {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cfg.Route = addr
}

// join waits for a first route, where one is expected. Nobody answering is worth a warning. Another cluster's node, TLS that does not fit, or addresses at which there is nothing but
// HTTP, is an error at the start; a node that has run goes on with its data.
func (i *incarnation) join(ctx context.Context, n *Node, again bool) error {
	patience := n.cfg.ReadyWait
	switch {
	case n.cfg.NATSURL != "":
		return nil
	case len(n.cfg.Join) > 0:
	case again:
		patience = min(patience, againPatience)
	default:
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := i.bus.Joined(ctx)
	restarts, _, _ := n.tally()
	switch {
	case restarts == 0 && errors.Is(err, bus.ErrTLS):
		return err
	case err == nil || len(n.cfg.Join) == 0:
	case restarts == 0 && (errors.Is(err, bus.ErrClusterName) || errors.Is(err, bus.ErrPassword) || errors.Is(err, bus.ErrHTTP)):
		return err
	default:
		n.cfg.Logger.Warn("none of the --join addresses answers yet; the node starts alone and merges when one does", "error", err)
	}
	return nil
}

func (i *incarnation) serve(n *Node, l net.Listener) error {
	if l == nil {
		return nil
	}
	server, err := rest.NewServer(rest.Config{
		Store: n, Metrics: n.metrics.handler(), Logger: n.cfg.Logger, Users: n.credentials.users, OpenMetrics: n.cfg.OpenMetrics, Builtins: Builtins(),
		TLS: n.credentials.http, RequireClientCert: n.cfg.RequireClientCert, AllowOrigins: n.cfg.AllowOrigins, MaxConnections: n.cfg.MaxConnections,
	})
	if err != nil {
		return errors.Join(fmt.Errorf("HTTP: %w", err), l.Close())
	}
	i.server, i.served = server, make(chan error, 1)
	go func() { i.served <- server.Serve(l) }()
	return nil
}

// resignPatience bounds how long a node takes to leave the members.
const resignPatience = 15 * time.Second

// resign takes the node out of the members. When that fails somebody has to do it by hand, at another node.
func (n *Node) resign(e *engine.Engine) {
	ctx, cancel := context.WithTimeout(context.Background(), resignPatience)
	defer cancel()
	if err := e.Resign(ctx); err != nil {
		n.event(engine.Event{Kind: engine.EventError, Err: fmt.Errorf("leave the members: %w; see 'kvnode cluster members' at another node, and 'kvnode cluster forget %s' there", err, n.cfg.Name)})
		return
	}
	n.cfg.Logger.Info("node has left the members", "node", n.cfg.Name)
}

// endRequests ends the HTTP API. That clients are cut who take too long is no failure of the node: they see it.
func (i *incarnation) endRequests() error {
	if i.server == nil {
		return nil
	}
	server := i.server
	i.server = nil
	err := patiently(server.Close)
	if errors.Is(err, context.DeadlineExceeded) {
		err = nil
	}
	return errors.Join(err, <-i.served)
}

// close ends an incarnation in order: requests, engine, handlers, network. Parts that were never opened, or are closed already, are skipped.
func (i *incarnation) close() (*engine.CarriedState, error) {
	errs := []error{i.endRequests()}
	var legacy *engine.CarriedState
	if i.engine != nil {
		var err error
		legacy, err = i.engine.Close()
		i.chores.Wait()
		errs = append(errs, err)
	}
	if i.host != nil {
		errs = append(errs, patiently(i.host.Close))
	}
	if i.bus != nil {
		errs = append(errs, i.bus.Close())
	}
	return legacy, errors.Join(errs...)
}

// patiently gives the closing of one part its time.
func patiently(end func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), closePatience)
	defer cancel()
	return end(ctx)
}

// event logs what an operator should know and passes it on.
func (n *Node) event(e engine.Event) {
	n.metrics.count(e)
	n.logTrap(e)
	n.storage.noteReady(e)
	if e.Kind == engine.EventMemberUp {
		n.compareUsers()
		n.consistent.Greet()
	}
	n.cfg.Events(e)
	level := slog.LevelInfo
	switch e.Kind {
	case engine.EventConflict, engine.EventResolved, engine.EventRepaired, engine.EventShadowed:
		level = slog.LevelDebug
	case engine.EventTrap, engine.EventRestart, engine.EventOptionsDiffer, engine.EventHandlerDisabled, engine.EventCorruptionRepaired, engine.EventDisputed,
		engine.EventBehind:
		level = slog.LevelWarn
	case engine.EventAlarm, engine.EventNameTaken, engine.EventError, engine.EventCorrupt, engine.EventDiverged, engine.EventCorruptionUnrepaired,
		engine.EventImpure:
		level = slog.LevelError
	case engine.EventMemberUp, engine.EventMemberDown, engine.EventReady, engine.EventTableDropped, engine.EventHandlerActive, engine.EventHandlerStopped,
		engine.EventForgotten, engine.EventClosed, engine.EventRetired, engine.EventRestored, engine.EventWritesReplayed, engine.EventRelease:
	}
	if !n.cfg.Logger.Enabled(context.Background(), level) {
		return
	}
	attrs := []slog.Attr{slog.String("node", n.cfg.Name)}
	for _, a := range []slog.Attr{slog.String("table", e.Table), slog.String("key", e.Key), slog.String("peer", e.Peer)} {
		if a.Value.String() != "" {
			attrs = append(attrs, a)
		}
	}
	if e.Err != nil {
		attrs = append(attrs, slog.String("error", e.Err.Error()))
	}
	n.cfg.Logger.LogAttrs(context.Background(), level, string(e.Kind), append(attrs, e.Attrs...)...) //nolint:sloglint // the kinds are constants
}
