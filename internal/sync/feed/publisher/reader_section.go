package publisher

// A step encodes a Live section only in the forms that some connection can get. A document of 100 kB with 30 siblings
// takes 3 MB when it is encoded whole, and browsers get only its patches or a reference.

import (
	"slices"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// audience counts the connections by what they need of a section. One that opens during a step gets nothing of that step.
type audience struct {
	// Each connection gets either the values of resolved siblings, or their hashes.
	ofSiblingValues, ofSiblingHashes int
	// ofLargeEntries counts those that accept no references.
	ofLargeEntries int
	ofPatches      int
	// ofSpans counts the devices.
	ofSpans int
}

// count adds a connection, or with a delta of -1 removes it.
func (a *audience) count(c *connection, delta int) {
	if c.device.getsSiblingHashes() {
		a.ofSiblingHashes += delta
	} else {
		a.ofSiblingValues += delta
	}
	if c.device == nil || !c.device.fetchesLarge {
		a.ofLargeEntries += delta
	}
	if c.readsPatches {
		a.ofPatches += delta
	}
	if c.device != nil {
		a.ofSpans += delta
	}
}

// sectionEncoder encodes the Live section of an eventual table.
type sectionEncoder struct {
	audience audience
	main     sectionDraft
	// hashed is the form with the hashes of siblings, if main is the one with their values. It is nil until the two differ.
	hashed *sectionDraft
}

// sectionDraft is one form of a section, without its end.
type sectionDraft struct {
	encoded []byte
	changes uint64
	patches []patchedEntry
	spans   []span
	// wholeBytes is the size that encoded would have without references.
	wholeBytes int
}

// add encodes an entry. source is the key's value at the replicas, or nil.
func (s *sectionEncoder) add(e *kv.Entry, source []byte) {
	needsValues, needsHashes := s.audience.ofSiblingValues > 0, s.audience.ofSiblingHashes > 0
	if needsValues && needsHashes && s.hashed == nil && feed.HasResolvedSiblings(e) {
		s.hashed = s.main.clone()
	}
	if s.hashed != nil {
		s.hashed.addHashed(e, source, s.audience)
	}
	if needsValues {
		s.main.add(e, nil, source, s.audience)
	} else {
		s.main.addHashed(e, source, s.audience)
	}
}

// finish adds the section to a batch. It copies main.encoded, so the caller can use that memory again.
func (s *sectionEncoder) finish(t feed.Table, token string, b *batch) {
	finished := s.main.finish(t, token, s.audience)
	if s.hashed != nil {
		finished.withSiblingHashes = new(s.hashed.finish(t, token, s.audience))
	}
	b.add(finished)
}

func (d *sectionDraft) clone() *sectionDraft {
	return &sectionDraft{
		encoded: slices.Clone(d.encoded), changes: d.changes, wholeBytes: d.wholeBytes,
		patches: slices.Clone(d.patches), spans: slices.Clone(d.spans),
	}
}

func (d *sectionDraft) addHashed(e *kv.Entry, source []byte, a audience) {
	hashed, hashes := feed.HashSiblings(e)
	d.add(hashed, hashes, source, a)
}

// add encodes an entry, and after it the hashes of its siblings, which may be nil.
func (d *sectionDraft) add(e *kv.Entry, hashes, source []byte, a audience) {
	start := len(d.encoded)
	reference := d.appendEntry(e, hashes, a)
	at := byteRange{start, len(d.encoded)}
	d.changes++
	patched := patchedFor(a, e, hashes, source)
	if patched != nil {
		d.patches = append(d.patches, patchedEntry{at, patched})
	}
	if a.ofSpans > 0 {
		d.spans = append(d.spans, spanOf(e, at, reference, patched))
	}
}

// appendEntry appends an entry, or its reference if everybody gets that. It returns the reference if a device may need it.
func (d *sectionDraft) appendEntry(e *kv.Entry, hashes []byte, a audience) (reference []byte) {
	hasLargeValues := len(e.Value)+siblingBytes(e) > feed.MaxInlineBytes
	if hasLargeValues && a.ofLargeEntries == 0 {
		// A sibling that equals the value takes no room, so the entry may still be small.
		if size := feed.EntryBytes(e) + len(hashes); size > feed.MaxInlineBytes {
			reference = referenceTo(e, size)
			d.encoded = append(d.encoded, reference...)
			d.wholeBytes += size
			return reference
		}
	}
	start := len(d.encoded)
	d.appendWhole(e, hashes)
	size := len(d.encoded) - start
	d.wholeBytes += size
	if a.ofSpans > 0 && size > feed.MaxInlineBytes {
		return referenceTo(e, size)
	}
	return nil
}

// patchedFor returns an entry with patches, or nil if it has none that a connection can get.
func patchedFor(a audience, e *kv.Entry, hashes, source []byte) []byte {
	needsWholeValue := source == nil && len(e.Value) > feed.MaxInlineBytes
	if a.ofPatches == 0 || needsWholeValue && a.ofLargeEntries == 0 {
		return nil
	}
	patched, hasPatches := feed.AppendPatched(nil, e, source)
	if !hasPatches {
		return nil
	}
	return append(patched, hashes...)
}

func (d *sectionDraft) appendWhole(e *kv.Entry, hashes []byte) {
	d.encoded = feed.AppendOverlaps(feed.AppendEntry(d.encoded, e), e)
	d.encoded = append(d.encoded, hashes...)
}

func (d *sectionDraft) finish(t feed.Table, token string, a audience) section {
	d.encoded = feed.EndSection(d.encoded, token)
	s := newSection(t, slices.Clone(d.encoded), d.changes, d.patches)
	if a.ofSpans > 0 {
		s.forDevices = &deviceSection{spans: d.spans, token: token}
	}
	return s
}
