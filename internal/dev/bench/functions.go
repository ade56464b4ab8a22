package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"

	"github.com/kvnode/kvnode/kv"
)

// functionPrefix begins the names of the rows that compare functions with plain puts, with Redis's
// scripts and with etcd's transactions.
const functionPrefix = "function-"

// counterStore is a cluster that can increment decimal numbers atomically. An absent key is 0.
type counterStore interface {
	// install prepares every member for increment.
	install(ctx context.Context) error
	// increment adds 1 to a key through a member, waits for a majority, and returns the new value.
	increment(ctx context.Context, member int, key string) (int64, error)
}

// counting is clients that increment keys, each as fast as it is answered.
type counting struct {
	clients int
	// keys and nodes are how many keys and members the clients are spread over.
	keys, nodes int
	// usesIncr selects kvnode's built-in incr instead of the function.
	usesIncr bool
}

// functionRow is a row, and the fraction of the rate of puts that kvnode is to reach in it, if any.
type functionRow struct {
	counting

	name    string
	bound   float64
	systems []string
}

func functionRows() []functionRow {
	// Only one member is embedded, and only one of Redis's accepts writes. With 256 clients, etcd's
	// retries would outlast the measurement by many seconds.
	all := []string{strongLibSystem, strongHTTPSystem, redisSystem, etcdGRPCSystem}
	return []functionRow{
		{counting{clients: 1, keys: 1, nodes: 1}, "own-1", 0.7, all},
		{counting{clients: 64, keys: 64, nodes: 1}, "own-64", 0.5, all},
		{counting{clients: 64, keys: 1, nodes: 1}, "hot-64", 0.7, all},
		{counting{clients: 64, keys: 1, nodes: 3}, "spread-64", 0.2, []string{strongHTTPSystem, etcdGRPCSystem}},
		{counting{clients: 64, keys: 1, nodes: 1, usesIncr: true}, "incr-hot-64", 0.7, []string{strongLibSystem, strongHTTPSystem}},
		{counting{clients: 64, keys: 1, nodes: 3, usesIncr: true}, "incr-spread-64", 0.2, []string{strongHTTPSystem}},
		{counting{clients: 256, keys: 1, nodes: 1}, "hot-256", 0, []string{strongLibSystem, strongHTTPSystem, redisSystem}},
		{counting{clients: 256, keys: 1, nodes: 3}, "spread-256", 0, []string{strongHTTPSystem}},
	}
}

func functionTrials() (trials []trial) {
	for _, f := range functionRows() {
		r := row{section: "Functions: increments at three nodes", title: f.title(), keepsCluster: true, measure: f.measure}
		trials = append(trials, r.on(functionPrefix+f.name, f.systems...)...)
	}
	return trials
}

func functionTargets() (all []target) {
	ways := map[string]string{strongLibSystem: ", in process", strongHTTPSystem: ", over HTTP"}
	for _, f := range functionRows() {
		for _, system := range f.systems {
			if way, ok := ways[system]; ok && f.bound > 0 {
				all = append(all, target{trialID{functionPrefix + f.name, system}, f.title() + way, rateToPuts, trialID{}, f.bound})
			}
		}
	}
	return all
}

func (c counting) title() string {
	verb := "function"
	if c.usesIncr {
		verb = "`incr`"
	}
	return fmt.Sprintf("%s, %s on %s through %s", verb, counted(c.clients, "client"), counted(c.keys, "key"), counted(c.nodes, "node"))
}

// measure first has as many clients put a key each at member 0, and relates its figures to theirs.
func (c counting) measure(ctx context.Context, s *site) (figures, error) {
	puts, err := load{members: strongMembers, clients: c.clients, keys: c.clients, size: 16, level: kv.AckQuorum}.measure(ctx, s)
	if err != nil {
		return nil, fmt.Errorf("plain puts: %w", err)
	}
	store, ok := s.cluster.(counterStore)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	if strong, ok := store.(*strongCluster); ok {
		strong.usesIncr = c.usesIncr
	}
	if err := store.install(ctx); err != nil {
		return nil, fmt.Errorf("install the function: %w", err)
	}
	f, err := c.count(ctx, s, store)
	if err != nil {
		return nil, err
	}
	f[rateToPuts] = f[rate] / puts[rate]
	f[cpuToPuts] = f[totalCPU] / puts[totalCPU]
	return f, nil
}

// count runs the clients on new keys, and checks the sums.
func (c counting) count(ctx context.Context, s *site, store counterStore) (figures, error) {
	counters := make([]counter, c.keys)
	for i := range counters {
		counters[i].key = fmt.Sprint(s.Row, "/", s.round, "/", i)
	}
	clients := make([]operation, c.clients)
	for i := range clients {
		clients[i] = func() error { return counters[i%c.keys].increment(ctx, store, i%c.nodes) }
	}
	f, err := crowd{clients: clients, timeEvery: 1}.measure(s)
	for i := 0; err == nil && i < len(counters); i++ {
		err = counters[i].verify(ctx, s)
	}
	return f, err
}

// counter is a key, and what its clients were told.
type counter struct {
	key                 string
	calls, sumOfReplies atomic.Int64
}

func (c *counter) increment(ctx context.Context, store counterStore, member int) error {
	reply, err := store.increment(ctx, member, c.key)
	c.calls.Add(1)
	c.sumOfReplies.Add(reply)
	return err
}

// verify checks that the replies to n calls add up to 1 + ... + n, and waits until every member has n.
func (c *counter) verify(ctx context.Context, s *site) error {
	n := c.calls.Load()
	if got, want := c.sumOfReplies.Load(), n*(n+1)/2; got != want {
		return wrongResultf("the replies to %d increments of %s add up to %d, not %d", n, c.key, got, want)
	}
	return s.await(ctx, func() error {
		for member := range s.members {
			value, err := s.cluster.get(ctx, member, c.key)
			if err != nil {
				return err
			}
			if string(value) != strconv.FormatInt(n, 10) {
				return wrongResultf("member %d has %q after %d increments of %s", member, value, n, c.key)
			}
		}
		return nil
	})
}
