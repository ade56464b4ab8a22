package shell

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/rest"
)

// errUsage is what all mistakes in the command line are; the user must change it.
var errUsage = errors.New("usage")

// usageError is a mistake in the command line; it reads without the word "usage".
type usageError struct{ message string }

func (e *usageError) Error() string { return e.message }

func (e *usageError) Unwrap() error { return errUsage }

func Usagef(format string, args ...any) error {
	return &usageError{message: fmt.Sprintf(format, args...)}
}

// FileError is a mistake in a file that the command line names, which is right itself.
type FileError struct{ Message string }

func (e *FileError) Error() string { return e.Message }

// KeyError is a failure at a table, and at a key if it is given, which the hint at what to do names.
type KeyError struct {
	Step, Table, Key string
	// Hint is what to do, unless the error's code says it.
	Hint string
	Err  error
}

func (e *KeyError) Error() string { return fmt.Sprintf("%s: %s", e.Step, e.Err) }

func (e *KeyError) Unwrap() error { return e.Err }

// ExpandHint puts the names where a hint speaks of TABLE and KEY, unless a shell would read them as something else.
func (e *KeyError) ExpandHint(hint string) string {
	for _, place := range [][2]string{{"TABLE", e.Table}, {"KEY", e.Key}} {
		if IsWord(place[1]) {
			hint = strings.ReplaceAll(hint, place[0], place[1])
		}
	}
	return hint
}

// RewordedError is an error in words that fit what was asked.
type RewordedError struct {
	Message string
	Err     error
}

func (e *RewordedError) Error() string { return e.Message }

func (e *RewordedError) Unwrap() error { return e.Err }

// noTableError is ErrNoTable for somebody who does not want to be told how to create what he was about to drop.
type noTableError struct {
	message string
	err     error
}

func (e *noTableError) Error() string { return e.message }

func (e *noTableError) Unwrap() error { return e.err }

// TableError is the failure of a verb on a table that had to be there.
func TableError(verb, table string, err error) error {
	return StepError(verb+" table "+Quoted(table), err)
}

// StepError is the failure of a step that needs a table.
func StepError(step string, err error) error {
	if rest.ProblemOf(err).Code == "no_table" {
		return &noTableError{message: step + ": no such table", err: err}
	}
	return fmt.Errorf("%s: %w", step, err)
}

// TrimBadRequest is what package rest has against a configuration.
func TrimBadRequest(err error) string {
	return strings.TrimPrefix(err.Error(), rest.ErrBadRequest.Error()+": ")
}

// Report says what went wrong and what to do next, and returns the exit code.
func (sh *Shell) Report(err error) int {
	if err == nil {
		return rest.ExitDone
	}
	if sh.JSON {
		body := rest.ErrorJSON{Code: codeOf(err), Message: err.Error(), Refused: rest.NewRefusedJSON(err)}
		_ = writeLine(sh.Stderr, errorJSON{ErrorJSON: body, Next: sh.hint(err), Exit: ExitCode(err)}) // when that fails there is nobody left to tell
		return ExitCode(err)
	}
	prefix := "kvnode:"
	if IsTerminal(sh.Stderr) && os.Getenv("NO_COLOR") == "" {
		prefix = "\x1b[31mkvnode:\x1b[0m"
	}
	_, _ = fmt.Fprintln(sh.Stderr, prefix, Indented(err.Error()))
	if next := sh.hint(err); next != "" {
		sh.Notef("  next: %s", next)
	}
	return ExitCode(err)
}

// errorJSON is the line on stderr in which a command that was asked for JSON ends when it fails.
type errorJSON struct {
	rest.ErrorJSON

	// Next is what to do, where the message does not say it.
	Next string `json:"next,omitempty"`
	Exit int    `json:"exit_code"`
}

// codeOf is the error's code in the table of package rest, or one that says as much as the exit code.
func codeOf(err error) string {
	if p := rest.ProblemOf(err); !errors.Is(err, errUsage) && errors.Is(err, p.Err) {
		return p.Code
	}
	switch ExitCode(err) {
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

func ExitCode(err error) int {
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

// ExitTrap is the exit code of a node that was started with --on-trap exit and has trapped.
const ExitTrap = 70
