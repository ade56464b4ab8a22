package httpwire

// Nearly all entries of an import or an export are plain: a key and a value in UTF-8, without a conflict or an expiry time.
// By reflection, their JSON costs more than storing them. So this file joins their fields directly.
//
// Each encoder writes exactly what EncodeJSON would. Each decoder accepts only those fields in that order, and gives the same result as
// encoding/json. For anything else they return false, and the caller takes the general way, which has all error messages.

import (
	"bytes"
	"encoding/json/jsontext"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
	"github.com/kvnode/kvnode/kv"
)

// The fixed text around the fields.
const (
	beginBatch   = `{"entries":[`
	beginEntries = `,"entries":[`
	endEntries   = `]}`
	keyField     = `{"key":`
	valueField   = `,"value":`
	stateField   = `,"state":`
	contextField = `,"context":`
)

// AppendPlainEntry appends the JSON of an entry without its sole sibling, and without a newline.
func AppendPlainEntry(b []byte, e *kv.Entry) (_ []byte, isPlain bool) {
	hasOneValue := e.Value != nil && len(e.Values) == 0 && !e.Deleted && e.Content == nil && e.Type == ""
	hasConflict := len(e.Siblings) > 1 || e.Base != nil || e.New || e.Reason != "" || e.Conflict != ""
	hasMerge := e.Merged || len(e.Overlaps) > 0 || e.NumOverlaps != 0 || e.Pending
	hasExpiry := !e.Expires.IsZero() || e.TTL != 0 || e.Persistent
	if !hasOneValue || hasConflict || hasMerge || hasExpiry {
		return b, false
	}
	w := plainWriter{out: b}
	w.field(keyField, e.Key)
	w.field(valueField, AsString(e.Value))
	if e.State != "" {
		w.field(stateField, string(e.State))
	}
	if e.Context != "" {
		w.field(contextField, e.Context)
	}
	return append(w.out, '}'), !w.hasFailed
}

// ParsePlainEntry is the inverse of AppendPlainEntry for a line of a scan. The entry does not share its bytes.
func ParsePlainEntry(line []byte) (e kv.Entry, isPlain bool) {
	r := plainReader{rest: line}
	e.Key = r.text(keyField)
	e.Value = r.field(valueField)
	e.State = kv.Single
	r.expect(stateField + `"` + string(kv.Single) + `"`)
	e.Context = r.text(contextField)
	r.expect("}")
	if !r.isComplete() {
		return kv.Entry{}, false
	}
	return e, true
}

// ParsePlainString returns a copy of the content of a JSON string.
func ParsePlainString(quoted []byte) (_ []byte, isPlain bool) {
	r := plainReader{rest: quoted}
	content := r.field("")
	return content, r.isComplete()
}

// EncodePlainBatch returns the EntriesJSON of a batch of puts.
func EncodePlainBatch(kvs []kv.KV) (_ []byte, isPlain bool) {
	const overhead = len(keyField + valueField + `""""},`)
	size := len(beginBatch + endEntries + "\n")
	for i := range kvs {
		item := &kvs[i]
		hasOneValue := len(item.Values)+len(item.Siblings) == 0 && !item.Type.IsCollection() && item.ContentType == ""
		if !hasOneValue || !item.Expires.IsZero() || item.Persistent {
			return nil, false
		}
		size += overhead + len(item.Key) + len(item.Value) + len(item.Value)/4 // for escapes
	}
	w := plainWriter{out: append(make([]byte, 0, size), beginBatch...)}
	for i := 0; i < len(kvs) && !w.hasFailed; i++ {
		w.beginElement(i)
		w.field(keyField, kvs[i].Key)
		w.field(valueField, AsString(kvs[i].Value))
		w.out = append(w.out, '}')
	}
	return append(w.out, endEntries+"\n"...), !w.hasFailed
}

// ParsePlainBatch is the inverse of EncodePlainBatch. numEntries is a hint. The result does not share the body's bytes.
func ParsePlainBatch(body []byte, numEntries int) (kvs []kv.KV, isPlain bool) {
	r := plainReader{rest: body}
	if !r.skip(beginBatch) {
		return nil, false
	}
	kvs = make([]kv.KV, 0, numEntries)
	for hasMore := true; hasMore; hasMore = r.skip(",") {
		key := r.text(keyField)
		kvs = append(kvs, kv.KV{Key: key, Value: r.field(valueField)})
		r.expect("}")
	}
	r.expect(endEntries)
	if !r.isComplete() {
		return nil, false
	}
	return kvs, true
}

// EncodePlainWritten returns the WrittenJSON of a batch, without previous entries.
func EncodePlainWritten(keys []string, written kv.Written) (_ []byte, isPlain bool) {
	hasConflict := written.Conflict != "" || len(written.Overlaps) > 0 || written.NumOverlaps != 0 || written.KeyDeleted
	hasOnlyContexts := written.Copies == 0 && !written.Pending && written.Replaced == nil && len(written.Contexts) == len(keys)
	if hasConflict || !hasOnlyContexts {
		return nil, false
	}
	const overhead, maxNumberBytes = len(keyField + contextField + `""""},`), 20
	size := len(beforeAcked+beginEntries+endEntries+"\n") + maxNumberBytes
	for i, key := range keys {
		size += overhead + len(key) + len(written.Contexts[i])
	}
	w := plainWriter{out: append(make([]byte, 0, size), beforeAcked...)}
	w.out = append(strconv.AppendInt(w.out, int64(written.Acked), 10), beginEntries...)
	for i, key := range keys {
		w.beginElement(i)
		w.field(keyField, key)
		w.field(contextField, written.Contexts[i])
		w.out = append(w.out, '}')
	}
	return append(w.out, endEntries+"\n"...), !w.hasFailed
}

// parsePlainWritten is the inverse of EncodePlainWritten.
func parsePlainWritten(body []byte) (written kv.Written, isPlain bool) {
	r := plainReader{rest: body}
	r.expect(beforeAcked)
	written.Acked = r.count()
	r.expect(beginEntries)
	if r.hasFailed {
		return kv.Written{}, false
	}
	numEntries := min(bytes.Count(r.rest, []byte("}")), kv.MaxBatch)
	written.Previous, written.Contexts = make([]kv.Entry, 0, numEntries), make([]string, 0, numEntries)
	for hasMore := true; hasMore; hasMore = r.skip(",") {
		written.Previous = append(written.Previous, kv.Entry{Key: r.text(keyField)})
		written.Contexts = append(written.Contexts, r.text(contextField))
		r.expect("}")
	}
	r.expect(endEntries)
	return written, r.isComplete()
}

// plainWriter appends JSON. Its output means nothing once it has failed.
type plainWriter struct {
	out       []byte
	hasFailed bool
}

func (w *plainWriter) beginElement(index int) {
	if index > 0 {
		w.out = append(w.out, ',')
	}
}

// field appends some fixed text and a string. It fails if that is not UTF-8, or has a separator of lines or paragraphs,
// which EncodeJSON would escape.
func (w *plainWriter) field(before, text string) {
	var err error
	w.out, err = jsontext.AppendQuote(append(w.out, before...), text)
	w.hasFailed = w.hasFailed || err != nil || strings.Contains(text, "\u2028") || strings.Contains(text, "\u2029")
}

// plainReader consumes JSON. After a failure it has nothing left.
type plainReader struct {
	rest      []byte
	hasFailed bool
}

func (r *plainReader) fail() { r.rest, r.hasFailed = nil, true }

// isComplete reports whether all has been read, apart from a final newline.
func (r *plainReader) isComplete() bool {
	return !r.hasFailed && (len(r.rest) == 0 || string(r.rest) == "\n")
}

// skip consumes a text if that comes next.
func (r *plainReader) skip(text string) bool {
	if !strings.HasPrefix(AsString(r.rest), text) {
		return false
	}
	r.rest = r.rest[len(text):]
	return true
}

func (r *plainReader) expect(text string) {
	if !r.skip(text) {
		r.fail()
	}
}

// count reads a number that a comma follows.
func (r *plainReader) count() int {
	digits, _, _ := strings.Cut(AsString(r.rest), ",")
	n, _ := strconv.Atoi(digits)
	r.expect(strconv.Itoa(n))
	return n
}

// field reads some fixed text and a string, and returns a copy of that string's content.
func (r *plainReader) field(before string) []byte {
	r.expect(before)
	if !bytes.HasPrefix(r.rest, []byte(`"`)) {
		r.fail()
		return nil
	}
	end := jsonscan.EndOfString(r.rest, 0)
	content, err := jsontext.AppendUnquote(make([]byte, 0, end), r.rest[:end])
	if r.rest = r.rest[end:]; err != nil {
		r.fail()
	}
	return content
}

// text is field for a string.
func (r *plainReader) text(before string) string { return AsString(r.field(before)) }
