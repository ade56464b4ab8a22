package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/kv"
)

// A home node decides in its step, where it can neither run a handler nor wait. So the requester merges
// the siblings that a write replaces, and sends the result with the request. If the home node has other
// siblings, it refuses, and its answer brings them to the requester, which tries again.

// editRequestFrame is a requestFrame for a three-way table, with one edit for each write.
type editRequestFrame struct {
	_       struct{} `cbor:",toarray"`
	Request requestFrame
	Edits   []sentEdit
}

// notedRequestFrame is an editRequestFrame with what the notes of each write need.
type notedRequestFrame struct {
	_       struct{} `cbor:",toarray"`
	Request requestFrame
	Edits   []sentEdit
	Notes   []sentNotes
}

type sentNotes struct {
	_                   struct{} `cbor:",toarray"`
	Role                merge.Role
	KeepsLast, IsListed bool
	Changes             []fieldstamp.Change
	// Created is the creation time of a lost entry that is recovered, or 0.
	Created erasure.Time
}

// editRequest returns the frame for a request with edits.
func editRequest(f requestFrame, edits []sentEdit) (frameKind, any) {
	out := notedRequestFrame{Request: f, Edits: edits}
	hasNotes := func(s sentEdit) bool {
		return s.notes.Role != merge.NoRole || s.notes.KeepsLast || s.notes.IsListed || s.notes.Created != 0
	}
	if !slices.ContainsFunc(edits, hasNotes) {
		return frameEditRequest, editRequestFrame{Request: f, Edits: edits}
	}
	for _, s := range edits {
		out.Notes = append(out.Notes, s.notes)
	}
	return frameNotedRequest, out
}

func (rs *requesters) onNotedRequest(from clock.Actor, f notedRequestFrame) error {
	if len(f.Notes) != len(f.Edits) {
		return fmt.Errorf("%w: a request whose notes do not match its edits", errFrame)
	}
	for i, notes := range f.Notes {
		f.Edits[i].notes = notes
	}
	return rs.onEditRequest(from, editRequestFrame{Request: f.Request, Edits: f.Edits})
}

// editAnswerFrame answers an editRequestFrame. Dots has the dot of each result that has one, which is
// that of the first attempt if the write was a repetition.
type editAnswerFrame struct {
	_      struct{} `cbor:",toarray"`
	Answer answerFrame
	Dots   [][]clock.Dot
}

func sendDots(done []replica.Written) [][]clock.Dot {
	dots := make([][]clock.Dot, len(done))
	for i, d := range done {
		if !d.Dot.IsZero() {
			dots[i] = []clock.Dot{d.Dot}
		}
	}
	return dots
}

func (fw *forwarder) onEditAnswer(from clock.Actor, f editAnswerFrame) error {
	if len(f.Dots) != len(f.Answer.Results) {
		return fmt.Errorf("%w: an answer whose dots do not match its results", errFrame)
	}
	f.Answer.dots = f.Dots
	return fw.onAnswer(from, f.Answer)
}

// sentEdit is the wire form of a merge.Edit. A read is either partial, or made by the requester and
// exact. Parents is nil if there is none.
type sentEdit struct {
	_         struct{} `cbor:",toarray"`
	Parents   []clock.Dot
	IsPartial bool
	BaseKind  merge.Kind
	Base      []byte
	ID        merge.ID
	RetryAge  int64

	// notes travel in a notedRequestFrame.
	notes sentNotes
}

// sendEdits returns the edits of the writes, or nil if none has one.
func sendEdits(ws []replica.Write) []sentEdit {
	if !slices.ContainsFunc(ws, func(w replica.Write) bool { return w.Edit != nil }) {
		return nil
	}
	out := make([]sentEdit, len(ws))
	for i, w := range ws {
		if e := w.Edit; e != nil {
			out[i] = sentEdit{Parents: e.Parents, IsPartial: e.Read == merge.PartialRead, BaseKind: e.Base.Kind, Base: e.Base.Bytes, ID: e.ID, RetryAge: e.RetryAge}
			out[i].notes = sentNotes{Role: e.Mark, KeepsLast: e.KeepsLast, IsListed: e.Listed != nil}
			if isRecovery := w.If != nil && e.Read == merge.NoRead; isRecovery {
				out[i].notes.Created = w.BaseCreated
			}
			if e.Listed != nil {
				out[i].notes.Changes = e.Listed.Changes
			}
		}
	}
	return out
}

func (s sentEdit) edit() *merge.Edit {
	e := &merge.Edit{ID: s.ID, RetryAge: s.RetryAge, Parents: s.Parents, Base: merge.Value{Bytes: s.Base, Kind: s.BaseKind}}
	e.Mark, e.KeepsLast = s.notes.Role, s.notes.KeepsLast
	if s.notes.IsListed {
		e.Listed = &merge.Listed{Changes: s.notes.Changes}
	}
	switch {
	case s.IsPartial:
		e.Read = merge.PartialRead
	case len(s.Parents) > 0:
		e.Read, e.IsMerged, e.Writer = merge.ExactRead, true, merge.BlindClient
	}
	return e
}

func (s sentEdit) isValid() bool {
	isZero := func(d clock.Dot) bool { return d.Actor.IsZero() || d.Counter == 0 }
	return s.BaseKind <= merge.Unknown && (!s.IsPartial || len(s.Parents) == 1) && !slices.ContainsFunc(s.Parents, isZero)
}

func (rs *requesters) onEditRequest(from clock.Actor, f editRequestFrame) error {
	if len(f.Edits) != len(f.Request.Writes) || slices.ContainsFunc(f.Edits, func(s sentEdit) bool { return !s.isValid() }) {
		return fmt.Errorf("%w: a request whose edits do not match its writes", errFrame)
	}
	f.Request.edits = f.Edits
	return rs.onRequest(from, f.Request)
}

// editAtHome is writeAtHome for a three-way table.
func (e *Engine) editAtHome(ctx context.Context, t *table, ws []replica.Write, op operation) (out kv.Written, err error) {
	e.fetchBaseOfCondition(ctx, t, &ws[0])
	e.prepareNotes(ctx, t, ws)
	if op.Lease != 0 && t.isPerSite() { // an update has recorded its own read
		return e.writeAtHome(ctx, t, ws, op)
	}
	if err := e.tryBeforeForwarding(ctx, t, ws); err != nil {
		return kv.Written{}, err
	}
	for range exactAttempts {
		e.mergeSiblings(ctx, t, ws, true)
		if lacksMergeOfCondition(&ws[0]) {
			return kv.Written{}, fmt.Errorf("%w, or read the key again", errUnavailable)
		}
		e.prepareNotes(ctx, t, ws)
		if out, err = e.writeAtHome(ctx, t, ws, op); !errors.Is(err, errHasSiblings) || errors.Is(err, kv.ErrNotAcknowledged) {
			break
		}
	}
	return out, err
}

// lacksMergeOfCondition reports whether a client has read the result of siblings that this node cannot merge. A new
// handler has reached its node, but not this one. Without a base, the write would make the key's next conflict fail.
func lacksMergeOfCondition(w *replica.Write) bool {
	if w.Edit == nil || w.Edit.Base.Kind != merge.Unknown {
		return false
	}
	return slices.ContainsFunc(w.If, func(p replica.Precondition) bool {
		hasReadResult := p.Edit != nil && p.Edit.IsMerged && p.Edit.Base.Kind == merge.Missing
		return hasReadResult && slices.Equal(p.Edit.Parents, w.Edit.Parents)
	})
}
