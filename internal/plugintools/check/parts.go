package check

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/plugins"
)

// editKind is what an edit does to a part of a value.
type editKind int

const (
	// editRemove removes a field, an element or a line. Undoing that is an addition.
	editRemove editKind = iota
	// editText changes a string.
	editText
	// editNumber raises a whole number.
	editNumber
)

// part is a place in a value that a client can edit.
type part struct {
	kind editKind
	// path has the position of each field or element that leads to the part.
	path []int
	// onlyAsSum marks a number inside an element or line. Unless the handler adds it up, it may be
	// what identifies that element, so that changing it could collide with another.
	onlyAsSum bool
}

// overlaps reports whether one part contains the other.
func (p part) overlaps(q part) bool {
	n := min(len(p.path), len(q.path))
	return slices.Equal(p.path[:n], q.path[:n])
}

// amounts says how far each part is edited: 0 or 1, or for a number how much was added.
type amounts []int

// plus returns a copy in which n is added to one amount.
func (a amounts) plus(part, n int) amounts {
	a = slices.Clone(a)
	a[part] += n
	return a
}

// editable is a value that is divided into parts, so that the correct result of any set of edits
// can be computed without the handler.
type editable struct {
	// root is a JSON document, or else a list of the words between separators.
	root      any
	separator string
	parts     []part
}

// editable divides a value into parts.
func (c *corpus) editable(value []byte) *editable {
	e := &editable{}
	e.root, e.separator = c.decode(value)
	editor(func(p part) int {
		e.parts = append(e.parts, p)
		return 0
	}).edit(e.root, nil, false)
	return e
}

// decode returns a JSON document, or else the words of a text and their separator. The
// separator is the most preferred one in the corpus, so a line with spaces is one word if other
// values have several lines.
func (c *corpus) decode(value []byte) (root any, separator string) {
	if document, ok := documentOf(value); ok {
		return document, ""
	}
	at := strings.IndexFunc(separators, func(s rune) bool { return len(c.words[byte(s)]) > 0 })
	separator = string(separators[max(at, 0)])
	words := []any{}
	for word := range strings.SplitSeq(string(value), separator) {
		if word != "" {
			words = append(words, word)
		}
	}
	return words, separator
}

// value returns the value with its parts edited by these amounts.
func (e *editable) value(a amounts) plugins.Version {
	next := -1
	root := editor(func(part) int { next++; return a[next] }).edit(e.root, nil, false)
	list, isList := root.([]any)
	if !isList || e.separator == "" {
		return plugins.Version{Value: encode(root)}
	}
	words := make([]string, len(list))
	for i, word := range list {
		words[i], _ = word.(string)
	}
	return plugins.Version{Value: []byte(strings.Join(words, e.separator))}
}

// editor returns the amount for each part. It is asked about all parts, always in the same order.
type editor func(part) int

// edit returns an edited copy of node. Inside an element it edits only numbers, since anything else
// may identify the element.
func (amount editor) edit(node any, path []int, inElement bool) any {
	switch node := node.(type) {
	case map[string]any:
		return amount.editObject(node, path, inElement)
	case []any:
		return amount.editList(node, path)
	case json.Number:
		return json.Number(amount.editNumber(node.String(), path, inElement))
	case string:
		if inElement {
			from, to := digits(node)
			return node[:from] + amount.editNumber(node[from:to], path, true) + node[to:]
		}
		return node + strings.Repeat("x", amount(part{kind: editText, path: path}))
	}
	return node
}

func (amount editor) editObject(object map[string]any, path []int, inElement bool) any {
	edited := map[string]any{}
	for i, name := range sortedNames(object) {
		at := append(slices.Clip(path), i)
		edited[name] = amount.edit(object[name], at, inElement)
		if !inElement && amount(part{kind: editRemove, path: at}) > 0 {
			delete(edited, name)
		}
	}
	return edited
}

// editList leaves out repeated elements: removing one of them from a set would change nothing.
func (amount editor) editList(list []any, path []int) any {
	edited, seen := []any{}, map[string]bool{}
	for i, element := range list {
		text := string(encode(element))
		if seen[text] {
			continue
		}
		seen[text] = true
		at := append(slices.Clip(path), i)
		element = amount.edit(element, at, true)
		if amount(part{kind: editRemove, path: at}) == 0 {
			edited = append(edited, element)
		}
	}
	return edited
}

// editNumber returns text unchanged unless it is a 32-bit integer.
func (amount editor) editNumber(text string, path []int, inElement bool) string {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		return text
	}
	if more := amount(part{kind: editNumber, path: path, onlyAsSum: inElement}); more != 0 {
		return strconv.FormatInt(n+int64(more), 10)
	}
	return text
}

// alike reports whether two versions have the same content, in any order and formatting.
func (c *corpus) alike(a, b plugins.Version) bool {
	x, _ := c.decode(a.Value)
	y, _ := c.decode(b.Value)
	return a.Deleted == b.Deleted && bytes.Equal(encode(sortLists(x)), encode(sortLists(y)))
}

// sortLists sorts all lists in node, in place.
func sortLists(node any) any {
	switch node := node.(type) {
	case map[string]any:
		for _, field := range node {
			sortLists(field)
		}
	case []any:
		for _, element := range node {
			sortLists(element)
		}
		slices.SortFunc(node, func(a, b any) int { return bytes.Compare(encode(a), encode(b)) })
	}
	return node
}
