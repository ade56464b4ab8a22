package feedtest

import (
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// Copy is a device's private copy of one table.
type Copy struct {
	Table   string
	Entries map[string]kv.Entry
	// Received counts the entries of catch-ups.
	Received int
	// buckets has the keys of each bucket when the last comparison began.
	buckets [][]string
}

// NewCopy returns an empty copy.
func NewCopy(table string) *Copy { return &Copy{Table: table, Entries: map[string]kv.Entry{}} }

// Apply applies the catch-up in a frame. It returns the sums if the frame asks for them, and whether it
// ends the catch-up.
func (c *Copy) Apply(f feed.Frame) (sums *feed.Sums, isSynced bool) {
	for _, s := range f.Sections {
		switch {
		case s.Table != c.Table:
		case s.Kind == feed.Compare:
			sums, c.buckets = feed.NewSums(&s), make([][]string, s.Buckets)
			for key, e := range c.Entries {
				bucket := sums.Add(&e)
				c.buckets[bucket] = append(c.buckets[bucket], key)
			}
		case s.Kind == feed.Synced:
			isSynced = true
		case s.Kind == feed.Bucket:
			for _, key := range c.buckets[s.Bucket] {
				delete(c.Entries, key)
			}
			fallthrough
		case s.Kind == feed.CatchUp:
			c.set(s.Entries)
			c.Received += len(s.Entries)
		}
	}
	return sums, isSynced
}

func (c *Copy) set(entries []kv.Entry) {
	for _, e := range entries {
		if c.Entries[e.Key] = e; !e.Exists() {
			delete(c.Entries, e.Key)
		}
	}
}

// Lines returns "key=value" for each entry, sorted.
func (c *Copy) Lines() (lines []string) {
	for _, e := range c.Entries {
		lines = append(lines, describe(e))
	}
	slices.Sort(lines)
	return lines
}

// CatchUp reads the next catch-up of the copy's table, and then applies the live changes up to a sync.
func (r *Reader) CatchUp(c *Copy) {
	r.tb.Helper()
	first := len(r.Frames)
	for isSynced, answered := false, r.lastSync; !isSynced || answered < r.lastSync; {
		f := r.Next()
		require.Nil(r.tb, f.Refusal)
		sums, ends := c.Apply(f)
		if isSynced, answered = isSynced || ends, max(answered, f.Answered); sums != nil {
			r.lastSync++
			require.NoError(r.tb, r.send(r.First.Feed, feed.Sync{ID: r.lastSync, Sums: sums}))
		}
	}
	r.Sync()
	for _, f := range r.Frames[first:] {
		for _, s := range f.Sections {
			if s.Kind == feed.Live && s.Table == c.Table {
				c.set(s.Entries)
			}
		}
	}
}
