package cli

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf8"

	"github.com/urfave/cli/v2"
)

// What commands that list things print for programs, for their help.
const (
	jsonArray = "With --output json it prints one array."
	jsonLines = "With --output json it prints one object a line."
)

// maxCell is how many characters of a key or value a table shows; JSON shows all.
const maxCell = 100

// isFormat says whether --output may have this value.
func isFormat(s string) bool { return s == "table" || s == "json" || s == "csv" }

// show prints a value: in JSON, or as the table that fill writes, cells separated by tabs.
func (sh *shell) show(c *cli.Context, value any, fill func(w *tableWriter)) error {
	if c.String("output") == "json" {
		encoder := json.NewEncoder(escapingWriter{sh.stdout})
		encoder.SetEscapeHTML(false)
		encoder.SetIndent("", "  ")
		return wrapOutputError(encoder.Encode(value))
	}
	w := newTableWriter(sh.stdout)
	fill(w)
	return w.flush()
}

// showDone says that something is done to the thing of this kind and name: to people on stderr, in JSON as an object.
func (sh *shell) showDone(c *cli.Context, kind, name, done string) error {
	if c.String("output") == "json" {
		return sh.show(c, map[string]any{kind: name, done: true}, func(*tableWriter) {})
	}
	sh.notef("%s %s %s", kind, name, done)
	return nil
}

// noteIfEmpty says what it means that a list is empty, to people.
func (sh *shell) noteIfEmpty(c *cli.Context, length int, format string, args ...any) {
	if length == 0 && c.String("output") != "json" {
		sh.notef(format, args...)
	}
}

// showLine prints one of many values in JSON, on one line.
func (sh *shell) showLine(value any) error { return wrapOutputError(writeLine(sh.stdout, value)) }

// writeLine writes a value in JSON, on one line.
func writeLine(w io.Writer, value any) error {
	encoder := json.NewEncoder(escapingWriter{w})
	encoder.SetEscapeHTML(false)
	return encoder.Encode(value)
}

func wrapOutputError(err error) error {
	if err != nil {
		return fmt.Errorf("write output: %w", err)
	}
	return nil
}

// tableWriter is a table that aligns its columns. It keeps its first error for flush.
type tableWriter struct {
	w *tabwriter.Writer
	// out gathers the cells, so that the lines of processes which share a pipe stay whole.
	out *bufio.Writer
	err error
}

func newTableWriter(w io.Writer) *tableWriter {
	out := bufio.NewWriter(w)
	return &tableWriter{w: tabwriter.NewWriter(out, 0, 0, 2, ' ', 0), out: out}
}

// row writes the cells of one line.
func (g *tableWriter) row(cells ...any) {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		texts[i] = escapeCell(fmt.Sprint(cell))
	}
	if _, err := fmt.Fprintln(g.w, strings.Join(texts, "	")); g.err == nil {
		g.err = err
	}
}

// optionalRow writes a row with one cell, unless there is nothing to say.
func (g *tableWriter) optionalRow(name, value string) {
	if value != "" {
		g.row(name, value)
	}
}

// flush aligns what was written and prints it.
func (g *tableWriter) flush() error {
	return wrapOutputError(cmp.Or(g.err, g.w.Flush(), g.out.Flush()))
}

// maxQuoted is how many bytes of a name or key a message shows.
const maxQuoted = 64

// quoted is a name or key within a message: in quotes, and cut when it is long.
func quoted(s string) string {
	if len(s) <= maxQuoted {
		return strconv.Quote(s)
	}
	return strconv.Quote(truncatedPrefix(s)) + "…"
}

// truncate is quoted without the quotes.
func truncate(s string) string {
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

// cell is a key or a value as a table shows it: quoted when it would disturb the table or the terminal, cut when it is long.
func cell[T ~string | ~[]byte](raw T) string { return displayText(raw, isUnambiguous) }

// keyWord is cell for a key that a space ends: one with spaces is quoted.
func keyWord(key string) string {
	return displayText(key, func(s string) bool { return isUnambiguous(s) && !strings.Contains(s, " ") })
}

// displayText is a text of at most maxCell characters, in quotes unless it may stand as it is.
func displayText[T ~string | ~[]byte](raw T, bare func(string) bool) string {
	s := string(raw)
	cut := ""
	if utf8.RuneCountInString(s) > maxCell {
		s, cut = string([]rune(s)[:maxCell]), "…"
		if !utf8.ValidString(string(raw)) {
			s = string(raw)[:maxCell]
		}
	}
	if s == "" || s[0] == '"' || !bare(s) {
		s = strconv.Quote(s)
	}
	return s + cut
}

// isUnambiguous says that a text is seen as it is, and where it begins and ends: no space is at an end of it or beside another.
func isUnambiguous(s string) bool {
	return isPlain(s) && strings.TrimSpace(s) == s && !strings.Contains(s, "  ")
}

func isPlain(s string) bool {
	if !utf8.ValidString(s) {
		return false
	}
	return strings.IndexFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) < 0
}

// orDash fills an empty cell.
func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
