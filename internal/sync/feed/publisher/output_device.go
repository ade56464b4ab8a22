package publisher

import (
	"cmp"
	"encoding/binary"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
)

const (
	// minSharedBytes is the size from which entries are compressed for all their devices.
	minSharedBytes = 512
	// minOwnBytes is the size from which the rest of a frame with changes is compressed for one device. That takes longer
	// than sending it, and a thousand devices may get the same change.
	minOwnBytes = 2 << 10
	// maxEditBytes leaves room in a block of differences for the rest of the frame.
	maxEditBytes = feed.WindowBytes - 256
)

// part is a piece of the sections of a device's frame. It has either plain or blocks.
type part struct {
	// size is that before compression.
	size   int
	plain  []byte
	blocks func() []byte
}

func plainPart(b []byte) part { return part{size: len(b), plain: b} }

func sizeOf(parts []part) (bytes int) {
	for _, p := range parts {
		bytes += p.size
	}
	return bytes
}

// prepareFor notes that some keys of a section are about to be written, and returns the size from which their entries are
// compressed for all devices. Small edits take less as differences from what this device has got before.
func (o *output) prepareFor(s *section, keys access.Keys) (sharedFrom int) {
	if o.window == nil {
		return minSharedBytes
	}
	key, isEdit := s.forDevices.onlyEditedKey(keys)
	subject := feed.Subject{Table: s.table.name, Key: key}
	if isFirstOrSame := o.edited == (feed.Subject{}) || o.edited == subject; !isEdit || !isFirstOrSame {
		o.hasOthers = true
		return minSharedBytes
	}
	o.edited = subject
	return maxEditBytes
}

// prepareForConfirmations is prepareFor for Delivered sections, which have the names of their keys.
func (o *output) prepareForConfirmations(subjects []feed.Subject) {
	for _, subject := range subjects {
		o.confirmed = cmp.Or(o.confirmed, subject)
		o.hasOthers = o.hasOthers || subject != o.confirmed
	}
}

func (o *output) hasOnlyEdits() bool {
	return o.edited != (feed.Subject{}) && cmp.Or(o.confirmed, o.edited) == o.edited && !o.hasOthers
}

// writeParts is write for a device's live frame.
func (o *output) writeParts(f *feed.Frame, parts []part) {
	o.writeStart(f, sizeOf(parts))
	for _, p := range parts {
		switch {
		case o.err != nil:
		case p.blocks == nil:
			_, o.err = o.buffer.Write(p.plain)
		default:
			if o.err = o.buffer.Flush(); o.err == nil {
				o.err = o.writeBlocks(p.blocks())
			}
		}
	}
}

func (o *output) writeBlocks(blocks []byte) error {
	o.publisher.cfg.Metrics.SentBytes.Add(uint64(len(blocks)))
	_, err := o.sink.Write(blocks)
	return err
}

// compressingWriter is between the buffer and the sink of a device. It holds one block at a time.
type compressingWriter struct{ out *output }

func (w compressingWriter) Write(p []byte) (n int, err error) {
	if w.out.hasOnlyEdits() && len(p) <= feed.WindowBytes {
		return len(p), w.out.writeBlocks(w.out.window.AppendBlock(nil, p, w.out.edited))
	}
	if w.out.hasChanges && len(p) < minOwnBytes {
		return len(p), w.out.writeBlocks(feed.AppendStoredBlock(make([]byte, 0, len(p)+binary.MaxVarintLen16), p))
	}
	for n < len(p) && err == nil {
		contents := p[n:min(len(p), n+feed.MaxBlockBytes)]
		n, err = n+len(contents), w.out.writeBlocks(w.out.publisher.compressor.AppendBlocks(nil, contents))
	}
	return n, err
}
