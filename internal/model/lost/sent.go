package lost

// Rebased writes in a replay.
//
// In a table with a check, a node stores a late write as an edit of what its key shows. After a restore, that is another
// change than the device has made. An edit of a lost card brings the whole card back, and the removal of a lost
// line changes nothing. A replay needs the device's own change, so the history keeps that in the write's Delivery.

import (
	"encoding/json"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/kv"
)

// maxSentBytes bounds a SentChange, which travels with each list of the key's history.
const maxSentBytes = 4 << 10

// SentChange has the value that a device has sent, relative to the stored value, and its base, relative to the sent value.
type SentChange struct {
	Value patch.Delta `json:"value,omitempty"`
	Base  patch.Delta `json:"base,omitempty"`
	// StoredHash is the XXH3 of the stored value. Another attempt at the write may have stored a different one.
	StoredHash uint64 `json:"stored,omitempty"`
	// IsTooLarge takes the place of the other fields.
	IsTooLarge bool `json:"too_large,omitempty"`
}

// NewSentChange describes the edit from base to sent, for which a node has stored another edit.
func NewSentChange(base, sent, stored []byte) *SentChange {
	c := SentChange{Value: patch.NewDelta(stored, sent), Base: patch.NewDelta(sent, base), StoredHash: xxh3.Hash(stored)}
	if len(c.Value)+len(c.Base) > maxSentBytes {
		return &SentChange{IsTooLarge: true}
	}
	return &c
}

// Encode returns the delivery as the history stores it.
func (d *Delivery) Encode() string {
	encoded, err := json.Marshal(d)
	if err != nil {
		return "" // which ParseDelivery takes for an unknown delivery
	}
	return string(encoded)
}

// ParseDelivery is the inverse of Encode. It returns nil if nothing is known about the delivery.
func ParseDelivery(encoded string) *Delivery {
	var d Delivery
	if err := json.Unmarshal([]byte(encoded), &d); err != nil {
		return nil
	}
	return &d
}

// HasSentChange reports whether a replay needs the write with this delivery, even if it has not changed its key.
func HasSentChange(encoded string) bool {
	d := ParseDelivery(encoded)
	return d != nil && d.Sent != nil
}

// mayUndoRebasedWrite reports whether an undo follows a write with a SentChange. Ben changes a lost price from 2 to 3, which
// is stored as a change of the restored 1. Its undo goes back to 1, so replaying both would discard the lost 2.
func (r *Replay) mayUndoRebasedWrite() bool {
	first := slices.IndexFunc(r.Edits, func(e Edit) bool { return e.Delivery != nil && e.Delivery.Sent != nil })
	return first >= 0 && slices.ContainsFunc(r.Edits[first:], func(e Edit) bool { return e.IsUndo })
}

// asSent returns the edit as its device has made it.
func (e Edit) asSent() (Edit, error) {
	sent := e.Delivery.Sent
	if sent == nil {
		return e, nil
	}
	if sent.IsTooLarge || sent.StoredHash != xxh3.Hash(e.Value) {
		return e, ErrUnproved
	}
	value, err := sent.Value.Apply(e.Value, kv.MaxValueBytes)
	if err != nil {
		return e, ErrUnproved
	}
	base, err := sent.Base.Apply(value, kv.MaxValueBytes)
	if err != nil {
		return e, ErrUnproved
	}
	e.Base, e.Value = base, value
	return e, nil
}
