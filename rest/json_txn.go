package rest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/kvnode/kvnode/kv"
)

// TxnJSON is a kv.Txn in JSON.
type TxnJSON struct {
	If   []conditionJSON `json:"if,omitempty"`
	Then []stepJSON      `json:"then,omitempty"`
	Else []stepJSON      `json:"else,omitempty"`
}

type conditionJSON struct {
	Table string `json:"table"`
	KeyJSON
	// A null test is refused, because dropping it would make the condition weaker than it looks.
	ValueJSON `strict:"nonnull"`

	// Version may be a string, like the context that it comes from.
	Version json.Number `json:"version,omitempty" strict:"nonempty"`
	Exists  *bool       `json:"exists,omitempty" strict:"nonempty"`
	Min     *int64      `json:"min,omitempty" strict:"nonempty"`
	Max     *int64      `json:"max,omitempty" strict:"nonempty"`
}

type stepJSON struct {
	Op    kv.Op  `json:"op"`
	Table string `json:"table"`
	KeyJSON
	ValueJSON

	By  *int64 `json:"by,omitempty" strict:"nonempty"`
	TTL kv.TTL `json:"ttl,omitempty" strict:"nonempty"`
}

// TxnResultJSON is a kv.TxnResult in JSON.
type TxnResultJSON struct {
	Succeeded bool        `json:"succeeded"`
	Version   uint64      `json:"version,string"`
	Entries   []EntryJSON `json:"entries"`
}

// NewTxnResultJSON encodes the result of a transaction.
func NewTxnResultJSON(r kv.TxnResult) TxnResultJSON {
	j := TxnResultJSON{Succeeded: r.Succeeded, Version: r.Version, Entries: make([]EntryJSON, len(r.Entries))}
	for i, e := range r.Entries {
		j.Entries[i] = NewEntryJSON(e).OrAbsent()
	}
	return j
}

// Txn decodes a transaction; the error wraps ErrBadRequest.
func (j TxnJSON) Txn() (kv.Txn, error) {
	conditions, ifErr := decodeEach("if", j.If, conditionJSON.condition)
	then, thenErr := decodeEach("then", j.Then, stepJSON.step)
	otherwise, elseErr := decodeEach("else", j.Else, stepJSON.step)
	return kv.Txn{If: conditions, Then: then, Else: otherwise}, cmp.Or(ifErr, thenErr, elseErr)
}

func decodeEach[J, T any](field string, list []J, decode func(J) (T, error)) (all []T, _ error) {
	for i, j := range list {
		one, err := decode(j)
		if err != nil {
			return nil, fmt.Errorf("%s[%d]: %w", field, i, err)
		}
		all = append(all, one)
	}
	return all, nil
}

func (j conditionJSON) condition() (kv.Condition, error) {
	key, keyErr := j.key()
	value, err := j.value()
	c := kv.Condition{Table: j.Table, Key: key, Value: value, Exists: j.Exists, Min: j.Min, Max: j.Max}
	if j.Version != "" {
		version, err := strconv.ParseUint(string(j.Version), 10, 64)
		if c.Version = &version; err != nil {
			return c, fmt.Errorf("%w: version is a whole number from 0, not %.40s", ErrBadRequest, j.Version)
		}
	}
	return c, cmp.Or(keyErr, err)
}

func (j stepJSON) step() (kv.Step, error) {
	key, keyErr := j.key()
	value, err := j.value()
	s := kv.Step{Op: j.Op, Table: j.Table, Key: key, Value: value, TTL: j.TTL}
	switch {
	case j.Op == kv.OpPut && value == nil:
		err = cmp.Or(err, fmt.Errorf("%w: a put needs value or value_base64", ErrBadRequest))
	case j.By != nil:
		s.By = *j.By
	case j.Op == kv.OpIncr:
		s.By = 1
	}
	return s, cmp.Or(keyErr, err)
}

func newTxnJSON(t kv.Txn) TxnJSON {
	j := TxnJSON{Then: newStepsJSON(t.Then), Else: newStepsJSON(t.Else)}
	for _, c := range t.If {
		one := conditionJSON{Table: c.Table, KeyJSON: newKeyJSON(c.Key), ValueJSON: newValueJSON(c.Value), Exists: c.Exists, Min: c.Min, Max: c.Max}
		if c.Version != nil {
			one.Version = json.Number(strconv.FormatUint(*c.Version, 10))
		}
		j.If = append(j.If, one)
	}
	return j
}

func newStepsJSON(steps []kv.Step) (all []stepJSON) {
	for _, s := range steps {
		if s.Op == kv.OpPut {
			s.Value = orEmpty(s.Value)
		}
		all = append(all, stepJSON{Op: s.Op, Table: s.Table, KeyJSON: newKeyJSON(s.Key), ValueJSON: newValueJSON(s.Value), By: &s.By, TTL: s.TTL})
	}
	return all
}

type sessionJSON struct {
	Session string `json:"session"`
}

type committedJSON struct {
	Version uint64 `json:"version,string"`
}
