package shell

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/kvnode/kvnode/internal/base/logqueue"
)

// Shell holds the streams and the credentials of one run of the program.
type Shell struct {
	// ReadOnly is set if the command never writes to the cluster.
	ReadOnly bool
	// TakesIdempotencyKey says that the command has the flag --idempotency-key.
	TakesIdempotencyKey bool

	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// RawStderr is Stderr without the wrapping of --output json, for programs that kvnode runs.
	RawStderr io.Writer
	// Screen is where progress is drawn: stderr if that is a terminal, and otherwise nil.
	Screen io.Writer
	// JSON is set by --output json, which makes stderr machine-readable too.
	JSON  bool
	Login login
	// logQueue buffers a node's writes to stderr. It is nil except in 'kvnode start'.
	logQueue *logqueue.Queue
}

// IsTerminal reports whether a stream is a terminal.
func IsTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// noteJSON is a message on stderr with --output json.
type noteJSON struct {
	Note string `json:"note"`
}

// Notef prints a message on stderr, with unsafe characters replaced. Write errors are ignored,
// since they could not be reported anywhere.
func (sh *Shell) Notef(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if sh.JSON {
		for line := range strings.Lines(text) {
			_ = writeLine(sh.Stderr, noteJSON{strings.TrimSpace(line)})
		}
		return
	}
	if strings.Count(text, "\n") > strings.Count(format, "\n") {
		text = Indented(text)
	}
	_, _ = fmt.Fprintln(sh.Stderr, Printable(text))
}

// NoteIfEmpty prints a message if a list is empty and the output is not JSON.
func (sh *Shell) NoteIfEmpty(c *cli.Context, length int, format string, args ...any) {
	if length == 0 && c.String("output") != "json" {
		sh.Notef(format, args...)
	}
}

// Logger returns a logger that writes to stderr, in JSON with --output json.
func (sh *Shell) Logger(o *slog.HandlerOptions) *slog.Logger {
	if sh.JSON {
		return slog.New(slog.NewJSONHandler(sh.Stderr, o))
	}
	return slog.New(slog.NewTextHandler(sh.Stderr, o))
}

// SurviveClosedPipes makes a write to a closed pipe on stdout or stderr fail, where it would otherwise kill
// the process. It is never undone, because a write may still be in progress when the command returns.
func SurviveClosedPipes() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// QueueStderr keeps a slow or closed stderr from blocking a node. It returns the writer to use
// instead, and a function to call before the process exits.
func (sh *Shell) QueueStderr(stderr io.Writer) (queued io.Writer, flush func()) {
	SurviveClosedPipes()
	ignoreTerminalStop()
	sh.logQueue = new(logqueue.Queue)
	return sh.logQueue.Writer(stderr), sh.logQueue.Flush
}

// NodeLogger returns a logger for the queued stderr. QueueStderr must have been called.
func (sh *Shell) NodeLogger(level slog.Leveler) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	if sh.JSON {
		options.ReplaceAttr = durationInSeconds
	}
	return sh.logQueue.Logger(sh.Logger(options).Handler())
}

// durationInSeconds puts a duration's unit in its key. In JSON, slog would write bare nanoseconds.
func durationInSeconds(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() != slog.KindDuration {
		return a
	}
	return slog.Float64(a.Key+"_seconds", a.Value.Duration().Seconds())
}

// JSONLineWriter wraps each line in a JSON object unless it already is one, so that programs can
// parse all of stderr. It is safe for concurrent use.
type JSONLineWriter struct {
	W io.Writer

	mu   sync.Mutex // guards what follows, and the order of the lines
	rest []byte     // an incomplete last line
}

// Write implements io.Writer.
func (w *JSONLineWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.rest = append(w.rest, p...)
	for {
		line, rest, ended := bytes.Cut(w.rest, []byte("\n"))
		if !ended {
			return len(p), nil
		}
		w.rest = rest
		if err := w.line(line); err != nil {
			return 0, err
		}
	}
}

func (w *JSONLineWriter) line(line []byte) error {
	line = bytes.TrimSpace(line)
	if len(line) == 0 {
		return nil
	}
	if line[0] == '{' && json.Valid(line) {
		_, err := EscapingWriter{w.W}.Write(append(line, '\n'))
		return err
	}
	return writeLine(w.W, noteJSON{string(line)})
}

// Flush writes an incomplete last line.
func (w *JSONLineWriter) Flush() {
	_, _ = w.Write([]byte("\n")) // a failure cannot be reported anywhere
}
