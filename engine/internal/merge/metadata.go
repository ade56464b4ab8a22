package merge

import (
	"strings"

	"github.com/kvnode/kvnode/internal/model/erasure"
)

// Metadata is what only some versions have: an author, a creation time, and notes for later merges. The parts
// are independent, and each may be missing. They share one pointer so that the other versions stay small.
// Metadata is immutable, and nil if it has no part.
//
// The exported fields and methods that hold it are called Author, because released programs can reach them.
type Metadata struct {
	// User and Device are the author. Device is zero unless a device has pushed the write.
	User   string
	Device [16]byte
	// Provenance has the creation time.
	Provenance erasure.Provenance
	// Notes has the field stamps.
	Notes Notes
}

// ProvenanceOf returns a version's provenance. It is not a method, because programs can reach those of Version.
func ProvenanceOf(v Version) erasure.Provenance { return v.Author.StoredProvenance() }

// NotesOf returns a version's notes.
func NotesOf(v Version) Notes { return v.Author.StoredNotes() }

// SetNotes replaces a version's notes. Copies of the version keep theirs.
func SetNotes(v *Version, n Notes) { v.Author = v.Author.WithNotes(n) }

// HasDevice reports whether a device has pushed the write.
func (m *Metadata) HasDevice() bool { return m.Device != [16]byte{} }

// deviceMark begins the Writer of a device without a user. No name of a user has it.
const deviceMark = "\xff"

// Writer returns the author for a field stamp: the user, or else the device, or "". m may be nil.
func (m *Metadata) Writer() string {
	switch {
	case !m.IsNamed():
		return ""
	case m.User != "":
		return m.User
	}
	return deviceMark + string(m.Device[:])
}

// AuthorOfWriter is the inverse of Writer.
func AuthorOfWriter(writer string) *Metadata {
	device, isDevice := strings.CutPrefix(writer, deviceMark)
	if !isDevice {
		return &Metadata{User: writer}
	}
	var m Metadata
	copy(m.Device[:], device)
	return &m
}

// Bytes returns about the memory that the metadata takes. It is 0 for nil.
func (m *Metadata) Bytes() int {
	const overhead = 72 // the struct, and the rounding of the name
	if m == nil {
		return 0
	}
	return overhead + len(m.User) + len(m.Provenance) + len(m.Notes)
}

// IsNamed reports whether there is a user or a device. m may be nil.
func (m *Metadata) IsNamed() bool { return m != nil && (m.User != "" || m.HasDevice()) }

// StoredProvenance returns the provenance. m may be nil.
func (m *Metadata) StoredProvenance() erasure.Provenance {
	if m == nil {
		return ""
	}
	return m.Provenance
}

// StoredNotes returns the notes. m may be nil.
func (m *Metadata) StoredNotes() Notes {
	if m == nil {
		return ""
	}
	return m.Notes
}

// WithProvenance returns the metadata with another provenance. Both m and the result may be nil.
func (m *Metadata) WithProvenance(p erasure.Provenance) *Metadata { return m.With(p, m.StoredNotes()) }

// WithNotes is WithProvenance for notes.
func (m *Metadata) WithNotes(n Notes) *Metadata { return m.With(m.StoredProvenance(), n) }

// With is WithProvenance and WithNotes together.
func (m *Metadata) With(p erasure.Provenance, n Notes) *Metadata {
	switch {
	case p == m.StoredProvenance() && n == m.StoredNotes():
		return m
	case m.IsNamed():
		return &Metadata{User: m.User, Device: m.Device, Provenance: p, Notes: n}
	case p == "" && n == "":
		return nil
	}
	return &Metadata{Provenance: p, Notes: n}
}

// forRecord returns the metadata with only the role and the last read as its notes. m may be nil.
func (m *Metadata) forRecord() *Metadata {
	if len(m.StoredNotes()) <= notesTrailerBytes {
		return m
	}
	kept := newNotes("", m.Notes.lostRead(), m.Notes.Mark())
	if m.Notes.hasLastRead() {
		kept = notesWithLastRead("", m.Notes.lastRead(), m.Notes.Mark())
	}
	out := m.WithNotes(kept)
	if isCopy := out != nil && out != m; isCopy { // these may share their memory with the notes
		out.User = strings.Clone(out.User)
		out.Provenance = erasure.Provenance(strings.Clone(string(out.Provenance)))
	}
	return out
}
