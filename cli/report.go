package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/rest"
)

// report says what went wrong and what to do next, and returns the exit code.
func (sh *shell) report(err error) int {
	if err == nil {
		return rest.ExitDone
	}
	if sh.json {
		body := rest.ErrorJSON{Code: codeOf(err), Message: err.Error(), Refused: rest.NewRefusedJSON(err)}
		_ = writeLine(sh.stderr, errorJSON{ErrorJSON: body, Next: sh.hint(err), Exit: exitCode(err)}) // when that fails there is nobody left to tell
		return exitCode(err)
	}
	prefix := "kvnode:"
	if isTerminal(sh.stderr) && os.Getenv("NO_COLOR") == "" {
		prefix = "\x1b[31mkvnode:\x1b[0m"
	}
	_, _ = fmt.Fprintln(sh.stderr, prefix, indented(err.Error()))
	if next := sh.hint(err); next != "" {
		sh.notef("  next: %s", next)
	}
	return exitCode(err)
}

// errorJSON is the line on stderr in which a command that was asked for JSON ends when it fails.
type errorJSON struct {
	rest.ErrorJSON

	// Next is what to do, where the message does not say it.
	Next string `json:"next,omitempty"`
	Exit int    `json:"exit_code"`
}

// noteJSON is a line of talk on stderr.
type noteJSON struct {
	Note string `json:"note"`
}

// notef writes a message for people, harmless whatever is in it. When that fails there is nobody left to tell.
func (sh *shell) notef(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if sh.json {
		for line := range strings.Lines(text) {
			_ = writeLine(sh.stderr, noteJSON{strings.TrimSpace(line)})
		}
		return
	}
	if strings.Count(text, "\n") > strings.Count(format, "\n") {
		text = indented(text)
	}
	_, _ = fmt.Fprintln(sh.stderr, printable(text))
}

// logger logs where the talk goes.
func (sh *shell) logger(o *slog.HandlerOptions) *slog.Logger {
	if sh.json {
		return slog.New(slog.NewJSONHandler(sh.stderr, o))
	}
	return slog.New(slog.NewTextHandler(sh.stderr, o))
}

// codeOf is the error's code in the table of package rest, or one that says as much as the exit code.
func codeOf(err error) string {
	if p := rest.ProblemOf(err); !errors.Is(err, errUsage) && errors.Is(err, p.Err) {
		return p.Code
	}
	switch exitCode(err) {
	case rest.ExitUsage:
		return "usage"
	case rest.ExitNotFound:
		return "not_found"
	case rest.ExitConflict:
		return "conflict"
	case rest.ExitUnavailable:
		return "unavailable"
	case ExitTrap:
		return "trap"
	default:
		return "failed"
	}
}

func exitCode(err error) int {
	coder, hasCode := errors.AsType[cli.ExitCoder](err)
	switch {
	case errors.Is(err, errUsage), errors.Is(err, plugins.ErrConfig) && !errors.Is(err, plugins.ErrCacheDir): // limits are flags
		return rest.ExitUsage
	case errors.Is(err, kvnode.ErrExitOnTrap):
		return ExitTrap
	case hasCode:
		return coder.ExitCode()
	default:
		return rest.ProblemOf(err).Exit
	}
}

// jsonLineWriter makes an object of each line that is written to it, unless it is one, so that programs can read all of stderr. Safe for concurrent use.
type jsonLineWriter struct {
	w io.Writer

	mu   sync.Mutex // guards what follows, and the order of the lines
	rest []byte     // the beginning of a line whose end is still to come
}

// Write implements io.Writer.
func (o *jsonLineWriter) Write(p []byte) (int, error) {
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

func (o *jsonLineWriter) line(line []byte) error {
	line = bytes.TrimSpace(line)
	if len(line) == 0 {
		return nil
	}
	if line[0] == '{' && json.Valid(line) {
		_, err := escapingWriter{o.w}.Write(append(line, '\n'))
		return err
	}
	return writeLine(o.w, noteJSON{string(line)})
}

// flush writes a last line that has no end.
func (o *jsonLineWriter) flush() {
	_, _ = o.Write([]byte("\n")) // there is nobody left to tell
}
