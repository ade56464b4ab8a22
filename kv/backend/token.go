package backend

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/internal/pair"
)

// TokenKind is the first character of a token. It says what the token is for, and its format.
type TokenKind byte

// The kinds of tokens.
const (
	PageToken  TokenKind = 'p'
	WatchToken TokenKind = 'w'
)

// Wrap makes text of bytes, with a checksum that also covers the table's name. It keeps no secret:
// who makes up such a token misleads nobody else. It may append to body.
func (k TokenKind) Wrap(table string, body []byte) string {
	body = binary.BigEndian.AppendUint32(body, checksum(table, body))
	return string(base64.RawURLEncoding.AppendEncode([]byte{byte(k)}, body))
}

// Unwrap is the reverse of Wrap. Quotes and spaces around the token are passed over. The error is
// kv.ErrBadToken.
func (k TokenKind) Unwrap(table, token string) ([]byte, error) {
	text, isOfKind := strings.CutPrefix(strings.Trim(token, "\" \t\r\n"), string(rune(k)))
	if !isOfKind {
		return nil, fmt.Errorf("%w: %.24q is not %s", kv.ErrBadToken, token, k.source())
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if n := len(b) - crc32.Size; err == nil && n >= 0 && binary.BigEndian.Uint32(b[n:]) == checksum(table, b[:n]) {
		return b[:n], nil
	}
	return nil, fmt.Errorf("%w: it is cut, changed or of another table; give %s", kv.ErrBadToken, k.source())
}

func (k TokenKind) source() string {
	if k == PageToken {
		return "what a page has named as next"
	}
	return "the token of a change, now or start"
}

func checksum(table string, body []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE([]byte(table)), crc32.IEEETable, body)
}

// The context of a kv.Entry or a kv.Written is a tag, a token, or both, in base64. The tag names the
// versions that stand at the key, the token what was seen of it. What either says, only the engine
// knows that has made it.
const (
	// TagVersion is the first byte of every tag.
	TagVersion = 2
	// maxContextBytes bounds the text.
	maxContextBytes = 1 << 20
)

// SplitContext returns the tag and the token of a context, nil for what it lacks. The error is
// kv.ErrBadContext.
func SplitContext(context string) (tag, token []byte, err error) {
	if len(context) > maxContextBytes {
		return nil, nil, fmt.Errorf("%w (it has %d bytes)", kv.ErrBadContext, len(context))
	}
	b, err := base64.RawURLEncoding.DecodeString(context)
	if err != nil {
		return nil, nil, fmt.Errorf("%w (not a token)", kv.ErrBadContext)
	}
	if len(b) > 0 && b[0] == TagVersion {
		return b, nil, nil
	}
	if tag, token, ok := pair.Split(b); ok {
		return tag, token, nil
	}
	return nil, b, nil
}

// JoinContext makes a context of a tag, which begins with TagVersion and has at most 255 bytes, and
// a token; either may be nil.
func JoinContext(tag, token []byte) string {
	b := token
	switch {
	case tag != nil && token != nil:
		b = pair.Append(make([]byte, 0, 192), tag, token)
	case tag != nil:
		b = tag
	}
	return string(base64.RawURLEncoding.AppendEncode(make([]byte, 0, 256), b))
}
