package backend

import (
	"encoding/base64"
	"fmt"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/internal/pair"
)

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
