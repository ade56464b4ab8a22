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
)

// IsFormat says whether --output may have this value.
func IsFormat(s string) bool { return s == "table" || s == "json" || s == "csv" }

// Show prints a value: in JSON, or as the table that fill writes, cells separated by tabs.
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

// ShowDone says that something is done to the thing of this kind and name: to people on stderr, in JSON as an object.
func (sh *Shell) ShowDone(c *cli.Context, kind, name, done string) error {
	if c.String("output") == "json" {
		return sh.Show(c, map[string]any{kind: name, done: true}, func(*TableWriter) {})
	}
	sh.Notef("%s %s %s", kind, name, done)
	return nil
}

// ShowLine prints one of many values in JSON, on one line.
func (sh *Shell) ShowLine(value any) error { return WrapOutputError(writeLine(sh.Stdout, value)) }

// writeLine writes a value in JSON, on one line.
func writeLine(w io.Writer, value any) error {
	encoder := json.NewEncoder(EscapingWriter{w})
	encoder.SetEscapeHTML(false)
	return encoder.Encode(value)
}

func WrapOutputError(err error) error {
	if err != nil {
		return fmt.Errorf("write output: %w", err)
	}
	return nil
}

// TableWriter is a table that aligns its columns. It keeps its first error for flush.
type TableWriter struct {
	w *tabwriter.Writer
	// out gathers the cells, so that the lines of processes which share a pipe stay whole.
	out *bufio.Writer
	err error
}

func NewTableWriter(w io.Writer) *TableWriter {
	out := bufio.NewWriter(w)
	return &TableWriter{w: tabwriter.NewWriter(out, 0, 0, 2, ' ', 0), out: out}
}

// Row writes the cells of one line.
func (g *TableWriter) Row(cells ...any) {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		texts[i] = escapeCell(fmt.Sprint(cell))
	}
	if _, err := fmt.Fprintln(g.w, strings.Join(texts, "	")); g.err == nil {
		g.err = err
	}
}

// OptionalRow writes a row with one cell, unless there is nothing to say.
func (g *TableWriter) OptionalRow(name, value string) {
	if value != "" {
		g.Row(name, value)
	}
}

// Flush aligns what was written and prints it.
func (g *TableWriter) Flush() error {
	return WrapOutputError(cmp.Or(g.err, g.w.Flush(), g.out.Flush()))
}
