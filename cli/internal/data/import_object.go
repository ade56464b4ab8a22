package data

// With --format object, each member of a JSON object is a key and its value.

import (
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/input"
)

var (
	errNullMember     = errors.New(`null could mean no value or the text "null": omit the key, or write a string`)
	errRepeatedMember = errors.New("an earlier member has this name too: if each object is a record, use --records instead of " +
		"--format object; to let the last win, add --repeated-keys")
)

// objectEntries yields the members of a JSON object as entries.
func (l *layout) objectEntries(file io.Reader) iter.Seq2[importEntry, error] {
	return func(yield func(importEntry, error) bool) {
		names := newStoredKeys(maxRememberedKeys)
		for m, err := range input.Members(file, maxEntryBytes) {
			var item importEntry
			if err == nil {
				item, err = l.parseMember(m, &names)
			}
			if !yield(item, err) || err != nil {
				return
			}
		}
		if names.isIncomplete {
			l.notef("only the first %d names were checked for duplicates: if a later one was repeated, its last value was stored", names.limit)
		}
	}
}

// parseMember adds the member's name to names, unless names may repeat.
func (l *layout) parseMember(m input.Member, names *storedKeys) (importEntry, error) {
	value, err := l.jsonValues.ofMember(m.Raw)
	switch {
	case string(m.Raw) == "null":
		err = errNullMember
	case names.has(m.Name):
		err = errRepeatedMember
	case !l.mayRepeatNames:
		names.add(m.Name)
	}
	if err != nil {
		return importEntry{}, &input.Error{Line: m.Line, Err: fmt.Errorf("key %s: %w", shell.Quoted(m.Name), err)}
	}
	return importEntry{Key: m.Name, Value: value, line: m.Line, size: len(m.Name) + len(value)}, nil
}
