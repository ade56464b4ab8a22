package torture

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/cli/internal/torture/internal/countcheck"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// The tables of counters in a run with sites. A key in the first two is named after the level at which
// it is written. The others are Redis databases.
const (
	siteCounters    = "hits"
	clusterCounters = "totals"
	siteRedis       = "0"
	remoteRedis     = "1"
)

// drainChance is the probability that a client in the first site drains a counter instead of incrementing it.
const drainChance = 0.3

func counterTables() map[string]kv.TableOptions {
	return map[string]kv.TableOptions{
		siteCounters: {Handler: "counter"}, clusterCounters: {Handler: "counter"},
		siteRedis: {Type: kv.Redis}, remoteRedis: {Type: kv.Redis, Ack: kv.AckRemote},
	}
}

func isRedis(table string) bool { return table == siteRedis || table == remoteRedis }

func allCounters() (all []countcheck.Counter) {
	for _, table := range []string{siteCounters, clusterCounters} {
		for _, level := range []kv.AckLevel{kv.AckLocal, kv.AckQuorum, kv.AckRemote} {
			all = append(all, countcheck.Counter{Table: table, Key: string(level), IsPerSite: table == siteCounters, IsRemote: level == kv.AckRemote})
		}
	}
	for _, table := range []string{siteRedis, remoteRedis} {
		for _, c := range []countcheck.Counter{{Key: "count"}, {Key: "hash", Field: "a"}, {Key: "hash", Field: "b"}, {Key: "pending", IsDrained: true}} {
			c.Table, c.IsPerSite, c.IsRemote = table, true, table == remoteRedis
			all = append(all, c)
		}
	}
	return all
}

// counterWorkload is the counters of a run with sites, with their clients.
type counterWorkload struct {
	run     *run
	history countcheck.History
}

// createCounters creates the tables of counters, if the run has sites.
func (r *run) createCounters(ctx context.Context, api *rest.Client) error {
	if r.o.Sites == 0 {
		return nil
	}
	r.counters = &counterWorkload{run: r}
	for table, options := range counterTables() {
		options.Scope = r.o.scopeOf(table) // the storage is the nodes' default
		if _, err := api.CreateTable(ctx, table, options); err != nil {
			return fmt.Errorf("create table %s: %w", table, err)
		}
	}
	return nil
}

// start gives each node two clients, which work until ctx is done and pause during checkpoints. One of
// them never waits for another site, so it stays busy while its own is cut off.
func (w *counterWorkload) start(ctx context.Context, work *sync.WaitGroup) {
	isDistant := func(c countcheck.Counter) bool { return c.IsRemote || !c.IsPerSite }
	for i := range 2 * w.run.o.Nodes {
		counters := slices.DeleteFunc(allCounters(), func(c countcheck.Counter) bool { return isDistant(c) == (i%2 == 0) })
		work.Go(func() {
			n, random := w.run.cluster.nodes[i/2], rand.New(rand.NewPCG(w.run.o.Seed+1, ^uint64(i)))
			for wait.Sleep(ctx, time.Duration(random.Int64N(int64(maxThinkTime)))) {
				w.run.clientGate.RLock()
				w.call(ctx, n, pick(random, counters), random.Float64() < drainChance)
				w.run.clientGate.RUnlock()
			}
		})
	}
}

// call increments or drains a counter unless the node is down, and records the outcome.
func (w *counterWorkload) call(ctx context.Context, n *node, c countcheck.Counter, wantsDrain bool) countcheck.Call {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	call, api := countcheck.Call{Node: n.name, Site: n.siteName()}, n.api()
	if api == nil {
		return call
	}
	var err error
	if call.IsDrain = wantsDrain && c.IsDrained && call.Site == siteNames(1)[0]; isRedis(c.Table) {
		call.Number, err = n.askRedis(ctx, c.Table, redisWrite(c, call.IsDrain))
	} else {
		var counted kv.Counted
		counted, err = api.Incr(ctx, c.Table, c.Key, 1, rest.WithAck(kv.AckLevel(c.Key)))
		call.Number, call.Acked = counted.Number, counted.Acked
	}
	if call.Outcome, call.Ended = outcomeOfCount(err), time.Now(); err != nil {
		call.Error = err.Error()
	}
	if errors.Is(err, errRedisReply) {
		w.run.ledger.Fail("%s at %s: %v", c, n.name, err)
	}
	w.history.Record(c, call)
	return call
}

func outcomeOfCount(err error) countcheck.Outcome {
	switch {
	case err == nil:
		return countcheck.Acknowledged
	case errors.Is(err, errRedisRefused), write{unchanged: true}.classify(err).Outcome == ledger.Refused:
		return countcheck.Refused
	default:
		return countcheck.Unknown
	}
}

// checkAvailable checks that a node can count within its site while another site is unreachable.
func (w *counterWorkload) checkAvailable(ctx context.Context, n *node) {
	waiting, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for _, c := range allCounters() {
		if c.IsRemote || !c.IsPerSite {
			continue
		}
		if !poll(waiting, func() bool { return w.call(waiting, n, c, false).Outcome == countcheck.Acknowledged }) && ctx.Err() == nil {
			w.run.ledger.Fail("node %s cannot increment %s while a site is cut off, although the table has the scope site", n.name, c)
			return
		}
	}
}

// checkpoint checks the counters after the nodes have converged.
func (w *counterWorkload) checkpoint(ctx context.Context, e episode) {
	waiting, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	faults := w.run.counterFaults(e)
	for _, c := range allCounters() {
		var value int64
		var err error
		if !poll(waiting, func() bool { value, err = w.readEverywhere(ctx, c); return err == nil }) {
			if ctx.Err() == nil {
				w.run.ledger.Fail("%s: %v", c, err)
			}
			return
		}
		for _, text := range w.history.Checkpoint(c, value, faults) {
			w.run.ledger.Fail("%s", text)
		}
	}
}

// readEverywhere returns the value of a counter if all nodes have the same.
func (w *counterWorkload) readEverywhere(ctx context.Context, c countcheck.Counter) (first int64, _ error) {
	for i, n := range w.run.cluster.nodes {
		value, err := n.readCounter(ctx, c)
		if err != nil {
			return 0, fmt.Errorf("node %s: %w", n.name, err)
		}
		if i > 0 && value != first {
			return 0, fmt.Errorf("%w: n0 has %d, %s %d", errDiverged, first, n.name, value)
		}
		first = value
	}
	return first, nil
}

func (n *node) readCounter(ctx context.Context, c countcheck.Counter) (int64, error) {
	switch {
	case c.Field != "":
		return n.askRedis(ctx, c.Table, []string{"HGET", c.Key, c.Field})
	case isRedis(c.Table):
		return n.askRedis(ctx, c.Table, []string{"GET", c.Key})
	}
	entry, err := n.api().Get(ctx, c.Table, c.Key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return 0, err
	}
	return entry.Number()
}

// counterFaults returns what an episode excuses. It includes the members that were reported as down
// without a fault, as happens on a busy machine.
func (r *run) counterFaults(e episode) (f countcheck.Faults) {
	sites := r.cluster.sites()
	var stopped []string
	for _, a := range slices.Concat(e.lanes...) {
		isDestroyed := a.fault == Replace || a.fault == DestroySite
		if !isDestroyed && !slices.Contains([]Fault{Kill, Leave, MoveNode}, a.fault) {
			continue
		}
		f.Restarted = append(f.Restarted, r.names(a.nodes)...)
		if isDestroyed || !r.o.OnDisc {
			f.Losses += len(a.nodes)
		}
		if isDestroyed {
			f.LostSite = sites[a.nodes[0]]
			f.SplitSites = append(f.SplitSites, f.LostSite)
		}
		if a.fault == Leave {
			stopped = append(stopped, r.cluster.nodes[a.nodes[0]].memberName())
		}
	}
	f.IsScopeChanged, f.IsClusterSplit = e.has(ChangeScope), !e.hasOnly(SlowLink, Leave)
	if !e.hasOnly(SlowLink, Leave, CutSite, Replace, DestroySite) {
		f.SplitSites = sites
	}
	r.addSuspicions(&f, stopped)
	return f
}

// addSuspicions adds the splits that the nodes have logged. Members that stopped gracefully cause none.
func (r *run) addSuspicions(f *countcheck.Faults, stopped []string) {
	siteOf := map[string]string{}
	for _, n := range r.cluster.nodes {
		siteOf[n.memberName()] = n.siteName()
	}
	for _, n := range r.cluster.nodes {
		n.mu.Lock()
		for _, peer := range n.downs {
			if slices.Contains(stopped, peer) {
				continue
			}
			if f.IsClusterSplit = true; siteOf[peer] == n.site {
				f.SplitSites = append(f.SplitSites, n.site)
			}
		}
		n.mu.Unlock()
	}
}
