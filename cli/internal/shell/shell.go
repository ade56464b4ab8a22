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

	"github.com/kvnode/kvnode/internal/logqueue"
)

// Shell is where one run of the program reads and writes.
type Shell struct {
	// ReadOnly says that the command writes nothing to the cluster.
	ReadOnly bool

	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// Screen is where progress is drawn: stderr if that is a terminal, else nil.
	Screen io.Writer
	// JSON says that programs read the output, and the talk too.
	JSON  bool
	Login login
	// logQueue has what a node has yet to write to stderr; nil in all other commands.
	logQueue *logqueue.Queue
}

func IsTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// noteJSON is a line of talk on stderr.
type noteJSON struct {
	Note string `json:"note"`
}

// Notef writes a message for people, harmless whatever is in it. When that fails there is nobody left to tell.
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

// NoteIfEmpty says what it means that a list is empty, to people.
func (sh *Shell) NoteIfEmpty(c *cli.Context, length int, format string, args ...any) {
	if length == 0 && c.String("output") != "json" {
		sh.Notef(format, args...)
	}
}

// Logger logs where the talk goes.
func (sh *Shell) Logger(o *slog.HandlerOptions) *slog.Logger {
	if sh.JSON {
		return slog.New(slog.NewJSONHandler(sh.Stderr, o))
	}
	return slog.New(slog.NewTextHandler(sh.Stderr, o))
}

// QueueStderr makes a node independent of whoever reads its standard error. It returns the writer to
// use instead, and a function to call before the process exits.
func (sh *Shell) QueueStderr(stderr io.Writer) (queued io.Writer, flush func()) {
	// A Go program dies when it writes to a closed pipe on stderr, unless it asks for the signal.
	// It keeps asking until it exits, because a write may still be under way after the flush.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	ignoreTerminalStop()
	sh.logQueue = new(logqueue.Queue)
	return sh.logQueue.Writer(stderr), sh.logQueue.Flush
}

// NodeLogger logs to the queued standard error.
func (sh *Shell) NodeLogger(level slog.Leveler) *slog.Logger {
	return sh.logQueue.Logger(sh.Logger(&slog.HandlerOptions{Level: level}).Handler())
}

// JSONLineWriter makes an object of each line that is written to it, unless it is one, so that programs can read all of stderr. Safe for concurrent use.
type JSONLineWriter struct {
	W io.Writer

	mu   sync.Mutex // guards what follows, and the order of the lines
	rest []byte     // the beginning of a line whose end is still to come
}

// Write implements io.Writer.
func (o *JSONLineWriter) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.rest = append(o.rest, p...)
	for {
		line, rest, ended := bytes.Cut(o.rest, []byte("\n"))
		if !ended {
			return len(p), nil
		}
		o.rest = rest
		if err := o.line(line); err != nil {
			return 0, err
		}
	}
}

func (o *JSONLineWriter) line(line []byte) error {
	line = bytes.TrimSpace(line)
	if len(line) == 0 {
		return nil
	}
	if line[0] == '{' && json.Valid(line) {
		_, err := EscapingWriter{o.W}.Write(append(line, '\n'))
		return err
	}
	return writeLine(o.W, noteJSON{string(line)})
}

// Flush writes a last line that has no end.
func (o *JSONLineWriter) Flush() {
	_, _ = o.Write([]byte("\n")) // there is nobody left to tell
}
