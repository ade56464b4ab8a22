package httpserver

// A listing with the parameter preview has the start and the size of each value, so its own size does not
// depend on theirs. The start is in a field that no write accepts, so a cut value cannot be imported by mistake.

import (
	"bytes"
	"fmt"
	"net/http"
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	paramPreview    = "preview"
	maxPreviewBytes = 4096
)

// previewedJSON is an entry with a preview in place of its values, siblings and base.
type previewedJSON struct {
	httpwire.EntryJSON

	Preview previewJSON `json:"preview"`
}

type previewJSON struct {
	// ValueJSON is the start of the value, or of the first value of a bag.
	httpwire.ValueJSON

	// Size is that of the whole value, or of all values of a bag.
	Size      int64 `json:"size"`
	NumValues int   `json:"num_values,omitempty"`
	// NumSiblings is present if there are several.
	NumSiblings int `json:"num_siblings,omitempty"`
}

// previewParam returns the number of bytes that a request wants of each value, or 0 if it wants no previews.
func previewParam(r *http.Request) (int, error) {
	if !hasParam(r, paramPreview) {
		return 0, nil
	}
	n, err := uintParam(r, paramPreview)
	if err != nil || n == 0 || n > maxPreviewBytes {
		return 0, fmt.Errorf("%w: preview is a number of bytes from 1 to %d", rest.ErrBadRequest, maxPreviewBytes)
	}
	if keysOnly, _ := boolParam(r, "keys_only"); keysOnly { // queryOf reports a bad value
		return 0, fmt.Errorf("%w: give preview or keys_only, not both", rest.ErrBadRequest)
	}
	return int(n), nil
}

// newPreviewedJSON encodes an entry with at most limit bytes of its value. It shares no value with the entry.
func newPreviewedJSON(e kv.Entry, limit int) previewedJSON {
	value, p := e.Value, previewJSON{Size: int64(len(e.Value)), NumValues: len(e.Values)}
	for _, v := range e.Values {
		p.Size += int64(len(v))
	}
	if len(e.Values) > 0 {
		value = httpwire.OrEmpty(e.Values[0])
	}
	if e.Content != nil {
		p.Size = e.Content.Size
	}
	if len(e.Siblings) > 1 {
		p.NumSiblings = len(e.Siblings)
	}
	p.ValueJSON = httpwire.NewValueJSON(bytes.Clone(startOf(value, limit)))
	e.Value, e.Values, e.Siblings, e.Base, e.New, e.Overlaps = nil, nil, nil, nil, false, nil
	return previewedJSON{EntryJSON: httpwire.NewEntryJSON(e), Preview: p}
}

// startOf returns at most limit bytes of a value. It does not cut text within a character.
func startOf(value []byte, limit int) []byte {
	if len(value) <= limit {
		return value
	}
	for end := limit; end >= max(0, limit-utf8.UTFMax+1); end-- {
		if utf8.RuneStart(value[end]) && utf8.Valid(value[:end]) {
			return value[:end]
		}
	}
	return value[:limit]
}
