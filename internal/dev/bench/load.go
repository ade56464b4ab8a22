package main

import (
	"cmp"
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"

	"github.com/kvnode/kvnode/kv"
)

// load is clients that get and put keys that exist, each as fast as it is answered. Mixed work
// picks keys by zipf, other work evenly.
type load struct {
	members, clients int
	reads            int // of a hundred operations
	size             int // of values; default usualSize
	keys             int // default loadKeys
	level            kv.AckLevel
	oneCore          bool
	isJSON           bool
	seed             uint64 // of the sequences of keys
}

// A load has so many keys, or fewer where their values would take more bytes than this.
const (
	loadKeys  = 10_000
	loadBytes = 4 << 20
)

func (l load) row(section, title string) row {
	return row{section: section, title: title, keepsCluster: true, serverless: l.oneCore, measure: l.measure}
}

func (l load) measure(ctx context.Context, s *site) (figures, error) {
	if s.filled.keys == 0 {
		if err := l.prepare(ctx, s); err != nil {
			return nil, err
		}
	}
	d := s.filled
	l.seed = uint64(s.round)
	if l.oneCore {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	c := crowd{clients: l.operations(ctx, s.cluster, d), timeEvery: 1}
	if inProcess(s.System) && (l.reads == 100 || l.level == kv.AckLocal) {
		c.timeEvery = 61
	}
	f, err := c.measure(s)
	if err != nil {
		return nil, err
	}
	return f, d.verify(ctx, s)
}

func (l load) prepare(ctx context.Context, s *site) error {
	if err := s.growTo(ctx, l.members); err != nil {
		return err
	}
	d := data{size: cmp.Or(l.size, usualSize), isJSON: l.isJSON}
	d.keys = max(l.clients, cmp.Or(l.keys, min(s.keys(loadKeys), loadBytes/d.size)))
	if l.reads == 0 {
		d.serials = make([]uint64, d.keys)
	}
	s.filled = d
	return d.fill(ctx, s)
}

// furtherNode is the processor time that a node adds to one writer's put, in all processes together.
// It loads two clusters of different sizes, one after the other.
func furtherNode(ctx context.Context, s *site) (figures, error) {
	const few, many = 2, 5
	if s.second == nil {
		s.second = &site{options: s.options, trialID: s.trialID, dir: filepath.Join(s.dir, "second")}
		if err := os.Mkdir(s.second.dir, 0o750); err != nil {
			return nil, err
		}
	}
	s.second.round = s.round
	small, err := load{members: few, clients: 1, level: kv.AckAll}.measure(ctx, s.second)
	if err != nil {
		return nil, err
	}
	large, err := load{members: many, clients: 1, level: kv.AckAll}.measure(ctx, s)
	return figures{nodeCPU: (large[totalCPU] - small[totalCPU]) / (many - few)}, err
}

// operations returns one for each client. All systems get the same sequences of keys.
func (l load) operations(ctx context.Context, c cluster, d data) []operation {
	keys, pick := make([]string, d.keys), l.picker(d.keys)
	for i := range keys {
		keys[i] = keyOf(i)
	}
	operations := make([]operation, l.clients)
	for client := range operations {
		random, value, serial := rand.New(rand.NewPCG(uint64(client), l.seed)), d.newValue(), l.seed<<32
		operations[client] = func() error {
			key := pick(client, random)
			if random.IntN(100) < l.reads {
				got, err := c.get(ctx, 0, keys[key])
				if err != nil {
					return err
				}
				return d.check(key, got)
			}
			serial++
			if d.serials != nil {
				d.serials[key] = serial
			}
			return c.put(ctx, keys[key], d.label(value, key, serial), l.level)
		}
	}
	return operations
}

func (l load) picker(keys int) func(client int, random *rand.Rand) int {
	switch l.reads {
	case 0: // each writer has keys of its own, so the last write of each is known
		return func(client int, random *rand.Rand) int { return client + l.clients*random.IntN(keys/l.clients) }
	case 100:
		return func(_ int, random *rand.Rand) int { return random.IntN(keys) }
	default:
		z := newZipf(keys)
		return func(_ int, random *rand.Rand) int { return z.pick(random) }
	}
}
