package httpwire

import (
	"time"

	"github.com/kvnode/kvnode/kv"
)

// PendingJSON lists the pending writes of a device.
type PendingJSON struct {
	Writes []PendingWriteJSON `json:"writes"`
	// Hidden counts the writes of other logins, which Writes does not list.
	Hidden []kv.HiddenWrites `json:"hidden,omitempty"`
}

// PendingWriteJSON is a kv.PendingWrite in JSON.
type PendingWriteJSON struct {
	Table string `json:"table"`
	KeyJSON
	ValueJSON

	Deleted   bool            `json:"deleted,omitempty"`
	AgeMillis int64           `json:"age_ms"`
	State     kv.PendingState `json:"state"`
	Reason    kv.BlockReason  `json:"reason,omitempty"`
	Message   string          `json:"message,omitempty"`
}

// NewPendingJSON encodes pending writes. It shares their bytes.
func NewPendingJSON(writes []kv.PendingWrite) PendingJSON {
	j := PendingJSON{Writes: make([]PendingWriteJSON, len(writes))}
	for i, w := range writes {
		j.Writes[i] = newPendingWriteJSON(w)
	}
	return j
}

func newPendingWriteJSON(w kv.PendingWrite) PendingWriteJSON {
	j := PendingWriteJSON{
		Table: w.Table, KeyJSON: NewKeyJSON(w.Key), Deleted: w.Deleted,
		AgeMillis: w.Age.Milliseconds(), State: w.State, Reason: w.Reason, Message: w.Message,
	}
	if !w.Deleted {
		j.ValueJSON = NewValueJSON(OrEmpty(w.Value))
	}
	return j
}

// Write converts j to a kv.PendingWrite.
func (j PendingWriteJSON) Write() (kv.PendingWrite, error) {
	key, err := j.DecodeKey()
	if err != nil {
		return kv.PendingWrite{}, err
	}
	value, err := j.DecodeValue()
	return kv.PendingWrite{
		Table: j.Table, Key: key, Value: value, Deleted: j.Deleted,
		Age: time.Duration(j.AgeMillis) * time.Millisecond, State: j.State, Reason: j.Reason, Message: j.Message,
	}, err
}

// PartAnswer is the response to a part of a device's upload.
type PartAnswer struct {
	Received int `json:"received"`
}
