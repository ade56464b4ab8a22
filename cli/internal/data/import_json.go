package data

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/cli/internal/peerexport"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/internal/base/format/strictjson"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxEntryBytes limits the JSON of one entry. No node accepts a larger request.
	maxEntryBytes = 64 << 20
	// maxExportedBytes limits the JSON of an entry that may have siblings. An export has the value twice,
	// and escaping takes up to six bytes for one.
	maxExportedBytes = 512 << 20
	// entriesField is the field with the entries in a response of GET /v1/tables/TABLE/entries.
	entriesField = "entries"
	// jsonFormats is appended to errors that suggest the file has a different format.
	jsonFormats = `--from reads entries like {"key":"k","value":"v"}, in sequence or in an array; for {"KEY":VALUE,...} add --format object, or firebase for {"COLLECTION":{"ID":VALUE,...},...}`
)

// jsonEntries yields the entries of a file that has one JSON object per entry.
func (l *layout) jsonEntries(file io.Reader) iter.Seq2[importEntry, error] {
	return func(yield func(importEntry, error) bool) {
		isFirst, seen := true, map[role]bool{}
		for v, err := range input.Values(file, entriesField, maxExportedBytes) {
			var item importEntry
			if err == nil {
				item, err = l.parseEntry(v, seen)
			}
			if isFirst {
				err = l.withRecordsHint(withFormatHint(err, seen), v.Raw, seen)
			}
			if isFirst = false; !yield(item, err) || err != nil {
				return
			}
		}
		if err := l.checkChosenFields(seen); err != nil && !isFirst {
			yield(importEntry{}, err)
		}
	}
}

// withFormatHint adds jsonFormats to the error of a first entry that has no key.
func withFormatHint(err error, seen map[role]bool) error {
	if err == nil || seen[roleKey] || seen[roleKeyBase64] {
		return err
	}
	return fmt.Errorf("%w; %s", err, jsonFormats)
}

// withRecordsHint suggests --records in the error of a first entry that is an object without a key or a value.
func (l *layout) withRecordsHint(err error, raw []byte, seen map[role]bool) error {
	hasBoth := (seen[roleKey] || seen[roleKeyBase64]) && (seen[roleValue] || seen[roleValueBase64] || seen[roleSiblings] || seen[roleValues])
	if err == nil || hasBoth || !bytes.HasPrefix(raw, []byte("{")) || strings.Contains(err.Error(), valueio.ErrOmitted.Error()) {
		return err
	}
	return fmt.Errorf("%w; %s", err, l.suggestRecords(parseDocument(raw).names))
}

// checkChosenFields returns an error if a flag names a TTL or expiry field that no entry had.
func (l *layout) checkChosenFields(seen map[role]bool) error {
	for _, r := range []role{roleTTL, roleExpires} {
		if l.chosen[r] != "" && !seen[r] {
			return fmt.Errorf("no entry has the field %s named by --%s-column, so all entries were stored without it", shell.Quoted(l.chosen[r]), r)
		}
	}
	return nil
}

// parseEntry decodes an entry, and records the roles of its fields in the map seen. Its error is an
// *input.Error.
func (l *layout) parseEntry(v input.Value, seen map[role]bool) (importEntry, error) {
	if v.Raw[0] != '{' {
		return importEntry{}, &input.Error{Line: v.Line, Err: fmt.Errorf("%s is not an entry", shell.Truncate(string(v.Raw)))}
	}
	row := jsonRow{layout: l}
	err := row.setFields(v.Raw, seen)
	if e := &row.entry; e.Merged && e.Deleted && len(e.Siblings) > 0 && e.ValueBase64 == nil {
		e.Absent, e.Siblings = true, nil // the result of the merge is a delete
	}
	item := importEntry{isAbsent: row.entry.Absent, endsPage: row.endsPage && !row.entry.Absent}
	if hasValue := row.entry.ValueBase64 != nil || len(row.entry.Values)+len(row.entry.Siblings) > 0; err == nil && (hasValue || !item.isAbsent && !item.endsPage) {
		item, err = row.toEntry()
	}
	if err != nil {
		return item, &input.Error{Line: v.Line, Err: err}
	}
	item.line, item.size = v.Line, len(v.Raw)
	return item, nil
}

// jsonRow is an importRow with the fields that only JSON has.
type jsonRow struct {
	importRow

	endsPage bool
	// base is decoded only if there are siblings. Otherwise it is one of the user's own fields.
	base []byte
	// values is decoded only if there is no value, for the same reason.
	values        []byte
	repeatsValues bool
	// rawValue is the value as the file has it, and ignoredDoc a field named doc that no flag mentions.
	rawValue, ignoredDoc []byte
	valueName            string
}

func (r *jsonRow) setFields(object []byte, seen map[role]bool) error {
	given := make([]role, 0, 8)
	for name, raw := range strictjson.Members(object) {
		as := r.roles[foldName(string(name))]
		switch {
		case as == roleSkipped:
			r.notePending(name, raw)
			if string(name) == "doc" && !r.isSkipped("doc") {
				r.ignoredDoc = raw
			}
			continue
		case slices.Contains(given, as) && as != roleMaybeExpiry && as != roleType && as != roleValues && as != roleContent && as != roleMerged:
			return fmt.Errorf("field %s is given more than once", shell.Quoted(string(name)))
		}
		given, seen[as] = append(given, as), true
		if err := r.setField(string(name), as, raw); err != nil {
			return err
		}
	}
	if err := r.setValue(); err != nil {
		return err
	}
	if err := peerexport.CheckEntry(r.rawValue, r.ignoredDoc); err != nil {
		return err
	}
	return r.decodeOptionalFields()
}

// notePending warns of the first entry that a device has exported with a pending write in it.
func (l *layout) notePending(field, raw []byte) {
	if !l.hasNotedPending && string(field) == "pending" && string(raw) == "true" {
		l.hasNotedPending = true
		l.notef("kvnode: warning: the file has pending writes of a device, which count twice if it delivers them to this table too: " +
			"in that case delete those keys, and import an export that was made with --without-pending")
	}
}

// decodeOptionalFields decodes the fields that belong to an export only in some entries.
func (r *jsonRow) decodeOptionalFields() error {
	if r.values != nil && r.entry.ValueBase64 == nil && len(r.entry.Siblings) < 2 {
		if r.repeatsValues {
			return errors.New(`field "values" is given more than once`)
		}
		r.entry.Siblings = nil // the one version of a bag's key has no value of its own
		return r.decodeValues()
	}
	if r.base == nil || len(r.entry.Siblings) == 0 {
		return nil
	}
	return decodeField(string(roleBase), r.base, &r.entry.Base)
}

// decodeValues decodes the values of a key of a bag.
func (r *jsonRow) decodeValues() error {
	err := decodeField(string(roleValues), r.values, &r.entry.Values)
	if err == nil && len(r.entry.Values) == 0 {
		return errors.New("values: the list is empty, and a key of a bag needs a value: omit the entry")
	}
	if err != nil {
		return fmt.Errorf(`%w: for a bag, write "values":[{"value":"a"},{"value":"b"}], or an entry with "value" for each; `+
			"to store the field as one value, add --value-column values", err)
	}
	return nil
}

func (r *jsonRow) setField(name string, as role, raw []byte) error {
	switch isTrue := string(raw) == "true"; {
	case string(raw) == "null":
	case as == roleSiblings:
		return decodeField(name, raw, &r.entry.Siblings)
	case as == roleHash:
		return decodeField(name, raw, &r.entry.ValueSHA256)
	case as == roleContent:
		r.noteContent(raw)
	case as == roleBase:
		r.base = raw
	case as == roleValues:
		r.values, r.repeatsValues = raw, r.values != nil
	case as == roleNew:
		r.entry.New = isTrue
	case as == roleMerged:
		r.entry.Merged = isTrue
	case as == roleDeleted:
		r.entry.Deleted = isTrue
	case as == roleAbsent:
		r.entry.Absent = isTrue
	case as == roleType && (string(raw) == `"hash"` || string(raw) == `"set"`):
		return decodeField(name, raw, &r.entry.Type)
	case as == roleType:
		r.endsPage = string(raw) == `"next"`
	case raw[0] != '"' && (as == roleKeyBase64 || as == roleValueBase64):
		return fmt.Errorf("%s: expected a base64 string, not %s", name, shell.Truncate(string(raw)))
	case as == roleKey && isExtendedJSON(raw):
		return extendedJSONKey(name, raw)
	case as == roleValue:
		r.valueName, r.rawValue = name, raw
	default:
		return r.setText(name, as, raw, textOf)
	}
	return nil
}

// setValue converts the value once all fields are known, since "base64" may follow it.
func (r *jsonRow) setValue() error {
	switch {
	case r.rawValue == nil:
		return nil
	case !r.isBase64:
		return r.setText(r.valueName, roleValue, r.rawValue, r.jsonValues.ofEntry)
	case r.rawValue[0] != '"':
		return fmt.Errorf("%s: expected a base64 string, not %s: correct it, or add --skip-column base64", r.valueName, shell.Truncate(string(r.rawValue)))
	default:
		return r.setText(r.valueName, roleValue, r.rawValue, textOf)
	}
}

func (r *jsonRow) setText(name string, as role, raw []byte, convert func([]byte) ([]byte, error)) error {
	text, err := convert(raw)
	if err != nil {
		return fmt.Errorf("%s: %w", shell.Truncate(name), err)
	}
	return r.set(name, as, text)
}

// noteContent recognizes the hash, size and type that a content table lists. Anything else of that name is
// one of the user's own fields.
func (r *jsonRow) noteContent(raw []byte) {
	if c := new(kv.Content); strictjson.Decode(raw, c) == nil && c.Hash != "" {
		r.entry.Content = c
	}
}

func decodeField(name string, raw []byte, into any) error {
	wrong, ok := errors.AsType[*strictjson.Error](strictjson.Decode(raw, into))
	if !ok {
		return nil
	}
	if wrong.Path != "" && wrong.Path[0] != '[' {
		name += "."
	}
	return fmt.Errorf("%s%s: %s", name, wrong.Path, shell.TrimBadRequest(wrong.Err))
}

// textOf converts a JSON value to the bytes of a key or value: the content of a string, or else the
// compacted JSON. Numbers keep their digits and objects their order. The result is a copy.
func textOf(raw []byte) ([]byte, error) {
	switch {
	case raw[0] != '"':
		var compact bytes.Buffer
		err := json.Compact(&compact, raw)
		return compact.Bytes(), err
	case !bytes.ContainsRune(raw, '\\'):
		return bytes.Clone(raw[1 : len(raw)-1]), nil
	}
	if text, isPlain := httpwire.ParsePlainString(raw); isPlain {
		return text, nil
	}
	var j httpwire.ValueJSON // rejects strings that decoding would alter
	if err := json.Unmarshal(raw, &j.Value); err != nil {
		return nil, errors.New(shell.TrimBadRequest(err))
	}
	return []byte(*j.Value), nil
}
