package httpwire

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

	By    *int64     `json:"by,omitempty" strict:"nonempty"`
	TTL   kv.TTL     `json:"ttl,omitempty" strict:"nonempty"`
	Query *queryJSON `json:"query,omitempty" strict:"nonnull"`
}

// TxnResultJSON is a kv.TxnResult in JSON.
type TxnResultJSON struct {
	Succeeded bool        `json:"succeeded"`
	Version   uint64      `json:"version,string"`
	Entries   []EntryJSON `json:"entries"`
	Pages     []PageJSON  `json:"pages,omitempty"`
}

// PageJSON is a kv.Page in JSON.
type PageJSON struct {
	Entries []EntryJSON `json:"entries"`
	Next    string      `json:"next,omitempty"`
}

func newPageJSON(p kv.Page) PageJSON {
	j := PageJSON{Entries: make([]EntryJSON, len(p.Entries)), Next: p.Next}
	for i, e := range p.Entries {
		j.Entries[i] = WithoutSoleSibling(NewEntryJSON(e))
	}
	return j
}

func (j PageJSON) page() (kv.Page, error) {
	entries, err := DecodeEach("entries", j.Entries, EntryJSON.Entry)
	return kv.Page{Entries: entries, Next: j.Next}, err
}

// NewTxnResultJSON encodes the result of a transaction.
func NewTxnResultJSON(r kv.TxnResult) TxnResultJSON {
	j := TxnResultJSON{Succeeded: r.Succeeded, Version: r.Version, Entries: make([]EntryJSON, len(r.Entries))}
	for i, e := range r.Entries {
		j.Entries[i] = NewEntryJSON(e).OrAbsent()
	}
	for _, p := range r.Pages {
		j.Pages = append(j.Pages, newPageJSON(p))
	}
	return j
}

// Result converts j to a kv.TxnResult.
func (j TxnResultJSON) Result() (kv.TxnResult, error) {
	entries, entriesErr := DecodeEach("entries", j.Entries, EntryJSON.Entry)
	pages, pagesErr := DecodeEach("pages", j.Pages, PageJSON.page)
	return kv.TxnResult{Succeeded: j.Succeeded, Version: j.Version, Entries: entries, Pages: pages}, cmp.Or(entriesErr, pagesErr)
}

// Txn decodes a transaction; the error wraps ErrBadRequest.
func (j TxnJSON) Txn() (kv.Txn, error) {
	conditions, ifErr := DecodeEach("if", j.If, conditionJSON.condition)
	then, thenErr := DecodeEach("then", j.Then, stepJSON.step)
	otherwise, elseErr := DecodeEach("else", j.Else, stepJSON.step)
	return kv.Txn{If: conditions, Then: then, Else: otherwise}, cmp.Or(ifErr, thenErr, elseErr)
}

// DecodeEach decodes the elements of a list. Its errors name the field.
func DecodeEach[J, T any](field string, list []J, decode func(J) (T, error)) (all []T, _ error) {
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
	key, keyErr := j.DecodeKey()
	value, err := j.DecodeValue()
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
	key, keyErr := j.DecodeKey()
	value, err := j.DecodeValue()
	s := kv.Step{Op: j.Op, Table: j.Table, Key: key, Value: value, TTL: j.TTL}
	if j.Op == kv.OpScan && j.Key == nil && j.KeyBase64 == nil {
		keyErr = nil
	}
	if j.Query != nil && err == nil {
		s.Query, err = j.Query.query()
	}
	switch {
	case needsValue(j.Op) && value == nil:
		err = cmp.Or(err, fmt.Errorf("%w: a %s needs value or value_base64", ErrBadRequest, j.Op))
	case j.By != nil:
		s.By = *j.By
	case j.Op == kv.OpIncr:
		s.By = 1
	}
	return s, cmp.Or(keyErr, err)
}

func needsValue(op kv.Op) bool { return op == kv.OpPut || op == kv.OpRemove }

// NewTxnJSON encodes a transaction.
func NewTxnJSON(t kv.Txn) (TxnJSON, error) {
	then, thenErr := newStepsJSON(t.Then)
	otherwise, elseErr := newStepsJSON(t.Else)
	j := TxnJSON{Then: then, Else: otherwise}
	for _, c := range t.If {
		one := conditionJSON{Table: c.Table, KeyJSON: NewKeyJSON(c.Key), ValueJSON: NewValueJSON(c.Value), Exists: c.Exists, Min: c.Min, Max: c.Max}
		if c.Version != nil {
			one.Version = json.Number(strconv.FormatUint(*c.Version, 10))
		}
		j.If = append(j.If, one)
	}
	return j, cmp.Or(thenErr, elseErr)
}

func newStepsJSON(steps []kv.Step) (all []stepJSON, err error) {
	for _, s := range steps {
		if needsValue(s.Op) {
			s.Value = OrEmpty(s.Value)
		}
		j := stepJSON{Op: s.Op, Table: s.Table, KeyJSON: NewKeyJSON(s.Key), ValueJSON: NewValueJSON(s.Value), By: &s.By, TTL: s.TTL}
		if s.Query != (kv.Query{}) {
			if j.Query, err = newQueryJSON(s.Query); err != nil {
				return nil, err
			}
		}
		all = append(all, j)
	}
	return all, nil
}

// SessionJSON names an interactive transaction.
type SessionJSON struct {
	Session string `json:"session"`
}

// CommittedJSON is the answer to a commit.
type CommittedJSON struct {
	Version uint64 `json:"version,string"`
}
