package data

// With --records, a file has documents instead of entries: each row of a CSV file, or each object of a
// JSON file, is a whole value, and one of its columns is also the key. This file has the flags and the
// types of columns. records_import.go reads records, and records_export.go and records_csv.go write them.

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/strictjson"
	"github.com/kvnode/kvnode/internal/model/httpwire"
)

// columnType says how the cells of a CSV column become JSON values.
type columnType string

const (
	// typeDefault is typeText, except that it removes the apostrophe before a formula.
	typeDefault columnType = ""
	typeText    columnType = "text"
	// With the remaining types, an empty cell leaves its member out. typeOptional is otherwise
	// typeDefault.
	typeOptional columnType = "optional"
	typeNumber   columnType = "number"
	typeBoolean  columnType = "boolean"
	typeJSON     columnType = "json"
	// typeMixed is typeJSON for a cell that is JSON, and otherwise typeOptional.
	typeMixed columnType = "mixed"
)

// recordOptions holds the flags of an import with --records.
type recordOptions struct {
	// types is by the column's name, as the user has spelled it.
	types map[string]columnType
	// skipped has the arguments of --skip-column.
	skipped []string
	// decimalMark is ".", "," or empty if it was not given.
	decimalMark string
}

func recordFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "records", Usage: "store each whole row or object as a JSON object, under the key in --key-column"},
		&cli.StringSliceFlag{
			Name:      "column-type",
			Usage:     "with --records: read a CSV column as `NAME=TYPE`, where TYPE is number, boolean, json, text, optional for text that may be absent, or mixed for JSON among text",
			KeepSpace: true,
		},
		&cli.StringFlag{Name: "decimal-mark", Usage: "with --records: the `CHARACTER` before the fraction in columns of numbers, '.' or ','"},
		&cli.BoolFlag{Name: "repeated-keys", Usage: "with --records, --format object, or the format of another database: accept several records with one key; the last wins, unless the table is a bag"},
	}
}

func (l *layout) setRecords(c *cli.Context) error {
	if l.peer != nil {
		return nil
	}
	if !c.Bool("records") {
		recordsOnly := []string{"column-type", "decimal-mark"}
		if l.format != "object" {
			recordsOnly = append(recordsOnly, "repeated-keys")
		}
		l.mayRepeatNames = c.Bool("repeated-keys")
		return refuseFlags(c, "only applies to records: add --records, or omit the flag", recordsOnly...)
	}
	l.records = &recordOptions{types: map[string]columnType{}, skipped: c.StringSlice("skip-column"), decimalMark: c.String("decimal-mark")}
	switch mark := l.records.decimalMark; {
	case l.format == "object":
		return shell.Usagef("--format object stores each member as it is: omit --records")
	case c.IsSet("decimal-mark") && mark != "." && mark != ",":
		return shell.Usagef("--decimal-mark must be '.' or ',', not %s", shell.Quoted(mark))
	}
	return cmp.Or(l.records.setTypes(c.StringSlice("column-type")), refuseFlags(c, "stores one column, and --records all of them: omit one of the flags", "value-column"))
}

// refuseFlags returns an error about the first of the flags that is set.
func refuseFlags(c *cli.Context, why string, names ...string) error {
	if i := slices.IndexFunc(names, c.IsSet); i >= 0 {
		return shell.Usagef("--%s %s", names[i], why)
	}
	return nil
}

// setTypes reads the arguments of --column-type. They have been split at commas, which a name may contain.
func (o *recordOptions) setTypes(parts []string) error {
	for len(parts) > 0 {
		n := 1 + slices.IndexFunc(parts, func(part string) bool { return strings.Contains(part, "=") })
		n = cmp.Or(n, len(parts))
		if err := o.addType(strings.Join(parts[:n], ",")); err != nil {
			return err
		}
		parts = parts[n:]
	}
	return nil
}

func (o *recordOptions) addType(given string) error {
	at := strings.LastIndex(given, "=")
	as := columnType(given[at+1:])
	if at < 1 || !slices.Contains([]columnType{typeText, typeOptional, typeNumber, typeBoolean, typeJSON, typeMixed}, as) {
		return shell.Usagef("--column-type must be NAME=TYPE, with the type number, boolean, json, text, optional or mixed, not %s", shell.Quoted(given))
	}
	if _, isRepeated := o.types[given[:at]]; isRepeated {
		return shell.Usagef("--column-type names the column %s twice: give it one type", shell.Quoted(given[:at]))
	}
	o.types[given[:at]] = as
	return nil
}

// typesOf returns the type of each column of a header.
func (o *recordOptions) typesOf(names []string) ([]columnType, error) {
	types := make([]columnType, len(names))
	for _, name := range slices.Sorted(maps.Keys(o.types)) {
		switch i, err := findColumn(names, name); {
		case err != nil:
			return nil, err
		case i < 0:
			return nil, noColumn(name, "column-type", names)
		case types[i] != typeDefault:
			return nil, fmt.Errorf("--column-type names the column %s twice: give it one type", shell.Quoted(names[i]))
		default:
			types[i] = o.types[name]
		}
	}
	return types, nil
}

func noColumn(name, flag string, names []string) error {
	return fmt.Errorf("the header has no column %s, which --%s names: choose among %s", shell.Quoted(name), flag, listNames(names))
}

// findColumn returns the index of the name that a flag means, or -1. An exact match wins over names that
// differ in case or punctuation.
func findColumn(names []string, wanted string) (int, error) {
	if i := slices.Index(names, wanted); i >= 0 {
		return i, nil
	}
	found, folded := -1, foldName(wanted)
	for i, name := range names {
		if foldName(name) != folded {
			continue
		}
		if found >= 0 {
			return found, fmt.Errorf("%s could mean %s or %s: spell it exactly", shell.Quoted(wanted), shell.Quoted(names[found]), shell.Quoted(name))
		}
		found = i
	}
	return found, nil
}

// listNames lists the first few names for a message.
func listNames(names []string) string {
	const few = 8
	var quoted []string
	for _, name := range names[:min(few, len(names))] {
		quoted = append(quoted, shell.Quoted(name))
	}
	return shell.OrDash(shell.JoinList(quoted))
}

// suggestRecords is appended to the refusal of a file that may have records with these fields.
func (l *layout) suggestRecords(names []string) string {
	hint := "to store whole records as JSON objects, add --records"
	if l.chosen[roleKey] != "" {
		return hint
	}
	return hint + " --key-column " + shell.QuoteArg(likeliestKey(names))
}

// likeliestKey returns the name to suggest for --key-column.
func likeliestKey(names []string) string {
	for _, usual := range []string{"id", "key", "_id"} {
		if i := slices.IndexFunc(names, func(name string) bool { return foldName(name) == usual }); i >= 0 {
			return names[i]
		}
	}
	return "NAME"
}

var (
	// numberForm matches a number with the decimal mark ".", and captures its sign, its whole part without
	// leading zeros, its fraction and its exponent.
	numberForm = regexp.MustCompile(`^(?:\+|(-))?0*(\d*)(?:(\.\d+)|\.)?([eE][+-]?\d+)?$`)
	// groupedForm matches the start of a number that has thousands separators, if its decimal mark is ".".
	groupedForm = regexp.MustCompile(`^[+-]?[1-9]\d{0,2}([,' ’\x{a0}\x{202f}]\d{3})+(\.|$)`)
)

// parseNumber converts a cell to a JSON number with the same digits. Thousands separators are accepted
// only if the decimal mark is known. The default is ".", but not for 1.234 if mayBeComma is set.
func parseNumber(cell, mark string, mayBeComma bool) (string, error) {
	text := strings.Replace(cell, "−", "-", 1)
	if mark == "," || mark == "" && mayBeComma {
		swapped := strings.NewReplacer(".", ",", ",", ".").Replace(text)
		if mark == "," {
			text = swapped
		} else if strings.Contains(text, ".") && groupedForm.MatchString(swapped) {
			return "", fmt.Errorf("%s may have a fraction or a thousands separator: add --decimal-mark with the point or comma that starts a fraction", shell.Quoted(cell))
		}
	}
	if grouped := groupedForm.FindString(text); mark != "" {
		text = strings.NewReplacer(",", "", "'", "", " ", "", "’", "", "\u00a0", "", "\u202f", "").Replace(grouped) + text[len(grouped):]
	}
	digits, _, _ := strings.Cut(strings.ToLower(text), "e")
	switch parts := numberForm.FindStringSubmatch(text); {
	case parts != nil && strings.ContainsAny(digits, "0123456789"):
		return parts[1] + cmp.Or(parts[2], "0") + parts[3] + parts[4], nil
	case mark == "" && (strings.Contains(text, ",") || groupedForm.MatchString(text)):
		return "", fmt.Errorf("%s is not a plain number: add --decimal-mark with the point or comma that starts a fraction", shell.Quoted(cell))
	default:
		return "", fmt.Errorf("%s is not a number: correct it, or leave the column as text", shell.Quoted(cell))
	}
}

// usualMembers is enough for most records.
const usualMembers = 8

// document is a JSON object whose members keep their order and their bytes.
type document struct {
	names  []string
	values [][]byte
	// source is the object that was parsed, for as long as no member has been added.
	source []byte
}

// parseDocument splits an object that is valid JSON. The result shares its bytes.
func parseDocument(object []byte) (d document) {
	for name, value := range strictjson.Members(object) {
		d.add(httpwire.AsString(name), value)
	}
	d.source = object
	return d
}

func (d *document) insert(at int, name string, value []byte) {
	d.names, d.values, d.source = slices.Insert(d.names, at, name), slices.Insert(d.values, at, value), nil
}

func (d *document) add(name string, value []byte) {
	if d.names == nil {
		d.names, d.values = make([]string, 0, usualMembers), make([][]byte, 0, usualMembers)
	}
	d.names, d.values, d.source = append(d.names, name), append(d.values, value), nil
}

// member returns nil if the document has no member of that name.
func (d *document) member(name string) []byte {
	if i := slices.Index(d.names, name); i >= 0 {
		return d.values[i]
	}
	return nil
}

// checkNames refuses a repeated member, of whose values other programs would see only one.
func (d *document) checkNames() error {
	seen := make(map[string]struct{}, len(d.names))
	for _, name := range d.names {
		if _, isRepeated := seen[name]; isRepeated {
			return fmt.Errorf("it has the field %s more than once", shell.Quoted(name))
		}
		seen[name] = struct{}{}
	}
	return nil
}

func (d *document) encode() []byte {
	if d.source != nil {
		return d.source
	}
	size := len("{}")
	for i, name := range d.names {
		size += len(name) + len(`"":,`) + len(d.values[i])
	}
	b := append(make([]byte, 0, size), '{')
	for i, name := range d.names {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(append(appendQuotedJSON(b, name), ':'), d.values[i]...)
	}
	return append(b, '}')
}

// quoteJSON encodes text in UTF-8 as a JSON string. Unlike json.Marshal, it leaves <, > and & alone.
func quoteJSON(text string) []byte { return appendQuotedJSON(make([]byte, 0, len(text)+2), text) }

func appendQuotedJSON(to []byte, text string) []byte {
	if !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == '"' || r == '\\' }) {
		return append(append(append(to, '"'), text...), '"')
	}
	b := bytes.NewBuffer(to)
	encoder := json.NewEncoder(b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // a string can always be encoded
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

// compactJSON validates a value, and removes its white space.
func compactJSON(text []byte) ([]byte, error) {
	var b bytes.Buffer
	err := json.Compact(&b, text)
	return b.Bytes(), err
}

var errNotScalar = errors.New("it is neither a string nor a number")

// keyText returns the key that a JSON value stands for.
func keyText(value []byte) (string, error) {
	if !strings.ContainsRune(`"-0123456789`, rune(value[0])) {
		return "", errNotScalar
	}
	text, err := textOf(value)
	return httpwire.AsString(text), err
}

// stringOf is textOf for a JSON string. The result may share its bytes.
func stringOf(quoted []byte) (string, error) {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return httpwire.AsString(quoted[1 : len(quoted)-1]), nil
	}
	text, err := textOf(quoted)
	return httpwire.AsString(text), err
}
