package jsonscan

// Finding the parts of a text, without decoding or copying them.

import "bytes"

// EachChild calls visit with each element of an array, or with each member of an object, repeated ones included. name has
// its quotes, and is nil for an element. It reports whether the whole text is valid, which is not known before the last
// call, and returns false at once if visit does. A text that is neither an array nor an object has no children.
func EachChild(text []byte, visit func(name, value []byte) bool) (isValid bool) {
	s := scanner{text: trimSpace(text), maxDepth: MaxDepth, ignoresEncoding: true}
	if opening := s.byteAt(0); opening != '{' && opening != '[' {
		return s.value(0, 0) == len(s.text)
	}
	closing := closingOf(s.text[0])
	at, hasChild := s.open(0, 0, closing)
	for hasChild {
		var name []byte
		if closing == '}' {
			end := s.name(at)
			if end == invalid {
				return false
			}
			name, at = s.text[at:end], s.colon(end)
		}
		end := s.value(at, 1)
		if end == invalid || !visit(name, s.text[at:end]) {
			return false
		}
		at, hasChild = s.separator(end, closing)
	}
	return at == len(s.text)
}

// Find returns the value at a path of member names, or nil if there is none or the text is not valid. Of several members
// with one name, the last counts. isNamed compares a name as it is written, with its quotes, to one of the path.
func Find(text []byte, path []string, isNamed func(quoted []byte, name string) bool) []byte {
	f := finder{text: trimSpace(text), maxDepth: MaxDepth, ignoresEncoding: true, isNamed: isNamed}
	if found, end := f.find(0, 0, path); end == len(f.text) {
		return found
	}
	return nil
}

type finder struct {
	scanner

	isNamed func(quoted []byte, name string) bool
}

// find scans a value, and returns the part of it that the path names, or nil.
func (f *finder) find(start, depth int, path []string) (found []byte, end int) {
	if len(path) == 0 || f.byteAt(start) != '{' {
		end = f.value(start, depth)
		if len(path) > 0 || end == invalid {
			return nil, end
		}
		return f.text[start:end], end
	}
	at, hasChild := f.open(start, depth, '}')
	for hasChild {
		nameEnd := f.name(at)
		if nameEnd != invalid && f.isNamed(f.text[at:nameEnd], path[0]) {
			found, end = f.find(f.colon(nameEnd), depth+1, path[1:])
		} else {
			end = f.value(f.colon(nameEnd), depth+1)
		}
		at, hasChild = f.separator(end, '}')
	}
	return found, at
}

// EndOfString returns the offset after the string whose opening quote is at start, or len(text) if it has no end. It
// does not validate the string.
func EndOfString(text []byte, start int) int {
	for at := start + 1; ; at++ {
		length := bytes.IndexByte(text[at:], '"')
		if length < 0 {
			return len(text)
		}
		at += length
		backslashes := 0
		for text[at-backslashes-1] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return at + 1
		}
	}
}
