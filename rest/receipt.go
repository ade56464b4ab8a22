package rest

import (
	"strconv"
	"strings"
)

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
