package publisher

import (
	"slices"
	"strings"
	"sync"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

const (
	// bytesPerSpan estimates the memory of a span without its key.
	bytesPerSpan = 80
	// The compressed runs of a section may take sharedForms times its size, up to maxSharedBytes.
	sharedForms, maxSharedBytes = 2, 1 << 20
)

// deviceSection is what devices need of a section. It is made only while one is connected.
type deviceSection struct {
	// spans is sorted by key, and keeps the order of a key's entries. A strong table has none.
	spans []span
	token string
	// hasLarge says that a span has a reference, and hasLargeUnpatched that one has only that.
	hasLarge, hasLargeUnpatched bool
	// blocks and patchedBlocks return the two forms of the section, compressed once for all devices.
	blocks, patchedBlocks func() []byte
	compressor            *feed.Compressor

	mu sync.Mutex // guards the fields below
	// shared has the blocks of the runs that devices have asked for. room is how many more bytes they may take. It runs
	// out only if the devices follow nested prefixes, or need different forms.
	shared map[run]func() []byte
	room   int
}

// run is the spans of one prefix, in one form.
type run struct {
	from, to                    int
	usesPatches, usesReferences bool
}

// span is the place of an entry in an encoded section.
type span struct {
	key string
	byteRange
	// reference is set for a large entry.
	reference []byte
	// patched is the entry with patches, if it has any and is not large with them.
	patched []byte
	// isEdit says that the value has changed in a small part, or has several writers. Similar entries will probably follow.
	isEdit bool
}

func spanOf(e *kv.Entry, at byteRange, reference, patched []byte) span {
	s := span{key: e.Key, byteRange: at, reference: reference, isEdit: patched != nil || len(e.Siblings) > 1}
	if len(patched) <= feed.MaxInlineBytes {
		s.patched = patched
	}
	return s
}

// prepareForDevices completes the sections of a batch, of which those of eventual tables have their spans
// and token already.
func (b *batch) prepareForDevices(compressor *feed.Compressor) {
	for i := range b.sections {
		for form := &b.sections[i]; form != nil; form = form.withSiblingHashes {
			b.bytes += form.prepareForDevices(compressor)
		}
	}
}

// prepareForDevices returns the memory that the section may take for them.
func (s *section) prepareForDevices(compressor *feed.Compressor) (bytes int) {
	if s.forDevices == nil {
		s.forDevices = &deviceSection{}
	}
	d := s.forDevices
	slices.SortStableFunc(d.spans, func(a, b span) int { return strings.Compare(a.key, b.key) })
	d.hasLarge = slices.ContainsFunc(d.spans, func(s span) bool { return s.reference != nil })
	d.blocks = sync.OnceValue(func() []byte { return compressor.AppendBlocks(nil, s.encoded) })
	d.compressor = compressor
	d.room = min(sharedForms*max(len(s.encoded), len(s.patched)), maxSharedBytes)
	bytes = len(s.encoded) + d.room + len(d.spans)*bytesPerSpan // blocks are at most about as large
	if s.patched != nil {
		d.hasLargeUnpatched = slices.ContainsFunc(d.spans, func(s span) bool { return s.reference != nil && s.patched == nil })
		d.patchedBlocks = sync.OnceValue(func() []byte { return compressor.AppendBlocks(nil, s.patched) })
		bytes += 2 * len(s.patched) // in the spans, and as blocks
	}
	return bytes
}

// hasAny reports whether the section has an entry for one of the keys.
func (s *section) hasAny(keys access.Keys) bool {
	return keys.All && s.changes > 0 ||
		slices.ContainsFunc(keys.Prefixes, func(prefix string) bool { return s.forDevices.runOf(prefix).numSpans() > 0 })
}

// onlyEditedKey reports whether the spans of the keys are all of one key, and one of them has isEdit.
func (d *deviceSection) onlyEditedKey(keys access.Keys) (key string, isEdit bool) {
	for _, prefix := range feed.PrefixesOf(keys) {
		r := d.runOf(prefix)
		for _, s := range d.spans[r.from:r.to] {
			if key != "" && s.key != key {
				return "", false
			}
			key, isEdit = s.key, isEdit || s.isEdit
		}
	}
	return key, isEdit
}

func (d *deviceSection) runOf(prefix string) run {
	from, _ := slices.BinarySearchFunc(d.spans, prefix, func(s span, prefix string) int { return strings.Compare(s.key, prefix) })
	to := from
	for to < len(d.spans) && strings.HasPrefix(d.spans[to].key, prefix) {
		to++
	}
	return run{from: from, to: to}
}

func (r run) numSpans() int { return r.to - r.from }

// partsFor returns a section that has only the entries of the keys, and their number. Entries are compressed for all
// devices from a size of sharedFrom.
func (s *section) partsFor(a feed.Access, fetchesLarge, getsPatches bool, sharedFrom int) (parts []part, changes uint64) {
	whole, blocks, hasLarge := s.encoded, s.forDevices.blocks, s.forDevices.hasLarge
	if getsPatches {
		whole, blocks, hasLarge = s.patched, s.forDevices.patchedBlocks, s.forDevices.hasLargeUnpatched
	}
	usesReferences := fetchesLarge && hasLarge
	if a.Read.All && !usesReferences {
		if len(whole) < sharedFrom {
			return []part{plainPart(whole)}, s.changes
		}
		return []part{{size: len(whole), blocks: blocks}}, s.changes
	}
	parts = append(make([]part, 0, 4), plainPart(feed.StartSection(nil, feed.Live, s.table.name)))
	for _, prefix := range feed.PrefixesOf(a.Read) {
		r := s.forDevices.runOf(prefix)
		r.usesPatches, r.usesReferences = getsPatches, usesReferences
		parts = s.appendRun(parts, r, sharedFrom)
		changes += uint64(r.numSpans())
	}
	return append(parts, plainPart(feed.EndSection(nil, s.forDevices.token+suffixOf(a)))), changes
}

// appendRun appends the entries of a run, if possible as blocks that are compressed once for all devices.
func (s *section) appendRun(parts []part, r run, sharedFrom int) []part {
	size := 0
	for i := r.from; i < r.to; i++ {
		size += len(s.entryAt(i, r))
	}
	if size >= sharedFrom {
		if blocks := s.sharedBlocks(r, size); blocks != nil {
			return append(parts, part{size: size, blocks: blocks})
		}
	}
	for i := r.from; i < r.to; i++ {
		parts = append(parts, plainPart(s.entryAt(i, r)))
	}
	return parts
}

// entryAt returns the entry of a span, in the form of a run.
func (s *section) entryAt(i int, r run) []byte {
	switch entry := &s.forDevices.spans[i]; {
	case r.usesPatches && entry.patched != nil:
		return entry.patched
	case r.usesReferences && entry.reference != nil:
		return entry.reference
	default:
		return s.encoded[entry.from:entry.to]
	}
}

// sharedBlocks returns nil if there is no room for a run of the given size.
func (s *section) sharedBlocks(r run, size int) func() []byte {
	d := s.forDevices
	d.mu.Lock()
	defer d.mu.Unlock()
	if blocks := d.shared[r]; blocks != nil || size > d.room {
		return blocks
	}
	if d.shared == nil {
		d.shared = map[run]func() []byte{}
	}
	d.room -= size
	d.shared[r] = sync.OnceValue(func() []byte {
		plain := make([]byte, 0, size)
		for i := r.from; i < r.to; i++ {
			plain = append(plain, s.entryAt(i, r)...)
		}
		return d.compressor.AppendBlocks(nil, plain)
	})
	return d.shared[r]
}
