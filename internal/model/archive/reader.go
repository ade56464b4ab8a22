package archive

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/zstd"
	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/kv"
)

const (
	magic = "kvnode backup "
	// maxLine is the maximum length of the first line.
	maxLine = len(magic) + 24
	// maxBlock is the maximum decompressed size of a block. A block can far exceed blockBytes if a
	// single record does.
	maxBlock = 1 << 30
	// sumBytes is the size of the checksum after each block.
	sumBytes = 8
)

// Read yields the records of an archive, starting with the head. The archive is known to be
// complete and intact only if the sequence ends without an error. The error wraps kv.ErrBadBackup
// unless it comes from the io.Reader. The caller may keep the records.
func Read(from io.Reader) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		r, err := newReader(from)
		if err != nil {
			yield(Record{}, err)
			return
		}
		defer r.decompressor.Close()
		for more := true; more; {
			if more, err = r.nextBlock(yield); err != nil {
				yield(Record{}, err)
				return
			}
		}
	}
}

type reader struct {
	from         *bufio.Reader
	sum          *xxh3.Hasher
	decompressor *zstd.Decoder
	decoder      cbor.DecMode
	compressed   bytes.Buffer
	block        []byte
	// offset counts the bytes read, and blocks the blocks.
	offset    int64
	blocks    int
	validator validator
}

func newReader(from io.Reader) (*reader, error) {
	r := &reader{from: bufio.NewReaderSize(from, 64<<10), sum: xxh3.New(), validator: validator{tables: map[string]struct{}{}}}
	if err := r.readVersion(); err != nil {
		return nil, err
	}
	var err error
	if r.decompressor, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxBlock)); err != nil {
		return nil, fmt.Errorf("zstd: %w", err)
	}
	if r.decoder, err = (cbor.DecOptions{DupMapKey: cbor.DupMapKeyEnforcedAPF, IndefLength: cbor.IndefLengthForbidden}).DecMode(); err != nil {
		return nil, fmt.Errorf("cbor: %w", err)
	}
	return r, nil
}

// readVersion reads the first line.
func (r *reader) readVersion() error {
	begin, err := r.from.Peek(maxLine)
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("read the backup: %w", err)
	}
	line, _, hasEnd := bytes.Cut(begin, []byte("\n"))
	var major, minor int
	switch _, err := fmt.Sscanf(string(line), magic+"%d.%d", &major, &minor); {
	case len(begin) == 0:
		return fmt.Errorf("%w: it is empty", kv.ErrBadBackup)
	case bytes.HasPrefix([]byte(magic), begin):
		return r.truncated()
	case err != nil || !hasEnd:
		return fmt.Errorf("%w: it does not begin like one that 'kvnode backup' has written", kv.ErrBadBackup)
	case major < Major || major > newestMajor():
		return fmt.Errorf("%w: its format is version %d.%d, and this program reads versions %d to %d: use a release that reads it", kv.ErrBadBackup, major, minor, Major, newestMajor())
	}
	begin, err = r.read(int64(len(line) + 1))
	_, _ = r.sum.Write(begin)
	return err
}

// nextBlock reads a block and yields its records. It returns false after the final record, or when
// yield returns false.
func (r *reader) nextBlock(yield func(Record, error) bool) (more bool, err error) {
	if err := r.readBlock(); err != nil {
		return false, err
	}
	for rest := r.block; len(rest) > 0; {
		var stored storedRecord
		if rest, err = r.decoder.UnmarshalFirst(rest, &stored); err != nil {
			return false, r.bad("has a record that cannot be read: %s", err)
		}
		rec := stored.record()
		if rec.End != nil {
			return false, r.finish(*rec.End, rest)
		}
		if err := r.validator.accept(rec); err != nil {
			return false, fmt.Errorf("%w: %w", kv.ErrBadBackup, err)
		}
		if !yield(rec, nil) {
			return false, nil
		}
	}
	return true, nil
}

// readBlock reads, verifies and decompresses the next block.
func (r *reader) readBlock() error {
	r.blocks++
	header, err := r.read(8)
	if err != nil {
		return err
	}
	_, _ = r.sum.Write(header)
	size := binary.BigEndian.Uint32(header)
	if lengthChecksum(header[:4]) != binary.BigEndian.Uint32(header[4:]) {
		return r.bad("is damaged: its length is not what was written")
	}
	compressed, err := r.read(int64(size) + sumBytes)
	if err != nil {
		return err
	}
	_, _ = r.sum.Write(compressed[:size])
	if binary.BigEndian.Uint64(compressed[size:]) != r.sum.Sum64() {
		return r.bad("is damaged: its checksum does not match")
	}
	_, _ = r.sum.Write(compressed[size:])
	if cap(r.block) > maxIdle {
		r.block = nil
	}
	if r.block, err = r.decompressor.DecodeAll(compressed[:size], r.block[:0]); err != nil {
		return r.bad("cannot be decompressed: %s", err)
	}
	return nil
}

// finish verifies that no record is missing and that nothing follows the final one.
func (r *reader) finish(e end, rest []byte) error {
	if e.Records != r.validator.records || len(rest) > 0 {
		return fmt.Errorf("%w: it has %d records, and its end says %d", kv.ErrBadBackup, r.validator.records, e.Records)
	}
	switch _, err := r.from.ReadByte(); {
	case err == nil:
		return fmt.Errorf("%w: something follows its end, at byte %d", kv.ErrBadBackup, r.offset)
	case !errors.Is(err, io.EOF):
		return fmt.Errorf("read the backup: %w", err)
	}
	return nil
}

// read returns the next size bytes, which are valid until the next call. The buffer grows only as
// data arrives, so a false length cannot exhaust memory.
func (r *reader) read(size int64) ([]byte, error) {
	if r.compressed.Reset(); r.compressed.Cap() > maxIdle {
		r.compressed = bytes.Buffer{}
	}
	n, err := io.CopyN(&r.compressed, r.from, size)
	r.offset += n
	switch {
	case errors.Is(err, io.EOF):
		return nil, r.truncated()
	case err != nil:
		return nil, fmt.Errorf("read the backup: %w", err)
	}
	return r.compressed.Bytes(), nil
}

func (r *reader) truncated() error {
	return fmt.Errorf("%w: it is cut off after %d bytes", kv.ErrBadBackup, r.offset)
}

func (r *reader) bad(format string, args ...any) error {
	return fmt.Errorf("%w: block %d, before byte %d, %s", kv.ErrBadBackup, r.blocks, r.offset, fmt.Sprintf(format, args...))
}
