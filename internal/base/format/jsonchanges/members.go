package jsonchanges

import (
	"bytes"

	"github.com/kvnode/kvnode/plugins/abi"
)

// names numbers the decoded names of members in the order in which they were added.
type names map[string]int

func (n names) add(d *document, members []member) {
	for _, m := range members {
		name := d.nameOf(m)
		if _, ok := n[string(name)]; !ok {
			n[string(name)] = len(n)
		}
	}
}

// touchedNames returns the names of two objects, without the identical members at their start and end.
func (c *comparison) touchedNames(before, after []member) names {
	areIdentical := func(i, j int) bool {
		return min(len(before), len(after)) > 0 && bytes.Equal(c.before.textOf(before[i]), c.after.textOf(after[j]))
	}
	for areIdentical(0, 0) {
		before, after = before[1:], after[1:]
	}
	for areIdentical(len(before)-1, len(after)-1) {
		before, after = before[:len(before)-1], after[:len(after)-1]
	}
	touched := names{}
	touched.add(&c.before, before)
	touched.add(&c.after, after)
	return touched
}

// namedPair has the values of one name in the two objects.
type namedPair struct {
	name          string
	before, after abi.Span
}

// pair finds the last member of each wanted name in both objects.
func (c *comparison) pair(wanted names, before, after []member) []namedPair {
	pairs := make([]namedPair, len(wanted))
	for name, i := range wanted {
		pairs[i].name = name
	}
	for _, m := range before {
		if i, ok := wanted[string(c.before.nameOf(m))]; ok {
			pairs[i].before = m.value
		}
	}
	for _, m := range after {
		if i, ok := wanted[string(c.after.nameOf(m))]; ok {
			pairs[i].after = m.value
		}
	}
	return pairs
}

// field returns the pair's place. It appends the name to pointer, escaped as in RFC 6901.
func (p namedPair) field(pointer []byte) abi.Field {
	for _, c := range []byte(p.name) {
		switch c {
		case '~':
			pointer = append(pointer, "~0"...)
		case '/':
			pointer = append(pointer, "~1"...)
		default:
			pointer = append(pointer, c)
		}
	}
	return abi.Field{Pointer: pointer, Before: p.before, After: p.after}
}
