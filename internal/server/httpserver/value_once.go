package httpserver

// An entry without a conflict has its value twice, since its only sibling has it too. A client can ask
// to get it once. It does so with a preference (RFC 7240).

import (
	"bytes"
	"net/http"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/httpwire"
)

// maxRepeatedBytes is the size up to which a value is sent twice anyway, since that costs less than the
// header Vary.
const maxRepeatedBytes = 1 << 10

// sendValueOnce replaces the value of an entry's only sibling with a flag, if the client prefers that.
func sendValueOnce(w *responseWriter, r *http.Request, j *httpwire.EntryJSON) {
	if j == nil || len(j.Siblings) != 1 || !repeatsLargeValue(j.ValueJSON, j.Siblings[0].ValueJSON) || !prefersValueOnce(r) {
		return
	}
	j.Siblings[0].ValueJSON, j.Siblings[0].SameValue = httpwire.ValueJSON{}, true
	w.vary(httpwire.HeaderPrefer)
}

// vary keeps a cache from passing the response on to clients that send another value of the header.
func (rw *responseWriter) vary(header string) {
	if !rw.wrote && !slices.Contains(rw.Header()["Vary"], header) {
		rw.Header().Add("Vary", header)
	}
}

func repeatsLargeValue(a, b httpwire.ValueJSON) bool {
	if a.Value != nil && b.Value != nil {
		return len(*a.Value) > maxRepeatedBytes && *a.Value == *b.Value
	}
	return len(a.ValueBase64) > maxRepeatedBytes && bytes.Equal(a.ValueBase64, b.ValueBase64)
}

func prefersValueOnce(r *http.Request) bool {
	return prefers(r, httpwire.PreferValueOnce) || prefers(r, httpwire.PreferPatches)
}

func prefers(r *http.Request, preference string) bool {
	return slices.ContainsFunc(r.Header[httpwire.HeaderPrefer], func(line string) bool { return strings.Contains(line, preference) })
}
