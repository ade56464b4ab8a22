package push

// A message has its version in one byte, and then a varint. If that is zero, the payload follows as it
// is. Otherwise it is the size of the payload, which follows compressed with DEFLATE. So the receiver
// knows how much memory a message needs before it takes any.

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
	"github.com/kvnode/kvnode/kv"
)

// Version is the version of the encoding.
const Version = 1

// MaxMessageBytes limits a message, both as it is sent and uncompressed. It has room for a write with the
// largest value, a base as large as any value, and a long context.
const MaxMessageBytes = MaxValueBytes + kv.MaxValueBytes + 1<<20

// minCompressedBytes is the size from which compression is tried. A compressor takes about 1 MiB, which
// is not worth it for a message that fits into one packet with its headers.
const minCompressedBytes = 512

// Errors of decoding.
var (
	ErrMalformed = errors.New("malformed push message: it is truncated, too large or in another format")
	ErrVersion   = errors.New("unknown version of the push message")
)

// DecodingBytes returns an upper bound on the memory that decoding a message takes. It allocates nothing
// in proportion to the message.
func DecodingBytes(message []byte) int {
	const (
		copies     = 3         // the payload, the values, and the bases, which may repeat the values
		fixedBytes = 128 << 10 // the decompressor, and MaxWrites writes
	)
	p, size := parseHeader(message)
	return copies*max(size, len(p.Left())) + fixedBytes
}

// wrap returns the message for a payload, which it compresses if that makes it smaller.
func wrap(payload []byte) []byte {
	if len(payload) >= minCompressedBytes {
		out := bytes.NewBuffer(binary.AppendUvarint([]byte{Version}, uint64(len(payload))))
		w, _ := flate.NewWriter(out, flate.DefaultCompression) // the level is valid
		_, _ = w.Write(payload)                                // a buffer does not fail
		if w.Close() == nil && out.Len() < len(payload) {
			return out.Bytes()
		}
	}
	return append([]byte{Version, 0}, payload...)
}

// unwrap returns a parser of a message's payload.
func unwrap(message []byte) *varfield.Parser {
	p, size := parseHeader(message)
	if size == 0 {
		return p
	}
	compressed, payload := bytes.NewReader(p.Left()), make([]byte, size)
	r := flate.NewReader(compressed)
	_, err := io.ReadFull(r, payload)
	surplus, end := r.Read(make([]byte, 1))
	*p = varfield.NewParser(payload, ErrMalformed)
	p.Need(err == nil && surplus == 0 && errors.Is(end, io.EOF) && compressed.Len() == 0)
	return p
}

// parseHeader returns the size of the payload if that is compressed, and otherwise zero.
func parseHeader(message []byte) (p *varfield.Parser, size int) {
	p = new(varfield.NewParser(message, ErrMalformed))
	p.Need(len(message) <= MaxMessageBytes)
	if version := p.Byte(); version != Version {
		p.Fail(fmt.Errorf("%w: got %d, but only %d is known here: upgrade the older side", ErrVersion, version, Version))
	}
	return p, int(p.UpTo(MaxMessageBytes))
}
