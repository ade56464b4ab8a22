package fire

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
)

// Store is a node as its clients see it.
type Store interface {
	Put(ctx context.Context, table string, kvs []kv.KV, opts ...kv.WriteOption) (kv.Written, error)
	Delete(ctx context.Context, table string, keys []string, opts ...kv.WriteOption) (kv.Written, error)
	Get(ctx context.Context, table, key string) (kv.Entry, error)
}

// Config describes the load.
type Config struct {
	Seed  uint64
	Table string
	// Nodes are the names of the nodes.
	Nodes []string
	// Levels are the acknowledgement levels. There is one writer for each node and level.
	Levels []kv.AckLevel
	// Rate is the target number of keys per second for all writers together. Batch is the number of
	// keys per call.
	Rate, Batch int
	// Plain is the number of keys that are continually overwritten and deleted. Forked is the
	// number of other keys, which get pairs of concurrent writes (forks) and so have conflicts.
	Plain, Forked int
	// A writer makes a pair of concurrent writes every ForkEvery calls, and reads every ReadEvery
	// calls.
	ForkEvery, ReadEvery int
	// Exits means that nodes may exit and lose their memory. An exiting node first passes the
	// writes that it has acknowledged to a peer, but a write whose call failed may be lost.
	Exits bool
	// Node returns the running incarnation of a node.
	Node func(name string) Store
}

// pause returns the interval between a writer's calls.
func (c Config) pause() time.Duration {
	whole := time.Duration(len(c.Nodes)*len(c.Levels)*c.Batch) * time.Second / time.Duration(c.Rate)
	return whole * time.Duration(c.ForkEvery-1) / time.Duration(c.ForkEvery) // a fork writes only two keys
}

// deleteEvery is the number of calls between two deletes by a writer.
const deleteEvery = 29

// Crew is a set of clients that write and read until stopped.
type Crew struct {
	cfg    Config
	ledger *ledger.Ledger
	work   sync.WaitGroup
	end    context.CancelFunc

	mu     sync.Mutex // guards what follows
	acked  map[kv.AckLevel]int
	lastID int
}

// Start starts the clients. The caller must call Stop.
func Start(ctx context.Context, cfg Config) *Crew {
	ctx, end := context.WithCancel(ctx)
	c := &Crew{cfg: cfg, ledger: ledger.New(cfg.Nodes...), end: end, acked: map[kv.AckLevel]int{}}
	for i, node := range cfg.Nodes {
		for j, level := range cfg.Levels {
			w := &writer{crew: c, node: node, level: level, rand: rand.New(rand.NewPCG(cfg.Seed, uint64(i*len(cfg.Levels)+j)))}
			c.work.Go(func() { w.run(ctx) })
		}
	}
	return c
}

// Ledger returns the record of all writes and reads so far.
func (c *Crew) Ledger() *ledger.Ledger { return c.ledger }

// Acked returns the number of acknowledged writes at a level.
func (c *Crew) Acked(level kv.AckLevel) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.acked[level]
}

// Verify checks a node's final contents, the siblings of each key, against the ledger and returns
// the violations. All nodes must have the same contents.
func (c *Crew) Verify(held map[string][]string) []string {
	at := make(map[ledger.Place][]string, len(held))
	for key, siblings := range held {
		at[c.place(key)] = siblings
	}
	c.ledger.Checkpoint(at)
	return c.ledger.Violations()
}

func (c *Crew) place(key string) ledger.Place { return ledger.Place{Table: c.cfg.Table, Key: key} }

// Stop stops the clients and waits for the calls in progress.
func (c *Crew) Stop() {
	c.end()
	c.work.Wait()
}

// writer is a client of one node at one acknowledgement level.
type writer struct {
	crew  *Crew
	node  string
	level kv.AckLevel
	rand  *rand.Rand
}

func (w *writer) run(ctx context.Context) {
	cfg := w.crew.cfg
	pause := time.NewTicker(cfg.pause())
	defer pause.Stop()
	calls := context.WithoutCancel(ctx)
	for n := w.rand.IntN(cfg.ForkEvery); ; n++ {
		if n%cfg.ReadEvery == 0 {
			w.read(calls, w.anyKey())
		}
		switch {
		case n%cfg.ForkEvery == 0:
			w.fork(calls)
		case n%deleteEvery == 0:
			w.remove(calls)
		default:
			w.put(calls)
		}
		select {
		case <-ctx.Done():
			return
		case <-pause.C:
		}
	}
}

func (w *writer) store() Store { return w.crew.cfg.Node(w.node) }

func (w *writer) anyKey() string {
	if w.rand.IntN(2) == 0 {
		return w.forkedKey()
	}
	return plainKey(w.rand.IntN(w.crew.cfg.Plain))
}

func (w *writer) forkedKey() string { return fmt.Sprintf("fork%05d", w.rand.IntN(w.crew.cfg.Forked)) }

func plainKey(i int) string { return fmt.Sprintf("plain%05d", i) }

// batch picks a run of consecutive keys.
func (w *writer) batch() []string {
	keys := make([]string, w.crew.cfg.Batch)
	first := w.rand.IntN(w.crew.cfg.Plain)
	for i := range keys {
		keys[i] = plainKey((first + i) % w.crew.cfg.Plain)
	}
	return keys
}

func (w *writer) put(ctx context.Context) {
	writes := w.begin(w.batch(), false, nil)
	out, err := w.store().Put(ctx, w.crew.cfg.Table, kvs(writes), kv.WithAck(w.level))
	w.note(writes, out, err)
}

func (w *writer) remove(ctx context.Context) {
	keys := w.batch()
	writes := w.begin(keys, true, nil)
	out, err := w.store().Delete(ctx, w.crew.cfg.Table, keys, kv.WithAck(w.level))
	w.note(writes, out, err)
}

// fork writes two values with the same causal context.
func (w *writer) fork(ctx context.Context) {
	key := w.forkedKey()
	seen, token, ok := w.read(ctx, key)
	if !ok {
		return
	}
	for range 2 {
		writes := w.begin([]string{key}, false, seen)
		out, err := w.store().Put(ctx, w.crew.cfg.Table, kvs(writes), kv.WithAck(w.level), kv.WithContext(token))
		w.note(writes, out, err)
	}
}

// begin records the next call's writes in the ledger. Each key gets a unique value.
func (w *writer) begin(keys []string, deleted bool, seen *ledger.Observation) []*ledger.Write {
	out := make([]*ledger.Write, len(keys))
	for i, key := range keys {
		id := w.crew.nextID(w.node, w.level)
		out[i] = &ledger.Write{ID: id, What: id, Place: w.crew.place(key), Deleted: deleted, Node: w.node, Read: seen}
		w.crew.ledger.Begin(out[i])
	}
	return out
}

func (c *Crew) nextID(node string, level kv.AckLevel) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastID++
	return fmt.Sprintf("%d-%s-%s", c.lastID, node, level)
}

func kvs(writes []*ledger.Write) []kv.KV {
	out := make([]kv.KV, len(writes))
	for i, w := range writes {
		out[i] = kv.KV{Key: w.Place.Key, Value: []byte(w.ID)}
	}
	return out
}

// note records a call's outcome in the ledger. A call that returned no previous entries wrote
// nothing.
func (w *writer) note(writes []*ledger.Write, out kv.Written, err error) {
	a := ledger.Answer{Outcome: ledger.Written, Acked: out.Acked, Told: true, Why: err}
	switch {
	case len(out.Previous) == 0:
		a = ledger.Answer{Outcome: ledger.Refused, Why: err}
	case err != nil && w.crew.cfg.Exits:
		a.Acked = 0
	case err != nil:
		a.Acked = 1 // the receiving node has it
	default:
		w.crew.count(w.level, len(writes))
	}
	for i, write := range writes {
		if a.Told {
			a.Previous = values(out.Previous[i])
		}
		w.crew.ledger.End(write, a)
	}
}

func (c *Crew) count(level kv.AckLevel, writes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.acked[level] += writes
}

// read reads a key, records the result in the ledger, and returns the causal context for
// overwriting it.
func (w *writer) read(ctx context.Context, key string) (seen *ledger.Observation, token string, ok bool) {
	seen = w.crew.ledger.LookAt(w.node, w.crew.place(key))
	e, err := w.store().Get(ctx, w.crew.cfg.Table, key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return nil, "", false
	}
	w.crew.ledger.Show(seen, "node "+w.node, values(e))
	return seen, e.Context, true
}

func values(e kv.Entry) []string {
	out := make([]string, len(e.Siblings))
	for i, v := range e.Siblings {
		out[i] = string(v.Value)
	}
	return out
}
