package lost

// Rebased writes in a replay.
//
// In a table with a check, a node stores a late write as an edit of what its key shows. After a restore, that is another
// change than the device has made. A vote for a lost card brings the card back with its lost votes, and the removal of a lost
// line changes nothing. A replay needs the device's own change, so the history keeps that in the write's Delivery.

import (
	"encoding/json"

	"github.com/kvnode/kvnode/internal/format/patch"
	"github.com/kvnode/kvnode/kv"
)

// maxSentBytes bounds a SentChange, which travels with each list of the key's history.
const maxSentBytes = 4 << 10

// SentChange has the value that a device has sent, relative to the stored value, and its base, relative to the sent value.
type SentChange struct {
	Value patch.Delta `json:"value,omitempty"`
	Base  patch.Delta `json:"base,omitempty"`
	// IsTooLarge takes the place of both.
	IsTooLarge bool `json:"too_large,omitempty"`
}

// NewSentChange describes the edit from base to sent, for which a node has stored another edit.
func NewSentChange(base, sent, stored []byte) *SentChange {
	c := SentChange{Value: patch.NewDelta(stored, sent), Base: patch.NewDelta(sent, base)}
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

// asSent returns the edit as its device has made it.
func (e Edit) asSent() (Edit, error) {
	sent := e.Delivery.Sent
	if sent == nil {
		return e, nil
	}
	value, err := sent.Value.Apply(e.Value, kv.MaxValueBytes)
	if err != nil || sent.IsTooLarge {
		return e, ErrUnproved
	}
	base, err := sent.Base.Apply(value, kv.MaxValueBytes)
	if err != nil {
		return e, ErrUnproved
	}
	e.Base, e.Value = base, value
	return e, nil
}
