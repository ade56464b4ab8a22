package httpwire

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/format/strictjson"
	"github.com/kvnode/kvnode/kv"
)

// FunctionCallJSON is a kv.FunctionCall in JSON.
type FunctionCallJSON struct {
	Plugin    string        `json:"plugin"`
	Keys      []CallKeyJSON `json:"keys"`
	Arg       *text         `json:"arg,omitempty"`
	ArgBase64 []byte        `json:"arg_base64,omitempty"`
	// A null is refused rather than read as false, which would let the command create a key.
	IfExists bool `json:"if_exists,omitempty" strict:"nonnull"`
}

// NewFunctionCallJSON encodes a call.
func NewFunctionCallJSON(c kv.FunctionCall) FunctionCallJSON {
	j := FunctionCallJSON{Plugin: c.Plugin, IfExists: c.IfExists}
	j.Arg, j.ArgBase64 = splitBytes(c.Arg)
	for _, key := range c.Keys {
		j.Keys = append(j.Keys, CallKeyJSON(NewKeyJSON(key)))
	}
	return j
}

// Call converts j to a kv.FunctionCall.
func (j FunctionCallJSON) Call() (kv.FunctionCall, error) {
	keys, err := DecodeEach("keys", j.Keys, func(key CallKeyJSON) (string, error) { return KeyJSON(key).DecodeKey() })
	if err != nil {
		return kv.FunctionCall{}, err
	}
	arg, err := joinBytes("arg", j.Arg, j.ArgBase64)
	return kv.FunctionCall{Plugin: j.Plugin, Keys: keys, Arg: arg, IfExists: j.IfExists}, err
}

// CallKeyJSON is a key of a call: a string, or an object as in the other lists of keys.
type CallKeyJSON KeyJSON

// MarshalJSON uses the string form if the key is text.
func (j CallKeyJSON) MarshalJSON() ([]byte, error) {
	if j.Key != nil {
		return json.Marshal(j.Key)
	}
	return json.Marshal(KeyJSON(j))
}

// UnmarshalJSON accepts both forms.
func (j *CallKeyJSON) UnmarshalJSON(raw []byte) error {
	if bytes.HasPrefix(raw, []byte("{")) {
		if err := strictjson.Decode(raw, (*KeyJSON)(j)); err != nil {
			// Not wrapped, because its offset is relative to this key and not to the body.
			return fmt.Errorf("%w: %s", ErrBadRequest, err.Error())
		}
		return nil
	}
	j.Key = new(text)
	return j.Key.UnmarshalJSON(raw)
}

// FunctionResultJSON is a kv.FunctionResult in JSON.
type FunctionResultJSON struct {
	Reply       *text  `json:"reply,omitempty"`
	ReplyBase64 []byte `json:"reply_base64,omitempty"`
	SHA256      string `json:"sha256"`
}

// NewFunctionResultJSON encodes the result of a call. It always has one of the two reply fields.
func NewFunctionResultJSON(r kv.FunctionResult) FunctionResultJSON {
	j := FunctionResultJSON{SHA256: r.SHA256}
	j.Reply, j.ReplyBase64 = splitBytes(OrEmpty(r.Reply))
	return j
}

// Result converts j to a kv.FunctionResult.
func (j FunctionResultJSON) Result() (kv.FunctionResult, error) {
	reply, err := joinBytes("reply", j.Reply, j.ReplyBase64)
	if err != nil || reply == nil {
		return kv.FunctionResult{}, fmt.Errorf("%w: it must have exactly one of reply and reply_base64", ErrBadAnswer)
	}
	return kv.FunctionResult{Reply: reply, SHA256: j.SHA256}, nil
}
