package data

// A stored value is only bytes, so a JSON string can be stored as its text, or as JSON with its quotes. Text is what most
// files mean. But the text of "1.10" is also the number 1.10, and the import cannot know whether the application parses its
// values. Where that matters, it stops and asks for --strings.

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
)

const stringsName = "strings"

// stringForm is the argument of --strings.
type stringForm string

const (
	stringsUnset  stringForm = ""
	stringsAsText stringForm = "text"
	stringsAsJSON stringForm = "json"
)

// jsonValues converts the values of one JSON file to the bytes to store.
type jsonValues struct {
	form stringForm
	// scalars is for numbers and booleans, and containers for arrays and objects.
	scalars, containers valueKind
}

// valueKind is what the entries so far have had of one kind of JSON value.
type valueKind struct {
	// isPresent is set once a value has been of this kind. lookalike is the first string that has spelled one.
	isPresent bool
	lookalike string
}

func stringsFlag() cli.Flag {
	return &cli.StringFlag{
		Name:        stringsName,
		Usage:       "`FORM` in which to store a value that is a JSON string: text, or json to keep its quotes",
		DefaultText: `text, but an error if that may turn a string such as "1.10" into a number`,
	}
}

func (l *layout) setStrings(c *cli.Context) error {
	switch l.jsonValues.form = stringForm(c.String(stringsName)); {
	case !c.IsSet(stringsName):
		return nil
	case l.jsonValues.form != stringsAsText && l.jsonValues.form != stringsAsJSON:
		return shell.Usagef("--%s must be text or json, not %s", stringsName, shell.Quoted(string(l.jsonValues.form)))
	case l.peer != nil, l.records != nil:
		return shell.Usagef("--%s does not apply to whole documents, which are always stored as JSON: omit the flag", stringsName)
	}
	return nil
}

// ofMember converts a value of --format object, where any string that spells JSON is ambiguous.
func (v *jsonValues) ofMember(raw []byte) ([]byte, error) {
	value, err := v.convert(raw)
	if v.form == stringsUnset && raw[0] == '"' && json.Valid(value) {
		return nil, ambiguousString(string(value))
	}
	return value, err
}

// ofEntry converts the value of an entry. An export writes every value as a string, so "1.10" is ambiguous only in a file
// that has a number or a boolean too, and "[1]" only in one that has an array or an object.
func (v *jsonValues) ofEntry(raw []byte) ([]byte, error) {
	value, err := v.convert(raw)
	if err != nil || v.form != stringsUnset {
		return value, err
	}
	kind, name := v.kindOf(value)
	switch {
	case kind == nil:
		return value, nil
	case raw[0] != '"':
		kind.isPresent = true
	case kind.lookalike == "" && json.Valid(value):
		kind.lookalike = shell.Truncate(string(value))
	}
	if kind.isPresent && kind.lookalike != "" {
		return nil, fmt.Errorf("the file has %s too, and %w", name, ambiguousString(kind.lookalike))
	}
	return value, nil
}

func (v *jsonValues) convert(raw []byte) ([]byte, error) {
	if v.form == stringsAsJSON {
		return compactJSON(raw)
	}
	return textOf(raw)
}

// kindOf returns the kind of JSON value that a text starts like, and its name, or nil.
func (v *jsonValues) kindOf(text []byte) (*valueKind, string) {
	switch text = bytes.TrimSpace(text); {
	case len(text) == 0:
		return nil, ""
	case strings.ContainsRune("-0123456789tf", rune(text[0])):
		return &v.scalars, "numbers or booleans"
	case text[0] == '[', text[0] == '{':
		return &v.containers, "arrays or objects"
	default:
		return nil, ""
	}
}

func ambiguousString(text string) error {
	return fmt.Errorf("without its quotes, the string %s would read as another JSON value: add --%[2]s json to keep the quotes of "+
		"all strings, or --%[2]s text if your values are plain text", shell.Quoted(text), stringsName)
}
