package torture

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/cli/internal/child"
	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// anyPort lets a process choose its port.
const anyPort = "127.0.0.1:0"

// node is one member of the cluster, across restarts of its process.
type node struct {
	// name identifies it in the logs and the links. See memberName for its name in the cluster.
	name string
	log  *os.File
	data string // its directory; empty when all is in memory
	// route is the node's route address. Keeping it fixed lets the nodes reconnect sooner after a
	// power cut.
	route string
	// http is its HTTP address, which is fixed if editors or replicas have to know it.
	http string
	// resp is its address for Redis clients, if the run has any.
	resp string

	mu      sync.Mutex     // guards what follows, and the log
	proc    *child.Process // nil while it is down
	client  *rest.Client
	up      chan struct{} // closed while client is set
	downs   []string      // peers that it reported as down since the last checkpoint
	damaged []string      // the chunks in which bits were flipped
	// shardChanges has an item for each change of shards in its log.
	shardChanges []string
	site         string
	replacements int // how often it was replaced under a new name
	// mayMissRestores is set once a fault has been injected into a restore.
	mayMissRestores bool
}

// cluster is all nodes, with the links between them.
type cluster struct {
	program  string
	name     string
	flags    []string // further flags of every node
	links    *bus.Links
	nodes    []*node
	replicas []*replica
	ledger   *ledger.Ledger
	watches  sync.WaitGroup // the goroutines that wait for the processes to exit

	linkMu sync.Mutex // guards link; taken before node.mu
	link   link
}

// nodeNames names the nodes of a cluster.
func nodeNames(size int) []string {
	out := make([]string, size)
	for i := range out {
		out[i] = "n" + strconv.Itoa(i)
	}
	return out
}

func newCluster(ctx context.Context, name string, o Options, l *ledger.Ledger) (*cluster, error) {
	c := &cluster{program: o.Program, name: name, links: bus.NewLinks(), ledger: l}
	if o.Consistent {
		c.flags = shardFlags()
	}
	if o.Content {
		c.flags = contentFlags()
	}
	if o.isInModel {
		c.flags = []string{"--bootstrap-expect", strconv.Itoa(o.Nodes)}
	}
	for _, name := range nodeNames(o.Nodes) {
		log, err := os.Create(filepath.Join(o.Logs, name+".log"))
		if err != nil {
			return nil, errors.Join(fmt.Errorf("logs: %w", err), c.close())
		}
		n := &node{name: name, log: log, route: anyPort, http: anyPort, up: make(chan struct{})}
		c.nodes = append(c.nodes, n)
		if o.Replicas > 0 || !o.Consistent {
			n.http = c.freeAddr(ctx)
		}
		if o.OnDisc {
			n.data, n.route = filepath.Join(o.Logs, name), c.freeAddr(ctx)
			c.links.Attach(name, n.route)
		}
	}
	if o.Sites > 0 {
		c.spreadOverSites(ctx, o)
	}
	return c, nil
}

// httpAddrs returns the HTTP addresses of the nodes.
func (c *cluster) httpAddrs() []string {
	addrs := make([]string, len(c.nodes))
	for i, n := range c.nodes {
		addrs[i] = n.http
	}
	return addrs
}

// freeAddr returns a free address below the ephemeral port range, so that it stays free while the
// node is down.
func (c *cluster) freeAddr(ctx context.Context) string {
	for {
		addr := "127.0.0.1:" + strconv.Itoa(12_000+rand.IntN(20_000))
		if slices.ContainsFunc(c.nodes, func(n *node) bool { return n.route == addr || n.http == addr || n.resp == addr }) ||
			slices.ContainsFunc(c.replicas, func(r *replica) bool { return r.http == addr }) {
			continue
		}
		if l, err := new(net.ListenConfig).Listen(ctx, "tcp", addr); err == nil || ctx.Err() != nil {
			if l != nil {
				_ = l.Close()
			}
			return addr
		}
	}
}

// start starts a node on its existing data directory, if any. The node is listening when start
// returns.
func (c *cluster) start(ctx context.Context, n *node) error {
	args, err := c.arguments(n)
	if err != nil {
		return err
	}
	p, err := child.Start(ctx, c.program, args, func(line string) { n.scanLogLine(line, c.ledger) })
	if err != nil {
		return fmt.Errorf("%w: node %s: %w", ErrCluster, n.name, err)
	}
	c.links.Attach(n.name, p.Route)
	return c.bringUp(ctx, n, p)
}

// bringUp marks a node or replica as running in a new process.
func (c *cluster) bringUp(ctx context.Context, n *node, p *child.Process) error {
	client, err := rest.NewClient(p.HTTP)
	if err != nil {
		p.Kill()
		return fmt.Errorf("node %s: %w", n.name, err)
	}
	c.watches.Go(func() { c.awaitExit(ctx, n, p) })
	n.mu.Lock()
	defer n.mu.Unlock()
	n.proc, n.client = p, client
	close(n.up)
	return nil
}

// arguments returns a node's command line. The node knows its peers by placeholder addresses, and
// dials proxies instead of those.
func (c *cluster) arguments(n *node) ([]string, error) {
	args := []string{
		"--name", n.memberName(), "--cluster", c.name, "--http", n.http, "--route", n.route, "--advertise", c.links.Addr(n.name),
	}
	if n.data != "" {
		args = append(args, "--data", n.data)
	} else {
		args = append(args, "--storage", string(kv.InMemory))
	}
	if site := n.siteName(); site != "" {
		args = append(args, "--site", site)
	}
	if n.resp != "" {
		args = append(args, "--resp", n.resp)
	}
	for _, other := range c.nodes {
		if other == n {
			continue
		}
		via, err := c.links.Via(n.name, other.name)
		if err != nil {
			return nil, fmt.Errorf("proxy from %s to %s: %w", n.name, other.name, err)
		}
		addr := c.links.Addr(other.name)
		args = append(args, "--join", addr, "--dial", addr+"="+via)
	}
	return append(args, c.flags...), nil
}

// awaitExit waits for a process to exit, and records a violation if that was not requested.
func (c *cluster) awaitExit(ctx context.Context, n *node, p *child.Process) {
	if wasRequested, err := p.Wait(); !wasRequested && ctx.Err() == nil {
		c.ledger.Fail("node %s exited unexpectedly: %v; see its log", n.name, err)
	}
}

// takeDown marks the node as down and returns its process, or nil if it was already down.
func (n *node) takeDown() *child.Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.proc
	if p == nil {
		return nil
	}
	n.client.Close()
	n.proc, n.client, n.up = nil, nil, make(chan struct{})
	return p
}

// running is the node's process, nil while it is down.
func (n *node) running() *child.Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.proc
}

// api is a client of the node, nil while it is down.
func (n *node) api() *rest.Client {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.client
}

// awaitClient waits until the node is up, and returns a client for it.
func (n *node) awaitClient(ctx context.Context) (*rest.Client, error) {
	for {
		n.mu.Lock()
		client, up := n.client, n.up
		n.mu.Unlock()
		if client != nil {
			return client, nil
		}
		select {
		case <-up:
		case <-ctx.Done():
			return nil, fmt.Errorf("wait for node %s: %w", n.name, ctx.Err())
		}
	}
}

// scanLogLine saves a line of the node's log. An alarm, an audit finding or a panic is a violation.
func (n *node) scanLogLine(line string, l *ledger.Ledger) {
	n.mu.Lock()
	_, err := n.log.WriteString(line + "\n")
	if _, peer, ok := strings.Cut(line, `msg="member down"`); ok {
		n.downs = append(n.downs, field(peer, "peer"))
	}
	if change, ok := shardChangeOf(line); ok {
		n.shardChanges = append(n.shardChanges, change)
	}
	isInjected := slices.ContainsFunc(n.damaged, func(chunk string) bool { return strings.Contains(line, chunk) })
	mayMissRestores := n.mayMissRestores
	n.mu.Unlock()
	if err != nil {
		l.Fail("the log of node %s cannot be written: %v", n.name, err)
	}
	if file, ok := setAsideFileOf(line); ok && mayMissRestores {
		if err := checkSetAside(file); err != nil {
			l.Fail("node %s, in %s: %v", n.name, file, err)
		}
		return
	}
	// Two alarms are expected: a kill may cut off unacknowledged commits, and a busy machine's disk
	// may stall for seconds.
	isExcused := strings.Contains(line, "a crash has cut off the last commits") || strings.Contains(line, " tables: disk does not answer")
	isAlarm := strings.Contains(line, "msg=alarm") && !isExcused && !isInjected
	if isAlarm || strings.Contains(line, `msg="audit:`) || strings.HasPrefix(line, "panic:") {
		l.Fail("node %s says: %s", n.name, line)
	}
}

// expectDamage excuses the node's alarms about a chunk.
func (n *node) expectDamage(chunk string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.damaged = append(n.damaged, chunk)
}

// field returns the value of an attribute in a log line.
func field(line, name string) string {
	_, value, _ := strings.Cut(line, name+"=")
	value, _, _ = strings.Cut(value, " ")
	return value
}

// takeDowns returns the peers that the node reported as down since the last call.
func (n *node) takeDowns() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	downs := n.downs
	n.downs = nil
	return downs
}

// awaitReady waits until the node is ready, and reports whether that happened in time.
func (n *node) awaitReady(ctx context.Context, within time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	return poll(ctx, func() bool {
		client, err := n.awaitClient(ctx)
		if err != nil {
			return false
		}
		status, err := client.Status(ctx)
		return err == nil && status.Ready
	})
}

// pollEvery is the interval at which other processes are polled.
const pollEvery = 100 * time.Millisecond

// poll calls the callback until it returns true. It returns false if ctx is done first.
func poll(ctx context.Context, look func() bool) bool {
	ticker := time.NewTicker(pollEvery)
	defer ticker.Stop()
	for !look() {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// close kills all processes and frees what they used.
func (c *cluster) close() error {
	all := slices.Clone(c.nodes)
	for _, r := range c.replicas {
		r.links.Close()
		all = append(all, &r.node)
	}
	for _, n := range all {
		if p := n.takeDown(); p != nil {
			p.Kill()
		}
	}
	c.watches.Wait()
	c.links.Close()
	var errs []error
	for _, n := range all {
		errs = append(errs, n.log.Close())
	}
	return errors.Join(errs...)
}
