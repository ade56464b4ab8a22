package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/kv"
)

const (
	fillBatch = 1000
	fillBytes = 1 << 20
	// numChecked is about how many keys are read back at each member.
	numChecked = 100
)

// keyOf returns a key of 16 bytes.
func keyOf(i int) string { return fmt.Sprintf("key-%012d", i) }

// newValue returns bytes that do not compress; size is 16 at least.
func newValue(size int) []byte {
	value := make([]byte, size)
	random := rand.NewPCG(rand.Uint64(), 0)
	for i := range value {
		value[i] = byte(random.Uint64())
	}
	return value
}

// label writes into a value whose key it is, and which write made it.
func label(value []byte, key int, serial uint64) []byte {
	binary.BigEndian.PutUint64(value, uint64(key))
	binary.BigEndian.PutUint64(value[8:], serial)
	return value
}

// data is the keys of a trial, and what is expected of their values.
type data struct {
	keys, size int
	// serials are those of the last confirmed write of each key, 0 for fill's. It is nil where
	// writers share keys, and any of them may have been the last.
	serials []uint64
	// isJSON makes the values JSON objects instead of random bytes.
	isJSON bool
}

func (d data) newValue() []byte {
	if d.isJSON {
		return newJSONValue(d.size)
	}
	return newValue(d.size)
}

// label is the function label, for either form of value.
func (d data) label(value []byte, key int, serial uint64) []byte {
	if !d.isJSON {
		return label(value, key, serial)
	}
	var plain [16]byte
	label(plain[:], key, serial)
	hex.Encode(value[jsonKeyAt:], plain[:8])
	hex.Encode(value[jsonSerialAt:], plain[8:])
	return value
}

// labelOf returns what label has written into a value of the right size.
func (d data) labelOf(value []byte) (key, serial uint64) {
	if !d.isJSON {
		return binary.BigEndian.Uint64(value), binary.BigEndian.Uint64(value[8:])
	}
	number := func(at int) uint64 {
		n, err := strconv.ParseUint(string(value[at:at+16]), 16, 64)
		if err != nil {
			return math.MaxUint64 // which no key and no write has
		}
		return n
	}
	return number(jsonKeyAt), number(jsonSerialAt)
}

// fill writes all keys and waits until the members have them.
func (d data) fill(ctx context.Context, s *site) error {
	var g errgroup.Group
	g.SetLimit(2)
	step := min(fillBatch, fillBytes/d.size)
	for from := 0; from < d.keys; from += step {
		g.Go(func() error {
			batch := make([]kv.KV, min(step, d.keys-from))
			for i := range batch {
				batch[i] = kv.KV{Key: keyOf(from + i), Value: d.label(d.newValue(), from+i, 0)}
			}
			return s.cluster.fill(ctx, batch)
		})
	}
	if err := g.Wait(); err != nil {
		return fmt.Errorf("fill: %w", err)
	}
	return s.await(ctx, func() error { return d.verifyKey(ctx, s, d.keys-1) })
}

// check holds a value that was read against its key.
func (d data) check(key int, value []byte) error {
	if len(value) == d.size {
		if labelled, _ := d.labelOf(value); labelled == uint64(key) {
			return nil
		}
	}
	return wrongResultf("%s has a wrong value of %d bytes", keyOf(key), len(value))
}

// verify waits until all members have the last write of each key of a sample.
func (d data) verify(ctx context.Context, s *site) error {
	for key := 0; key < d.keys; key += d.checkedEvery() {
		if err := s.await(ctx, func() error { return d.verifyKey(ctx, s, key) }); err != nil {
			return fmt.Errorf("read back: %w", err)
		}
	}
	return nil
}

// checkedEvery is the distance between the keys that verify reads.
func (d data) checkedEvery() int { return d.keys/numChecked + 1 }

func (d data) verifyKey(ctx context.Context, s *site, key int) error {
	var first []byte
	for member := range s.members {
		value, err := s.cluster.get(ctx, member, keyOf(key))
		if err == nil {
			err = d.check(key, value)
		}
		if err != nil {
			return fmt.Errorf("member %d: %w", member, err)
		}
		switch _, serial := d.labelOf(value); {
		case d.serials != nil && serial != d.serials[key]:
			return wrongResultf("member %d lacks the last write of %s", member, keyOf(key))
		case member == 0:
			first = value
		case !bytes.Equal(value, first):
			return wrongResultf("members 0 and %d differ in %s", member, keyOf(key))
		}
	}
	return nil
}

// zipf holds the cumulative weights of keys under YCSB's exponent of 0.99, which rand.Zipf refuses.
type zipf []float64

func newZipf(keys int) zipf {
	z, sum := make(zipf, keys), 0.0
	for i := range z {
		sum += math.Pow(float64(i+1), -0.99)
		z[i] = sum
	}
	return z
}

func (z zipf) pick(random *rand.Rand) int {
	i, _ := slices.BinarySearch(z, random.Float64()*z[len(z)-1])
	return i
}
