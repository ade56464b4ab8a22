// Package workload has the clients and checks with which package torture tests strong tables.
//
// The clients read and write single keys, which must be linearizable (registers.go). They transfer
// money between accounts whose sum must stay 0 (bank.go), increment a counter under idempotency
// keys (tickets.go), and watch the accounts while moving from node to node (watcher.go). Some of
// their reads and writes are calls of a plugin's functions (functions.go). They work
// in rounds. Each round is checked and then discarded, so a long run needs no more memory than a
// short one.
//
// The same clients and checks apply to a sharded table, while one more client has its shards split
// and merged (shards.go).
package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	registerTable = "registers"
	bankTable     = "bank"
	ticketTable   = "tickets"

	// maxThinkTime is a client's longest pause between two calls.
	maxThinkTime = 60 * time.Millisecond
	// callTimeout is longer than a node retries, so that the caller gets the node's own error.
	callTimeout = 10 * time.Second
)

// Config configures a Workload.
type Config struct {
	// Nodes is the size of the cluster, and Clients how many call at the same time.
	Nodes, Clients int
	Seed           uint64
	// IsSharded puts all keys into one sharded table.
	IsSharded bool
	// Latency is how much longer calls take because the nodes are far apart. Clients wait that much longer.
	Latency time.Duration
	// Node returns a client of a node, or nil while that is down.
	Node func(i int) *rest.Client
	// Wrote is called with the start time of each successful write. It may be called concurrently.
	Wrote func(began time.Time)
}

// Workload runs rounds. Call Open once, and then Begin, Conclude and Judge for each round. Only
// Counts and Lacks may be called concurrently with other methods.
type Workload struct {
	cfg  Config
	rand *rand.Rand
	recorder
	rounds    int
	registers *registers
	bank      *bank
	tickets   *tickets
	watcher   *watcher
	// before has the counts as they were when the round began.
	before map[string]int
}

// New returns a workload. It makes no calls yet.
func New(cfg Config) *Workload {
	w := &Workload{cfg: cfg, rand: rand.New(rand.NewPCG(cfg.Seed, 1))}
	w.wrote, w.isSharded = cfg.Wrote, cfg.IsSharded
	w.bank, w.tickets, w.watcher = &bank{recorder: &w.recorder}, &tickets{recorder: &w.recorder}, &watcher{recorder: &w.recorder}
	w.watcher.latency = cfg.Latency
	return w
}

// Open creates the tables, the first of which bootstraps the Raft group, and installs the plugin.
// It retries until ctx is done.
func (w *Workload) Open(ctx context.Context) error {
	tables, options := w.tables()
	for _, table := range tables {
		err := w.retry(ctx, 0, func(ctx context.Context, c caller) error {
			_, err := c.api.CreateTable(ctx, table, options)
			return err
		})
		if err != nil {
			return fmt.Errorf("create table %s: %w", table, err)
		}
	}
	return w.retry(ctx, 0, func(ctx context.Context, c caller) error {
		_, err := c.api.InstallPlugin(ctx, pluginName, []byte(pluginModule), kv.Limits{})
		return err
	})
}

// Begin starts a round. The clients work until stop is called, which waits for their last calls.
// losesDisk means that a node may return without knowing the tables.
func (w *Workload) Begin(ctx context.Context, losesDisk bool) (stop func()) {
	w.rounds++
	w.registers, w.before, w.mayLackTables = newRegisters(&w.recorder, w.rounds), w.Counts(), losesDisk
	var isOver atomic.Bool
	var clients sync.WaitGroup
	startClient := func(work func(context.Context, caller) error) {
		random := rand.New(rand.NewPCG(w.rand.Uint64(), 0))
		clients.Go(func() {
			for !isOver.Load() && pause(ctx, random) {
				if api := w.cfg.Node(random.IntN(w.cfg.Nodes)); api != nil {
					w.expect(work(ctx, caller{api, random}))
				}
			}
		})
	}
	for range w.cfg.Clients {
		startClient(w.operate)
	}
	startClient(w.watcher.visit)
	if w.isSharded {
		startClient(w.reshard)
	}
	return func() {
		isOver.Store(true)
		clients.Wait()
	}
}

// operate makes one call. Most calls have short timeouts. With long ones, all clients would soon be
// stuck on an isolated or suspended node, and none would be left to query it after the other nodes
// have moved on.
func (w *Workload) operate(ctx context.Context, c caller) error {
	timeout := pick(c.rand, maxThinkTime, 4*maxThinkTime, 4*maxThinkTime, 4*maxThinkTime, time.Second, time.Second, callTimeout)
	ctx, cancel := context.WithTimeout(ctx, timeout+w.cfg.Latency)
	defer cancel()
	return pick(c.rand,
		w.registers.get, w.registers.get, w.registers.get, w.registers.write, w.registers.write,
		w.bank.transfer, w.bank.audit, w.bank.scan, w.tickets.draw, pick(c.rand, w.registers.query, w.bank.query),
	)(ctx, c)
}

// Lacks returns the operations that have succeeded too rarely in this round for the checks to be
// meaningful.
func (w *Workload) Lacks() []string { return lacks(w.before, w.Counts()) }

// Conclude settles writes of unknown outcome, and reads everything on every node. Call it after all
// faults have healed and the clients have stopped. It retries until ctx is done.
func (w *Workload) Conclude(ctx context.Context) error {
	for i := range w.cfg.Nodes {
		for _, do := range []func(context.Context, caller) error{w.registers.getAll, w.bank.audit, w.tickets.settle} {
			if err := w.retry(ctx, i, do); err != nil {
				return err
			}
		}
	}
	if err := w.retry(ctx, w.rand.IntN(w.cfg.Nodes), w.bank.close); err != nil {
		return fmt.Errorf("close the bank's round: %w", err)
	}
	return w.retry(ctx, w.rand.IntN(w.cfg.Nodes), func(ctx context.Context, c caller) error {
		return w.watcher.catchUp(ctx, c, w.bank.closing().Version)
	})
}

// Judge checks a concluded round and discards it. The error lists the violations.
func (w *Workload) Judge() error {
	err := errors.Join(w.Broken(), w.registers.check(), w.tickets.check(), w.bank.check(w.watcher.changes, w.watcher.from))
	w.tickets.forget()
	w.bank.forget()
	w.watcher.forget()
	return err
}

// retry runs the callback on a node until it succeeds or ctx is done.
func (w *Workload) retry(ctx context.Context, node int, do func(context.Context, caller) error) error {
	err := rest.ErrUnreachable
	for pause(ctx, w.rand) {
		api := w.cfg.Node(node)
		if api == nil {
			continue
		}
		switch failed := do(ctx, caller{api, w.rand}); {
		case failed == nil:
			return nil
		case ctx.Err() == nil: // a timeout says less than the previous error
			err = failed
		}
	}
	return fmt.Errorf("node n%d: %w", node, err)
}

// caller is a client at one node. It belongs to one goroutine.
type caller struct {
	api  *rest.Client
	rand *rand.Rand
}

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

// pause waits for a random think time. It returns false if ctx is done.
func pause(ctx context.Context, r *rand.Rand) bool {
	return wait.Sleep(ctx, time.Duration(r.Int64N(int64(maxThinkTime))))
}
