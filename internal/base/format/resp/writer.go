package resp

import "strconv"

const lineEnd = "\r\n"

// Writer appends replies to a buffer. In RESP2, a type that only RESP3 has is written as Redis does.
// The methods for aggregates write only a header, which the elements must follow.
type Writer struct {
	Bytes   []byte
	IsRESP3 bool
}

// Status writes a simple string. Line breaks in it become spaces.
func (w *Writer) Status(text string) { w.line('+', text) }

// OK writes the status OK.
func (w *Writer) OK() { w.Bytes = append(w.Bytes, "+OK\r\n"...) }

// Error writes an error, whose first word is its code. Line breaks in it become spaces.
func (w *Writer) Error(text string) { w.line('-', text) }

// Int writes an integer.
func (w *Writer) Int(n int64) { w.Bytes = appendHeader(w.Bytes, ':', n) }

// Flag writes 1 or 0.
func (w *Writer) Flag(isSet bool) {
	if isSet {
		w.Int(1)
	} else {
		w.Int(0)
	}
}

// Bulk writes a bulk string.
func (w *Writer) Bulk(b []byte) { w.Bytes = appendBulk(w.Bytes, b) }

// BulkSize returns the encoded size of a bulk string of that length.
func BulkSize(length int) int {
	size := len("$0") + 2*len(lineEnd) + length
	for ; length >= 10; length /= 10 {
		size++
	}
	return size
}

// Strings writes a bulk string for each argument.
func (w *Writer) Strings(all ...string) {
	for _, s := range all {
		w.Bytes = appendBulk(w.Bytes, s)
	}
}

// Text writes a verbatim string, which is meant for people.
func (w *Writer) Text(text string) {
	if !w.IsRESP3 {
		w.Strings(text)
		return
	}
	start := len(w.Bytes)
	w.Strings("txt:" + text)
	w.Bytes[start] = '='
}

// Null writes a missing string.
func (w *Writer) Null() { w.null("$-1\r\n") }

// NullArray writes a missing array.
func (w *Writer) NullArray() { w.null("*-1\r\n") }

// Array begins an array of n elements.
func (w *Writer) Array(n int) { w.Bytes = appendHeader(w.Bytes, '*', int64(n)) }

// Map begins a map of n keys, each followed by its value.
func (w *Writer) Map(n int) { w.aggregate('%', n, 2*n) }

// Set begins a set of n elements.
func (w *Writer) Set(n int) { w.aggregate('~', n, n) }

// Push begins a message of n elements that is not a reply.
func (w *Writer) Push(n int) { w.aggregate('>', n, n) }

func (w *Writer) aggregate(marker byte, n, elements int) {
	if w.IsRESP3 {
		w.Bytes = appendHeader(w.Bytes, marker, int64(n))
	} else {
		w.Array(elements)
	}
}

func (w *Writer) null(encoded string) {
	if w.IsRESP3 {
		encoded = "_\r\n"
	}
	w.Bytes = append(w.Bytes, encoded...)
}

func (w *Writer) line(marker byte, text string) {
	w.Bytes = append(w.Bytes, marker)
	for _, c := range []byte(text) {
		if c == '\r' || c == '\n' {
			c = ' '
		}
		w.Bytes = append(w.Bytes, c)
	}
	w.Bytes = append(w.Bytes, lineEnd...)
}

func appendHeader(to []byte, marker byte, n int64) []byte {
	return append(strconv.AppendInt(append(to, marker), n, 10), lineEnd...)
}

func appendBulk[T string | []byte](to []byte, s T) []byte {
	return append(append(appendHeader(to, '$', int64(len(s))), s...), lineEnd...)
}
