package rest

import (
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// WrittenJSON is a kv.Written in JSON.
type WrittenJSON struct {
	Acked   int                `json:"acked"`
	Entries []WrittenEntryJSON `json:"entries"`
}

// WrittenEntryJSON is what a write did to one key.
type WrittenEntryJSON struct {
	KeyJSON

	Context string `json:"context"`
	// Replaced counts the siblings that the write has replaced.
	Replaced int `json:"replaced,omitempty"`
	// Previous is there only when asked for, and when the key was there.
	Previous *EntryJSON `json:"previous,omitempty"`
}

// NewWrittenJSON encodes the outcome of writing the keys; previous says whether to show what was replaced.
func NewWrittenJSON(keys []string, w kv.Written, previous bool) WrittenJSON {
	j := WrittenJSON{Acked: w.Acked, Entries: make([]WrittenEntryJSON, len(keys))}
	for i, key := range keys {
		j.Entries[i].KeyJSON = newKeyJSON(key)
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

// Written decodes the outcome of a write; Previous is empty when the answer has none.
func (j WrittenJSON) Written() (kv.Written, error) {
	w := kv.Written{Acked: j.Acked}
	for i, e := range j.Entries {
		w.Contexts = append(w.Contexts, e.Context)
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

	// Number is a string: it may have more digits than a number in JavaScript keeps.
	Number int64 `json:"number,string"`
}

// NewCountedJSON encodes the outcome of counting at a key.
func NewCountedJSON(key string, c kv.Counted) CountedJSON {
	return CountedJSON{WrittenJSON: NewWrittenJSON([]string{key}, c.Written, false), Number: c.Number}
}

// shortWritten is the most common WrittenJSON: of one key, with nothing to escape and no previous entry.
// It is written and read without reflection, as the very bytes of encoding/json.
type shortWritten struct {
	acked, replaced int
	key, context    string
}

// What stands around the fields of a receipt.
const (
	beforeAcked    = `{"acked":`
	beforeKey      = `,"entries":[{"key":"`
	beforeContext  = `","context":"`
	beforeReplaced = `,"replaced":`
	afterFields    = "}]}\n"
)

// shortWrittenOf reports false if the outcome is more than a receipt can say.
func shortWrittenOf(j WrittenJSON) (shortWritten, bool) {
	if len(j.Entries) != 1 || j.Entries[0].Key == nil || j.Entries[0].Previous != nil {
		return shortWritten{}, false
	}
	e := j.Entries[0]
	r := shortWritten{acked: j.Acked, replaced: e.Replaced, key: string(*e.Key), context: e.Context}
	return r, r.needsNoEscape()
}

// parseShortWritten reports false for all but what appendTo writes.
func parseShortWritten(raw []byte) (r shortWritten, ok bool) {
	acked, rest, _ := strings.Cut(strings.TrimPrefix(string(raw), beforeAcked), beforeKey)
	r.acked, _ = strconv.Atoi(acked)
	r.key, rest, _ = strings.Cut(rest, beforeContext)
	r.context, rest, _ = strings.Cut(rest, `"`)
	if replaced, ok := strings.CutPrefix(rest, beforeReplaced); ok {
		r.replaced, _ = strconv.Atoi(strings.TrimSuffix(replaced, afterFields))
	}
	return r, r.needsNoEscape() && string(r.appendTo(make([]byte, 0, 256))) == string(raw)
}

func (r shortWritten) needsNoEscape() bool { return needsNoEscape(r.key) && needsNoEscape(r.context) }

func (r shortWritten) encode() []byte {
	return r.appendTo(make([]byte, 0, 64+len(r.key)+len(r.context)))
}

func (r shortWritten) appendTo(b []byte) []byte {
	b = strconv.AppendInt(append(b, beforeAcked...), int64(r.acked), 10)
	for _, part := range []string{beforeKey, r.key, beforeContext, r.context, `"`} {
		b = append(b, part...)
	}
	if r.replaced != 0 {
		b = strconv.AppendInt(append(b, beforeReplaced...), int64(r.replaced), 10)
	}
	return append(b, afterFields...)
}

func (r shortWritten) written() WrittenJSON {
	e := WrittenEntryJSON{KeyJSON: KeyJSON{Key: new(text(r.key))}, Context: r.context, Replaced: r.replaced}
	return WrittenJSON{Acked: r.acked, Entries: []WrittenEntryJSON{e}}
}
