// Package input reads files that people have saved: text in the encodings that editors, shells and
// spreadsheets produce, and JSON values in any layout. It never alters the content of a value.
// Input that it cannot read without guessing is rejected, with the line number and advice on how to
// fix it.
//
// PowerShell writes UTF-16. The package decodes that itself, because the decoders of golang.org/x/text, and so
// its BOMOverride, replace invalid input with U+FFFD, which would store a value that nobody wrote. Unmarked code pages are rejected, and
// JSON is read one value at a time to bound memory.
package input

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/transform"

	"github.com/kvnode/kvnode/internal/base/format/jsonstream"
)

// Errors for input that is not text in a supported encoding.
var (
	errEncoding = errors.New("the text is not UTF-8, and may be in an older code page such as Windows-1252: " +
		"save it as UTF-8, and encode binary data as base64")
	errUTF16 = errors.New("incomplete UTF-16 character: the file is damaged or is not text; save it as UTF-8")
	errUTF32 = errors.New("the text is UTF-32: save it as UTF-8")
	errGzip  = errors.New("this is a gzip file, not text: decompress it first")
	errZip   = errors.New("this is a zip archive, not text: extract it first, or save the spreadsheet as CSV")
)

// chunkBytes is how much is read at once.
const chunkBytes = 32 << 10

// NewReader converts the text of r to UTF-8 and strips a leading byte order mark. It accepts UTF-8
// and UTF-16. Without a byte order mark, UTF-16 is detected by a zero in one of the first two
// bytes, since text never contains NUL. For any other encoding, Read fails at the first invalid
// byte.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(bufio.NewReaderSize(r, chunkBytes), new(decoder))
}

// Text is like [NewReader] for data in memory. UTF-8 is returned as a subslice of raw and is not
// validated; that is up to the caller.
func Text(raw []byte) ([]byte, error) {
	if order, mark := encodingOf(raw); order == nil {
		return raw[mark:], nil
	}
	return io.ReadAll(NewReader(bytes.NewReader(raw)))
}

// Document returns the single JSON value in a text, in UTF-8, or nil if the text is blank. Any
// error is an *[Error].
func Document(raw []byte) (json.RawMessage, error) {
	text, err := io.ReadAll(NewReader(bytes.NewReader(raw)))
	if err != nil {
		return nil, &Error{Line: jsonstream.LineAt(text, len(text)), Err: err}
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, nil
	}
	if at, err := jsonstream.Explain(text); err != nil {
		return nil, &Error{Line: jsonstream.LineAt(text, at), Err: err}
	}
	return bytes.TrimSpace(text), nil
}

// unsupportedFormat returns an error if head is the signature of an unsupported file format.
func unsupportedFormat(head []byte) error {
	switch {
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		return errGzip
	case bytes.HasPrefix(head, []byte("PK\x03\x04")):
		return errZip
	case bytes.HasPrefix(head, []byte("\xff\xfe\x00\x00")), bytes.HasPrefix(head, []byte("\x00\x00\xfe\xff")):
		return errUTF32
	default:
		return nil
	}
}

// encodingOf returns the byte order of UTF-16, or nil for UTF-8, and the length of the byte order
// mark.
func encodingOf(head []byte) (order binary.ByteOrder, mark int) {
	switch {
	case bytes.HasPrefix(head, []byte("\xef\xbb\xbf")):
		return nil, 3
	case bytes.HasPrefix(head, []byte("\xff\xfe")):
		return binary.LittleEndian, 2
	case bytes.HasPrefix(head, []byte("\xfe\xff")):
		return binary.BigEndian, 2
	case len(head) < 2 || (head[0] == 0) == (head[1] == 0):
		return nil, 0
	case head[1] == 0:
		return binary.LittleEndian, 0
	default:
		return binary.BigEndian, 0
	}
}

// decoder is a transform.Transformer that finds the encoding in the first bytes.
type decoder struct {
	hasBegun bool
	order    binary.ByteOrder // nil for UTF-8
}

func (d *decoder) Reset() { *d = decoder{} }

func (d *decoder) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	const longestSignature = 4
	mark := 0
	if !d.hasBegun {
		if len(src) < longestSignature && !atEOF {
			return 0, 0, transform.ErrShortSrc
		}
		if err := unsupportedFormat(src); err != nil {
			return 0, 0, err
		}
		d.order, mark = encodingOf(src)
		d.hasBegun = true
	}
	if d.order != nil {
		written, read, err = d.decodeUTF16(dst, src[mark:], atEOF)
		return written, mark + read, err
	}
	written, read, err = encoding.UTF8Validator.Transform(dst, src[mark:], atEOF)
	if errors.Is(err, encoding.ErrInvalidUTF8) {
		err = errEncoding
	}
	return written, mark + read, err
}

func (d *decoder) decodeUTF16(dst, src []byte, atEOF bool) (written, read int, _ error) {
	for read < len(src) {
		char, size := d.firstOfUTF16(src[read:])
		switch {
		case size == 0 && !atEOF:
			return written, read, transform.ErrShortSrc
		case size == 0, size == 4 && char == utf8.RuneError: // a surrogate without its partner
			return written, read, errUTF16
		case len(dst)-written < utf8.UTFMax:
			return written, read, transform.ErrShortDst
		}
		written += utf8.EncodeRune(dst[written:], char)
		read += size
	}
	return written, read, nil
}

// firstOfUTF16 returns the first character and its size, which is 0 if src has only a part of it.
func (d *decoder) firstOfUTF16(src []byte) (char rune, size int) {
	if len(src) < 2 {
		return 0, 0
	}
	if char = rune(d.order.Uint16(src)); !utf16.IsSurrogate(char) {
		return char, 2
	}
	if len(src) < 4 {
		return 0, 0
	}
	return utf16.DecodeRune(char, rune(d.order.Uint16(src[2:]))), 4
}
