package main

import (
	"bytes"
	"context"
	"hash/maphash"
	"sync"

	"github.com/kvnode/kvnode/kv"
)

// shardedMap is the floor of a store in process: maps behind locks, and a copy of each value.
type shardedMap struct {
	seed   maphash.Seed
	shards [16]shard
}

type shard struct {
	mu     sync.RWMutex
	values map[string][]byte
}

func (m *shardedMap) grow(context.Context) error {
	m.seed = maphash.MakeSeed()
	for i := range m.shards {
		m.shards[i].values = map[string][]byte{}
	}
	return nil
}

func (m *shardedMap) shardOf(key string) *shard {
	return &m.shards[maphash.String(m.seed, key)%uint64(len(m.shards))]
}

func (m *shardedMap) put(_ context.Context, key string, value []byte, _ kv.AckLevel) error {
	m.shardOf(key).set(key, value)
	return nil
}

func (s *shard) set(key string, value []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values[key] = bytes.Clone(value)
}

func (m *shardedMap) get(_ context.Context, _ int, key string) ([]byte, error) {
	s := m.shardOf(key)
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.values[key], nil
}

func (m *shardedMap) fill(_ context.Context, batch []kv.KV) error {
	for _, e := range batch {
		m.shardOf(e.Key).set(e.Key, e.Value)
	}
	return nil
}

func (m *shardedMap) count(context.Context, int) (n int, err error) {
	for i := range m.shards {
		s := &m.shards[i]
		s.mu.RLock()
		n += len(s.values)
		s.mu.RUnlock()
	}
	return n, nil
}
