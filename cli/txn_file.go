package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/input"
	"github.com/kvnode/kvnode/internal/strictjson"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// readTxn decodes the file of 'txn --from'. A mistake in it is an *input.Error that names the field.
func readTxn(source io.Reader) (kv.Txn, error) {
	raw, err := io.ReadAll(io.LimitReader(source, maxEntryBytes+1))
	if err != nil {
		return kv.Txn{}, err
	}
	if len(raw) > maxEntryBytes {
		return kv.Txn{}, kv.ErrTxnTooLarge
	}
	switch document, err := input.Document(raw); {
	case err != nil:
		return kv.Txn{}, err
	case document == nil || document[0] != '{':
		return kv.Txn{}, errors.New(`a transaction is an object like {"if":[...],"then":[...],"else":[...]}`)
	}
	text, _ := input.Text(raw) // Document has decoded it
	var j rest.TxnJSON
	if wrong, ok := errors.AsType[*strictjson.Error](strictjson.Decode(text, &j)); ok {
		return kv.Txn{}, errorAt(text, wrong.Offset, wrong)
	}
	if err := checkTxnParts(text); err != nil {
		return kv.Txn{}, err
	}
	return j.Txn()
}

// checkTxnParts checks each condition and step by itself, so that a mistake gets its line.
func checkTxnParts(text []byte) error {
	for name, list := range strictjson.Members(text) {
		if list[0] != '[' {
			continue
		}
		i, name := 0, strings.ToLower(string(name))
		for part := range strictjson.Elements(list) {
			if err := checkTxnPart(name, part); err != nil {
				offset := cap(text) - cap(part) // part is a slice of text
				return errorAt(text, offset, fmt.Errorf("%s[%d]: %s", name, i, strings.TrimPrefix(err.Error(), name+"[0]: ")))
			}
			i++
		}
	}
	return nil
}

func checkTxnPart(list string, part []byte) error {
	var j rest.TxnJSON
	if err := strictjson.Decode(fmt.Appendf(nil, "{%q:[%s]}", list, part), &j); err != nil {
		return err
	}
	t, err := j.Txn()
	if err != nil {
		return err
	}
	if slices.Contains(tablesOf(t), "") {
		return errors.New(`"table" is missing`)
	}
	for _, s := range slices.Concat(t.Then, t.Else) {
		if !slices.Contains([]kv.Op{kv.OpGet, kv.OpPut, kv.OpDelete, kv.OpIncr}, s.Op) {
			return fmt.Errorf(`"op" is get, put, del or incr, not %s`, quoted(string(s.Op)))
		}
		if _, err := s.TTL.Duration(); err != nil {
			return fmt.Errorf("ttl: %w", err)
		}
	}
	return nil
}

func errorAt(text []byte, offset int, err error) error {
	before := text[:offset]
	line := 1 + bytes.Count(before, []byte("\n")) + bytes.Count(before, []byte("\r")) - bytes.Count(before, []byte("\r\n"))
	return &input.Error{Line: line, Err: errors.New(strings.Replace(err.Error(), rest.ErrBadRequest.Error()+": ", "", 1))}
}
