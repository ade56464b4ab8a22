package node

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/server/redisserver"
)

// redisPort is the part of a node that serves Redis clients. It outlives incarnations, so that their
// connections survive a restart in place. The zero value is that of a node without Config.RESP.
type redisPort struct {
	server *redisserver.Server
	addr   string
	// announced is empty if each client is told the address that it has reached.
	announced string
	// listener is open before the node is ready only if the system has picked its port.
	listener net.Listener
	// stopWaiting cancels the wait for readiness, and returns once it has ended.
	stopWaiting func()
}

// RESPAddr implements the method of kvnode.Node.
func (n *Node) RESPAddr() string { return n.redis.addr }

// prepareRedis checks that the address is free, before the node joins its cluster.
func (n *Node) prepareRedis(ctx context.Context) error {
	if n.cfg.RESPAddr == "" {
		return nil
	}
	listener, err := listenForRedis(ctx, n.cfg.RESPAddr)
	if err != nil {
		return err
	}
	cfg := redisserver.Config{
		Gateway: gateway.New(gateway.Config{Store: n, Builtins: handlers.BuiltinNames(), Memory: n.memory, Redis: n.Router.RedisTables(n.scripts)}),
		Scripts: n.scripts, LargeKeys: n.largeKeys, Users: n.credentials.Users, RequireClientCert: n.cfg.HTTP.RequireClientCert,
		Connections: n.connections, Node: n.cfg.Name, Logger: n.cfg.Logger, Memory: n.memory,
		Cluster: n.cfg.Cluster, Address: n.cfg.announcedRESP(listener.Addr().String(), n.credentials.HTTP != nil), Ready: n.Ready,
	}
	if n.credentials.HTTP != nil {
		cfg.TLS = n.credentials.HTTP.ServerAskingIf(func() bool { return cfg.RequireClientCert || cfg.Users.HasCertificateUsers() })
	}
	n.redis = redisPort{server: redisserver.New(cfg), addr: listener.Addr().String(), announced: cfg.Address, listener: listener, stopWaiting: func() {}}
	if !strings.HasSuffix(n.cfg.RESPAddr, ":0") {
		n.redis.listener, _ = nil, listener.Close()
	}
	return nil
}

// announcedRESP returns the address under which the node names itself to all clients of Sentinel, if
// there is one. With TLS it prefers a host name, which a certificate is more likely to have.
func (c *Config) announcedRESP(listens string, hasTLS bool) string {
	if c.RESPAdvertise != "" || !hasTLS {
		return c.RESPAdvertise
	}
	name, _, _ := net.SplitHostPort(c.RESPAddr)
	if isWildcard(listens) {
		name, _, _ = net.SplitHostPort(cmp.Or(c.Bus.Advertise, c.Bus.Route))
	}
	if name == "" || net.ParseIP(name) != nil {
		return ""
	}
	_, port, _ := net.SplitHostPort(listens)
	return net.JoinHostPort(name, port)
}

func isWildcard(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return net.ParseIP(host).IsUnspecified()
}

func listenForRedis(ctx context.Context, addr string) (net.Listener, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("listen for Redis clients: %w; choose another address with --resp (Config.RESP)", err)
	}
	return listener, nil
}

// serveRedis opens the port once the node is ready. Until then, clients try another node.
func (n *Node) serveRedis() {
	p := &n.redis
	if p.server == nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	p.stopWaiting = func() { cancel(); <-done }
	go func() {
		defer close(done)
		err := n.AwaitReady(ctx)
		if err == nil && p.listener == nil {
			p.listener, err = n.awaitRedisAddress(ctx)
		}
		if err == nil {
			p.server.Start(p.listener, n.Metrics.Requests())
		} else if ctx.Err() == nil {
			n.Alarm(err)
		}
	}()
}

// awaitRedisAddress keeps trying to listen, in case another program has taken the address meanwhile.
func (n *Node) awaitRedisAddress(ctx context.Context) (net.Listener, error) {
	listener, err := listenForRedis(ctx, n.cfg.RESPAddr)
	if err != nil && ctx.Err() == nil {
		n.Alarm(err)
	}
	for err != nil {
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(time.Second):
			listener, err = listenForRedis(ctx, n.cfg.RESPAddr)
		}
	}
	return listener, nil
}

// connect relays pub/sub over an incarnation's network.
func (p *redisPort) connect(i *incarnation) error {
	if p.server == nil {
		return nil
	}
	port, err := i.bus.Port(redisserver.PortName)
	if err != nil {
		return fmt.Errorf("network: %w", err)
	}
	addr := cmp.Or(p.announced, reachableAddr(p.addr, i.bus.RouteAddr()))
	if isWildcard(addr) { // with an external NATS, there is no route
		addr = ""
	}
	relay, done := p.server.Connect(port, addr), i.engine.Done()
	i.tasks.Go(func() { relay.Run(done) })
	return nil
}

// close answers the commands that have been read. It may be called more than once.
func (p *redisPort) close() {
	if p.server == nil {
		return
	}
	p.stopWaiting()
	if p.server.Close(); p.listener != nil {
		_ = p.listener.Close() // in case the server never got it
	}
}
