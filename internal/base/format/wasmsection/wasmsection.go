// Package wasmsection finds and adds the sections of a WebAssembly module, without validating it.
package wasmsection

import (
	"bytes"
	"encoding/binary"
	"iter"
)

const header = "\x00asm\x01\x00\x00\x00"

// The IDs of sections.
const (
	Custom  = 0
	Exports = 7
	Data    = 11
)

// Section is the part module[Start:End]. Content aliases the module.
type Section struct {
	ID         byte
	Start, End int
	Content    []byte
}

// All yields a module's sections, up to the first that is cut short.
func All(module []byte) iter.Seq[Section] {
	return func(yield func(Section) bool) {
		if !bytes.HasPrefix(module, []byte(header)) {
			return
		}
		for start := len(header); start < len(module); {
			content, rest, ok := cutVector(module[start+1:])
			end := len(module) - len(rest)
			if !ok || !yield(Section{module[start], start, end, content}) {
				return
			}
			start = end
		}
	}
}

// FindCustom returns the first custom section of a name. Its Content is what follows the name.
func FindCustom(module []byte, name string) (Section, bool) {
	for s := range All(module) {
		if found, content, _ := cutVector(s.Content); s.ID == Custom && string(found) == name {
			s.Content = content
			return s, true
		}
	}
	return Section{}, false
}

// AppendCustom appends a custom section to a module.
func AppendCustom(module []byte, name string, content []byte) []byte {
	named := append(binary.AppendUvarint(nil, uint64(len(name))), name...)
	module = binary.AppendUvarint(append(module, Custom), uint64(len(named)+len(content)))
	return append(append(module, named...), content...)
}

// FindExport returns the bytes of the module that are the name of an exported function, or nil if there is none of that name.
func FindExport(module []byte, name string) []byte {
	const function = 0
	for s := range All(module) {
		if s.ID != Exports {
			continue
		}
		for exports := skipNumber(s.Content); ; {
			found, rest, _ := cutVector(exports)
			if len(rest) == 0 {
				return nil
			}
			if string(found) == name && rest[0] == function {
				return found
			}
			exports = skipNumber(rest[1:])
		}
	}
	return nil
}

// cutVector splits off the bytes that a leading length announces.
func cutVector(b []byte) (vector, rest []byte, ok bool) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, false
	}
	return b[n:][:size], b[n:][size:], true
}

func skipNumber(b []byte) []byte {
	if _, n := binary.Uvarint(b); n > 0 {
		return b[n:]
	}
	return nil
}
