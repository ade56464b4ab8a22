package engine

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// An edit of a large value travels as a patch against an earlier version (replica/wire_patches.go). A receiver that
// lacks that version treats the edit as lost, and repairs at once. It also parks the edit, and applies it as soon as the
// version arrives (write_parked.go).

// ValueOf implements replica.Sources.
func (p *partition) ValueOf(key string, d clock.Dot) (value []byte) {
	if p.spill.isOn.Load() {
		return p.loadValueOf(key, d)
	}
	p.view(func(r *replica.Replica) {
		v, _ := r.ValueOf(key, d)
		value = v.Bytes
	})
	return value
}

// NotesOf is ValueOf for the notes of a version.
func (p *partition) NotesOf(key string, d clock.Dot) (notes merge.Notes) {
	p.use(key)
	p.view(func(r *replica.Replica) { notes = r.NotesOf(key, d) })
	return notes
}

// awaitedSources returns those sources of patches that may still arrive, or nil. One that has arrived, but whose value
// is gone, will not come again.
func (p *partition) awaitedSources(sources []clock.Dot) *awaitedVersions {
	p.view(func(r *replica.Replica) {
		sources = slices.DeleteFunc(slices.Clone(sources), func(d clock.Dot) bool { return d.IsZero() || hasArrived(r, "", d) })
	})
	if len(sources) == 0 {
		return nil
	}
	return &awaitedVersions{p: p, dots: sources}
}
