package replica

import (
	"encoding/binary"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/internal/model/erasure"
)

// A version's metadata (merge.Metadata) has its provenance, its notes and, if its timestamp has no tag for its user
// (see stamp_tag.go), its author. The metadata stays with the version in memory, in messages and on disk, and with
// the record of its edit. It is freed with them, and an ancestor has none.
//
// Most versions store no metadata, and a field for it would enlarge all of them. So it is in the Ancestry,
// whose allocation has room to spare. A version that has metadata but no ancestry gets an Ancestry for which
// isNone is true, as it is for nil. Whoever replaces the Past of a version must pass its metadata on.
//
// The metadata is not part of a key's fingerprint. Data of version 0.1.0 has versions without
// their metadata, which must not count as differing.
//
// The encoding is the same in messages and in flat cells:
//
//	metadata  twice the length of the user, plus one if there is a device, in two bytes; user; device
//
// A version's notes (merge.Notes) and then its provenance (erase.go) are encoded as the end of the user.

const (
	metadataHeaderSize = 2
	deviceSize         = len(merge.Metadata{}.Device)
	// metadataEscape, added to the number of a message's actors, announces metadata in place of an actor's index.
	metadataEscape = 1
)

// Author returns the version's metadata, which includes its author if it stores one, or nil.
func (v *Version) Author() *merge.Metadata { return v.metadata() }

func (v *Version) metadata() *merge.Metadata { return v.Past.storedMetadata() }

// WithAuthor returns the version without its ancestry, and with the given metadata, which may be nil.
func (v Version) WithAuthor(m *merge.Metadata) Version { return v.withOnlyMetadata(m) }

func (v Version) withOnlyMetadata(m *merge.Metadata) Version {
	v.Past = onlyMetadata(m)
	return v
}

// HasAuthors reports whether the replica has ever stored a version with metadata, or encoded such a record for
// the disk.
func (r *Replica) HasAuthors() bool { return r.objects.hasMetadata }

// HasWritersOrLastReads reports whether the replica has ever stored notes with either.
func (r *Replica) HasWritersOrLastReads() bool { return r.objects.hasWritersOrLastReads }

// WithoutAuthors returns a delta whose encoding leaves out all metadata.
func (d Delta) WithoutAuthors() Delta {
	d.omitsMetadata = true
	return d
}

// taggedUsers has the user of each of an actor's tags, from 1.
type taggedUsers struct {
	actor clock.Actor
	users []string
}

// NameTags says which user each tag of a dead actor stands for, from 1, and replaces what the last call has
// said. A version of that actor that is reissued loses its tag, and then stores that user.
func (r *Replica) NameTags(a clock.Actor, users []string) { r.taggedUsers = taggedUsers{a, users} }

// metadataOf returns the metadata that a version must store if it loses its tag, or nil.
func (t taggedUsers) metadataOf(v *Version) *merge.Metadata {
	if user := TagOf(v.Stamp).Among(t.users); user != "" && v.Dot.Actor == t.actor {
		return &merge.Metadata{User: user, Provenance: v.Provenance(), Notes: v.Notes()}
	}
	return v.metadata()
}

// metadataAt returns the metadata that the write's version must store if it has this timestamp and these notes, or nil.
func (w *Write) metadataAt(stamp clock.Timestamp, notes merge.Notes) *merge.Metadata {
	metadata := w.Author
	if w.Tag != 0 && TagOf(stamp) == w.Tag {
		metadata = nil
	}
	return metadata.With(w.Provenance, notes)
}

// storedMetadata returns the metadata. anc may be nil.
func (anc *Ancestry) storedMetadata() *merge.Metadata {
	if anc == nil {
		return nil
	}
	return anc.metadata
}

// onlyMetadata returns the Past of a version that has no ancestry. It is nil if m is.
func onlyMetadata(m *merge.Metadata) *Ancestry { return (*Ancestry)(nil).withMetadata(m) }

// withMetadata returns the ancestry with metadata, or as it is if m is nil. anc may be nil. An empty ancestry
// is copied, since versions share it. Any other is modified, so it must not have been stored yet.
func (anc *Ancestry) withMetadata(m *merge.Metadata) *Ancestry {
	switch {
	case m == nil || m == anc.storedMetadata():
		return anc
	case len(anc.list()) == 0:
		return &Ancestry{fromRoot: anc.isRoot(), hasOnlyMetadata: anc.isNone(), metadata: m}
	}
	anc.metadata = m
	return anc
}

// metadataSize returns the size of the encoded metadata, or 0 for nil.
func metadataSize(m *merge.Metadata) int {
	switch {
	case m == nil:
		return 0
	case m.HasDevice():
		return metadataHeaderSize + len(m.User) + len(m.Notes) + len(m.Provenance) + deviceSize
	}
	return metadataHeaderSize + len(m.User) + len(m.Notes) + len(m.Provenance)
}

// sizeOfMetadata returns an upper bound on what metadata, which may be nil, adds to a message.
func sizeOfMetadata(m *merge.Metadata) int {
	if m == nil {
		return 0
	}
	return lenSize + metadataSize(m)
}

func appendMetadata(b []byte, m *merge.Metadata) []byte {
	header := uint16(len(m.User)+len(m.Notes)+len(m.Provenance)) << 1
	var device []byte
	if m.HasDevice() {
		header, device = header|1, m.Device[:]
	}
	b = append(binary.BigEndian.AppendUint16(b, header), m.User...)
	return append(append(append(b, m.Notes...), m.Provenance...), device...)
}

// parseMetadataHeader returns the sizes of the user and the device that follow the header.
func parseMetadataHeader(b []byte) (userLen, deviceLen int) {
	header := int(binary.BigEndian.Uint16(b))
	return header >> 1, header & 1 * deviceSize
}

// metadata appends metadata, unless it is nil. An edit time or an actor's index must follow.
func (e *encoder) metadata(m *merge.Metadata) {
	isKept := !e.omitsMetadata || e.keepsNotes && m.StoredNotes() != ""
	if m != nil && isKept {
		e.uvarint(uint64(len(e.index.all()) + metadataEscape))
		e.b = appendMetadata(e.b, m)
	}
}

// metadata reads the metadata that follows a metadataEscape. The result shares no memory with the message.
func (d *decoder) metadata() *merge.Metadata {
	header := d.bytes(metadataHeaderSize)
	if d.err != nil {
		return nil
	}
	userLen, deviceLen := parseMetadataHeader(header)
	m := metadataFrom(string(d.bytes(userLen)))
	copy(m.Device[:], d.bytes(deviceLen))
	isUserAlone := userLen > 0 && deviceLen == 0
	if !m.HasDevice() && !isUserAlone {
		d.fail("author without a user, or with a device of zero")
	}
	return m
}

// metadataFrom returns the metadata whose user is encoded as text, without a device. It shares the memory of text.
func metadataFrom(text string) *merge.Metadata {
	m := &merge.Metadata{}
	text, m.Provenance = erasure.CutProvenance(text)
	m.User, m.Notes = merge.CutNotes(text)
	return m
}
