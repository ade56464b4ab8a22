package feed

// A device's feed is a sequence of blocks, whose contents together are the frames. A block is a varint
// of twice its length, plus one if it is compressed, and then the bytes or one complete DEFLATE stream.
// Blocks do not depend on each other. So a core keeps no compressor for a connection, and compresses a
// shared section once for all devices. The exception is in differences.go.

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/flate"
)

const (
	// MaxBlockBytes limits the contents of a block, before and after compression.
	MaxBlockBytes = 64 << 10
	// minCompressedBytes is the size below which compression saves too little to be worth its time.
	minCompressedBytes = 512
)

// Compressor encodes blocks. The zero value is ready, and safe for concurrent use.
type Compressor struct{ pool sync.Pool }

type deflater struct {
	// huffman is nil until a block needs it.
	usual, huffman *flate.Writer
	out            bytes.Buffer
}

// deflate returns a complete stream, which is valid until the next call.
func (d *deflater) deflate(contents []byte) []byte {
	if out := d.deflateWith(d.usual, contents); len(out) < len(contents) {
		return out
	}
	// The library only stores a block in which it finds no repetition. Base64, as in a Yjs field, has none, but
	// Huffman coding takes a quarter off.
	if d.huffman == nil {
		d.huffman, _ = flate.NewWriter(nil, flate.HuffmanOnly) // the level is valid
	}
	return d.deflateWith(d.huffman, contents)
}

func (d *deflater) deflateWith(w *flate.Writer, contents []byte) []byte {
	d.out.Reset()
	w.Reset(&d.out)
	_, _ = w.Write(contents) // a bytes.Buffer does not fail
	_ = w.Close()
	return d.out.Bytes()
}

// AppendBlocks appends the blocks that contain the data.
func (c *Compressor) AppendBlocks(b, data []byte) []byte {
	for contents := range slices.Chunk(data, MaxBlockBytes) {
		b = c.appendBlock(b, contents)
	}
	return b
}

func (c *Compressor) appendBlock(b, contents []byte) []byte {
	if len(contents) >= minCompressedBytes {
		d, ok := c.pool.Get().(*deflater)
		if !ok {
			d = &deflater{}
			d.usual, _ = flate.NewWriter(nil, flate.DefaultCompression) // the level is valid
		}
		defer c.pool.Put(d)
		if out := d.deflate(contents); len(out) < len(contents) {
			return append(binary.AppendUvarint(b, uint64(len(out))<<1|1), out...)
		}
	}
	return AppendStoredBlock(b, contents)
}

// AppendStoredBlock appends a block that is not compressed. It must have at most MaxBlockBytes.
func AppendStoredBlock(b, contents []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(contents))<<1), contents...)
}

// blockReader reads the contents of blocks.
type blockReader struct {
	from *bufio.Reader
	// left is what has not been read of the last block.
	left             []byte
	stored, inflated bytes.Buffer
	inflater         io.Reader
	window           Window
	err              error
}

// Decompress returns the frames of a device's feed, for [NewDecoder]. It holds one block at a time. Its
// errors are io.EOF between blocks, io.ErrUnexpectedEOF within one, ErrMalformed and those of r.
func Decompress(r io.Reader) io.Reader { return &blockReader{from: bufio.NewReader(r)} }

func (r *blockReader) Read(p []byte) (int, error) {
	for len(r.left) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.left, r.err = r.next()
	}
	n := copy(p, r.left)
	r.left = r.left[n:]
	return n, nil
}

func (r *blockReader) next() ([]byte, error) {
	header, err := r.readStored()
	switch {
	case err != nil:
		return nil, err
	case header == differencesMark:
		return r.nextDifferences()
	case header&1 == 0:
		return r.stored.Bytes(), nil
	}
	return r.inflate()
}

func (r *blockReader) nextDifferences() ([]byte, error) {
	switch header, err := r.readStored(); {
	case errors.Is(err, io.EOF):
		return nil, io.ErrUnexpectedEOF
	case err != nil:
		return nil, err
	case header&1 != 0:
		return nil, fmt.Errorf("%w: a block of differences is compressed", ErrMalformed)
	}
	return r.window.expand(r.stored.Bytes())
}

// readStored reads the header of a block, and puts its bytes into r.stored.
func (r *blockReader) readStored() (header uint64, err error) {
	header, err = binary.ReadUvarint(r.from)
	switch {
	case header>>1 > MaxBlockBytes:
		return 0, fmt.Errorf("%w: a block of %d bytes: check that the address is that of a node", ErrMalformed, header>>1)
	case err != nil:
		return 0, err
	}
	r.stored.Reset()
	_, err = io.CopyN(&r.stored, r.from, int64(header>>1))
	if errors.Is(err, io.EOF) {
		return 0, io.ErrUnexpectedEOF
	}
	return header, err
}

func (r *blockReader) inflate() ([]byte, error) {
	if resetter, ok := r.inflater.(flate.Resetter); !ok || resetter.Reset(&r.stored, nil) != nil {
		r.inflater = flate.NewReader(&r.stored)
	}
	r.inflated.Reset()
	n, err := r.inflated.ReadFrom(io.LimitReader(r.inflater, MaxBlockBytes+1))
	if err != nil || n > MaxBlockBytes || r.stored.Len() > 0 {
		return nil, fmt.Errorf("%w: a compressed block is damaged or too large", ErrMalformed)
	}
	return r.inflated.Bytes(), nil
}
