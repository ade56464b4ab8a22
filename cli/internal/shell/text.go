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

// IsTerminalSafe says that a terminal shows a character, and does nothing else: lines, tabs, all kinds of
// spaces and what joins characters are.
func IsTerminalSafe(r rune) bool {
	return unicode.IsPrint(r) || unicode.Is(unicode.Zs, r) || strings.ContainsRune("\n\t\u200c\u200d", r)
}

// Printable makes text that came from elsewhere harmless for a terminal.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if IsTerminalSafe(r) {
			return r
		}
		return utf8.RuneError
	}, s)
}

// Indented is printable for a message, none of whose further lines may pass for another message.
func Indented(s string) string {
	return strings.ReplaceAll(Printable(s), "\n", "\n    ")
}

// escapeCell is printable for a table, in which a tab would begin a column and a line feed a row.
func escapeCell(s string) string {
	return strings.ReplaceAll(strings.ReplaceAll(Printable(s), "\n", `\n`), "\t", "  ")
}

// EscapeJSON is JSON in which what a terminal would not show stands as \u escapes. It means the same.
func EscapeJSON(text string) string {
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

// EscapingWriter writes whole values of JSON as escaped does. Package json escapes the controls below the
// space, but not those from DEL on, nor the marks that turn the direction of text.
type EscapingWriter struct{ W io.Writer }

func (e EscapingWriter) Write(p []byte) (int, error) {
	if !slices.ContainsFunc(p, func(b byte) bool { return b > '~' }) {
		return e.W.Write(p)
	}
	if _, err := io.WriteString(e.W, EscapeJSON(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// QuoteArg is a text as one word of a command that people may paste.
func QuoteArg(s string) string {
	if IsShellWord(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// IsWord says that a name is one plain word of a command line, and short enough for a message.
func IsWord(s string) bool { return len(s) <= maxQuoted && IsShellWord(s) }

// IsShellWord says that no shell reads a text as anything but one word, and no command as a flag.
func IsShellWord(s string) bool {
	const others = "_.:/@%+,="
	plain := func(r rune) bool {
		return 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '-' || strings.ContainsRune(others, r)
	}
	return s != "" && s[0] != '-' && strings.TrimLeftFunc(s, plain) == ""
}

// MaxCell is how many characters of a key or value a table shows; JSON shows all.
const MaxCell = 100

// maxQuoted is how many bytes of a name or key a message shows.
const maxQuoted = 64

// Quoted is a name or key within a message: in quotes, and cut when it is long.
func Quoted(s string) string {
	if len(s) <= maxQuoted {
		return strconv.Quote(s)
	}
	return strconv.Quote(truncatedPrefix(s)) + "…"
}

// Truncate is quoted without the quotes.
func Truncate(s string) string {
	if len(s) <= maxQuoted {
		return s
	}
	return truncatedPrefix(s) + "…"
}

// truncatedPrefix is at most maxQuoted bytes of a longer text; it does not end within a character.
func truncatedPrefix(s string) string {
	for end := maxQuoted; end > maxQuoted-utf8.UTFMax; end-- {
		if utf8.RuneStart(s[end]) {
			return s[:end]
		}
	}
	return s[:maxQuoted]
}

// Cell is a key or a value as a table shows it: quoted when it would disturb the table or the terminal, cut when it is long.
func Cell[T ~string | ~[]byte](raw T) string { return DisplayText(raw, IsUnambiguous) }

// KeyWord is cell for a key that a space ends: one with spaces is quoted.
func KeyWord(key string) string {
	return DisplayText(key, func(s string) bool { return IsUnambiguous(s) && !strings.Contains(s, " ") })
}

// DisplayText is a text of at most maxCell characters, in quotes unless it may stand as it is.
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

// IsUnambiguous says that a text is seen as it is, and where it begins and ends: no space is at an end of it or beside another.
func IsUnambiguous(s string) bool {
	return IsPlain(s) && strings.TrimSpace(s) == s && !strings.Contains(s, "  ")
}

func IsPlain(s string) bool {
	if !utf8.ValidString(s) {
		return false
	}
	return strings.IndexFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) < 0
}

// OrDash fills an empty cell.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

func YesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// JoinList lists words for people.
func JoinList(words []string) string { return strings.Join(words, ", ") }

func Plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// ShortHash is the beginning of a hash, enough to name it.
func ShortHash(hash string) string { return hash[:min(len(hash), 12)] }

// Rounded is a time to three digits or so.
func Rounded(d time.Duration) time.Duration {
	unit := time.Nanosecond
	for d >= 1000*unit {
		unit *= 10
	}
	return d.Round(unit)
}
