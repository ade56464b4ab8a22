package strictjson

import "bytes"

// Counter counts the elements of the lists in a JSON object without decoding it, and without
// allocating. A few bytes of text can become hundreds in memory, so a server counts first. The counts
// of a text that is not valid JSON mean nothing. The zero value is ready to use.
type Counter struct {
	// Outer counts the elements of the lists that are members of the object itself, and Longest
	// those of the longest of them. Inner counts the elements of all other lists.
	Outer, Longest, Inner int

	depth       int
	objects     uint64 // bit n is set if the container at depth n is an object; deeper ones count as lists
	length      int    // of the current outer list
	mayBeginOne bool   // the next token is an element of a list, unless it ends the list
	isInString  bool
	isEscaped   bool // the previous piece ended within an escape
}

// outerDepth is the depth of a list that is a member of the top-level object.
const outerDepth = 2

// Count counts the next piece of the text.
func (c *Counter) Count(piece []byte) {
	for len(piece) > 0 {
		if c.isInString {
			piece = c.skipString(piece)
			continue
		}
		if b := piece[0]; b > ' ' {
			c.token(b)
		}
		piece = piece[1:]
	}
}

func (c *Counter) token(b byte) {
	if c.mayBeginOne && b != ']' {
		c.addElement()
	}
	c.mayBeginOne = false
	switch b {
	case '"':
		c.isInString = true
	case '{':
		c.depth++
		c.objects |= 1 << c.depth
	case '[':
		c.depth++
		c.objects &^= 1 << c.depth
		if c.mayBeginOne = true; c.depth == outerDepth {
			c.length = 0
		}
	case '}', ']':
		c.depth = max(c.depth-1, 0)
	case ',':
		c.mayBeginOne = c.objects&(1<<c.depth) == 0
	}
}

func (c *Counter) addElement() {
	if c.depth != outerDepth {
		c.Inner++
		return
	}
	c.Outer, c.length = c.Outer+1, c.length+1
	c.Longest = max(c.Longest, c.length)
}

// skipString returns what follows the next quote, which ends the string unless it is escaped.
func (c *Counter) skipString(piece []byte) []byte {
	if c.isEscaped {
		c.isEscaped = false
		return piece[1:]
	}
	before, after, hasQuote := bytes.Cut(piece, []byte{'"'})
	endsInEscape := (len(before)-len(bytes.TrimRight(before, `\`)))%2 == 1
	c.isInString, c.isEscaped = endsInEscape || !hasQuote, endsInEscape && !hasQuote
	return after
}
