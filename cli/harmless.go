package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// isTerminalSafe says that a terminal shows a character, and does nothing else: lines, tabs, all kinds of
// spaces and what joins characters are.
func isTerminalSafe(r rune) bool {
	return unicode.IsPrint(r) || unicode.Is(unicode.Zs, r) || strings.ContainsRune("\n\t\u200c\u200d", r)
}

// printable makes text that came from elsewhere harmless for a terminal.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if isTerminalSafe(r) {
			return r
		}
		return utf8.RuneError
	}, s)
}

// indented is printable for a message, none of whose further lines may pass for another message.
func indented(s string) string {
	return strings.ReplaceAll(printable(s), "\n", "\n    ")
}

// escapeCell is printable for a table, in which a tab would begin a column and a line feed a row.
func escapeCell(s string) string {
	return strings.ReplaceAll(strings.ReplaceAll(printable(s), "\n", `\n`), "\t", "  ")
}

// escapeJSON is JSON in which what a terminal would not show stands as \u escapes. It means the same.
func escapeJSON(text string) string {
	var b strings.Builder
	b.Grow(len(text))
	for _, r := range text {
		if isTerminalSafe(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.Encode([]rune{r}) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}

// escapingWriter writes whole values of JSON as escaped does. Package json escapes the controls below the
// space, but not those from DEL on, nor the marks that turn the direction of text.
type escapingWriter struct{ w io.Writer }

func (e escapingWriter) Write(p []byte) (int, error) {
	if !slices.ContainsFunc(p, func(b byte) bool { return b > '~' }) {
		return e.w.Write(p)
	}
	if _, err := io.WriteString(e.w, escapeJSON(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// shellQuote is a text as one word of a command that people may paste.
func shellQuote(s string) string {
	if isShellWord(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
