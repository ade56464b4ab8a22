package rest

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/internal/base/http/recent"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
)

// rememberedValues has copies of large values, as the sources of patches. It is never read instead of a node. The zero
// value is empty, and safe for concurrent use.
type rememberedValues struct {
	mu     sync.Mutex // guards values
	values recent.Values[tableKey, rememberedValue]
}

type tableKey struct{ table, key string }

// rememberedValue is a value with the causal context of its read or write. Nobody changes its bytes.
type rememberedValue struct {
	context string
	value   []byte
}

// nameIn offers the value as a source, unless there is none.
func (v rememberedValue) nameIn(header http.Header) {
	if v.value != nil {
		sum := patch.SHA256.Of(v.value)
		header[httpwire.HeaderHave] = []string{strings.TrimSpace(hex.EncodeToString(sum[:]) + " " + v.context)}
		header[httpwire.HeaderPrefer] = []string{httpwire.PreferPatches}
	}
}

func (r *rememberedValues) get(id tableKey) rememberedValue {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.values.Get(id)
}

// put replaces what is remembered of a key. It returns its copy of the value, or nil if that is small.
func (r *rememberedValues) put(id tableKey, context string, value []byte) []byte {
	var own []byte
	if len(value) >= patch.MinBytes {
		own = bytes.Clone(value)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if own == nil {
		r.values.Remove(id)
	} else {
		r.values.Put(tableKey{strings.Clone(id.table), strings.Clone(id.key)}, rememberedValue{context, own}, len(own))
	}
	return own
}

// watchedValues has the values that the node of a watch may use as sources.
type watchedValues struct {
	byKey  *rememberedValues
	newest rememberedValue
}

// newWatchedValues begins with the value of a pattern that is one key, since that may have just been read.
func (c *Client) newWatchedValues(table string, p kv.Pattern) *watchedValues {
	return &watchedValues{newest: c.remembered.get(tableKey{table, p.Key})}
}

// begin prepares a subscription. Its first event may be a patch against the value that the header names.
func (w *watchedValues) begin(header http.Header) {
	w.byKey = new(rememberedValues)
	w.newest.nameIn(header)
}

// decodeChange decodes a line that has an entry, and remembers its value. If a patch does not fit, the watch counts as
// interrupted. The next subscription then names no value, and so gets the change whole.
func (w *watchedValues) decodeChange(table string, line httpwire.ChangeJSON) (kv.Change, error) {
	source := w.newest.value
	if line.Entry.ValuePatch != nil {
		key, _ := line.Entry.DecodeKey() // change reports the error
		if held := w.byKey.get(tableKey{key: key}); held.value != nil {
			source = held.value
		}
	}
	if err := line.Entry.ExpandPatches(source); err != nil {
		w.newest = rememberedValue{}
		return kv.Change{}, fmt.Errorf("%w: the watch was interrupted by a patch that does not fit; watch again since the last token", ErrUnreachable)
	}
	change, err := line.Change(table)
	e := &change.Entry
	w.newest = rememberedValue{e.Context, w.byKey.put(tableKey{key: e.Key}, e.Context, e.Value)}
	return change, err
}
