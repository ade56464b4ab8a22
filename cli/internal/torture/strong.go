package torture

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/cli/internal/torture/workload"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// errSeats means that the set of voters is not yet as expected.
var errSeats = errors.New("the voters have not settled")

// strongWorkloads run side by side, under the same faults.
type strongWorkloads struct{ plain, sharded *workload.Workload }

// both calls do for the two workloads concurrently.
func (w strongWorkloads) both(do func(*workload.Workload) error) error {
	plain := make(chan error, 1)
	go func() { plain <- do(w.plain) }()
	err := do(w.sharded)
	if err != nil {
		err = fmt.Errorf("sharded table: %w", err)
	}
	return errors.Join(<-plain, err)
}

func (r *run) newStrongWorkloads() strongWorkloads {
	plain := workload.Config{
		Nodes: r.o.Nodes, Clients: r.o.Nodes * r.o.Clients, Seed: r.o.Seed,
		Node:  func(i int) *rest.Client { return r.cluster.nodes[i].api() },
		Wrote: func(began time.Time) { r.stopwatch.wrote(began, time.Now()) },
	}
	if r.o.Sites > 0 { // each call takes several round trips, so it takes more clients to keep the nodes busy
		plain.Latency, plain.Clients = 3*usualLink().roundTrip, 4*plain.Clients
	}
	sharded := plain
	sharded.IsSharded, sharded.Seed = true, ^plain.Seed
	sharded.Wrote = func(time.Time) {} // takeovers are those of the main shard
	return strongWorkloads{workload.New(plain), workload.New(sharded)}
}

// tortureStrong creates strong tables and runs at least one episode on them.
func (r *run) tortureStrong(ctx context.Context) error {
	w := r.newStrongWorkloads()
	if err := r.bootstrap(ctx, w); err != nil {
		return errors.Join(fmt.Errorf("%w: %w", ErrCluster, err), ctx.Err())
	}
	if err := r.startReplicas(ctx, kv.TableOptions{Consistency: kv.Strong}); err != nil {
		return err
	}
	stopReporting := r.startReporting(ctx)
	defer stopReporting()
	plan := planner{rand: rand.New(rand.NewPCG(r.o.Seed, 0)), nodes: r.o.Nodes, faults: r.o.Faults}
	nextEpisode := r.withSites(plan, newStrongPlanner(plan).next)
	for ctx.Err() == nil && (r.report.Episodes == 0 || r.hasNextEpisode()) && len(r.ledger.Violations()) == 0 {
		r.report.Episodes++
		r.playRound(ctx, w, nextEpisode())
		r.endEpisode()
	}
	r.report.Operations, r.report.Takeovers, r.report.LoneTakeovers = w.plain.Counts(), r.stopwatch.all, r.stopwatch.alone
	r.report.Shards = r.shardCounts(w)
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted: %w", context.Cause(ctx))
	}
	return nil
}

// bootstrap creates the tables once all nodes are connected, because only known nodes become
// voters.
func (r *run) bootstrap(ctx context.Context, w strongWorkloads) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	err := r.awaitAll(ctx, func(api *rest.Client) error {
		status, err := api.Status(ctx)
		if err != nil {
			return err
		}
		return r.checkConnected(status)
	})
	if err != nil {
		return err
	}
	if err := w.plain.Open(ctx); err != nil {
		return err
	}
	if err := w.sharded.Open(ctx); err != nil {
		return err
	}
	return r.awaitSeats(ctx)
}

// playRound runs an episode while the clients work, and records any violation.
func (r *run) playRound(ctx context.Context, w strongWorkloads, e episode) {
	r.setActivity("%s", e)
	losesDisk := e.has(LostDisk, Replace, DestroySite)
	stopPlain, stopSharded := w.plain.Begin(ctx, losesDisk), w.sharded.Begin(ctx, losesDisk)
	stop := func() {
		var stopping sync.WaitGroup
		stopping.Go(stopPlain)
		stopSharded()
		stopping.Wait()
	}
	checkReplicas := r.playWithReplicas(ctx, e)
	if err := r.checkRound(ctx, w, stop); err != nil && ctx.Err() == nil {
		r.ledger.Fail("%v", err)
	}
	checkReplicas()
}

// checkRound stops the clients once the nodes have recovered. An error is a violation.
func (r *run) checkRound(ctx context.Context, w strongWorkloads, stop func()) error {
	r.setActivity("heal all faults and check the clients' history")
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	err := r.awaitRecovery(ctx, w)
	stop()
	if err == nil {
		err = w.both(func(w *workload.Workload) error { return w.Conclude(ctx) })
	}
	if err != nil {
		return errors.Join(w.both((*workload.Workload).Broken), fmt.Errorf("after %s without faults: %w", settleTimeout, err))
	}
	return w.both((*workload.Workload).Judge)
}

// awaitRecovery waits until every node is a connected voter or learner again, and enough operations
// have succeeded for the checks to be meaningful.
func (r *run) awaitRecovery(ctx context.Context, w strongWorkloads) error {
	if err := r.awaitSeats(ctx); err != nil {
		return err
	}
	if !poll(ctx, func() bool { return len(r.lacks(w)) == 0 }) {
		return fmt.Errorf("too few operations succeed to prove anything: %s", strings.Join(r.lacks(w), "; "))
	}
	return nil
}

func (r *run) awaitSeats(ctx context.Context) error {
	return r.awaitAll(ctx, func(api *rest.Client) error {
		voters, err := api.Voters(ctx)
		if err != nil {
			return err
		}
		if err := checkSeats(voters, r.o.Nodes); err != nil {
			return err
		}
		return workload.CheckShards(ctx, api)
	})
}

// checkSeats returns an error unless the cluster could survive the loss of a disk.
func checkSeats(v kv.Voters, nodes int) error {
	present := 0
	for _, s := range v.Seats {
		if s.Connected && !s.Lost {
			present++
		}
	}
	if v.Changing || len(v.Seats) != nodes || present != nodes || len(v.Names()) < minVoters {
		return fmt.Errorf("%w: %+v", errSeats, v)
	}
	return nil
}

// awaitAll polls each node in turn until the callback succeeds for it, or ctx is done.
func (r *run) awaitAll(ctx context.Context, ask func(*rest.Client) error) error {
	for _, n := range r.cluster.nodes {
		var lastErr error
		if !poll(ctx, func() bool {
			api, err := n.awaitClient(ctx)
			if err == nil {
				err = ask(api)
			}
			if lastErr == nil || ctx.Err() == nil {
				lastErr = err
			}
			return err == nil
		}) {
			return fmt.Errorf("node %s: %w", n.name, lastErr)
		}
	}
	return nil
}
