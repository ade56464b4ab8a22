package jsonchanges

import (
	"bytes"
	"slices"

	"github.com/kvnode/kvnode/plugins/abi"
)

// noteRepeatAmong looks for a repeated name among the members of one object of the new value.
func (c *comparison) noteRepeatAmong(members []member) {
	c.names = c.names[:0]
	for _, m := range members {
		c.names = append(c.names, c.after.nameOf(m))
	}
	c.noteRepeatedName(c.names)
}

// noteRepeatWithin looks for a repeated name in all objects of a valid part of the new value.
func (c *comparison) noteRepeatWithin(part abi.Span) {
	c.names = c.names[:0]
	var firstNames []int // of the open objects, as indexes of c.names
	for at, end := int(part.Offset), int(part.Offset+part.Len); at < end; at++ {
		switch c.after.text[at] {
		case '{':
			firstNames = append(firstNames, len(c.names))
		case '}':
			first := firstNames[len(firstNames)-1]
			c.noteRepeatedName(c.names[first:])
			c.names, firstNames = c.names[:first], firstNames[:len(firstNames)-1]
		case '"':
			next := c.after.quoted(at)
			if c.after.peek(c.after.space(next)) == ':' {
				c.names = append(c.names, unquote(c.after.text[at:next]))
			}
			at = next - 1
		}
	}
}

func (c *comparison) noteRepeatedName(names [][]byte) {
	slices.SortFunc(names, bytes.Compare)
	for i := 1; i < len(names) && c.repeated == nil; i++ {
		if bytes.Equal(names[i-1], names[i]) {
			c.repeated = new(string(names[i]))
		}
	}
}
