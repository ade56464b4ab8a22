// Package input reads files that people have saved: text in the encodings that editors, shells and
// spreadsheets produce, and JSON values in any layout. It never alters the content of a value.
// Input that it cannot read without guessing is rejected, with the line number and advice on how to
// fix it.
//
// PowerShell writes UTF-16. The package decodes that itself, because golang.org/x/text replaces invalid
// input with U+FFFD, which would store a value that nobody wrote. Unmarked code pages are rejected, and
// JSON is read one value at a time to bound memory.
package input

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"unicode/utf16"
	"unicode/utf8"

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
	return &reader{src: r, chunk: make([]byte, chunkBytes)}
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
	var value json.RawMessage
	if err := json.Unmarshal(text, &value); err != nil {
		at, explained := jsonstream.Explain("", text, err)
		return nil, &Error{Line: jsonstream.LineAt(text, at), Err: explained}
	}
	return value, nil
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

// reader decodes a chunk at a time.
type reader struct {
	src   io.Reader
	begun bool
	order binary.ByteOrder // nil for UTF-8
	chunk []byte
	text  []byte // decoded but not yet read; may alias chunk
	rest  []byte // an incomplete character at the end of chunk
	err   error  // returned once text is consumed
}

func (r *reader) Read(p []byte) (int, error) {
	for len(r.text) == 0 && r.err == nil {
		r.fill()
	}
	if len(r.text) == 0 {
		return 0, r.err
	}
	n := copy(p, r.text)
	r.text = r.text[n:]
	return n, nil
}

// fill reads and decodes the next chunk.
func (r *reader) fill() {
	least := 1
	if !r.begun {
		least = 4 // the longest byte order mark
	}
	left := copy(r.chunk, r.rest)
	n, err := io.ReadAtLeast(r.src, r.chunk[left:], least)
	raw := r.chunk[:left+n]
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = io.EOF
	}
	if !r.begun {
		if r.err = unsupportedFormat(raw); r.err != nil {
			return
		}
		order, mark := encodingOf(raw)
		r.order, r.begun, raw = order, true, raw[mark:]
	}
	decode, cut := wholeUTF8, errEncoding
	if r.order != nil {
		decode, cut = r.decodeUTF16, errUTF16
	}
	r.text, r.rest, r.err = decode(raw)
	switch {
	case r.err != nil:
	case len(r.rest) > 0 && errors.Is(err, io.EOF):
		r.err = cut
	default:
		r.err = err
	}
}

// wholeUTF8 splits raw into valid text and a trailing incomplete character. At invalid UTF-8 it
// returns the text so far and an error.
func wholeUTF8(raw []byte) (text, rest []byte, err error) {
	if utf8.Valid(raw) {
		return raw, nil, nil
	}
	at := 0
	for at < len(raw) {
		r, size := utf8.DecodeRune(raw[at:])
		if r == utf8.RuneError && size == 1 {
			break
		}
		at += size
	}
	if utf8.FullRune(raw[at:]) {
		return raw[:at], nil, errEncoding
	}
	return raw[:at], raw[at:], nil
}

func (r *reader) decodeUTF16(raw []byte) (text, rest []byte, err error) {
	text = make([]byte, 0, len(raw)+len(raw)/2)
	for len(raw) >= 2 {
		unit := rune(r.order.Uint16(raw))
		if !utf16.IsSurrogate(unit) {
			text, raw = utf8.AppendRune(text, unit), raw[2:]
			continue
		}
		if len(raw) < 4 {
			break
		}
		char := utf16.DecodeRune(unit, rune(r.order.Uint16(raw[2:])))
		if char == utf8.RuneError {
			return text, nil, errUTF16
		}
		text, raw = utf8.AppendRune(text, char), raw[4:]
	}
	return text, raw, nil
}
