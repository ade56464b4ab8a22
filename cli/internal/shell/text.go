package shell

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// IsTerminalSafe reports whether a terminal merely displays r. That includes newline, tab, all
// kinds of spaces, and the zero-width joiners.
func IsTerminalSafe(r rune) bool {
	return unicode.IsPrint(r) || unicode.Is(unicode.Zs, r) || strings.ContainsRune("\n\t\u200c\u200d", r)
}

// IsAllTerminalSafe reports whether each character of a text is.
func IsAllTerminalSafe(text string) bool {
	for i := range len(text) {
		if isPrintableASCII := ' ' <= text[i] && text[i] <= '~'; !isPrintableASCII {
			return !strings.ContainsFunc(text[i:], func(r rune) bool { return !IsTerminalSafe(r) })
		}
	}
	return true
}

// Printable makes untrusted text safe for a terminal by replacing unsafe characters.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if IsTerminalSafe(r) {
			return r
		}
		return utf8.RuneError
	}, s)
}

// Indented is like [Printable], and indents continuation lines so that they cannot pass for
// separate messages.
func Indented(s string) string {
	return strings.ReplaceAll(Printable(s), "\n", "\n    ")
}

// escapeCell is like Printable, and also replaces the tabs and newlines that would break a table.
func escapeCell(s string) string {
	return strings.ReplaceAll(strings.ReplaceAll(Printable(s), "\n", `\n`), "\t", "  ")
}

// EscapeJSON rewrites the characters in JSON text that are unsafe for a terminal as \u escapes,
// which keeps its meaning.
func EscapeJSON(text string) string {
	if IsAllTerminalSafe(text) && utf8.ValidString(text) {
		return text
	}
	var b strings.Builder
	b.Grow(len(text))
	for _, r := range text {
		if IsTerminalSafe(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.Encode([]rune{r}) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}

// EscapingWriter applies [EscapeJSON] to each write, which must be a whole JSON value. Package json
// escapes the ASCII control characters, but not DEL, the C1 controls or the bidirectional marks.
type EscapingWriter struct{ W io.Writer }

// Write implements io.Writer.
func (e EscapingWriter) Write(p []byte) (int, error) {
	if !slices.ContainsFunc(p, func(b byte) bool { return b > '~' }) {
		return e.W.Write(p)
	}
	if _, err := io.WriteString(e.W, EscapeJSON(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// QuoteArg quotes s, if necessary, for use in a suggested shell command.
func QuoteArg(s string) string {
	if IsShellWord(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// IsWord reports whether s is a shell word that is short enough for a message.
func IsWord(s string) bool { return len(s) <= maxQuoted && IsShellWord(s) }

// IsShellWord reports whether s needs no shell quoting and cannot be mistaken for a flag.
func IsShellWord(s string) bool {
	const others = "_.:/@%+,="
	plain := func(r rune) bool {
		return 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '-' || strings.ContainsRune(others, r)
	}
	return s != "" && s[0] != '-' && strings.TrimLeftFunc(s, plain) == ""
}

// MaxCell limits the characters of a key or value in a table. JSON output has no limit.
const MaxCell = 100

// maxQuoted limits the bytes of a name or key in a message.
const maxQuoted = 64

// Quoted quotes a name or key for a message, and truncates a long one.
func Quoted(s string) string {
	if len(s) <= maxQuoted {
		return strconv.Quote(s)
	}
	return strconv.Quote(truncatedPrefix(s)) + "…"
}

// Truncate is like [Quoted], without the quotes.
func Truncate(s string) string {
	if len(s) <= maxQuoted {
		return s
	}
	return truncatedPrefix(s) + "…"
}

// truncatedPrefix returns at most maxQuoted bytes of a longer text, without splitting a character.
func truncatedPrefix(s string) string {
	for end := maxQuoted; end > maxQuoted-utf8.UTFMax; end-- {
		if utf8.RuneStart(s[end]) {
			return s[:end]
		}
	}
	return s[:maxQuoted]
}

// Cell formats a key or value for a table. It quotes text that would be ambiguous or unsafe, and
// truncates long text.
func Cell[T ~string | ~[]byte](raw T) string { return DisplayText(raw, IsUnambiguous) }

// KeyWord is like [Cell], and also quotes a key with spaces, for output in which a space ends the
// key.
func KeyWord(key string) string {
	return DisplayText(key, func(s string) bool { return IsUnambiguous(s) && !strings.Contains(s, " ") })
}

// DisplayText truncates text to MaxCell characters, and quotes it. The callback bare reports
// whether a text may be shown without quotes.
func DisplayText[T ~string | ~[]byte](raw T, bare func(string) bool) string {
	s := string(raw)
	cut := ""
	if utf8.RuneCountInString(s) > MaxCell {
		s, cut = string([]rune(s)[:MaxCell]), "…"
		if !utf8.ValidString(string(raw)) {
			s = string(raw)[:MaxCell]
		}
	}
	if s == "" || s[0] == '"' || !bare(s) {
		s = strconv.Quote(s)
	}
	return s + cut
}

// IsUnambiguous reports whether s can be shown unquoted: it is printable, and has no leading,
// trailing or repeated spaces.
func IsUnambiguous(s string) bool {
	return IsPlain(s) && strings.TrimSpace(s) == s && !strings.Contains(s, "  ")
}

// IsPlain reports whether s is valid UTF-8 and entirely printable.
func IsPlain(s string) bool {
	if !utf8.ValidString(s) {
		return false
	}
	return strings.IndexFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) < 0
}

// OrDash returns s, or "-" if it is empty.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// YesNo formats a boolean for a table.
func YesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// JoinList joins words with commas.
func JoinList(words []string) string { return strings.Join(words, ", ") }

// Plural formats a count with its noun, as in "1 key" or "2 keys".
func Plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// ShortHash abbreviates a hash to 12 characters.
func ShortHash(hash string) string { return hash[:min(len(hash), 12)] }

// Rounded rounds a duration to about three significant digits.
func Rounded(d time.Duration) time.Duration {
	unit := time.Nanosecond
	for d >= 1000*unit {
		unit *= 10
	}
	return d.Round(unit)
}
