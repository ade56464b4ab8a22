// Package grow turns the values of a small conflict into large ones that its handler is likely to accept.
//
// It parses the values as JSON, YAML, protobuf or separated text, and repeats the content of one list, object or
// string. Each copy gets a label, which is the same in all values. So the large conflict has the small one's edits many
// times over.
//
// Only the handler knows which list may be long, and which field identifies a record. A label in any other field may
// spoil a date or a status. So [Ways] returns every choice, and the caller finds out which of them the handler merges.
package grow

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// maxDepth bounds the nesting that is searched.
const maxDepth = 12

// Way is one way to grow the values of a conflict.
type Way struct {
	// Place names the format and the part that grows, such as "JSON /items".
	Place string
	// IsList reports that the part is a list in a document, which is what usually grows in real values.
	IsList bool

	format format
	// trees has the parsed values, and nil for empty ones.
	trees []any
	// path leads to the part. In a list, any step leads to the first element.
	path []string
	// field is the member of a list's records that gets the label. If it is empty, all do.
	field string
}

// Ways returns the ways to grow some values, those of lists first. Empty values stay empty.
func Ways(values [][]byte) []Way {
	var lists, others []Way
	seen := map[[2]string]bool{}
	add := func(w Way) {
		id := [2]string{w.Place, w.field}
		switch {
		case seen[id]: // another value has the same part
		case w.IsList:
			lists = append(lists, w)
		default:
			others = append(others, w)
		}
		seen[id] = true
	}
	for _, f := range formats() {
		trees := f.parseAll(values)
		for _, tree := range trees {
			Way{format: f, trees: trees}.search(tree, add)
		}
		if trees != nil && f.isCertain {
			break
		}
	}
	return append(lists, others...)
}

// search finds the ways in and below the part at w.path.
func (w Way) search(part any, found func(Way)) {
	if len(w.path) > maxDepth {
		return
	}
	w.Place = w.format.name
	if len(w.path) > 0 {
		w.Place += " /" + strings.Join(w.path, "/")
	}
	switch part := part.(type) {
	case string:
		found(w)
	case map[string]any:
		if !w.format.hasFixedMembers {
			found(w)
		}
		for _, name := range slices.Sorted(maps.Keys(part)) {
			w.below(name).search(part[name], found)
		}
	case []any:
		if len(part) == 0 {
			return
		}
		w.below("0").search(part[0], found)
		record, isRecord := part[0].(map[string]any)
		w.IsList = len(w.path) > 0 && len(part) > 1 || isRecord
		for _, w.field = range append(slices.Sorted(maps.Keys(record)), "") {
			found(w)
		}
	}
}

func (w Way) below(step string) Way {
	w.path = append(slices.Clone(w.path), step)
	return w
}

// To returns the values with as many copies as fit, so that the largest has nearly size bytes, and never more.
// It returns nil if they do not grow, or are too large already.
func (w Way) To(size int) [][]byte {
	const sample = 8
	first := Largest(w.withCopies(0))
	growth := Largest(w.withCopies(sample)) - first
	if growth <= 0 {
		return nil
	}
	for copies := (size - first) * sample / growth; copies > 0; {
		values := w.withCopies(copies)
		largest := Largest(values)
		if largest <= size {
			return values
		}
		copies = int(int64(copies) * int64(size-first) / int64(largest-first))
	}
	return nil
}

// Largest returns the size of the largest value.
func Largest(values [][]byte) (size int) {
	for _, v := range values {
		size = max(size, len(v))
	}
	return size
}

func (w Way) withCopies(copies int) [][]byte {
	values := make([][]byte, len(w.trees))
	for i, tree := range w.trees {
		if tree != nil {
			values[i] = w.format.print(w.repeatAt(tree, w.path, copies))
		}
	}
	return values
}

// repeatAt returns the tree with copies at a path, if it has that. It does not change its argument.
func (w Way) repeatAt(tree any, path []string, copies int) any {
	if len(path) == 0 {
		return w.repeat(tree, copies)
	}
	if object, _ := tree.(map[string]any); object[path[0]] != nil {
		object = maps.Clone(object)
		object[path[0]] = w.repeatAt(object[path[0]], path[1:], copies)
		return object
	}
	if list, _ := tree.([]any); len(list) > 0 {
		return append([]any{w.repeatAt(list[0], path[1:], copies)}, list[1:]...)
	}
	return tree
}

func (w Way) repeat(part any, copies int) any {
	switch part := part.(type) {
	case string:
		return strings.Repeat(part, 1+copies)
	case map[string]any:
		object := maps.Clone(part)
		for i := range copies {
			for name, member := range part {
				object[name+strconv.Itoa(labelOf(i))] = member
			}
		}
		return object
	case []any:
		list := slices.Clone(part)
		for i := range copies {
			for _, element := range part {
				list = append(list, labelled(element, w.field, labelOf(i)))
			}
		}
		return list
	}
	return part
}

// labelOf returns a distinct label for each copy. They are out of order, because sorted input is cheap to sort.
func labelOf(i int) int {
	const first, count, stride = 1000, 9000, 5563 // the last two are coprime
	return first + i/count*count + i%count*stride%count
}

// labelled returns a copy of part whose strings and whole numbers have a label: those in the field, or else all.
func labelled(part any, field string, label int) any {
	switch part := part.(type) {
	case string:
		return part + strconv.Itoa(label)
	case line:
		return part.labelled(strconv.Itoa(label))
	case uint64:
		return part + 1000*uint64(label)
	case json.Number:
		if n, err := strconv.ParseUint(string(part), 10, 63); err == nil {
			return labelled(n, "", label)
		}
	case []any:
		list := make([]any, len(part))
		for i := range part {
			list[i] = labelled(part[i], "", label)
		}
		return list
	case map[string]any:
		record := maps.Clone(part)
		for name := range part {
			if field == "" || name == field {
				record[name] = labelled(part[name], "", label)
			}
		}
		return record
	}
	return part
}
