package health

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

// assessContent evaluates a member's chunk store, which is nil without content tables.
func (h *Member) assessContent(s *kv.ContentStatus) {
	switch {
	case s == nil:
		return
	case s.Error != "":
		h.addProblem(Degraded, s.Error)
	case s.Missing > 0:
		h.waitFor(fmt.Sprintf("lacks %d of its chunks: wait for the repair, or see its log for why that fails; "+
			"'kvnode content check TABLE' lists the keys: put or restore those that no member has", s.Missing))
	case s.Repairing:
		h.waitFor("is checking whether it has all its chunks")
	}
	if s.Full {
		h.addProblem(Degraded, "its chunk store is full: delete values, give it more room, or move chunks to other nodes with --content-weight or --slots")
	}
	if s.Unplaced > 0 {
		h.addProblem(Degraded, "no member holds the slots of some chunks: make the ranges of --slots cover 0 to 255")
	}
	if s.SoleHolder {
		h.Notes = append(h.Notes, "the only holder of some chunks: their values are unavailable without it")
	}
}

// hasContent reports whether some member has a chunk store.
func (c Cluster) hasContent() bool {
	return slices.ContainsFunc(c, func(h *Member) bool { return h.report != nil && h.report.Status.Content != nil })
}
