package cli

import (
	"fmt"
	"strings"
)

// keyError is a failure at a table, and at a key if it is given, which the hint at what to do names.
type keyError struct {
	step, table, key string
	// hint is what to do, unless the error's code says it.
	hint string
	err  error
}

func (e *keyError) Error() string { return fmt.Sprintf("%s: %s", e.step, e.err) }
func (e *keyError) Unwrap() error { return e.err }

// rewordedError is an error in words that fit what was asked.
type rewordedError struct {
	message string
	err     error
}

func (e *rewordedError) Error() string { return e.message }
func (e *rewordedError) Unwrap() error { return e.err }

// expandHint puts the names where a hint speaks of TABLE and KEY, unless a shell would read them as something else.
func (e *keyError) expandHint(hint string) string {
	for _, place := range [][2]string{{"TABLE", e.table}, {"KEY", e.key}} {
		if isWord(place[1]) {
			hint = strings.ReplaceAll(hint, place[0], place[1])
		}
	}
	return hint
}

// isWord says that a name is one plain word of a command line, and short enough for a message.
func isWord(s string) bool { return len(s) <= maxQuoted && isShellWord(s) }

// isShellWord says that no shell reads a text as anything but one word, and no command as a flag.
func isShellWord(s string) bool {
	const others = "_.:/@%+,="
	plain := func(r rune) bool {
		return 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '-' || strings.ContainsRune(others, r)
	}
	return s != "" && s[0] != '-' && strings.TrimLeftFunc(s, plain) == ""
}
