package httpwire

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/kv"
)

// Errors for a query that reads an index, whether it is in a URL or in a step of a transaction.
var (
	ErrEqualWithoutIndex = fmt.Errorf("%w: equal needs index: name the field to look in", ErrBadRequest)
	ErrEmptyIndex        = fmt.Errorf("%w: name the field of the index to read", kv.ErrBadIndex)
	errKeyRangeOfIndex   = fmt.Errorf("%w: a read of an index has no range of keys: give the bounds as values of its field", kv.ErrBadPattern)
)

// queryJSON is the kv.Query of a step that scans. Its fields are named like the parameters of a
// scan. A null is refused where dropping it would select more keys.
type queryJSON struct {
	KeyJSON   `strict:"nonnull"`
	ValueJSON `strict:"nonnull"`

	JSONKey      text   `json:"json_key,omitempty" strict:"nonnull"`
	Prefix       *text  `json:"prefix,omitempty" strict:"nonnull"`
	PrefixBase64 []byte `json:"prefix_base64,omitempty" strict:"nonnull"`
	Index        text   `json:"index,omitempty" strict:"nonempty"`
	// With Index, these three are values of its field, which may be null. Otherwise From and To are
	// keys.
	Equal      json.RawMessage `json:"equal,omitempty"`
	From       json.RawMessage `json:"from,omitempty"`
	To         json.RawMessage `json:"to,omitempty"`
	FromBase64 []byte          `json:"from_base64,omitempty" strict:"nonnull"`
	ToBase64   []byte          `json:"to_base64,omitempty" strict:"nonnull"`
	Limit      int             `json:"limit,omitempty" strict:"nonnull"`
	Reverse    bool            `json:"reverse,omitempty"`
	KeysOnly   bool            `json:"keys_only,omitempty"`
	After      string          `json:"after,omitempty"`
}

// newQueryJSON encodes a query. It leaves out Deleted and AnyOrder, which change nothing in a strong
// table.
func newQueryJSON(q kv.Query) (j *queryJSON, err error) {
	if q.Content != "" {
		return nil, fmt.Errorf("%w: a transaction cannot select by content: scan the content table outside it", kv.ErrUnsupported)
	}
	j = &queryJSON{
		KeyJSON: NewKeyJSON(q.Key), ValueJSON: NewValueJSON([]byte(q.Value)), JSONKey: text(q.JSONKey), Index: text(q.Index.Field),
		Limit: q.Limit, Reverse: q.Reverse, KeysOnly: q.KeysOnly, After: q.After,
	}
	j.Prefix, j.PrefixBase64 = splitBytes([]byte(q.Prefix))
	j.FromBase64, j.ToBase64 = []byte(q.From), []byte(q.To)
	j.Equal, j.From, j.To, err = FormatIndexValues(q)
	return j, err
}

// FormatIndexValues returns the values of a query's index as JSON, or nil for those that are unset.
// It refuses what a URL or a queryJSON could not express.
func FormatIndexValues(q kv.Query) (equal, from, to []byte, _ error) {
	switch {
	case q.Index.IsZero():
		return nil, nil, nil, nil
	case q.Index.Field == "":
		return nil, nil, nil, ErrEmptyIndex
	case q.From+q.To != "":
		return nil, nil, nil, errKeyRangeOfIndex
	case q.Index == kv.IndexQuery{Field: q.Index.Field}:
		return nil, nil, nil, jsonindex.ErrNoValue
	case q.Index == kv.IndexQuery{Field: q.Index.Field, Equal: kv.Null{}}:
		// A node takes equal=null for a missing value. Only null comes before false.
		return nil, nil, []byte("false"), nil
	}
	equal, equalErr := formatScalar(q.Index.Equal)
	from, fromErr := formatScalar(q.Index.From)
	to, toErr := formatScalar(q.Index.To)
	return equal, from, to, cmp.Or(equalErr, fromErr, toErr)
}

func formatScalar(v any) ([]byte, error) {
	if v == nil {
		return nil, nil
	}
	formatted, err := jsonindex.FormatScalar(v)
	return []byte(formatted), err
}

func (j queryJSON) query() (kv.Query, error) {
	key, keyErr := joinBytes("key", j.Key, j.KeyBase64)
	value, valueErr := j.DecodeValue()
	prefix, prefixErr := joinBytes("prefix", j.Prefix, j.PrefixBase64)
	q := kv.Query{
		Key: string(key), Value: string(value), JSONKey: string(j.JSONKey), Prefix: string(prefix),
		Limit: j.Limit, Reverse: j.Reverse, KeysOnly: j.KeysOnly, After: j.After,
	}
	var errs [3]error
	switch {
	case j.Index != "":
		q.Index.Field, q.From, q.To = string(j.Index), string(j.FromBase64), string(j.ToBase64) // the store refuses these two
		q.Index.Equal, errs[0] = decodeScalar("equal", j.Equal)
		q.Index.From, errs[1] = decodeScalar("from", j.From)
		q.Index.To, errs[2] = decodeScalar("to", j.To)
		q.Index = jsonindex.OrListing(q.Index)
	case j.Equal != nil:
		errs[0] = ErrEqualWithoutIndex
	default:
		q.From, errs[1] = decodeBound("from", j.From, j.FromBase64)
		q.To, errs[2] = decodeBound("to", j.To, j.ToBase64)
	}
	return q, cmp.Or(keyErr, valueErr, prefixErr, cmp.Or(errs[:]...), jsonindex.CheckEqual(q.Index))
}

// decodeScalar decodes a value of an indexed field, which is nil if it is not given.
func decodeScalar(field string, raw json.RawMessage) (value any, err error) {
	switch {
	case raw == nil:
	case raw[0] == '{', raw[0] == '[':
		err = fmt.Errorf("%w: %s: give null, a boolean, a number or a string", kv.ErrBadIndex, field)
	default:
		value = jsonindex.ParseScalar(string(raw))
	}
	return value, err
}

// decodeBound decodes one end of a range of keys.
func decodeBound(field string, raw json.RawMessage, b64 []byte) (string, error) {
	var bound *text
	if raw != nil {
		bound = new(text)
		if err := bound.UnmarshalJSON(raw); err != nil {
			return "", fmt.Errorf("%s is a key unless index is given: %w", field, err)
		}
	}
	key, err := joinBytes(field, bound, b64)
	return string(key), err
}
