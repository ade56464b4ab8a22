package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/kv"
)

const (
	largePrefix = "large-"
	// largeValueBytes is small, so that several tables of ten million keys fit into memory.
	largeValueBytes = 16
)

// tableSize is a number of keys, and the suffix of its rows.
type tableSize struct {
	name string
	keys int
}

// tableSizes starts with the size that the others are compared with.
func tableSizes() []tableSize {
	return []tableSize{{"10k", 10_000}, {"1m", 1_000_000}, {"10m", 10_000_000}}
}

func (size tableSize) row(verb string) string { return largePrefix + verb + "-" + size.name }

// largeTrials measure all sizes in the same rounds.
func largeTrials(o options) (trials []trial) {
	add := func(verb string, writes bool, systems ...string) {
		for _, size := range tableSizes() {
			l := largeLoad{keys: o.keys(size.keys), writes: writes}
			r := row{
				section: "Large tables: one node in process, one core", title: verb + ", " + counted(l.keys, "key"),
				keepsCluster: true, serverless: true, maxRounds: 5, pairedWith: tableSizes()[0].row(verb), measure: l.measure,
			}
			trials = append(trials, r.on(size.row(verb), systems...)...)
		}
	}
	add("get", false, setSystem, putSystem, mapSystem)
	add("put", true, setSystem, mapSystem)
	return trials
}

// largeTargets allow a call twice the processor time that it takes in the smallest table.
func largeTargets() (all []target) {
	sizes := tableSizes()
	for _, call := range []struct{ name, verb, system string }{{"Value", "get", setSystem}, {"Get", "get", putSystem}, {"Set", "put", setSystem}} {
		for _, size := range sizes[1:] {
			work := fmt.Sprintf("`%s` with %s, against %s", call.name, counted(size.keys, "key"), counted(sizes[0].keys, "key"))
			all = append(all, target{trialID{size.row(call.verb), call.system}, work, totalCPU, trialID{sizes[0].row(call.verb), call.system}, 2})
		}
	}
	return all
}

// largeLoad is one client that gets or puts random keys. Unlike load, it has no list of all keys, whose
// own cache misses would grow with the table.
type largeLoad struct {
	keys   int
	writes bool
}

func (l largeLoad) measure(ctx context.Context, s *site) (figures, error) {
	if s.filled.keys == 0 {
		if err := l.fill(ctx, s); err != nil {
			return nil, err
		}
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	f, err := crowd{clients: []operation{l.operation(ctx, s)}, timeEvery: 61}.measure(s)
	if err != nil {
		return nil, err
	}
	return f, s.filled.verify(ctx, s)
}

// fill uses put, which is faster in process than batches that return what they have replaced.
func (l largeLoad) fill(ctx context.Context, s *site) error {
	if err := s.growTo(ctx, 1); err != nil {
		return err
	}
	s.filled = data{keys: l.keys, size: largeValueBytes, serials: make([]uint64, l.keys)}
	var g errgroup.Group
	g.SetLimit(runtime.GOMAXPROCS(0))
	for from := 0; from < l.keys; from += fillBatch {
		g.Go(func() (err error) {
			value := make([]byte, largeValueBytes)
			for i := from; i < min(from+fillBatch, l.keys) && err == nil; i++ {
				err = s.cluster.put(ctx, string(appendKey(make([]byte, 0, keyBytes), i)), label(value, i, 0), kv.AckLocal)
			}
			return err
		})
	}
	err := g.Wait()
	runtime.GC() // or a collection of the fill's garbage would take several rounds
	return errors.Join(err, stock(l.keys).isAt(ctx, s, 0))
}

func (l largeLoad) operation(ctx context.Context, s *site) operation {
	d, keys := s.filled, randomKeys{limit: l.keys, random: rand.New(rand.NewPCG(0, uint64(s.round)))}
	value, serial := make([]byte, d.size), uint64(s.round)<<32
	return func() error {
		i, key := keys.next()
		if l.writes {
			if serial++; i%d.checkedEvery() == 0 {
				d.serials[i] = serial
			}
			return s.cluster.put(ctx, key, label(value, i, serial), kv.AckLocal)
		}
		got, err := s.cluster.get(ctx, 0, key)
		if err != nil {
			return err
		}
		return d.check(i, got)
	}
}

// randomKeys is an endless sequence of keys below a limit. It formats many with one allocation.
type randomKeys struct {
	limit   int
	random  *rand.Rand
	numbers [256]int
	text    string // the keys of the first numbers, which have not been returned yet
}

func (k *randomKeys) next() (number int, key string) {
	if k.text == "" {
		text := make([]byte, 0, len(k.numbers)*keyBytes)
		for i := range k.numbers {
			k.numbers[i] = k.random.IntN(k.limit)
			text = appendKey(text, k.numbers[i])
		}
		k.text = string(text)
	}
	end := len(k.text) - keyBytes
	key, k.text = k.text[end:], k.text[:end]
	return k.numbers[end/keyBytes], key
}

const keyBytes = 16

// appendKey appends keyOf(i), in a small part of the time that formatting it takes.
func appendKey(b []byte, i int) []byte {
	b = append(b, "key-000000000000"...)
	for at := len(b) - 1; i > 0; at, i = at-1, i/10 {
		b[at] += byte(i % 10)
	}
	return b
}

// restart is the time from the start of a lone server's process until it serves the keys on its disk.
func (n stock) restart(ctx context.Context, s *site) (figures, error) {
	if s.round == 0 {
		if err := n.fill(ctx, s, 1); err != nil {
			return nil, err
		}
		if _, err := n.killAndStart(ctx, s); err != nil { // this start also replays the store's log
			return nil, err
		}
	}
	took, err := n.killAndStart(ctx, s)
	if err != nil {
		return nil, err
	}
	return figures{elapsed: micros(took) / 1000}, n.data().verify(ctx, s)
}

func (n stock) killAndStart(ctx context.Context, s *site) (time.Duration, error) {
	s.servers[0].kill()
	c, began := &kvnodeCluster{site: s}, time.Now()
	s.servers, s.cluster = nil, c
	if err := c.add(ctx, false); err != nil {
		return 0, err
	}
	return time.Since(began), n.isAt(ctx, s, 0)
}
