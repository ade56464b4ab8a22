package pluginlimits

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"iter"
	"slices"
)

const (
	header        = "\x00asm\x01\x00\x00\x00"
	customSection = 0
	dataSection   = 11
	// sectionName starts the custom section: the length of its name, and the name. A Declared in JSON follows.
	sectionName = "\x0dkvnode.limits"
	// maxOldSegments is the most data segments that versions up to 0.3.0 load.
	maxOldSegments = 1 << 16
)

// section is the part module[start:end].
type section struct {
	id         byte
	start, end int
	content    []byte
}

// Of returns what a module declares. Like any custom section, one that is malformed is ignored.
func Of(module []byte) Declared {
	s, ok := find(module)
	var d Declared
	if !ok || json.Unmarshal(s.content[len(sectionName):], &d) != nil {
		return Declared{}
	}
	if d.MaxValueBytes != 0 && checkMaxValue(d.MaxValueBytes) != nil {
		return Declared{}
	}
	return d
}

// Embed returns a copy of the module that declares d, instead of what it has declared so far.
func (d Declared) Embed(module []byte) []byte {
	module = slices.Clone(module)
	if s, ok := find(module); ok {
		module = slices.Delete(module, s.start, s.end)
	}
	if d == (Declared{}) {
		return module
	}
	text, _ := json.Marshal(d) // numbers and strings always encode
	module = binary.AppendUvarint(append(module, customSection), uint64(len(sectionName)+len(text)))
	return append(append(module, sectionName...), text...)
}

// ExceedsOldSegments reports whether versions up to 0.3.0 refuse a module for its number of data segments.
func ExceedsOldSegments(module []byte) bool {
	for s := range sections(module) {
		if s.id == dataSection {
			count, _ := binary.Uvarint(s.content)
			return count > maxOldSegments
		}
	}
	return false
}

func find(module []byte) (section, bool) {
	for s := range sections(module) {
		if s.id == customSection && bytes.HasPrefix(s.content, []byte(sectionName)) {
			return s, true
		}
	}
	return section{}, false
}

// sections yields a module's sections, up to the first that is cut short.
func sections(module []byte) iter.Seq[section] {
	return func(yield func(section) bool) {
		if !bytes.HasPrefix(module, []byte(header)) {
			return
		}
		for start := len(header); start < len(module); {
			size, n := binary.Uvarint(module[start+1:])
			from := start + 1 + n
			if n <= 0 || size > uint64(len(module)-from) {
				return
			}
			end := from + int(size)
			if !yield(section{module[start], start, end, module[from:end]}) {
				return
			}
			start = end
		}
	}
}
