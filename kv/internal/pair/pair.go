// Package pair lays out the bytes of a context that has both a tag and a token.
package pair

// version begins a pair: the tag's length, the tag, the token.
const version = 3

// Append appends the pair of a tag, which has at most 255 bytes, and a token.
func Append(b, tag, token []byte) []byte {
	return append(append(append(b, version, byte(len(tag))), tag...), token...)
}

// Split returns what a pair was made of. They share its bytes; ok is false when it is none.
func Split(b []byte) (tag, token []byte, ok bool) {
	if len(b) < 2 || b[0] != version || len(b) < 2+int(b[1]) {
		return nil, nil, false
	}
	end := 2 + int(b[1])
	return b[2:end], b[end:], true
}
