package memindex

import (
	"maps"
	"strings"
	"sync"
)

// changes lists the keys of a partition that may have changed since the last catch-up. If they would
// take more memory than the partition itself, it drops them and asks for a new build, which then
// costs about as much as reading them.
type changes struct {
	mu           sync.Mutex // guards what follows; taken after the lock of the table's partition
	keys         []string
	bytes, limit int64
	isAll        bool
}

// add reports whether the key is the first.
func (c *changes) add(key string) (isFirst bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isAll {
		return false
	}
	isFirst = len(c.keys) == 0
	c.keys = append(c.keys, key)
	if c.bytes += int64(len(key) + notedBytes); c.bytes > c.limit {
		c.keys, c.bytes, c.isAll = nil, 0, true
	}
	return isFirst
}

func (c *changes) addAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keys, c.bytes, c.isAll = nil, 0, true
}

// take empties the list, and sets its limit in bytes.
func (c *changes) take(limit int64) (keys []string, isAll bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	keys, isAll = c.keys, c.isAll
	c.keys, c.bytes, c.limit, c.isAll = nil, 0, limit, false
	return keys, isAll
}

func (c *changes) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// contents is what an index knows of the keys of one partition.
type contents struct {
	rows Rows
	// byKey has the rows of each key that has any. Its keys are substrings of its values.
	byKey map[string]KeyRows
	// resolved and provisional hold the keys of those kinds, and truncated the keys with too many rows.
	resolved, provisional, truncated keySet
	// peak is the greatest number of entries that the maps have had.
	peak int
	// setBytes is the size of the keys in the three sets.
	setBytes int
}

type keySet map[string]struct{}

func newContents(keys int) contents {
	return contents{rows: Build(maps.All(map[string]KeyRows{})), byKey: make(map[string]KeyRows, keys)}
}

func (c *contents) entries() int {
	return len(c.byKey) + len(c.resolved) + len(c.provisional) + len(c.truncated)
}

func (c *contents) bytes() int64 { return c.rows.Bytes() + int64(c.entries()*keyBytes+c.setBytes) }

// remember updates everything but the tree. It does not retain d.Key, which may share its memory with
// a value.
func (c *contents) remember(d Document, rows KeyRows, isTruncated bool) {
	if rows == "" {
		delete(c.byKey, d.Key)
	} else {
		c.byKey[string(rows[len(rows)-len(d.Key):])] = rows
	}
	c.setBytes += c.resolved.set(d.Key, d.Kind == Resolved) +
		c.provisional.set(d.Key, d.Kind == Provisional) +
		c.truncated.set(d.Key, isTruncated)
}

// set adds or removes a key, and returns by how many bytes the keys have grown.
func (s *keySet) set(key string, isMember bool) int {
	switch _, was := (*s)[key]; {
	case was == isMember:
		return 0
	case was:
		if delete(*s, key); len(*s) == 0 {
			*s = nil
		}
		return -len(key)
	case *s == nil:
		*s = keySet{}
	}
	(*s)[strings.Clone(key)] = struct{}{}
	return len(key)
}

// shrink gives back the memory of maps that have lost most of their entries.
func (c *contents) shrink() {
	if c.peak = max(c.peak, c.entries()); c.entries() < c.peak/shrinkFactor {
		c.byKey, c.peak = maps.Collect(maps.All(c.byKey)), c.entries()
		c.resolved, c.provisional = maps.Collect(maps.All(c.resolved)), maps.Collect(maps.All(c.provisional))
		c.truncated = maps.Collect(maps.All(c.truncated))
	}
}
