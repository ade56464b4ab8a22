package kv

import (
	"encoding/base64"

	"github.com/kvnode/kvnode/kv/internal/pair"
)

// Tag returns what of an Entry's or a Written's context names the versions that stand at the key:
// it changes with them, and with nothing else. IfUnchanged takes it too. While the cluster has
// members that do not know tags it is the whole context, which also changes with other keys.
func Tag(context string) string {
	b, err := base64.RawURLEncoding.AppendDecode(make([]byte, 0, 192), []byte(context))
	if err != nil {
		return context
	}
	if tag, _, ok := pair.Split(b); ok {
		return string(base64.RawURLEncoding.AppendEncode(make([]byte, 0, 64), tag))
	}
	return context
}
