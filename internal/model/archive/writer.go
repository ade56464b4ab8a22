package archive

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/zstd"
	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// blockBytes is the size at which a block is flushed. Larger blocks compress slightly better and
// take more memory.
const blockBytes = 1 << 20

// Writer writes an archive. The output is valid only after Close has returned nil.
type Writer struct {
	to         io.Writer
	sum        *xxh3.Hasher
	compressor *zstd.Encoder
	encoder    cbor.UserBufferEncMode
	block      bytes.Buffer
	compressed []byte
	records    uint64
	head       Head
}

// NewWriter begins an archive.
func NewWriter(to io.Writer, head Head) (*Writer, error) {
	compressor, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(blockBytes))
	if err != nil {
		return nil, fmt.Errorf("zstd: %w", err)
	}
	encoder, err := cbor.CoreDetEncOptions().UserBufferEncMode()
	if err != nil {
		return nil, fmt.Errorf("cbor: %w", err)
	}
	w := &Writer{to: to, sum: xxh3.New(), compressor: compressor, encoder: encoder, head: head}
	if err := w.write(head.versionLine()); err != nil {
		return nil, err
	}
	return w, w.Write(Record{Head: &head})
}

// Write adds a record. It returns kv.ErrBadBackup for a table that needs Head.HasWatchPrevious,
// Head.HasIndexesOrBags, Head.HasOwnedTables, Head.HasShards or Head.HasRedisTables if that is not set.
func (w *Writer) Write(r Record) error {
	if t := r.Consistent; t != nil && t.Options.WatchPrevious && !w.head.HasWatchPrevious {
		return fmt.Errorf("%w: an older release would restore table %s without watch_previous: set Head.HasWatchPrevious", kv.ErrBadBackup, t.Name)
	}
	if t := r.Consistent; t != nil && t.HasIndexesOrIsBag() && !w.head.HasIndexesOrBags {
		return fmt.Errorf("%w: an older release would not restore table %s as it is: set Head.HasIndexesOrBags", kv.ErrBadBackup, t.Name)
	}
	if t := cmp.Or(r.Table, r.Consistent); t != nil && slices.ContainsFunc(t.Indexes, hasEach) {
		return fmt.Errorf("%w: an older release would restore an index of table %s without Each: use Table.OptionalIndexes", kv.ErrBadBackup, t.Name)
	}
	if t := r.Table; t != nil && kinds.Has(t.Options, kinds.OwnedKeys) && !w.head.HasOwnedTables {
		return fmt.Errorf("%w: an older release would restore table %s as an ordinary one: set Head.HasOwnedTables", kv.ErrBadBackup, t.Name)
	}
	if t := r.Consistent; t != nil && kinds.Has(t.Options, kinds.KeyRanges) && !w.head.HasShards {
		return fmt.Errorf("%w: an older release would restore all of table %s on every node: set Head.HasShards", kv.ErrBadBackup, t.Name)
	}
	if t := cmp.Or(r.Table, r.Consistent); t != nil && kinds.Has(t.Options, kinds.TypedValues) && !w.head.HasRedisTables {
		return fmt.Errorf("%w: an older release cannot read the values of table %s: set Head.HasRedisTables", kv.ErrBadBackup, t.Name)
	}
	if err := w.encoder.MarshalToBuffer(r.stored(), &w.block); err != nil {
		return fmt.Errorf("encode a record: %w", err)
	}
	if w.records++; w.block.Len() < blockBytes {
		return nil
	}
	return w.flush()
}

// Close finishes the archive. It does not close the destination.
func (w *Writer) Close() error {
	defer func() { _ = w.compressor.Close() }()
	if err := w.encoder.MarshalToBuffer(Record{End: &end{Records: w.records}}, &w.block); err != nil {
		return fmt.Errorf("encode the end: %w", err)
	}
	return w.flush()
}

// flush writes the block.
func (w *Writer) flush() error {
	w.compressed = w.compressor.EncodeAll(w.block.Bytes(), w.compressed[:0])
	w.block.Reset()
	if w.block.Cap() > maxIdle {
		w.block = bytes.Buffer{}
	}
	size := binary.BigEndian.AppendUint32(nil, uint32(len(w.compressed)))
	if err := w.write(binary.BigEndian.AppendUint32(size, lengthChecksum(size))); err != nil {
		return err
	}
	if err := w.write(w.compressed); err != nil {
		return err
	}
	if cap(w.compressed) > maxIdle {
		w.compressed = nil
	}
	return w.write(binary.BigEndian.AppendUint64(nil, w.sum.Sum64()))
}

// maxIdle is the largest buffer that is kept for the next block. Most blocks are small.
const maxIdle = 4 * blockBytes

// lengthChecksum protects the length of a block, so that a reader does not wait for bytes that a
// corrupt length promises.
func lengthChecksum(size []byte) uint32 { return uint32(xxh3.Hash(size)) }

func (w *Writer) write(b []byte) error {
	_, _ = w.sum.Write(b)
	if _, err := w.to.Write(b); err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	return nil
}
