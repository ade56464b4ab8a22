package merge

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// HasBase reports whether the write's client has found a value.
func (d *Draft) HasBase() bool { return d.record.Base.Kind != Absent }

// NoteExpired says that these versions had expired, so that the write's base has nothing of them. A plan
// that applies the write does not apply their edits.
func (d *Draft) NoteExpired(versions []clock.Dot) { d.expired = versions }

// moveExpiredLast sets NumExpired. The parents otherwise keep their order.
func (r *Record) moveExpiredLast(expired []clock.Dot) {
	if len(expired) == 0 || r.BaseIsParent {
		return
	}
	last := slices.DeleteFunc(slices.Clone(r.Parents), func(p clock.Dot) bool { return !slices.Contains(expired, p) })
	r.Parents = append(slices.DeleteFunc(r.Parents, func(p clock.Dot) bool { return slices.Contains(expired, p) }), last...)
	r.NumExpired = uint16(len(last))
}

func (r *Record) unexpiredParents() []clock.Dot { return r.Parents[:len(r.Parents)-int(r.NumExpired)] }

// hasExpiredInRun reports whether every path from a new record back to the start of its run passes an expiry.
func (h *history) hasExpiredInRun(r *Record) bool {
	return !r.Start.IsZero() && !slices.ContainsFunc(r.unexpiredParents(), func(d clock.Dot) bool {
		p := h.find(d)
		return p == nil || p.Start != r.Start || !p.HasExpiredInRun
	})
}
