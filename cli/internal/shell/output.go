package shell

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/internal/model/httpwire"
)

// IsFormat reports whether s is a valid value of --output.
func IsFormat(s string) bool { return s == "table" || s == "json" || s == "csv" }

// Show prints value as JSON, or else the table that fill writes.
func (sh *Shell) Show(c *cli.Context, value any, fill func(w *TableWriter)) error {
	if c.String("output") == "json" {
		encoder := json.NewEncoder(EscapingWriter{sh.Stdout})
		encoder.SetEscapeHTML(false)
		encoder.SetIndent("", "  ")
		return WrapOutputError(encoder.Encode(value))
	}
	w := NewTableWriter(sh.Stdout)
	fill(w)
	return w.Flush()
}

// ShowDone confirms an action, such as "table carts dropped": as a note on stderr, or as a JSON
// object on stdout.
func (sh *Shell) ShowDone(c *cli.Context, kind, name, done string) error {
	if c.String("output") == "json" {
		return sh.Show(c, map[string]any{kind: name, done: true}, func(*TableWriter) {})
	}
	sh.Notef("%s %s %s", kind, name, done)
	return nil
}

// ShowLine prints a value as one line of JSON.
func (sh *Shell) ShowLine(value any) error { return WrapOutputError(writeLine(sh.Stdout, value)) }

func writeLine(w io.Writer, value any) error {
	encoder := json.NewEncoder(EscapingWriter{w})
	encoder.SetEscapeHTML(false)
	return encoder.Encode(value)
}

// LineBuffer is ShowLine for many lines. It writes only whole ones, and few enough at once that those of processes which
// share a pipe do not interleave. It keeps its first error.
type LineBuffer struct{ out *bufio.Writer }

// NewLineBuffer returns a LineBuffer that writes to w.
func NewLineBuffer(w io.Writer) *LineBuffer {
	const pipeBufferBytes = 4096
	return &LineBuffer{out: bufio.NewWriterSize(w, pipeBufferBytes)}
}

// Encode adds a value.
func (l *LineBuffer) Encode(value any) error {
	line, err := httpwire.EncodeJSON(value)
	if err != nil {
		return WrapOutputError(err)
	}
	return l.Add(line[:len(line)-1])
}

// Add adds a JSON text without a newline.
func (l *LineBuffer) Add(text []byte) error {
	safe := EscapeJSON(httpwire.AsString(text))
	if len(safe) >= l.out.Available() {
		_ = l.out.Flush() // Write repeats the error
	}
	_, err := l.out.Write(append(append(l.out.AvailableBuffer(), safe...), '\n'))
	return WrapOutputError(err)
}

// Flush writes the buffered lines.
func (l *LineBuffer) Flush() error { return WrapOutputError(l.out.Flush()) }

// WrapOutputError marks an error as a failure to write the output. It returns nil for nil.
func WrapOutputError(err error) error {
	if err != nil {
		return fmt.Errorf("write output: %w", err)
	}
	return nil
}

// TableWriter writes rows with aligned columns. It keeps its first error for Flush.
type TableWriter struct {
	w *tabwriter.Writer
	// out buffers the cells, so that lines from processes that share a pipe do not interleave.
	out *bufio.Writer
	err error
}

// NewTableWriter returns a TableWriter that writes to w.
func NewTableWriter(w io.Writer) *TableWriter {
	out := bufio.NewWriter(w)
	return &TableWriter{w: tabwriter.NewWriter(out, 0, 0, 2, ' ', 0), out: out}
}

// Row writes the cells of one line.
func (w *TableWriter) Row(cells ...any) {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		texts[i] = escapeCell(fmt.Sprint(cell))
	}
	if _, err := fmt.Fprintln(w.w, strings.Join(texts, "	")); w.err == nil {
		w.err = err
	}
}

// OptionalRow writes a name and a value, unless the value is empty.
func (w *TableWriter) OptionalRow(name, value string) {
	if value != "" {
		w.Row(name, value)
	}
}

// Flush aligns what was written and prints it.
func (w *TableWriter) Flush() error {
	return WrapOutputError(cmp.Or(w.err, w.w.Flush(), w.out.Flush()))
}
