package archive

import (
	"cmp"

	"github.com/kvnode/kvnode/internal/base/format/archived"
	"github.com/kvnode/kvnode/internal/base/private"
)

// historyLevel is the protocol level that added histories and field stamps to backups.
const historyLevel = 16

// These types have the methods that only this module calls; see package private.
type (
	privateRecord struct{ Owner *Record }
	privateEntry  struct{ Owner *Entry }

	recordMethods = private.Methods[privateRecord]
	entryMethods  = private.Methods[privateEntry]
)

// Only other packages use these fields, through private.Of, which the linter cannot see.
var (
	_ = Record{}.recordMethods
	_ = Entry{}.entryMethods
)

// History returns the record's history, or nil if it is of another kind.
func (p privateRecord) History() *archived.History { return p.Owner.history }

// SetHistory makes an empty record one of a history.
func (p privateRecord) SetHistory(h *archived.History) { p.Owner.history = h }

// Notes returns the entry's notes, which the caller may change.
func (p privateEntry) Notes() *archived.Notes { return &p.Owner.notes }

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
