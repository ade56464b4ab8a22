package merge

import (
	"strings"

	"github.com/kvnode/kvnode/engine/internal/erasure"
)

// Author is the user and the device that made a write. Either may be missing, and both if there is a
// provenance or there are notes. An Author is immutable.
type Author struct {
	User string
	// Device is zero unless a device has pushed the write.
	Device [16]byte
	// Provenance and Notes are kept here because few versions have them, and they must stay with a version just as its
	// author does.
	Provenance erasure.Provenance
	Notes      Notes
}

// HasDevice reports whether a device has pushed the write.
func (a *Author) HasDevice() bool { return a.Device != [16]byte{} }

// Bytes returns about the memory that the author takes. It is 0 for nil.
func (a *Author) Bytes() int {
	const overhead = 72 // the struct, and the rounding of the name
	if a == nil {
		return 0
	}
	return overhead + len(a.User) + len(a.Provenance) + len(a.Notes)
}

// IsNamed reports whether there is a user or a device. a may be nil.
func (a *Author) IsNamed() bool { return a != nil && (a.User != "" || a.HasDevice()) }

// StoredProvenance returns the provenance. a may be nil.
func (a *Author) StoredProvenance() erasure.Provenance {
	if a == nil {
		return ""
	}
	return a.Provenance
}

// StoredNotes returns the notes. a may be nil.
func (a *Author) StoredNotes() Notes {
	if a == nil {
		return ""
	}
	return a.Notes
}

// WithProvenance returns the author with another provenance. Both a and the result may be nil.
func (a *Author) WithProvenance(p erasure.Provenance) *Author { return a.With(p, a.StoredNotes()) }

// WithNotes is WithProvenance for notes.
func (a *Author) WithNotes(n Notes) *Author { return a.With(a.StoredProvenance(), n) }

// With is WithProvenance and WithNotes together.
func (a *Author) With(p erasure.Provenance, n Notes) *Author {
	switch {
	case p == a.StoredProvenance() && n == a.StoredNotes():
		return a
	case a.IsNamed():
		return &Author{User: a.User, Device: a.Device, Provenance: p, Notes: n}
	case p == "" && n == "":
		return nil
	}
	return &Author{Provenance: p, Notes: n}
}

// forRecord returns the author with only the mark as its notes. a may be nil.
func (a *Author) forRecord() *Author {
	if len(a.StoredNotes()) <= notesTrailerBytes {
		return a
	}
	out := a.WithNotes(newNotes("", a.Notes.lostRead(), a.Notes.Mark()))
	if out != nil { // these may share their memory with the notes
		out.User = strings.Clone(out.User)
		out.Provenance = erasure.Provenance(strings.Clone(string(out.Provenance)))
	}
	return out
}
