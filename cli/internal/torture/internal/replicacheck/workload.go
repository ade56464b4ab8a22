// Package replicacheck has the clients and checks with which package torture tests read replicas.
//
// Each replica has a writer and a reader. The writer puts increasing numbers into a pair of keys of
// its own, and reads the table after each write. The reader only reads, so it continues while the
// replica has no core. Neither may see a number decrease, and the writer must see its write unless
// that was late. In a strong table, both keys of a pair must be equal. At the end of a round, every
// replica must accept a write and have the same entries as the cores, in all tables.
//
// workload.go makes the calls, and history.go checks their results.
package replicacheck

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// Table is the table of the counters. The caller creates it.
	Table = "counters"

	// maxThinkTime is a client's longest pause between two calls.
	maxThinkTime = 80 * time.Millisecond
	// writeTimeout is longer than a replica waits for a sync, so that clients see late writes.
	writeTimeout = 3 * time.Second
)

var errLate = errors.New("the write was late")

// Replica is a replica process that reads all tables from its copy.
type Replica struct {
	Name string
	// Client returns nil while the replica is down, and a new client after each restart.
	Client func() *rest.Client
}

// Workload runs rounds, one at a time.
type Workload struct {
	history

	replicas []Replica
	rounds   int
}

// New returns a workload. It makes no calls yet.
func New(replicas []Replica, isStrong bool) *Workload {
	return &Workload{replicas: replicas, isStrong: isStrong, counts: map[string]int{}}
}

// Round is the work of the clients during one episode of faults.
type Round struct {
	workload *Workload
	// prefix starts the round's keys. A write of an earlier round may still arrive.
	prefix                   string
	writers                  []*client
	stopWriting, stopReading func()
}

// Begin starts the clients. The caller must stop the round. hasCoreFaults says that cores will fail
// or be cut off from each other.
func (w *Workload) Begin(ctx context.Context, hasCoreFaults bool) *Round {
	w.rounds++
	w.begin(hasCoreFaults)
	r := &Round{workload: w, prefix: strconv.Itoa(w.rounds) + "/"}
	var readers []*client
	for _, replica := range w.replicas {
		r.writers = append(r.writers, &client{round: r, replica: replica})
		readers = append(readers, &client{round: r, replica: replica})
	}
	r.stopWriting, r.stopReading = repeat(ctx, r.writers, (*client).write), repeat(ctx, readers, (*client).read)
	return r
}

// StopWriting lets the cores converge. The readers continue, since replicas are still reconnecting.
func (r *Round) StopWriting() { r.stopWriting() }

// Stop stops all clients. It may be called more than once.
func (r *Round) Stop() {
	r.stopWriting()
	r.stopReading()
}

// Check stops the round and returns its violations. Call it when all faults have healed and nothing
// else writes. It waits for the replicas until ctx is done.
func (r *Round) Check(ctx context.Context, core *rest.Client) error {
	r.stopWriting()
	err := r.awaitReplicas(ctx, core)
	r.stopReading()
	if err = errors.Join(r.workload.check(), err); err != nil {
		return err
	}
	return retry(ctx, func() error {
		if _, err := core.DeleteMatching(ctx, Table, kv.Pattern{Key: "*"}); err != nil {
			return fmt.Errorf("delete the round's counters: %w", err)
		}
		return nil
	})
}

func (r *Round) awaitReplicas(ctx context.Context, core *rest.Client) error {
	for _, c := range r.writers {
		if err := retry(ctx, func() error { return c.compare(ctx, core) }); err != nil {
			return fmt.Errorf("replica %s has not converged: %w", c.replica.Name, err)
		}
	}
	for _, c := range r.writers {
		if err := retry(ctx, func() error { return c.write(ctx) }); err != nil {
			return fmt.Errorf("replica %s cannot write after all faults have healed: %w", c.replica.Name, err)
		}
	}
	return nil
}

// client calls one replica. It belongs to one goroutine.
type client struct {
	round   *Round
	replica Replica
	api     *rest.Client
	session *session
	// pair numbers the keys that the client writes, and counter is the last number that it wrote.
	pair, counter int
}

// connect starts a new session if the replica has restarted, because a new process may follow a
// core that lags.
func (c *client) connect() error {
	switch api := c.replica.Client(); {
	case api == nil:
		return rest.ErrUnreachable
	case api != c.api:
		c.api, c.session = api, c.round.workload.newSession(c.replica.Name)
	}
	return nil
}

// write writes the next number and reads it back.
func (c *client) write(ctx context.Context) error {
	if err := c.connect(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	c.counter++
	key, value := fmt.Sprintf("%s%s/%d", c.round.prefix, c.replica.Name, c.pair), []byte(strconv.Itoa(c.counter))
	var opts []rest.WriteOption
	if !c.round.workload.isStrong { // so that a core which is cut off gets ahead of the others
		opts = append(opts, rest.WithAck(kv.AckLocal))
	}
	written, err := c.api.Put(ctx, Table, []kv.KV{{Key: key, Value: value}, {Key: key + pairSuffix, Value: value}}, opts...)
	if err != nil {
		c.pair++ // the write may still be applied, and would then replace a greater number
		return err
	}
	if c.session.wrote(key, c.counter, written.Late); written.Late {
		return errLate
	}
	return c.read(ctx)
}

// read reads all counters of the round.
func (c *client) read(ctx context.Context) error {
	if err := c.connect(); err != nil {
		return err
	}
	w := c.round.workload
	copies := w.numFullCopies(c.replica.Name)
	entries, err := readTable(ctx, c.api, Table)
	if isEmpty := errors.Is(err, kv.ErrNoTable) && !w.mayLoseWrites; err != nil && !isEmpty {
		return err
	}
	seen := map[string]int{}
	for key, e := range entries {
		if strings.HasPrefix(key, c.round.prefix) {
			seen[key] = counterOf(e)
		}
	}
	c.session.read(seen, copies)
	return err
}

// compare returns the first difference between the replica and a core.
func (c *client) compare(ctx context.Context, core *rest.Client) error {
	tables, err := core.Tables(ctx)
	if err := errors.Join(err, c.connect()); err != nil {
		return err
	}
	keys := 0
	for _, t := range tables {
		want, coreErr := readTable(ctx, core, t.Name)
		got, err := readTable(ctx, c.api, t.Name)
		if err = errors.Join(coreErr, err); err == nil {
			err = compareEntries(want, got)
		}
		if err != nil {
			return fmt.Errorf("table %s: %w", t.Name, err)
		}
		keys += len(want)
	}
	c.round.workload.Count("keys compared", keys)
	return nil
}

func readTable(ctx context.Context, api *rest.Client, table string) (map[string]kv.Entry, error) {
	entries := map[string]kv.Entry{}
	for e, err := range api.Match(ctx, table, kv.Pattern{}) {
		if err != nil {
			return nil, err
		}
		entries[e.Key] = e
	}
	return entries, nil
}

// repeat has each client make calls until stop is called, which waits for them.
func repeat(ctx context.Context, clients []*client, call func(*client, context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for _, c := range clients {
		wg.Go(func() {
			for pause(ctx) {
				_ = call(c, ctx) // any call may fail during a fault
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// retry calls do until it succeeds or ctx is done.
func retry(ctx context.Context, do func() error) error {
	return wait.Retry(ctx, wait.KeepCause(ctx, do), func(error) (time.Duration, bool) { return rand.N(maxThinkTime), true })
}

// pause waits for a random think time. It returns false if ctx is done.
func pause(ctx context.Context) bool {
	return wait.Sleep(ctx, rand.N(maxThinkTime))
}
