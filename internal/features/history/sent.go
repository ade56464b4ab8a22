package history

// Rebased writes.
//
// A node stores some late writes as an edit of what their key shows, such as those of a record's holder. Their entries have
// two edits. People are shown the one that the author has sent. Undos and replays use only the stored one, because the other
// has values that must never return: an invented base, or the former holders of a record.
//
// Only the node that has accepted the write knows what was sent. The others make their entries from the stored edit, and
// complete them when they copy that node's log.

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/kv"
)

const hasLostWhole = "it has lost a merge, and has not changed the key: " + adviceToSave

// Sent has the Details in which the edit that an author has sent differs from the stored one.
type Sent struct {
	Kind      Kind     `cbor:"1,keyasint,omitempty"`
	LacksBase bool     `cbor:"2,keyasint,omitempty"`
	Places    []string `cbor:"3,keyasint,omitempty"`
}

// asSent returns the head that people are shown.
func (h Head) asSent() Head {
	if s := h.Sent; s != nil {
		h.Kind, h.LacksBase, h.Places, h.Sent = s.Kind, s.LacksBase, s.Places, nil
	}
	return h
}

// asSent returns the edit that people are shown.
func (e *Edit) asSent() *Edit {
	if e.Sent == nil {
		return e
	}
	return &Edit{Head: e.Head.asSent(), Key: e.Key, Base: e.SentBase, Value: e.SentValue}
}

// hasSentChange reports whether the author of a rebased write has changed anything.
func (e *Edit) hasSentChange() bool { return e.Sent != nil && !e.asSent().keepsValue() }

// completeSent sets the places of the sent edit.
func (e *Edit) completeSent() {
	if sent := e.asSent(); e.Sent != nil && sent.Kind == Changed && sent.HasBase() && sent.Places == nil {
		e.Sent = &Sent{Places: placesOf(sent.Base, sent.Value)}
	}
}

// packSent returns the sent values relative to the first stored one, or nil.
func (e *Edit) packSent() *packedValues {
	if e.Sent == nil {
		return nil
	}
	sent := e.asSent()
	return &packedValues{First: patch.NewDelta(e.firstValue(), sent.firstValue()), Second: sent.secondDelta()}
}

// unpackSent is the inverse of packSent. The stored values must be set.
func (e *Edit) unpackSent(p *packedValues) error {
	if e.Sent == nil || p == nil {
		e.Sent = nil
		return nil
	}
	sent := e.asSent()
	err := sent.unpack(e.firstValue(), *p)
	e.SentBase, e.SentValue = sent.Base, sent.Value
	return err
}

// size returns the bytes of all the edit's values.
func (e *Edit) size() int { return len(e.Base) + len(e.Value) + len(e.SentBase) + len(e.SentValue) }

// maybeDropSent keeps the stored edit from being left out because the sent one is too large.
func (e *Edit) maybeDropSent(maxBytes int64) {
	mayExceed := e.Sent != nil && int64(e.size()) > maxBytes
	if mayExceed && e.exceeds(maxBytes-int64(e.packSent().size())) {
		e.Sent, e.SentBase, e.SentValue = nil, nil, nil
	}
}

// lacksSent reports whether the entry of an attempt has only the stored edit.
func (k *keyHistory) lacksSent(id ID, accepted clock.Timestamp) bool {
	h, isKept := k.head(id)
	return isKept && h.Sent == nil && h.Accepted == accepted
}

// addSent completes the entry that this node has made from the stored edit. The entry keeps its number and its other details,
// which tell a replay in what order the edits have arrived here.
func (k *keyHistory) addSent(e *Edit) {
	own, isKept := k.edit(e.ID)
	if !isKept || !bytes.Equal(own.Value, e.Value) {
		return
	}
	own.Sent, own.SentBase, own.SentValue = e.Sent, e.SentBase, e.SentValue
	own.completeSent()
	stored, _ := get[entry](k.b, k.row(entryTag, own.encode()))
	k.Bytes -= k.putEntry(&own.Head, &stored)
	stored.Sent, stored.SentValues = own.Sent, own.packSent()
	k.Bytes += k.putEntry(&own.Head, &stored)
}

// withoutVoid returns the entries that have changed their key.
func withoutVoid(all []*item) []*item {
	return slices.DeleteFunc(slices.Clone(all), func(it *item) bool { return it.IsVoid })
}

// fetchSent completes the edits of a page of the feed. Its consumer would take a later, complete one for a repetition.
func (s *Service) fetchSent(ctx context.Context, t *Table, edits []Edit) error {
	mayLackSent := func(e Edit) bool { return e.Sent == nil && s.engine.MayBeRebasedElsewhere(t, &e) }
	if members, _ := s.membersFor(t); len(members) == 1 || !slices.ContainsFunc(edits, mayLackSent) {
		return nil
	}
	if _, err := s.newKeyReplays(ctx, t); err != nil && !errors.Is(err, kv.ErrNotReady) {
		return err
	}
	b := s.store.newBatch()
	for i := range edits {
		e := &edits[i]
		k := b.open(t, e.Key)
		if h, _ := k.head(e.ID); e.Sent == nil && h.Sent != nil {
			complete, _ := k.edit(e.ID)
			e.Sent, e.SentBase, e.SentValue = complete.Sent, complete.SentBase, complete.SentValue
		}
	}
	return b.err
}
