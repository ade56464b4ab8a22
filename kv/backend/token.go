package backend

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/kvnode/kvnode/kv"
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
