package nodesource

import (
	"container/list"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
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

	mu   sync.Mutex // guards the fields below
	byID map[sumsID]*list.Element
	// byAge has the oldest cachedSums first.
	byAge list.List
}

// sumsID names some keys of a table. A bookmark shows if the table has been replaced.
type sumsID struct {
	table, prefixes string
	numPrefixes     int
}

type cachedSums struct {
	*tableSums

	id sumsID
}

// NewSumCache returns an empty cache for a node with a memory limit, which may be nil.
func NewSumCache(memory *memlimit.Limit) *SumCache {
	return &SumCache{memory: memory, byID: map[sumsID]*list.Element{}}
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
	if at := c.byID[id]; at != nil {
		s := sumsAt(at)
		return s.tableSums, now.ChangedSince(s.at)
	}
	return nil, isChanged
}

// put takes over the sums and their bookmark.
func (c *SumCache) put(id sumsID, s *tableSums) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.byID[id]; old != nil {
		c.removeLocked(old)
	}
	added, limit := cachedSums{s, id}, c.memory.ScaleDownTo(maxSumsBytes, minSumsBytes)
	// A device that follows a thousand nearly empty prefixes would evict the sums of many others, and gain little.
	if len(s.buckets) < id.numPrefixes || added.size() > limit {
		s.at.Close()
		return
	}
	c.byID[id] = c.byAge.PushBack(added)
	c.bytes.Add(added.size())
	for c.Bytes() > limit {
		c.removeLocked(c.byAge.Front())
	}
}

func (c *SumCache) removeLocked(at *list.Element) {
	s := sumsAt(at)
	s.at.Close()
	c.byAge.Remove(at)
	delete(c.byID, s.id)
	c.bytes.Add(-s.size())
}

func sumsAt(at *list.Element) cachedSums {
	s, _ := at.Value.(cachedSums) // the list has no other type
	return s
}

// size counts the prefixes twice, because the bookmark has them too.
func (s cachedSums) size() int64 {
	return int64(bytesPerSums + len(s.buckets)*bytesPerBucket + s.id.numPrefixes*bytesPerPrefix + 2*len(s.id.prefixes))
}
