package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/kv"
)

// largeValueBytes is small, so that ten million keys of two systems fit into memory.
const largeValueBytes = 16

// largeTable is the row of one size. One client gets and puts random keys. Unlike load, it has no list of
// all keys, whose own cache misses would grow with the table.
type largeTable struct {
	name string
	keys int
	// isShared says that reads and writes use the same table, because the writes reach few of its keys.
	// Otherwise the reads would find keys that have just been overwritten, which are slower to read.
	isShared bool
}

// largeTables starts with the one that the others are compared with.
func largeTables() []largeTable {
	return []largeTable{{"large-10k", 10_000, false}, {"large-1m", 1_000_000, false}, {"large-10m", 10_000_000, true}}
}

// largeTrials measure all sizes in the same rounds.
func largeTrials(o options) (trials []trial) {
	for _, l := range largeTables() {
		l.keys = o.keys(l.keys)
		r := row{
			section: "Large tables: one node in process, one core", title: counted(l.keys, "key"),
			keepsCluster: true, serverless: true, maxRounds: 5, pairedWith: largeTables()[0].name, measure: l.measure,
		}
		trials = append(trials, r.on(l.name, setSystem, mapSystem)...)
	}
	return trials
}

// largeTargets allow a call twice the processor time that it takes in the smallest table.
func largeTargets() (all []target) {
	small := largeTables()[0]
	for _, l := range largeTables()[1:] {
		work := fmt.Sprintf("%s, against %s", counted(l.keys, "key"), counted(small.keys, "key"))
		for _, m := range []metric{valueCPU, getCPU, setCPU} {
			all = append(all, target{trialID{l.name, setSystem}, work, m, trialID{small.name, setSystem}, 2})
		}
	}
	return all
}

func (l largeTable) measure(ctx context.Context, s *site) (figures, error) {
	if s.round == 0 {
		if err := l.prepare(ctx, s); err != nil {
			return nil, err
		}
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	f, written := figures{}, cmp.Or(s.second, s)
	measure := func(m metric, do operation) error {
		// Each call gets a profile of its own.
		named := &site{options: s.options, trialID: trialID{s.Row + "." + string(m), s.System}, round: s.round}
		got, err := crowd{clients: []operation{do}, timeEvery: 61}.measure(named)
		f[m] = got[totalCPU]
		return err
	}
	keys := &randomKeys{limit: l.keys, random: rand.New(rand.NewPCG(0, uint64(s.round)))}
	read := func() error {
		i, key := keys.next()
		return readBack(ctx, s, i, key)
	}
	err := measure(valueCPU, read)
	if c, is := s.cluster.(*kvnodeCluster); is {
		c.lean = false
		err = errors.Join(err, measure(getCPU, read))
		c.lean = true
	}
	d, value, serial := written.filled, make([]byte, largeValueBytes), uint64(s.round)<<32
	err = errors.Join(err, measure(setCPU, func() error {
		i, key := keys.next()
		if serial++; i%d.checkedEvery() == 0 { // noting every write would cost a cache miss
			d.serials[i] = serial
		}
		return written.cluster.put(ctx, key, label(value, i, serial), kv.AckLocal)
	}))
	return f, errors.Join(err, d.verify(ctx, written))
}

// prepare fills the tables, and reads every key once, so that the node's key cache is warm.
func (l largeTable) prepare(ctx context.Context, s *site) error {
	err := l.fill(ctx, s)
	if err == nil && !l.isShared {
		s.second = &site{options: s.options, trialID: s.trialID, dir: s.dir}
		err = l.fill(ctx, s.second)
	}
	if err != nil {
		return err
	}
	defer runtime.GC() // or a collection of this garbage would take several rounds
	return l.forEachKey(func(i int, key string) error { return readBack(ctx, s, i, key) })
}

// fill uses put, which is faster in process than batches that return what they have replaced.
func (l largeTable) fill(ctx context.Context, s *site) error {
	if err := s.growTo(ctx, 1); err != nil {
		return err
	}
	s.filled = data{keys: l.keys, size: largeValueBytes, serials: make([]uint64, l.keys)}
	return l.forEachKey(func(i int, key string) error {
		return s.cluster.put(ctx, key, label(make([]byte, largeValueBytes), i, 0), kv.AckLocal)
	})
}

// forEachKey uses all cores.
func (l largeTable) forEachKey(do func(i int, key string) error) error {
	var g errgroup.Group
	g.SetLimit(runtime.GOMAXPROCS(0))
	for from := 0; from < l.keys; from += fillBatch {
		g.Go(func() (err error) {
			for i := from; i < min(from+fillBatch, l.keys) && err == nil; i++ {
				err = do(i, string(appendKey(make([]byte, 0, keyBytes), i)))
			}
			return err
		})
	}
	return g.Wait()
}

func readBack(ctx context.Context, s *site, i int, key string) error {
	got, err := s.cluster.get(ctx, 0, key)
	if err != nil {
		return err
	}
	return s.filled.check(i, got)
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
