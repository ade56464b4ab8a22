package editcheck

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/kvnode/kvnode/kv"
)

// The tables that are edited. Documents needs the handler json-merge, and Sums x + y - base.
const (
	Documents = "documents"
	Sums      = "sums"
)

// errBehind means that a read does not show the previous step of a field.
var errBehind = errors.New("the read does not show the field's previous step")

// Action is what an editor is asked to do.
type Action string

// The actions.
const (
	// Modify reads a key, changes its value, and puts that with the context.
	Modify Action = ""
	// Read only reads a key. Its answer has the Entry, the Value and the State.
	Read Action = "read"
	// Save saves Value as an edit of Entry. Its answer has the resulting Entry.
	Save Action = "save"
)

// Edit is one change of a key, or one of its two halves.
type Edit struct {
	Action Action `json:"action"`
	// Nodes has the HTTP addresses of nodes, in the order in which to try them.
	Nodes []string    `json:"nodes"`
	Table string      `json:"table"`
	Key   string      `json:"key"`
	Ack   kv.AckLevel `json:"ack"`
	// Add is the amount to add to a sum. An absent key counts as 0.
	Add int64 `json:"add"`
	// Field, unless it is empty, is the field of a document to change from From to To. For both, 0
	// means that the field is absent. If the field is not From, the edit is Skipped.
	Field string `json:"field"`
	From  int    `json:"from"`
	To    int    `json:"to"`

	// The remaining fields are for Save. Entry is from an earlier answer of the same editor.
	Entry string `json:"entry"`
	Value string `json:"value"`
	// IdempotencyKey is empty if the client is to make one.
	IdempotencyKey string `json:"idempotency_key"`
	// Retry and Plain apply only to an editor that makes its own HTTP requests. Retry, unless it is 0, is
	// the header Kvnode-Retry. Plain leaves out the header Kvnode-Save.
	Retry int  `json:"retry"`
	Plain bool `json:"plain"`
}

// Outcome is what an editor knows of its edit.
type Outcome string

// The outcomes.
const (
	// Acknowledged means that the write succeeded.
	Acknowledged Outcome = "acknowledged"
	// Unknown means that the write may have been applied.
	Unknown Outcome = "unknown"
	// Refused means that an error guarantees that nothing was written.
	Refused Outcome = "refused"
	// Skipped means that the editor wrote nothing, because the field was not as expected.
	Skipped Outcome = "skipped"
)

// Answer is an editor's report of an edit.
type Answer struct {
	Outcome Outcome `json:"outcome"`
	// Node is the address of the node that acknowledged the write, or its URL.
	Node string `json:"node"`
	// Acked is the number of nodes that had the write. It is 0 if the editor is not told.
	Acked int `json:"acked"`
	// Code is the error code of a refusal or an unknown outcome.
	Code string `json:"code"`
	// State is the state of the key after a Read, or if the edit was refused because that was unresolved.
	State kv.State `json:"state"`

	// The remaining fields are for Read and Save. Entry has any form from which the editor can restore it.
	Entry string `json:"entry"`
	// Value is empty for an absent key.
	Value string `json:"value"`
	// IdempotencyKey is the one that the client has made, if it tells.
	IdempotencyKey string `json:"idempotency_key"`
	// Message is the text of the error.
	Message string `json:"message"`
	// Request says, for the counts, which headers an editor has put into an HTTP request of its own.
	Request string `json:"request"`
}

// apply returns the edited value. The argument is nil for an absent key.
func (e Edit) apply(value []byte) ([]byte, error) {
	if e.Field == "" {
		sum, err := parseSum(value)
		return strconv.AppendInt(nil, sum+e.Add, 10), err
	}
	fields, err := parseDocument(value)
	switch {
	case err != nil:
		return nil, err
	case fields[e.Field] != e.From:
		return nil, errBehind
	case e.To == 0:
		delete(fields, e.Field)
	default:
		fields[e.Field] = e.To
	}
	return json.Marshal(fields)
}

func parseSum(value []byte) (int64, error) {
	if value == nil {
		return 0, nil
	}
	sum, err := strconv.ParseInt(string(value), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%.60q is not a sum", value)
	}
	return sum, nil
}

func parseDocument(value []byte) (map[string]int, error) {
	fields := map[string]int{}
	if value != nil && (json.Unmarshal(value, &fields) != nil || fields == nil) {
		return nil, fmt.Errorf("%.60q is not a document of numbers", value)
	}
	return fields, nil
}
