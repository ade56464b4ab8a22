package node

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/base/wait"
)

const (
	// minJoinCount applies to a list that leads only to the node itself, as at the first node if all have "--join a:6222".
	minJoinCount = 2
	// identifyInterval is how long an address may take to say which node it is, and the pause between two attempts.
	identifyInterval = time.Second
)

// joinCount is the number of distinct nodes in Config.Join, counting this one once. It is the default of
// BootstrapExpect.
//
// Addresses do not show whether they lead to the same node: one that listens on 0.0.0.0:6222 may be listed as
// "a.example:6222". So an address counts as another node until it has answered. The count only falls, and is exact by
// the time that all the nodes of a new cluster are running.
type joinCount struct {
	addrs []string
	nodes atomic.Int64
}

// configureBootstrap tells the engine how many empty nodes start a cluster.
func (n *Node) configureBootstrap() {
	engineCfg := &n.cfg.Engine
	engineCfg.SetBootstrapExpect(n.cfg.BootstrapExpect)
	if len(n.cfg.Bus.Join) == 0 {
		return
	}
	engineCfg.JoinOthers()
	if n.cfg.BootstrapExpect == 0 && n.cfg.DataDir != "" {
		n.joinCount = newJoinCount(n.cfg.Bus)
		engineCfg.DeriveBootstrapExpect(n.joinCount.get)
	}
}

// otherAddrs returns the distinct addresses of Join, except those that are plainly the node's own.
func otherAddrs(cfg bus.Config) []string {
	isOwn := func(addr string) bool { return addr == cfg.Route || addr == cfg.Advertise }
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(cfg.Join))), isOwn)
}

func newJoinCount(cfg bus.Config) *joinCount {
	c := &joinCount{addrs: otherAddrs(cfg)}
	c.nodes.Store(int64(1 + len(c.addrs)))
	return c
}

func (c *joinCount) get() int { return max(int(c.nodes.Load()), minJoinCount) }

// refine asks the addresses which nodes they are, until the node is ready or stops. self is its own ID.
func (c *joinCount) refine(i *incarnation, self string) {
	ctx, cancel := context.WithCancel(context.Background())
	i.tasks.Go(func() {
		defer cancel()
		<-i.engine.Done()
	})
	for c.get() > minJoinCount {
		nodes := map[string]bool{self: true}
		for _, addr := range c.addrs {
			nodes[identify(ctx, i.bus, addr)] = true
		}
		c.nodes.Store(min(c.nodes.Load(), int64(len(nodes))))
		if i.engine.Ready() || !wait.Sleep(ctx, identifyInterval) {
			return
		}
	}
}

// identify returns the ID of the node at an address, or the address if nobody answers.
func identify(ctx context.Context, b *bus.NATS, addr string) string {
	ctx, cancel := context.WithTimeout(ctx, identifyInterval)
	defer cancel()
	if id, err := b.Identify(ctx, addr); err == nil {
		return id
	}
	return addr
}
