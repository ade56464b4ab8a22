package httpserver

// A client that prefers patches (package patch) gets them in the entry of a get or a watch, wherever they save half:
//
//   - Siblings and the base are patches against the entry's first value.
//   - The entry's own value is a patch against one that the client has. A get names that in the header Kvnode-Have. In a
//     watch it is the value last sent for the key. Only the first event can use the header instead.
//
// The server keeps no values for this. It asks the store for the one that belongs to a causal context, and otherwise tries
// the current one. A checksum confirms that the client has the same bytes. In any doubt the value is sent whole.

import (
	"context"
	"encoding/hex"
	"net/http"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/internal/base/http/recent"
	"github.com/kvnode/kvnode/internal/model/httpwire"
)

// heldValue names a value that the client has. The zero value names none.
type heldValue struct {
	context string
	kind    patch.Checksum
	sum     [8]byte
}

// heldValueOf parses the header Kvnode-Have. It is only a hint, so a malformed one names nothing.
func heldValueOf(r *http.Request) heldValue {
	digits, token, _ := strings.Cut(r.Header.Get(httpwire.HeaderHave), " ")
	held := heldValue{context: token, kind: patch.SHA256}
	if len(digits) != hex.EncodedLen(len(held.sum)) {
		return heldValue{}
	}
	if _, err := hex.Decode(held.sum[:], []byte(digits)); err != nil {
		return heldValue{}
	}
	return held
}

// namesHeldValue reports whether a get expects a patch. Its response then omits the headers that repeat the entry, which
// would be a quarter of its size.
func namesHeldValue(r *http.Request) bool {
	return r.Header[httpwire.HeaderHave] != nil && prefers(r, httpwire.PreferPatches)
}

// find returns the held value, or nil. current is the entry that is about to be sent.
func (h heldValue) find(ctx context.Context, w *responseWriter, table string, current *httpwire.EntryJSON) []byte {
	if h == (heldValue{}) {
		return nil
	}
	value := current.Shared()
	if h.context != current.Context {
		key, _ := current.DecodeKey() // the server has encoded it
		if earlier, err := w.store().ValueRead(ctx, table, key, h.context); err == nil && earlier != nil {
			value = earlier
		}
	}
	if h.kind.Of(value) != h.sum {
		return nil
	}
	return value
}

// sendPatches replaces values of an entry with patches. It returns the memory that it has left reserved for them, which
// the caller must release.
func sendPatches(ctx context.Context, w *responseWriter, r *http.Request, j *httpwire.EntryJSON, held heldValue) (reserved int64) {
	size, numLarge := j.LargeValues()
	if numLarge == 0 || numLarge == 1 && held == (heldValue{}) {
		return 0
	}
	// The held value may be a copy. The patches and the encoder's index take at most as much again.
	memory, working := w.server.config.Memory, int64(len(j.Shared())+size)
	if memory.TryReserve(working) != nil {
		return 0
	}
	var source []byte
	if len(j.Shared()) >= patch.MinBytes {
		source = held.find(ctx, w, r.PathValue("table"), j)
	}
	sum := patch.SHA256
	if prefers(r, httpwire.PreferXXH3) {
		sum = patch.XXH3
	}
	if reserved = int64(j.UsePatches(source, sum)); reserved > 0 {
		w.vary(httpwire.HeaderPrefer)
	}
	memory.Release(working - reserved)
	return reserved
}

const (
	// maxSentBytes bounds what one watch takes to remember the values that it has sent.
	maxSentBytes = 64 << 10
	// sentOverheadBytes is what each of them takes apart from its key and context.
	sentOverheadBytes = 256
	// sentScale converts such bytes to the sizes of package recent, so that its bound enforces maxSentBytes too.
	sentScale = recent.MaxBytes / maxSentBytes
)

// sentValues names the large values that the client of a watch still has.
type sentValues struct {
	byKey recent.Values[string, heldValue]
	// named is from the request. It is dropped at the first event, since the client may later drop the value.
	named    heldValue
	reserved int64
}

// sendPatches is the function of that name for an event.
func (s *sentValues) sendPatches(ctx context.Context, w changeWriter, key string, j *httpwire.EntryJSON) (reserved int64) {
	held := s.byKey.Get(key)
	if s.named != (heldValue{}) {
		held, s.named = s.named, heldValue{}
	}
	s.note(w.w, key, j)
	return sendPatches(ctx, w.w, w.r, j, held)
}

func (s *sentValues) note(w *responseWriter, key string, j *httpwire.EntryJSON) {
	value := j.Shared()
	if len(value) < patch.MinBytes {
		s.byKey.Remove(key)
		return
	}
	size := max(len(value), sentScale*(sentOverheadBytes+len(key)+len(j.Context)))
	s.byKey.Put(strings.Clone(key), heldValue{j.Context, patch.XXH3, patch.XXH3.Of(value)}, size)
	if needed := int64(s.byKey.Bytes() / sentScale); needed > s.reserved {
		w.memory.Force(needed - s.reserved)
		s.reserved = needed
	}
}
