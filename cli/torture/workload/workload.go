// Package workload is the clients of a real cluster with consistent tables, and what they check.
//
// They read and write single keys, which must be linearizable (registers.go), move money in a bank whose
// sum stays 0 (bank.go), draw tickets under idempotency keys (tickets.go), and watch the bank from one
// node after the other (watcher.go). They work in rounds. Each is judged and forgotten at its end, so that
// a long run needs no more memory than a short one.
package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	registerTable = "registers"
	bankTable     = "bank"
	ticketTable   = "tickets"

	// breath is the longest pause of a client between two calls.
	breath = 60 * time.Millisecond
	// callPatience is longer than a node tries, so that the caller hears what it says when it gives up.
	callPatience = 10 * time.Second
)

// Config says whom to ask.
type Config struct {
	// Nodes is the size of the cluster, and Clients how many call at the same time.
	Nodes, Clients int
	Seed           uint64
	// Node returns a client of a node, or nil while that is down.
	Node func(i int) *rest.Client
	// Wrote is told, by any goroutine, when a write began that has just succeeded.
	Wrote func(began time.Time)
}

// Workload plays rounds: Open, then Begin, Conclude and Judge again and again. Only Counts and Lacks may
// be called beside the others.
type Workload struct {
	cfg  Config
	rand *rand.Rand
	desk
	rounds    int
	registers *registers
	bank      *bank
	tickets   *tickets
	watcher   *watcher
	// before are the counts when the round began.
	before map[string]int
}

// New returns a workload that has asked nobody yet.
func New(cfg Config) *Workload {
	w := &Workload{cfg: cfg, rand: rand.New(rand.NewPCG(cfg.Seed, 1))}
	w.wrote = cfg.Wrote
	w.bank, w.tickets, w.watcher = &bank{desk: &w.desk}, &tickets{desk: &w.desk}, &watcher{desk: &w.desk}
	return w
}

// Open makes the tables, the first of which founds the group. It tries until ctx ends.
func (w *Workload) Open(ctx context.Context) error {
	for _, table := range []string{registerTable, bankTable, ticketTable} {
		err := w.insist(ctx, 0, func(ctx context.Context, c caller) error {
			_, err := c.api.CreateTable(ctx, table, kv.TableOptions{Consistency: kv.Strong})
			return err
		})
		if err != nil {
			return fmt.Errorf("create table %s: %w", table, err)
		}
	}
	return nil
}

// Begin begins a round. The clients work until stop is called, which waits for their last calls. With
// losesDisc a node may come back that has never heard of the tables.
func (w *Workload) Begin(ctx context.Context, losesDisc bool) (stop func()) {
	w.rounds++
	w.registers, w.before, w.mayLackTables = newRegisters(&w.desk, w.rounds), w.Counts(), losesDisc
	var isOver atomic.Bool
	var clients sync.WaitGroup
	employ := func(work func(context.Context, caller) error) {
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
		employ(w.operate)
	}
	employ(w.watcher.visit)
	return func() {
		isOver.Store(true)
		clients.Wait()
	}
}

// operate makes one call. Most give up early: else all clients would soon wait at a node that is cut
// off or stopped, and nobody would ask it after the others have gone on.
func (w *Workload) operate(ctx context.Context, c caller) error {
	ctx, cancel := context.WithTimeout(ctx, pick(c.rand, breath, 4*breath, 4*breath, 4*breath, time.Second, time.Second, callPatience))
	defer cancel()
	return pick(c.rand,
		w.registers.get, w.registers.get, w.registers.get, w.registers.write, w.registers.write,
		w.bank.transfer, w.bank.audit, w.bank.glance, w.tickets.draw,
	)(ctx, c)
}

// Lacks names what has succeeded too seldom in this round to prove anything; nothing when there is enough.
func (w *Workload) Lacks() []string { return lacks(w.before, w.Counts()) }

// Conclude settles what is open, and reads everything at every node. It is for a cluster that nothing
// troubles, after the clients have stopped, and tries until ctx ends.
func (w *Workload) Conclude(ctx context.Context) error {
	for i := range w.cfg.Nodes {
		for _, do := range []func(context.Context, caller) error{w.registers.getAll, w.bank.audit, w.tickets.settle} {
			if err := w.insist(ctx, i, do); err != nil {
				return err
			}
		}
	}
	if err := w.insist(ctx, w.rand.IntN(w.cfg.Nodes), w.bank.close); err != nil {
		return fmt.Errorf("close the books: %w", err)
	}
	return w.insist(ctx, w.rand.IntN(w.cfg.Nodes), func(ctx context.Context, c caller) error {
		return w.watcher.catchUp(ctx, c, w.bank.closing().Version)
	})
}

// Judge checks a round that was concluded, and forgets it. The error says which promises were broken.
func (w *Workload) Judge() error {
	err := errors.Join(w.Broken(), w.registers.check(), w.tickets.check(), w.bank.check(w.watcher.changes, w.watcher.from))
	w.tickets.forget()
	w.bank.forget()
	w.watcher.forget()
	return err
}

// insist asks a node until it succeeds or ctx ends.
func (w *Workload) insist(ctx context.Context, node int, do func(context.Context, caller) error) error {
	err := rest.ErrUnreachable
	for pause(ctx, w.rand) {
		api := w.cfg.Node(node)
		if api == nil {
			continue
		}
		switch failed := do(ctx, caller{api, w.rand}); {
		case failed == nil:
			return nil
		case ctx.Err() == nil: // that the time is over says less than the answer before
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

// pause takes a breath, and reports whether ctx lasts.
func pause(ctx context.Context, r *rand.Rand) bool {
	select {
	case <-time.After(time.Duration(r.Int64N(int64(breath)))):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
