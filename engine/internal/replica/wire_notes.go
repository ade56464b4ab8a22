package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/internal/base/format/patch"
)

// A version inherits most of its field stamps, so the outbox sends long notes as a patch against those of an earlier
// version. Such a version begins with the number of actors plus notesEscape, the dot of the source, and the patch with its
// length. A receiver that lacks the source leaves the object out, as it does for the patch of a value.
const (
	notesEscape = 2
	// minPatchedNotes is the size of four stamps.
	minPatchedNotes = 128
	maxNotesBytes   = 16 << 10
)

// WithNotes returns a delta that has the metadata with notes, despite WithoutAuthors.
func (d Delta) WithNotes() Delta {
	d.keepsNotes = true
	return d
}

// Notes returns what the version carries for merges.
func (v *Version) Notes() merge.Notes { return v.metadata().StoredNotes() }

// NotesOf returns the notes of a version that a key has or has recently had. It is read-only.
func (r *Replica) NotesOf(key string, d clock.Dot) merge.Notes {
	var few [4]merge.Version
	return r.threeWay.edits.NotesOf(key, appendEditVersions(few[:0], r.Get(key)), d)
}

// notesSources is implemented by Sources that also find notes.
type notesSources interface {
	NotesOf(key string, d clock.Dot) merge.Notes
}

// notesSourceOf is patchSourceOf for notes, which it returns as the version's value. They are too short to be worth a
// repair, so the source must have reached the peers.
func (r *Replica) notesSourceOf(p *Packed, isNew func(clock.Dot) bool) *merge.Version {
	if !slices.ContainsFunc(p.Object.Versions, func(v Version) bool { return len(v.Notes()) >= minPatchedNotes }) {
		return nil
	}
	var longest merge.Version
	delivered, _ := r.sourceCandidates(p, isNew)
	for _, d := range delivered {
		if notes := r.NotesOf(p.Key, d); len(notes) > len(longest.Value.Bytes) {
			longest = merge.Version{Dot: d, Value: merge.Value{Bytes: []byte(notes)}}
		}
	}
	if longest.Dot.IsZero() {
		return nil
	}
	return &longest
}

// patchedNotes appends the notes of metadata, which may be nil, if they can be a patch. It returns what is left to encode.
func (e *encoder) patchedNotes(m *merge.Metadata) *merge.Metadata {
	source := e.sources.notes
	if source == nil || len(m.StoredNotes()) < minPatchedNotes {
		return m
	}
	p := patch.Make(source.Value.Bytes, []byte(m.Notes), patch.XXH3)
	if p == nil {
		return m
	}
	e.uvarint(uint64(len(e.index.all()) + notesEscape))
	e.dot(source.Dot)
	e.text(string(p))
	return m.WithNotes("")
}

// patchedNotes reads what follows a notesEscape.
func (d *decoder) patchedNotes() merge.Notes {
	named := d.dot()
	p := d.bytes(d.count(1))
	sources, ok := d.sources.(notesSources)
	if !ok || !d.hasPatches {
		d.fail("patch in a delta that must be complete")
	}
	if d.err != nil || d.patches.lacksSource {
		return ""
	}
	rest, notes := merge.CutNotes(string(d.expand([]byte(sources.NotesOf(d.patches.key, named)), p, named)))
	if rest != "" || len(notes) > maxNotesBytes {
		d.fail("patch whose result is not notes")
	}
	return notes
}
