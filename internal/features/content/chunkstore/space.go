package chunkstore

import (
	"math"

	"github.com/kvnode/kvnode/internal/model/ref"
)

// Unlimited is free space without a known limit. It leaves room for sums.
const Unlimited = math.MaxInt64 / 4

// Space is an amount of each resource that chunks take, in bytes. It travels between nodes.
type Space struct {
	// Quota counts towards the store's own limit.
	Quota  int64 `cbor:"1,keyasint,omitempty"`
	Disk   int64 `cbor:"2,keyasint,omitempty"`
	Memory int64 `cbor:"3,keyasint,omitempty"`
}

// SpaceFor returns what a chunk of this size takes in a store on disk, and in one in memory.
func SpaceFor(size int32) Space {
	blocks := (int64(size) + minChargeBytes - 1) / minChargeBytes
	return Space{Quota: chargeOf(int(size)), Disk: blocks * minChargeBytes, Memory: memoryOf(int(size))}
}

// Plus returns the sum of two amounts.
func (s Space) Plus(other Space) Space {
	return Space{Quota: s.Quota + other.Quota, Disk: s.Disk + other.Disk, Memory: s.Memory + other.Memory}
}

// Minus returns the difference of two amounts.
func (s Space) Minus(other Space) Space {
	return Space{Quota: s.Quota - other.Quota, Disk: s.Disk - other.Disk, Memory: s.Memory - other.Memory}
}

// Covers reports whether s has at least as much of each resource as other.
func (s Space) Covers(other Space) bool {
	return s.Quota >= other.Quota && s.Disk >= other.Disk && s.Memory >= other.Memory
}

// Space returns what the chunks take, and what more of them may take. The store does not limit memory.
func (s *Store) Space() (used, free Space) {
	s.Each(func(_ ref.Hash, size int32) { used = used.Plus(SpaceFor(size)) })
	free = Space{Quota: Unlimited, Disk: s.files.Free(), Memory: Unlimited}
	if s.maxBytes > 0 {
		free.Quota = s.maxBytes - used.Quota
	}
	return used, free
}

// Fill returns what the chunks count towards the store's limit, and what they may take under that and on the disk. Unlike
// Space, it does not visit them.
func (s *Store) Fill() (used, capacity int64) {
	free := max(s.files.Free(), 0)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.maxBytes > 0 {
		return s.charged, min(s.charged+free, s.maxBytes)
	}
	return s.charged, s.charged + free
}
