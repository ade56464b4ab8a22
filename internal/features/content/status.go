package content

import (
	"context"
	"time"

	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxCountedKeys is the size up to which a table's bytes are counted on request.
	maxCountedKeys = 100_000
	// statusTimeout is how long a member may take to report its status.
	statusTimeout = 3 * time.Second
)

// findings holds the results of the last repair and the last collection.
type findings struct {
	repaired                  situation // in which the last complete repair began
	numMissing, numUnplaced   int
	garbageBytes              int64
	isSoleHolder              bool
	tableBytes, totalBytes    map[string]int64 // never modified
	collected, collectedUntil time.Time
	collectionErr             error
}

func (n *Node) lastFindings() findings {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.findings
}

func (n *Node) noteInventory(v *inventory) {
	garbageBytes := v.garbageBytes()
	n.mu.Lock()
	defer n.mu.Unlock()
	f := &n.findings
	f.isSoleHolder, f.totalBytes = v.isSoleHolder, v.totalBytes
	f.numMissing, f.numUnplaced, f.garbageBytes, f.tableBytes = len(v.missing), v.numUnplaced, garbageBytes, v.tableBytes
}

// Status describes this node's chunk store. It reads no file.
func (n *Node) Status() kv.ContentStatus {
	now, f, usage := n.situation(), n.lastFindings(), n.store.Usage()
	s := kv.ContentStatus{
		Name: n.cfg.Name, Chunks: usage.Chunks, Bytes: usage.Bytes, MaxBytes: usage.MaxBytes, Full: usage.IsFull,
		GarbageBytes: f.garbageBytes, Missing: f.numMissing, Unplaced: f.numUnplaced, SoleHolder: f.isSoleHolder,
		Repairing: len(now.tables) > 0 && !now.equals(f.repaired), Collected: f.collected.UTC().Truncate(time.Second),
	}
	if f.collectionErr != nil {
		s.CollectionError = f.collectionErr.Error()
	}
	if err := n.store.Fault(); err != nil {
		s.Error = err.Error()
	}
	for _, m := range now.layout {
		if m.isSelf {
			s.Slots, s.Weight = m.describe()
		}
		if !m.IsConnected || !m.IsReady {
			s.BlockedBy = append(s.BlockedBy, m.Name)
		}
	}
	return s
}

// Fill is that of the chunk store.
func (n *Node) Fill() (used, capacity int64) { return n.store.Fill() }

// describe returns the slots or the weight that are in effect.
func (m *member) describe() (slots string, weight int) {
	switch {
	case m.isHashed:
		return "", max(m.Weight, 1)
	case m.hasRange:
		return m.Slots, 0
	}
	return source.NoSlots, 0
}

// StatusOfAll describes the chunk stores of all members, by name.
func (n *Node) StatusOfAll(ctx context.Context) []kv.ContentStatus {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	l := n.layout()
	all := make([]kv.ContentStatus, len(l))
	n.cfg.Scheduler.Each(len(l), func(i int) {
		s := &all[i]
		s.Slots, s.Weight = l[i].describe()
		if out, err := n.call(ctx, l[i].Member, Request{Op: OpStatus}); err != nil {
			s.Error = err.Error()
		} else if out.Status != nil {
			*s = *out.Status
		}
		s.Name, s.Collected = l[i].Name, s.Collected.UTC()
	})
	return all
}

// TableSize is the size of the chunks that a table refers to.
type TableSize struct {
	// Local counts each chunk of this node once.
	Local int64
	// Total counts every chunk as often as values use it, wherever it is stored, and without its copies.
	Total int64
}

// TableSize measures a table. For a table with many keys it is the result of the last scan.
func (n *Node) TableSize(ctx context.Context, table string, numKeys int) (size TableSize) {
	if numKeys > maxCountedKeys {
		f := n.lastFindings()
		return TableSize{Local: f.tableBytes[table], Total: f.totalBytes[table]}
	}
	counted := map[ref.Hash]bool{}
	// After an error the sums are merely too low.
	_ = n.eachChunk(ctx, table, func(_ source.Table, _ string, c ref.Chunk) {
		if size.Total += int64(c.Size); !counted[c.Hash] && n.store.IsIndexed(c.Hash) {
			counted[c.Hash] = true
			size.Local += int64(c.Size)
		}
	})
	return size
}
