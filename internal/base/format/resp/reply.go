package resp

import "bytes"

// Type is the first byte of a reply.
type Type byte

// The types of the replies that a Writer produces. Null includes the missing strings and arrays of
// RESP2.
const (
	Status  Type = '+'
	Error   Type = '-'
	Integer Type = ':'
	Bulk    Type = '$'
	Array   Type = '*'
	Null    Type = '_'
	Text    Type = '='
	Map     Type = '%'
	Set     Type = '~'
	Push    Type = '>'
)

// Reply is a scalar reply, or the header of an aggregate.
type Reply struct {
	Type Type
	// Bytes is the content of a string or an error. It points into the input.
	Bytes []byte
	// Number is the value of an Integer, or the number of an aggregate's elements, which follow it.
	// For a Map those are its keys and values.
	Number int64
}

// ParseReply decodes the start of input, which a trusted server has written. size is the number of
// bytes consumed, or 0 if more are needed.
func ParseReply(input []byte) (r Reply, size int) {
	end := bytes.Index(input, []byte(lineEnd))
	if end < 1 {
		return r, 0
	}
	r, size = Reply{Type: Type(input[0]), Bytes: input[1:end]}, end+len(lineEnd)
	r.Number, _ = ParseInt(r.Bytes)
	switch {
	case (r.Type == Bulk || r.Type == Array) && r.Number < 0:
		return Reply{Type: Null}, size
	case r.Type == Map:
		r.Number *= 2
	case r.Type == Bulk || r.Type == Text:
		if end = size + int(r.Number); len(input) < end+len(lineEnd) {
			return r, 0
		}
		r.Bytes, size = input[size:end], end+len(lineEnd)
	}
	return r, size
}

// EachError visits the text of each reply that is an error, but not errors inside aggregates. The
// replies are those of a trusted server.
func EachError(replies []byte, visit func(text []byte)) {
	for nested := int64(0); ; {
		end := bytes.IndexByte(replies, '\r')
		if end < 1 {
			return
		}
		kind, line, size := Type(replies[0]), replies[1:end], int64(end+len(lineEnd))
		if kind == Error && nested == 0 {
			visit(line)
		}
		nested = max(nested-1, 0)
		switch n, _ := ParseInt(line); {
		case n < 0:
		case kind == Bulk || kind == Text:
			size += n + int64(len(lineEnd))
		case kind == Array || kind == Set:
			nested += n
		case kind == Map:
			nested += 2 * n
		}
		replies = replies[min(uint64(size), uint64(len(replies))):]
	}
}
