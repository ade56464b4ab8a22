// Package pair lays out the bytes of a context that has both a tag and a token.
package pair

// version is the first byte of a pair. The tag's length, the tag and the token follow.
const version = 3

// Append appends the encoding of a tag of at most 255 bytes and a token to b.
func Append(b, tag, token []byte) []byte {
	return append(append(append(b, version, byte(len(tag))), tag...), token...)
}

// Split is the inverse of Append. The results alias b. It returns false if b is not a pair.
func Split(b []byte) (tag, token []byte, ok bool) {
	if len(b) < 2 || b[0] != version || len(b) < 2+int(b[1]) {
		return nil, nil, false
	}
	end := 2 + int(b[1])
	return b[2:end], b[end:], true
}
