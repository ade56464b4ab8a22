package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/kv"
)

// minShownBytes leaves out what would be shown as 0.0 MiB.
const minShownBytes = 100 << 10

// fillMemory says what uses a node's memory, largest first.
func fillMemory(w *shell.TableWriter, s kv.Status) {
	m := s.Memory
	if m == nil {
		return
	}
	limit, data := "no limit", shell.Size(m.DataBytes)
	if m.Limit > 0 {
		limit, data = "the limit is "+shell.Size(m.Limit), data+" of "+shell.Size(m.DataLimit)
	}
	if m.EvictableBytes > 0 {
		data += ", of which " + shell.Size(m.EvictableBytes) + " in tables that evict"
	}
	w.Row("memory", fmt.Sprintf("%s in the Go runtime; %s", shell.Size(int64(s.MemoryBytes)), limit))
	w.Row("memory for data", data)
	if m.Scratch != nil {
		w.Row("scratch files", fmt.Sprintf("%s, for %d values that have left memory", shell.Size(m.Scratch.Bytes), m.Scratch.Values))
	}
	largestFirst := func(a, b string) int { return cmp.Or(cmp.Compare(m.Uses[b], m.Uses[a]), cmp.Compare(a, b)) }
	rest := int64(s.MemoryBytes)
	for _, use := range slices.SortedFunc(maps.Keys(m.Uses), largestFirst) {
		if rest -= m.Uses[use]; m.Uses[use] >= minShownBytes {
			w.Row("memory for "+describeUse(use), shell.Size(m.Uses[use]))
		}
	}
	if rest >= minShownBytes {
		w.Row("other memory", "about "+shell.Size(rest)+" of garbage and the runtime")
	}
}

// describeUse replaces the names that a reader could mistake for a table that evicts, or for disk space.
func describeUse(use string) string {
	names := map[memlimit.Use]string{
		memlimit.Caches: "internal buffers", memlimit.Storage: "disk buffers", memlimit.History: "three-way history", memlimit.Network: "network queues",
	}
	if name, ok := names[memlimit.Use(use)]; ok {
		return name
	}
	return shell.Cell(use)
}
