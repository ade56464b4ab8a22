package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/internal/strong/tables"
)

const shardStepInterval = 250 * ms

// shardCluster gives each node a second core for sharded tables, and runs it as package member does.
type shardCluster struct {
	w      *world
	config sharding.Config
	// all has an element for each node.
	all []*shardHost
	// beforeCall runs in the goroutine that is about to call a second core, and may hold it up.
	beforeCall func(context.Context, *shardHost, *strong.Call)
	onEvent    func(sharding.Event)
}

// shardHost is what runs on one machine above its two cores. It outlives their processes.
type shardHost struct {
	*node

	owner *shardCluster
	// store belongs to the process storeOf, and cluster to the process clusterOf of the second core.
	store              *tables.Store
	cluster            *sharding.Cluster
	storeOf, clusterOf *process
	// joinsAt is the time before which the second core is not started.
	joinsAt time.Duration
	// isAvoided keeps clients away.
	isAvoided bool
}

func startShardCluster(ctx context.Context, w *world, config sharding.Config) *shardCluster {
	c := &shardCluster{w: w, config: config, beforeCall: func(context.Context, *shardHost, *strong.Call) {}, onEvent: func(sharding.Event) {}}
	for _, n := range w.nodes {
		n.shards = &node{w: w, index: n.index, name: n.name, config: n.config, main: n, disk: &disk{Memory: store.NewMemory(), latency: n.disk.latency}}
		n.shards.process = &process{n: n.shards}
		h := &shardHost{node: n, owner: c}
		c.all = append(c.all, h)
		w.every(shardStepInterval, func() { h.maintain(ctx) })
		w.every(time.Second, func() {
			if n.isUp && n.status(strong.Data).Leads() {
				_ = h.tables().Tidy(ctx) // the next round tries again
			}
		})
	}
	return c
}

// every repeats a task until the simulation ends.
func (w *world) every(interval time.Duration, do func()) {
	w.spawn(func() {
		for w.sleep(w.upTo(interval)); ; w.sleep(interval) {
			do()
		}
	})
}

func (c *shardCluster) count(what string) { c.w.counts[shardCounts+": "+what]++ }

// any returns a random host that clients may use. It may be down.
func (c *shardCluster) any() *shardHost {
	return pick(c.w, slices.DeleteFunc(slices.Clone(c.all), func(h *shardHost) bool { return h.isAvoided || c.w.now < h.joinsAt })...)
}

// isGreen reports whether every node finds all shards healthy.
func (c *shardCluster) isGreen() bool {
	return !slices.ContainsFunc(c.all, func(h *shardHost) bool {
		if !h.isOpen() {
			return true
		}
		health := h.cluster.Health()
		return len(health.Unavailable)+len(health.AtRisk) > 0
	})
}

// tables returns the Store of the node's latest process.
func (h *shardHost) tables() *tables.Store {
	if h.storeOf != h.process {
		h.store, h.storeOf = tables.New(h.process), h.process
	}
	return h.store
}

func (h *shardHost) isOpen() bool { return h.shards.isUp && h.clusterOf == h.shards.process }

// maintain opens or steps the second core.
func (h *shardHost) maintain(ctx context.Context) {
	var err error
	switch {
	case !h.isUp || h.w.now < h.joinsAt:
	case h.core.Status().Standing != strong.Current:
		h.shards.crash()
	case h.isOpen():
		err = h.cluster.Step(ctx, h.environment())
	default:
		err = h.open(ctx)
	}
	if errors.Is(err, sharding.ErrLostDisk) {
		if !h.shards.disk.isCopy && h.shards.isUp {
			h.w.fail("%s: %w", h.name, err)
		}
		h.shards.wipe()
	}
}

func (h *shardHost) open(ctx context.Context) error {
	main, s := h.process, h.tables()
	h.shards.crash()
	s.DetachShards()
	view, _, err := main.client().View(ctx, strong.Read{Local: true})
	if err != nil {
		return err
	}
	h.shards.config.Multi, err = sharding.HostConfig(view)
	if view.Close(); h.shards.config.Multi == nil || !main.isUp {
		return err
	}
	if h.shards.start(); !h.shards.isUp {
		return nil
	}
	config, caller := h.owner.config, shardCaller{h.shards.process, h}
	config.Node, config.Scheduler, config.Random, config.Report = caller, caller, h.w.rand.Uint64, h.report
	cluster, err := s.AttachShards(ctx, config, h.environment())
	if err == nil {
		h.cluster, h.clusterOf = cluster, caller.process
	}
	return err
}

func (h *shardHost) environment() sharding.Environment {
	data := h.status(strong.Data)
	env := sharding.Environment{LeadsMain: data.Leads(), Sites: h.w.sites}
	for _, n := range h.w.nodes {
		if n.isUp && h.w.now >= h.w.net.links[n.index][h.index].cut {
			env.Peers = append(env.Peers, n.name)
		}
	}
	for _, m := range data.Roster.Members {
		if data.Roster.Votes(m.ID) {
			env.Voters = append(env.Voters, m.Node)
		}
	}
	return env
}

func (h *shardHost) report(e sharding.Event) {
	h.w.tracef("%s shard %x of %q: %s: %s", h.name, e.Shard, e.Table, e.Kind, e.Detail)
	h.owner.count(string(e.Kind))
	h.owner.onEvent(e)
}

// shardCaller is a process of a second core, as package sharding sees it.
type shardCaller struct {
	*process

	host *shardHost
}

// Call implements strong.Caller.
func (c shardCaller) Call(ctx context.Context, call strong.Call) strong.Reply {
	if maybeKill(ctx, &call); c.isUp {
		c.host.owner.beforeCall(ctx, c.host, &call)
	}
	reply := c.submit(call)
	if r := call.Request; r != nil && c.n.w.trace != nil {
		var keys []string
		for _, w := range r.Writes {
			keys = append(keys, w.Key.Name())
		}
		c.n.w.tracef("%s shard %x: verb %d %.12q: %+v, error %v", c.n.name, call.Shard, r.Verb, keys, reply.Answer, reply.Err)
	}
	return reply
}

// Await implements strong.Scheduler. Watchers wait for long, so it polls less and less often.
func (c shardCaller) Await(ctx context.Context, done <-chan struct{}, timeout time.Duration) {
	w := c.n.w
	end := w.now + time.Duration(float64(timeout)/c.rate) + 1
	if done == nil {
		w.sleep(end - w.now)
	}
	for pause := ms; w.now < end && ctx.Err() == nil; pause = min(2*pause, shard.TickInterval/2) {
		select {
		case <-done:
			return
		default:
			w.sleep(min(pause, end-w.now))
		}
	}
}
