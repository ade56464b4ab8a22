package kinds

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/kvnode/kvnode/kv"
)

// DocumentHandler is the built-in handler of JSON documents.
const DocumentHandler = "json-merge"

// TextHandler is the built-in handler for documents that are plain text.
const TextHandler = "text-merge"

// WithPreset fills in the parts of kv.TableOptions.Documents that the options of a new table leave empty.
func WithPreset(o kv.TableOptions) kv.TableOptions {
	if !o.Documents {
		return o
	}
	o.Handler, o.Type, o.Storage = cmp.Or(o.Handler, DocumentHandler), cmp.Or(o.Type, kv.OrderedSet), cmp.Or(o.Storage, kv.OnDisk)
	o.Deletes = cmp.Or(o.Deletes, kv.VisibleDeletes)
	if o.Handler != TextHandler { // which would otherwise refuse every text
		o.Schema = cmp.Or(o.Schema, kv.AnyJSON)
	}
	return o
}

// AcceptsExisting reports whether the creation of a table, which has ended with err, succeeds with the table that
// has the name already.
func AcceptsExisting(o kv.TableOptions, err error) bool {
	return o.IfNotExists && errors.Is(err, kv.ErrTableExists)
}

// CheckAlteration refuses the options that mean nothing for a table that exists.
func CheckAlteration(change kv.TableOptions) error {
	if change.Documents || change.IfNotExists {
		return fmt.Errorf("%w: documents and if_not_exists are only for creating a table: name the options to change, such as handler and schema", kv.ErrBadOption)
	}
	return nil
}

// compactSchema removes the white space from a schema, so that two that differ only in it are equal. Whether it is a
// valid JSON Schema is for package schema to say, which clients need not link.
func compactSchema(text string) (string, error) {
	switch {
	case text == "" || text == kv.NoSchema:
		return text, nil
	case len(text) > kv.MaxSchemaBytes:
		return "", fmt.Errorf("%w: schema: it has more than %d KiB: shorten it", kv.ErrBadOption, kv.MaxSchemaBytes>>10)
	case !utf8.ValidString(text):
		return "", fmt.Errorf("%w: schema: it is not UTF-8 text: convert it", kv.ErrBadOption)
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, []byte(strings.TrimPrefix(text, "\ufeff"))); err != nil {
		return "", fmt.Errorf("%w: schema: it is not JSON (%w): give a JSON Schema, true or %s", kv.ErrBadOption, err, kv.NoSchema)
	}
	return compact.String(), nil
}

// withoutDocuments puts the exclusions of a kind that is not plain before its others.
func withoutDocuments(kind string, others []exclusion) []exclusion {
	const advice = ": only a plain eventual table can: leave one of the options out"
	return append([]exclusion{
		{option: "documents", text: kind + " table cannot have the preset documents" + advice},
		{option: "schema", except: kv.NoSchema, text: kind + " table cannot have a schema" + advice},
		{option: "history", except: string(kv.NoTTL), text: kind + " table cannot have a history" + advice},
	}, others...)
}
