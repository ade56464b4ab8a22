package main

import (
	"cmp"
	"context"
	"math/rand/v2"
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
}

// A load has so many keys, or fewer where their values would take more bytes than this.
const (
	loadKeys  = 10_000
	loadBytes = 4 << 20
)

func (l load) row(section, title string) row {
	return row{section: section, title: title, shares: counted(l.members, "member"), serverless: l.oneCore, measure: l.measure}
}

func (l load) measure(ctx context.Context, s *site) (figures, error) {
	if err := s.growTo(ctx, l.members); err != nil {
		return nil, err
	}
	d := data{size: cmp.Or(l.size, usualSize)}
	d.keys = max(l.clients, cmp.Or(l.keys, min(s.keys(loadKeys), loadBytes/d.size)))
	if l.reads == 0 {
		d.serials = make([]uint64, d.keys)
	}
	// Readers can use what an earlier load has left; writers must know what each key holds.
	if l.reads == 0 || s.filled.keys != d.keys || s.filled.size != d.size {
		if err := d.fill(ctx, s); err != nil {
			return nil, err
		}
		s.filled = d
	}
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

// operations returns one for each client. All systems get the same sequences of keys.
func (l load) operations(ctx context.Context, c cluster, d data) []operation {
	keys, pick := make([]string, d.keys), l.picker(d.keys)
	for i := range keys {
		keys[i] = keyOf(i)
	}
	operations := make([]operation, l.clients)
	for client := range operations {
		random, value, serial := rand.New(rand.NewPCG(uint64(client), 1)), newValue(d.size), uint64(0)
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
			return c.put(ctx, keys[key], label(value, key, serial), l.level)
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
