package httpwire

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// WrittenJSON is a kv.Written in JSON.
type WrittenJSON struct {
	Acked   int                `json:"acked"`
	Entries []WrittenEntryJSON `json:"entries"`
	// Copies is present if the write has stored chunks.
	Copies int `json:"copies,omitempty"`
	// Pending reports that a device has stored the write, and will deliver it to the cluster.
	Pending bool `json:"pending,omitempty"`
}

// WrittenEntryJSON is the result of a write for one key.
type WrittenEntryJSON struct {
	KeyJSON

	Context string `json:"context"`
	// Replaced counts the siblings that the write has replaced.
	Replaced int `json:"replaced,omitempty"`
	// Conflict, Overlaps and NumOverlaps are present only for a save that has left siblings.
	Conflict    string   `json:"conflict,omitempty"`
	Overlaps    []string `json:"overlaps,omitempty"`
	NumOverlaps int      `json:"num_overlaps,omitempty"`
	// KeyDeleted is present only for a save that has lost against a delete.
	KeyDeleted bool `json:"key_deleted,omitempty"`
	// Previous is present only if it was requested and the key existed.
	Previous *EntryJSON `json:"previous,omitempty"`
}

// NewWrittenJSON encodes the result of writing the keys. If previous is set, it includes the
// replaced entries.
func NewWrittenJSON(keys []string, w kv.Written, previous bool) WrittenJSON {
	j := WrittenJSON{Acked: w.Acked, Copies: w.Copies, Pending: w.Pending, Entries: make([]WrittenEntryJSON, len(keys))}
	for i, key := range keys {
		j.Entries[i].KeyJSON = NewKeyJSON(key)
		j.Entries[i].Conflict, j.Entries[i].Overlaps, j.Entries[i].NumOverlaps = w.Conflict, w.Overlaps, w.NumOverlaps
		j.Entries[i].KeyDeleted = w.KeyDeleted
		if i < len(w.Contexts) {
			j.Entries[i].Context = w.Contexts[i]
		}
		if i < len(w.Replaced) {
			j.Entries[i].Replaced = w.Replaced[i]
		}
		if previous && i < len(w.Previous) && len(w.Previous[i].Siblings) > 0 {
			e := NewEntryJSON(w.Previous[i])
			j.Entries[i].Previous = &e
		}
	}
	return j
}

// Written decodes the result of a write. If the response has no previous entries, those in Previous
// have only their keys.
func (j WrittenJSON) Written() (kv.Written, error) {
	w := kv.Written{Acked: j.Acked, Copies: j.Copies, Pending: j.Pending}
	for i, e := range j.Entries {
		w.Contexts = append(w.Contexts, e.Context)
		w.Conflict, w.Overlaps, w.NumOverlaps = e.Conflict, e.Overlaps, e.NumOverlaps // a save has one key
		w.KeyDeleted = e.KeyDeleted
		if e.Replaced > 0 {
			if w.Replaced == nil {
				w.Replaced = make([]int, len(j.Entries))
			}
			w.Replaced[i] = e.Replaced
		}
		previous := EntryJSON{KeyJSON: e.KeyJSON}
		if e.Previous != nil {
			previous = *e.Previous
		}
		entry, err := previous.Entry()
		if err != nil {
			return kv.Written{}, err
		}
		w.Previous = append(w.Previous, entry)
	}
	return w, nil
}

// CountedJSON is a kv.Counted in JSON.
type CountedJSON struct {
	WrittenJSON

	// Number is encoded as a string, because it may have more digits than a JavaScript number can
	// hold.
	Number int64 `json:"number,string"`
}

// NewCountedJSON encodes the result of an increment.
func NewCountedJSON(key string, c kv.Counted) CountedJSON {
	return CountedJSON{WrittenJSON: NewWrittenJSON([]string{key}, c.Written, false), Number: c.Number}
}

// RemovalJSON is a kv.Removal in JSON.
type RemovalJSON struct {
	WrittenJSON

	// Removed reports that the key had the value.
	Removed bool `json:"removed"`
}

// ShortWritten is the most common WrittenJSON: one key, nothing to escape and no previous entry. It
// is encoded and decoded without reflection, to exactly the bytes of encoding/json.
type ShortWritten struct {
	acked, replaced int
	key, context    string
}

// The fixed text around the fields of a ShortWritten.
const (
	beforeAcked    = `{"acked":`
	beforeKey      = `,"entries":[{"key":"`
	beforeContext  = `","context":"`
	beforeReplaced = `,"replaced":`
	afterFields    = "}]}\n"
)

// ShortWrittenOf converts the result of writing one key, or returns false if it does not fit the
// short form.
func ShortWrittenOf(key string, w kv.Written) (ShortWritten, bool) {
	r := ShortWritten{acked: w.Acked, key: key}
	if len(w.Contexts) > 0 {
		r.context = w.Contexts[0]
	}
	if len(w.Replaced) > 0 {
		r.replaced = w.Replaced[0]
	}
	return r, w.Copies == 0 && !w.Pending && w.Conflict == "" && !w.KeyDeleted && r.needsNoEscape()
}

// parseShortWritten parses exactly what appendTo writes, and returns false for anything else.
func parseShortWritten(raw []byte) (r ShortWritten, ok bool) {
	acked, rest, _ := strings.Cut(strings.TrimPrefix(string(raw), beforeAcked), beforeKey)
	r.acked, _ = strconv.Atoi(acked)
	r.key, rest, _ = strings.Cut(rest, beforeContext)
	r.context, rest, _ = strings.Cut(rest, `"`)
	if replaced, ok := strings.CutPrefix(rest, beforeReplaced); ok {
		r.replaced, _ = strconv.Atoi(strings.TrimSuffix(replaced, afterFields))
	}
	return r, r.needsNoEscape() && string(r.appendTo(make([]byte, 0, 256))) == string(raw)
}

func (w ShortWritten) needsNoEscape() bool { return needsNoEscape(w.key) && needsNoEscape(w.context) }

// Encode returns the JSON.
func (w ShortWritten) Encode() []byte {
	return w.appendTo(make([]byte, 0, 64+len(w.key)+len(w.context)))
}

func (w ShortWritten) appendTo(b []byte) []byte {
	b = strconv.AppendInt(append(b, beforeAcked...), int64(w.acked), 10)
	for _, part := range []string{beforeKey, w.key, beforeContext, w.context, `"`} {
		b = append(b, part...)
	}
	if w.replaced != 0 {
		b = strconv.AppendInt(append(b, beforeReplaced...), int64(w.replaced), 10)
	}
	return append(b, afterFields...)
}

func (w ShortWritten) written() kv.Written {
	written := kv.Written{Acked: w.acked, Contexts: []string{w.context}, Previous: []kv.Entry{{Key: w.key}}}
	if w.replaced > 0 {
		written.Replaced = []int{w.replaced}
	}
	return written
}

// WrittenAnswer receives the response to a write, as a ShortWritten if it is one.
type WrittenAnswer struct {
	short ShortWritten
	// At most one of these is set, instead of short.
	plain *kv.Written
	long  *WrittenJSON
}

// Unmarshal decodes the answer to a write.
func (a *WrittenAnswer) Unmarshal(raw []byte) error {
	if short, ok := parseShortWritten(raw); ok {
		*a = WrittenAnswer{short: short}
		return nil
	}
	if plain, ok := parsePlainWritten(raw); ok {
		*a = WrittenAnswer{plain: new(plain)}
		return nil
	}
	*a = WrittenAnswer{long: new(WrittenJSON)}
	return json.Unmarshal(raw, a.long)
}

// Written is like the method of WrittenJSON.
func (a *WrittenAnswer) Written() (kv.Written, error) {
	switch {
	case a.plain != nil:
		return *a.plain, nil
	case a.long != nil:
		return a.long.Written()
	}
	return a.short.written(), nil
}
