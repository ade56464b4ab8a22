package torture

// A run inside the fault model plays the two faults that are hardest for a three-way table. Its table keeps stocks,
// from which clients sell one at a time. In each episode:
//
//   - A member loses its disk, and starts again while it is cut off. An application there creates any stock that it finds
//     absent, which would add up with the old one.
//   - Both sides of a network split sell, and the link returns several times for a moment. No key may fail meanwhile.
//
// Clients follow the advice of the errors that they get. After each fault, every stock must be right at every node.

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/dev/test/sumhandler"
	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	stockTable   = "stock"
	numStocks    = 20
	initialStock = 1_000_000
	// aloneTime is how long a node without its disk stays cut off. That is well beyond the default of --ready-wait.
	aloneTime = 6 * time.Second
	numFlaps  = 4
	// minFlap is the shortest time for which the link returns, and flapPause the time between two returns.
	minFlap   = 200 * time.Millisecond
	flapPause = 2 * time.Second
	// shortCall limits a call that a fault may block.
	shortCall = time.Second
)

// LimitToModel replaces the workload and the faults with those of the fault model. It implies OnDisc.
func (o *Options) LimitToModel() { o.isInModel, o.OnDisc = true, true }

// stockWorkload is the state of such a run.
type stockWorkload struct {
	run  *run
	rand *rand.Rand

	mu     sync.Mutex // guards what follows
	sold   map[string]int
	counts map[string]int
}

// tortureModel is torture for a run inside the fault model.
func (r *run) tortureModel(ctx context.Context) error {
	w := &stockWorkload{run: r, rand: rand.New(rand.NewPCG(r.o.Seed, 0)), sold: map[string]int{}, counts: map[string]int{}}
	if err := w.createStocks(ctx); err != nil {
		return err
	}
	stopReporting := r.startReporting(ctx)
	defer stopReporting()
	for ctx.Err() == nil && r.hasNextEpisode() && len(r.ledger.Violations()) == 0 {
		r.report.Episodes++
		for _, fault := range []func(context.Context, *node){w.flap, w.loseDisk} {
			fault(ctx, r.cluster.nodes[w.rand.IntN(r.o.Nodes)])
			w.checkStocks(ctx)
		}
		r.endEpisode()
	}
	r.report.Edits = w.counts
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted: %w", context.Cause(ctx))
	}
	return nil
}

func (w *stockWorkload) createStocks(ctx context.Context) error {
	if !w.run.awaitConnected(ctx) {
		return fmt.Errorf("%w: the nodes did not connect", ErrCluster)
	}
	api := w.run.cluster.nodes[0].api()
	if _, err := api.InstallPlugin(ctx, sumhandler.Name, sumhandler.Module(), kv.Limits{}); err != nil {
		return fmt.Errorf("install handler %s: %w", sumhandler.Name, err)
	}
	if _, err := api.CreateTable(ctx, stockTable, stockOptions()); err != nil {
		return fmt.Errorf("create table %s: %w", stockTable, err)
	}
	for _, key := range stockKeys() {
		if _, err := api.Put(ctx, stockTable, initialEntry(key)); err != nil {
			return fmt.Errorf("create the stocks: %w", err)
		}
	}
	var groups [][]string
	for _, name := range nodeNames(w.run.o.Nodes) {
		groups = append(groups, []string{name})
	}
	w.run.cluster.links.Delay(usualLink().roundTrip, 0, groups...)
	return nil
}

func stockOptions() kv.TableOptions {
	return kv.TableOptions{Handler: sumhandler.Name, Merge: kv.MergeThreeWay}
}

func stockKeys() (keys []string) {
	for i := range numStocks {
		keys = append(keys, "item"+strconv.Itoa(i))
	}
	return keys
}

func initialEntry(key string) []kv.KV {
	return []kv.KV{{Key: key, Value: []byte(strconv.Itoa(initialStock))}}
}

func (w *stockWorkload) count(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.counts[what]++
}

func (w *stockWorkload) cutOff(n *node) {
	others := slices.DeleteFunc(nodeNames(w.run.o.Nodes), func(name string) bool { return name == n.name })
	w.run.cluster.links.Cut([]string{n.name}, others)
}

// flap cuts a node off while all nodes sell, and lets its links return a few times.
func (w *stockWorkload) flap(ctx context.Context, n *node) {
	w.run.setActivity("cut %s off, and let its links flap", n.name)
	w.cutOff(n)
	selling, stop := context.WithCancel(ctx)
	var sellers sync.WaitGroup
	for _, at := range w.run.cluster.nodes {
		sellers.Go(func() { w.keepSelling(ctx, selling, at) })
	}
	for i := 0; i < numFlaps && wait.Sleep(ctx, flapPause); i++ {
		w.run.cluster.links.Heal()
		wait.Sleep(ctx, minFlap+time.Duration(w.rand.Int64N(int64(2*minFlap))))
		w.cutOff(n)
		w.count("links that return for a moment")
	}
	wait.Sleep(ctx, flapPause)
	stop()
	w.run.cluster.links.Heal()
	sellers.Wait()
}

// keepSelling sells from all stocks at a node until selling is done. It uses the level local, so that both sides of a split can.
func (w *stockWorkload) keepSelling(ctx, selling context.Context, at *node) {
	for selling.Err() == nil {
		for _, key := range stockKeys() {
			if err := w.sell(ctx, at.api(), key); err != nil && ctx.Err() == nil {
				w.run.ledger.Fail("a sale of %s at node %s: %v", key, at.name, err)
				return
			}
		}
		wait.Sleep(selling, 20*time.Millisecond)
	}
}

func (w *stockWorkload) sell(ctx context.Context, api *rest.Client, key string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	seen, stock, err := readStock(ctx, api, key)
	if err != nil {
		return err
	}
	for {
		_, err = api.Save(ctx, stockTable, seen, []byte(strconv.Itoa(stock-1)), kv.WithAck(kv.AckLocal))
		unconfirmed, mustRepeat := errors.AsType[*kv.UnconfirmedSaveError](err)
		if !mustRepeat || ctx.Err() != nil {
			break
		}
		ctx = kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: unconfirmed.IdempotencyKey}) //nolint:fatcontext // it is rare
	}
	if err != nil {
		return err //nolint:wrapcheck // the caller names the sale
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sold[key]++
	w.counts["sales"]++
	return nil
}

// readStock returns an error if the key is failed. It waits while the node compiles the handler.
func readStock(ctx context.Context, api *rest.Client, key string) (e kv.Entry, stock int, err error) {
	poll(ctx, func() bool {
		e, err = api.Get(ctx, stockTable, key)
		return err != nil || e.State != kv.Unavailable
	})
	switch {
	case err != nil:
		return e, 0, err //nolint:wrapcheck // the caller names the key
	case e.State != kv.Single && e.State != kv.Resolved:
		return e, 0, fmt.Errorf("the key is %s: %s", e.State, e.Reason)
	}
	stock, err = strconv.Atoi(string(e.Value))
	return e, stock, err
}

// loseDisk starts a node with an empty directory while it is cut off.
func (w *stockWorkload) loseDisk(ctx context.Context, n *node) {
	w.run.setActivity("start %s with an empty disk while it is cut off", n.name)
	n.takeDown().Kill()
	if err := os.RemoveAll(n.data); err != nil {
		w.run.ledger.Fail("the directory of node %s cannot be removed: %v", n.name, err)
	}
	w.cutOff(n)
	defer w.run.cluster.links.Heal() // as the node's health advises
	if !w.run.revive(ctx, n) {
		return
	}
	w.count("lost disks")
	alone, cancel := context.WithTimeout(ctx, aloneTime)
	defer cancel()
	poll(alone, func() bool { return w.seedIfAbsent(alone, n) })
	report, err := health.Ask(ctx, n.api())
	if err == nil && health.Check(report, askNobody).Err() == nil {
		w.run.ledger.Fail("node %s is healthy without the cluster's data", n.name)
	}
}

func askNobody(kv.Member) (health.Report, error) { return health.Report{}, health.NotAskedError("") }

// seedIfAbsent does what an application does when it starts, and reports whether the node has let it.
func (w *stockWorkload) seedIfAbsent(ctx context.Context, n *node) (isSeeded bool) {
	ctx, cancel := context.WithTimeout(ctx, shortCall)
	defer cancel()
	api, key := n.api(), stockKeys()[0]
	if _, err := api.CreateTable(ctx, stockTable, stockOptions()); err != nil {
		w.count("requests that an empty node refuses")
		return false
	}
	if _, err := api.Get(ctx, stockTable, key); !errors.Is(err, kv.ErrNotFound) {
		return false
	}
	_, err := api.Put(ctx, stockTable, initialEntry(key))
	return err == nil
}

// checkStocks waits until the cluster has healed, and checks every stock at every node.
func (w *stockWorkload) checkStocks(ctx context.Context) {
	w.run.setActivity("compare the stocks")
	settling, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	poll(settling, func() bool { return w.hasConverged(settling) })
	for _, n := range w.run.cluster.nodes {
		for _, key := range stockKeys() {
			if n.api() == nil || ctx.Err() != nil {
				return // it has not started, which is a violation already
			}
			_, stock, err := readStock(settling, n.api(), key)
			if want := initialStock - w.sold[key]; err != nil || stock != want {
				w.run.ledger.Fail("node %s has %d of %s instead of %d (error %v)", n.name, stock, key, want, err)
			}
			w.count("stocks compared")
		}
	}
}

func (w *stockWorkload) hasConverged(ctx context.Context) bool {
	digests := map[string]bool{}
	for _, n := range w.run.cluster.nodes {
		if n.api() == nil {
			return true
		}
		status, err := n.api().Status(ctx)
		if err != nil || w.run.checkConnected(status) != nil {
			return false
		}
		digests[status.Digest] = true
	}
	return len(digests) == 1
}
