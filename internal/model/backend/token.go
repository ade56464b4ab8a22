package backend

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/kvnode/kvnode/internal/base/pair"
	"github.com/kvnode/kvnode/kv"
)

// Design decisions.
//
// Why is an ETag not a causal context?
//
// A context changes with every write to the key's partition, and so is useless for caching. An ETag instead
// identifies the key's current versions, and is equal on all nodes. Rejected: a hash of the value, which would match
// after a change and its reversal; and a counter per key, which both sides of a split would advance alike.
//
// The context that a client gets also contains this tag, and --if-unchanged compares it. That is how a condition
// notices a delete, which normally leaves no new version.

// TokenKind is the first character of a page cursor or resume token. It identifies the token's
// purpose and format.
type TokenKind byte

// The kinds of tokens.
const (
	PageToken  TokenKind = 'p'
	WatchToken TokenKind = 'w'
)

// Wrap encodes body as a token, with a checksum that also covers the table's name. The checksum
// only catches mistakes: a client that forges a token misleads only itself. Wrap may append to
// body.
func (k TokenKind) Wrap(table string, body []byte) string {
	body = binary.BigEndian.AppendUint32(body, checksum(table, body))
	return string(base64.RawURLEncoding.AppendEncode([]byte{byte(k)}, body))
}

// Unwrap is the inverse of Wrap. It ignores quotes and white space around the token. The error
// wraps kv.ErrBadToken.
func (k TokenKind) Unwrap(table, token string) ([]byte, error) {
	text, isOfKind := strings.CutPrefix(strings.Trim(token, "\" \t\r\n"), string(rune(k)))
	if !isOfKind {
		return nil, fmt.Errorf("%w: %.24q is not %s", kv.ErrBadToken, token, k.source())
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if n := len(b) - crc32.Size; err == nil && n >= 0 && binary.BigEndian.Uint32(b[n:]) == checksum(table, b[:n]) {
		return b[:n], nil
	}
	return nil, fmt.Errorf("%w: it is truncated, altered or from another table; give %s", kv.ErrBadToken, k.source())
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

// The context of an entry of an eventual table is a tag, a token or both, in base64. The tag
// identifies the key's current versions. The token is the causal context: everything that the read
// had seen of the key. Only the engine interprets their contents.
const (
	// TagVersion is the first byte of every tag.
	TagVersion = 2
	// maxContextBytes is the maximum length of an encoded context.
	maxContextBytes = 1 << 20
)

// SplitContext returns the tag and the token of a context. Either is nil if absent. The error wraps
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

// JoinContext encodes a tag and a token, either of which may be nil. The tag must start with
// TagVersion and have at most 255 bytes.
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
