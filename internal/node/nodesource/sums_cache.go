package nodesource

import (
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
	"github.com/kvnode/kvnode/internal/base/lru"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/summary"
	"github.com/kvnode/kvnode/internal/users/access"
)

const (
	// A memory limit scales the cache from maxSumsBytes down to minSumsBytes.
	maxSumsBytes, minSumsBytes = 64 << 20, 1 << 20
	// Estimates of the memory of a tableSums, of each of its buckets, and of each prefix of its bookmark.
	bytesPerSums, bytesPerBucket, bytesPerPrefix = 384, 9, 256 + 8*summary.HashRanges
)

// SumCache keeps the sums of the latest comparisons. It is safe for concurrent use.
type SumCache struct {
	memory *memlimit.Limit
	bytes  atomic.Int64
	// numHashed counts the keys for which no cached sum could be used.
	numHashed atomic.Int64

	mu   sync.Mutex // guards byID
	byID lru.Cache[sumsID, *tableSums]
}

// sumsID names some keys of a table. A bookmark shows if the table has been replaced.
type sumsID struct {
	table, prefixes string
	numPrefixes     int
}

// NewSumCache returns an empty cache for a node with a memory limit, which may be nil.
func NewSumCache(memory *memlimit.Limit) *SumCache {
	return &SumCache{memory: memory}
}

// Bytes estimates the memory of the cache.
func (c *SumCache) Bytes() int64 { return c.bytes.Load() }

func sumsIDOf(table string, keys access.Keys) sumsID {
	var encoded []byte
	prefixes := feed.PrefixesOf(keys)
	for _, prefix := range prefixes {
		encoded = varfield.AppendText(encoded, prefix)
	}
	return sumsID{table: table, prefixes: string(encoded), numPrefixes: len(prefixes)}
}

// get returns the cached sums or nil, and what has changed between them and a bookmark. They must not be modified.
func (c *SumCache) get(id sumsID, now summary.Bookmark) (_ *tableSums, isChanged [summary.HashRanges]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s, ok := c.byID.Peek(id); ok {
		return s, now.ChangedSince(s.at)
	}
	return nil, isChanged
}

// put takes over the sums and their bookmark.
func (c *SumCache) put(id sumsID, s *tableSums) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer func() { c.bytes.Store(c.byID.Bytes()) }()
	if old, ok := c.byID.Remove(id); ok {
		old.at.Close()
	}
	size, limit := sizeOf(id, s), c.memory.ScaleDownTo(maxSumsBytes, minSumsBytes)
	// A device that follows a thousand nearly empty prefixes would evict the sums of many others, and gain little.
	if len(s.buckets) < id.numPrefixes || size > limit {
		s.at.Close()
		return
	}
	c.byID.Put(id, s, size)
	for c.byID.Bytes() > limit {
		c.byID.RemoveOldest().at.Close()
	}
}

// sizeOf counts the prefixes twice, because the bookmark has them too.
func sizeOf(id sumsID, s *tableSums) int64 {
	return int64(bytesPerSums + len(s.buckets)*bytesPerBucket + id.numPrefixes*bytesPerPrefix + 2*len(id.prefixes))
}
