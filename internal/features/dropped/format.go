package dropped

import (
	"slices"
	"time"
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// line is one key of a file: a JSON object with those fields of an export that an import reads. A key with
// siblings has no value of its own.
type line struct {
	Key       string `json:"key,omitempty"`
	KeyBase64 []byte `json:"key_base64,omitempty"`
	version

	Type       kv.ValueType `json:"type,omitempty"`
	Persistent bool         `json:"persistent,omitempty"`
	Siblings   []version    `json:"siblings,omitempty"`
	Base       *version     `json:"base,omitempty"`
	New        bool         `json:"new,omitempty"`
}

type version struct {
	Value       *string   `json:"value,omitempty"`
	ValueBase64 []byte    `json:"value_base64,omitempty"`
	Deleted     bool      `json:"deleted,omitempty"`
	Expires     time.Time `json:"expires,omitzero"`
	// Content describes a value of a content table that has a media type or chunks. Chunks takes the place of
	// such a value, and has the hashes of its chunks in order, which are the names of their files.
	Content *kv.Content `json:"content,omitempty"`
	Chunks  []string    `json:"chunks,omitempty"`
}

func newLine(e kv.Entry, hasReferences bool) line {
	l := line{Key: e.Key, Type: e.Type, Persistent: e.Persistent}
	if !utf8.ValidString(e.Key) {
		l.Key, l.KeyBase64 = "", []byte(e.Key)
	}
	if len(e.Siblings) < 2 {
		l.version = newVersion(kv.Version{Value: e.Value, Expires: e.Expires}, hasReferences)
		return l
	}
	for _, v := range e.Siblings {
		l.Siblings = append(l.Siblings, newVersion(v, hasReferences))
	}
	if l.New = e.New; e.Base != nil && !hasReferences {
		l.Base = new(newVersion(*e.Base, false))
	}
	return l
}

func newVersion(v kv.Version, hasReferences bool) version {
	out, mediaType := version{Deleted: v.Deleted, Expires: v.Expires}, ""
	if hasReferences {
		v.Value, mediaType = ref.CutType(v.Value)
	}
	switch r, isReference := ref.Parse(v.Value); {
	case v.Deleted:
	case hasReferences && isReference:
		out.Content = &kv.Content{Hash: r.Hash.String(), Size: r.Size, Type: mediaType}
		for i := range r.NumChunks() {
			out.Chunks = append(out.Chunks, r.Chunk(i).Hash.String())
		}
	case utf8.Valid(v.Value):
		out.Value = new(string(v.Value))
	default:
		out.ValueBase64 = v.Value
	}
	if out.Content == nil && mediaType != "" {
		out.Content = &kv.Content{Hash: ref.Sum(v.Value).String(), Size: int64(len(v.Value)), Type: mediaType}
	}
	return out
}

func (l line) hasChunks() bool {
	return len(l.Chunks) > 0 || slices.ContainsFunc(l.Siblings, func(v version) bool { return len(v.Chunks) > 0 })
}
