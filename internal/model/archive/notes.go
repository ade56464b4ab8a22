package archive

import (
	"cmp"

	"github.com/kvnode/kvnode/internal/base/format/archived"
)

// historyLevel is the protocol level that added histories and field stamps to backups.
const historyLevel = 16

// History returns the record's history, or nil if it is of another kind.
func (r *Record) History() *archived.History { return r.history }

// SetHistory makes an empty record one of a history.
func (r *Record) SetHistory(h *archived.History) { r.history = h }

// Notes returns the entry's notes, which the caller may change.
func (e *Entry) Notes() *archived.Notes { return &e.notes }

// storedRecord is a Record with its unexported parts.
type storedRecord struct {
	Record

	Notes   archived.Notes    `cbor:"14,keyasint,omitempty"`
	History *archived.History `cbor:"15,keyasint,omitempty"`
}

func (r Record) stored() storedRecord {
	s := storedRecord{Record: r, History: r.history}
	if e := cmp.Or(r.Entry, r.AbsentKey); e != nil {
		s.Notes = e.notes
	}
	return s
}

func (s *storedRecord) record() Record {
	s.history = s.History
	if e := cmp.Or(s.Entry, s.AbsentKey); e != nil {
		e.notes = s.Notes
	}
	return s.Record
}
