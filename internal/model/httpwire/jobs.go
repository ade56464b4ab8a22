package httpwire

import "github.com/kvnode/kvnode/kv"

// IndexesJSON is the list of a table's indexes.
type IndexesJSON struct {
	Indexes []kv.IndexInfo `json:"indexes"`
}

// IndexJSON is a kv.Index in JSON, without the field, which is in the path.
type IndexJSON struct {
	// A null is refused rather than read as false, which would allow duplicates.
	Unique bool `json:"unique" strict:"nonnull"`
	Each   bool `json:"each,omitempty" strict:"nonnull"`
}

// TransformJSON is a kv.Transform in JSON.
type TransformJSON struct {
	Plugin    string `json:"plugin"`
	Arg       *text  `json:"arg,omitempty"`
	ArgBase64 []byte `json:"arg_base64,omitempty"`
}

// NewTransformJSON encodes a transform.
func NewTransformJSON(t kv.Transform) TransformJSON {
	j := TransformJSON{Plugin: t.Plugin}
	j.Arg, j.ArgBase64 = splitBytes(t.Arg)
	return j
}

// Transform converts j to a kv.Transform.
func (j TransformJSON) Transform() (kv.Transform, error) {
	arg, err := joinBytes("arg", j.Arg, j.ArgBase64)
	return kv.Transform{Plugin: j.Plugin, Arg: arg}, err
}
