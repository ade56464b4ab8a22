package shell

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/rest"
)

// errUsage matches every error in the command line itself.
var errUsage = errors.New("usage")

// usageError is an errUsage whose message does not include the word "usage".
type usageError struct{ message string }

func (e *usageError) Error() string { return e.message }

func (e *usageError) Unwrap() error { return errUsage }

// Usagef returns an error in the command line, which has exit code 2.
func Usagef(format string, args ...any) error {
	return &usageError{message: fmt.Sprintf(format, args...)}
}

// FileError is an error in the content of a file. It wraps nothing, so its exit code is 1.
type FileError struct{ Message string }

func (e *FileError) Error() string { return e.Message }

// KeyError is a failed step on a table and, optionally, a key. Their names are substituted into the
// hint.
type KeyError struct {
	Step, Table, Key string
	// Hint, if set, replaces the hint for the error's code.
	Hint string
	Err  error
}

func (e *KeyError) Error() string { return fmt.Sprintf("%s: %s", e.Step, e.Err) }

func (e *KeyError) Unwrap() error { return e.Err }

// ExpandHint replaces TABLE and KEY in a hint with the actual names, unless those would need shell
// quoting.
func (e *KeyError) ExpandHint(hint string) string {
	for _, place := range [][2]string{{"TABLE", e.Table}, {"KEY", e.Key}} {
		if IsWord(place[1]) {
			hint = strings.ReplaceAll(hint, place[0], place[1])
		}
	}
	return hint
}

// ExitError sets the exit code for Err. Without Err it prints no message, which is for passing on the
// exit code of another program.
type ExitError struct {
	Code int
	Err  error
}

func (e *ExitError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit code %d", e.Code)
	}
	return e.Err.Error()
}

func (e *ExitError) Unwrap() error { return e.Err }

// ExitCode implements cli.ExitCoder.
func (e *ExitError) ExitCode() int { return e.Code }

// noTableError is kv.ErrNoTable without the advice to create the table, which would be wrong for a
// command such as drop.
type noTableError struct {
	message string
	err     error
}

func (e *noTableError) Error() string { return e.message }

func (e *noTableError) Unwrap() error { return e.err }

// TableError wraps the failure of a verb on a table that is expected to exist.
func TableError(verb, table string, err error) error {
	return StepError(verb+" table "+Quoted(table), err)
}

// StepError wraps the failure of a step that expects a table to exist.
func StepError(step string, err error) error {
	if rest.ProblemOf(err).Code == "no_table" {
		return &noTableError{message: step + ": no such table", err: err}
	}
	return fmt.Errorf("%s: %w", step, err)
}

// TrimBadRequest returns an error's message without the prefix of rest.ErrBadRequest.
func TrimBadRequest(err error) string {
	return strings.TrimPrefix(err.Error(), rest.ErrBadRequest.Error()+": ")
}

// Report prints an error and a hint on what to do next, and returns the exit code.
func (sh *Shell) Report(err error) int {
	if err == nil {
		return rest.ExitDone
	}
	if exit, ok := errors.AsType[*ExitError](err); ok && exit.Err == nil {
		return exit.Code
	}
	if sh.JSON {
		body := httpwire.ErrorJSON{Code: codeOf(err), Message: err.Error(), Refused: httpwire.NewRefusedJSON(err, codeOf)}
		if failure, ok := errors.AsType[*kvnode.FunctionError](err); ok {
			body.Reason, body.SHA256 = failure.Reason, failure.SHA256
		}
		// A failure cannot be reported anywhere.
		_ = writeLine(sh.Stderr, errorJSON{ErrorJSON: body, Next: sh.hint(err), Exit: ExitCode(err)})
		return ExitCode(err)
	}
	prefix := "kvnode:"
	if sh.Screen != nil && os.Getenv("NO_COLOR") == "" {
		prefix = "\x1b[31mkvnode:\x1b[0m"
	}
	_, _ = fmt.Fprintln(sh.Stderr, prefix, Indented(err.Error()))
	if next := sh.hint(err); next != "" {
		sh.Notef("  next: %s", next)
	}
	return ExitCode(err)
}

// errorJSON is the last line on stderr when a command with --output json fails.
type errorJSON struct {
	httpwire.ErrorJSON

	// Next is a hint on what to do, unless the message already has one.
	Next string `json:"next,omitempty"`
	Exit int    `json:"exit_code"`
}

// codeOf returns the error's code from the table in package rest, or else a code derived from the
// exit code.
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

// ExitCode returns the exit code for an error.
func ExitCode(err error) int {
	coder, hasCode := errors.AsType[cli.ExitCoder](err)
	switch {
	// The limits and the handler configuration come from flags.
	case errors.Is(err, errUsage), errors.Is(err, plugins.ErrHandlerConfig),
		errors.Is(err, plugins.ErrConfig) && !errors.Is(err, plugins.ErrCacheDir):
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

// The exit codes of 'kvnode lock'. They are far from those that the commands it runs commonly use.
const (
	ExitNotAcquired = 75
	ExitLockLost    = 76
)
