package grow

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/goccy/go-yaml"
	"google.golang.org/protobuf/encoding/protowire"
)

// format converts between values and trees of map[string]any, []any and scalars.
type format struct {
	name string
	// isCertain means that values of other formats do not parse as this one by chance.
	isCertain bool
	// hasFixedMembers means that objects cannot grow, because a handler would not parse further members.
	hasFixedMembers bool
	// parse returns nil for a value of another format.
	parse func([]byte) any
	print func(any) []byte
}

func formats() []format {
	return []format{
		{name: "JSON", isCertain: true, parse: parseJSON, print: printWith(json.Marshal)},
		{name: "YAML", parse: parseYAML, print: printWith(yaml.Marshal)},
		{name: "protobuf", hasFixedMembers: true, parse: func(value []byte) any { return parseMessage(value, 0) }, print: printMessage},
		separated("lines", "\n"),
		separated("comma-separated text", ","),
		separated("words", " "),
	}
}

// parseAll returns nil unless all values that are not empty have the format.
func (f format) parseAll(values [][]byte) []any {
	trees := make([]any, len(values))
	for i, value := range values {
		if len(value) == 0 {
			continue
		}
		trees[i] = f.parse(value)
		if trees[i] == nil {
			return nil
		}
	}
	return trees
}

func printWith(marshal func(any) ([]byte, error)) func(any) []byte {
	return func(tree any) []byte {
		value, _ := marshal(tree) // an empty value does not grow, so its way is skipped
		return value
	}
}

func parseJSON(value []byte) (tree any) {
	d := json.NewDecoder(bytes.NewReader(value))
	d.UseNumber()
	if !json.Valid(value) || d.Decode(&tree) != nil {
		return nil
	}
	return unlessScalar(tree)
}

func parseYAML(value []byte) (tree any) {
	if !isText(value) || yaml.Unmarshal(value, &tree) != nil {
		return nil
	}
	return unlessScalar(tree)
}

func unlessScalar(tree any) any {
	switch tree.(type) {
	case map[string]any, []any:
		return tree
	}
	return nil
}

func isText(value []byte) bool {
	return utf8.Valid(value) && !bytes.ContainsFunc(value, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) })
}

// line is an element of separated text.
type line string

// labelled puts the label after the first word, which is the key in "pear=3" and in a row of CSV.
func (l line) labelled(label string) line {
	at := strings.IndexAny(string(l), " \t\r,;:=|")
	if at < 0 {
		at = len(l)
	}
	return l[:at] + line(label) + l[at:]
}

func separated(name, separator string) format {
	parse := func(value []byte) any {
		var list []any
		for text := range strings.SplitSeq(strings.Trim(string(value), separator), separator) {
			list = append(list, line(text))
		}
		return list
	}
	join := func(tree any) (value []byte) {
		list, _ := tree.([]any)
		for _, element := range list {
			value = fmt.Append(value, element, separator)
		}
		return bytes.TrimSuffix(value, []byte(separator))
	}
	return format{name: name, parse: parse, print: join}
}

// encodedField is a protobuf field of fixed width, with its tag.
type encodedField []byte

// parseMessage parses protobuf without a schema. Any field may be repeated, so each is a list under its number.
func parseMessage(value []byte, depth int) any {
	if depth > maxDepth || !bytes.ContainsFunc(value, unicode.IsControl) {
		return nil
	}
	message := map[string]any{}
	for len(value) > 0 {
		number, _, size := protowire.ConsumeField(value)
		if size < 0 {
			return nil
		}
		name := strconv.Itoa(int(number))
		list, _ := message[name].([]any)
		message[name] = append(list, parseField(value[:size], depth))
		value = value[size:]
	}
	return message
}

func parseField(field []byte, depth int) any {
	_, kind, size := protowire.ConsumeTag(field)
	if kind == protowire.VarintType {
		n, _ := protowire.ConsumeVarint(field[size:])
		return n
	}
	if kind != protowire.BytesType {
		return encodedField(field)
	}
	content, _ := protowire.ConsumeBytes(field[size:])
	if message := parseMessage(content, depth+1); message != nil {
		return message
	}
	return string(content)
}

func printMessage(tree any) (value []byte) {
	message, _ := tree.(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(message)) {
		number, _ := strconv.Atoi(name)
		list, _ := message[name].([]any)
		for _, field := range list {
			value = appendField(value, protowire.Number(number), field)
		}
	}
	return value
}

func appendField(value []byte, number protowire.Number, field any) []byte {
	switch field := field.(type) {
	case encodedField:
		return append(value, field...)
	case uint64:
		return protowire.AppendVarint(protowire.AppendTag(value, number, protowire.VarintType), field)
	case string:
		return protowire.AppendString(protowire.AppendTag(value, number, protowire.BytesType), field)
	}
	return protowire.AppendBytes(protowire.AppendTag(value, number, protowire.BytesType), printMessage(field))
}
