package data

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

var (
	errChangedMeanwhile = reword.As("conflict: the key has changed while you were editing, so nothing was written", kv.ErrConflict)
	errExpiredMeanwhile = reword.As("conflict: the key has expired while you were editing, so nothing was written", kv.ErrConflict)
)

// editorSession is one run of the user's editor on a value. The editor is opened only once, and its
// file is removed only when nothing in it can be lost.
type editorSession struct {
	sh      *commands
	command *cli.Context
	editor  string
	// path is empty until the editor is opened.
	path string
	// read is the entry that was opened, and edited the result.
	read   kv.Entry
	edited []byte
}

func (sh *commands) newEditorSession(c *cli.Context) (*editorSession, error) {
	editor := cmp.Or(strings.TrimSpace(os.Getenv("VISUAL")), strings.TrimSpace(os.Getenv("EDITOR")))
	switch {
	case editor != "":
	case !shell.IsTerminal(sh.Stdin):
		return nil, shell.Usagef("there is no terminal for an editor: set VISUAL or EDITOR, or give a filter, as in 'kvnode edit TABLE KEY -- COMMAND'")
	case runtime.GOOS == "windows":
		editor = "notepad"
	default:
		editor = "vi"
	}
	return &editorSession{sh: sh, command: c, editor: editor}, nil
}

// change is a kv.UpdateFunc. It is called again if the write was refused. The edit then still applies
// if the key has the value that was opened.
func (s *editorSession) change(e kv.Entry) ([]byte, error) {
	if s.path != "" {
		if e.Exists() != s.read.Exists() || !bytes.Equal(e.Value, s.read.Value) {
			return nil, errChangedMeanwhile
		}
		return s.edited, nil
	}
	s.read = e
	// The wall clock also advances while the machine sleeps.
	expiry := time.Now().Round(0).Add(e.TTL)
	if err := s.run(); err != nil {
		return nil, err
	}
	if hasExpired := !e.Expires.IsZero() && time.Now().After(expiry); hasExpired && !s.command.IsSet("ttl") && !bytes.Equal(s.edited, e.Value) {
		return nil, errExpiredMeanwhile // the write would succeed, and expire at once
	}
	return s.edited, nil
}

// run lets the user edit the value in a file that only they can read.
func (s *editorSession) run() error {
	file, err := os.CreateTemp("", "kvnode-edit-*"+extensionOf(s.read.Value))
	if err == nil {
		s.path = file.Name()
		_, err = file.Write(s.read.Value)
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		return fmt.Errorf("create a file for the editor: %w", err)
	}
	defer catchInterrupts(s.command.Context)()
	cmd := editorCommand(context.WithoutCancel(s.command.Context), s.editor, s.path)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = s.sh.Stdin, s.sh.Stdout, s.sh.RawStderr
	if err := cmd.Run(); err != nil {
		return &shell.FileError{Message: fmt.Sprintf("the editor %s failed, so nothing was written: %s", shell.Quoted(s.editor), err)}
	}
	s.edited, err = s.load()
	return err
}

// catchInterrupts keeps a second Ctrl-C from killing this process, until stop is called. If there was one,
// stop waits until it has canceled ctx, so that it is not taken for an interrupt of the next request.
func catchInterrupts(ctx context.Context) (stop func()) {
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt)
	return func() {
		if signal.Stop(interrupts); len(interrupts) > 0 {
			wait.Sleep(ctx, time.Second) // a program that calls cli.Run need not cancel it
		}
	}
}

func (s *editorSession) load() ([]byte, error) {
	text, err := os.ReadFile(s.path)
	if err != nil {
		return nil, fmt.Errorf("read the edited file: %w", err)
	}
	return withoutAddedNewline(s.read.Value, text), nil
}

// end removes the file, unless the command has failed and the file has changes.
func (s *editorSession) end(outcome error) {
	if s.path == "" {
		return
	}
	if outcome != nil {
		if edited, err := s.load(); !errors.Is(err, os.ErrNotExist) && (err != nil || !bytes.Equal(edited, s.read.Value)) {
			s.sh.Notef("kvnode: your edit is kept in %s", s.path)
			return
		}
	}
	_ = os.Remove(s.path) // it is in the temporary folder
}

// keepForRepetition stores what it takes to repeat an unconfirmed save, and returns the advice for the user.
func (s *editorSession) keepForRepetition(table, idempotencyKey string) string {
	base, err := os.CreateTemp("", "kvnode-base-*"+extensionOf(s.read.Value))
	if err == nil {
		_, err = base.Write(s.read.Value)
		// A repetition needs the very bytes that were sent, which lack the editor's final newline.
		err = errors.Join(err, base.Close(), os.WriteFile(s.path, s.edited, 0o600))
	}
	if err != nil {
		return "read the key to find out whether it has your edit"
	}
	words := []string{
		"kvnode", "put", "--context", cmp.Or(s.read.Context, caller.AbsentContext), "--" + baseFileName, base.Name(),
		"--" + shell.IdempotencyKeyName, idempotencyKey,
	}
	for _, name := range []string{"ack", "ttl"} {
		if s.command.IsSet(name) {
			words = append(words, "--"+name, s.command.String(name))
		}
	}
	words = append(words, "--", table, s.read.Key, "-")
	for i := range words {
		words[i] = shell.QuoteArg(words[i])
	}
	return "repeat it, and it counts once: " + strings.Join(words, " ") + " < " + shell.QuoteArg(s.path)
}

// editorCommand returns the command that opens a file. As in git, the editor is a line for the shell,
// such as "code --wait".
func editorCommand(ctx context.Context, editor, path string) *exec.Cmd {
	if runtime.GOOS != "windows" {
		// The trap keeps the shell waiting for an editor that survives Ctrl-C.
		return exec.CommandContext(ctx, "/bin/sh", "-c", "trap : INT; "+editor+` "$@"`, editor, path)
	}
	words := strings.Fields(editor)
	if quoted, ok := strings.CutPrefix(editor, `"`); ok {
		program, args, _ := strings.Cut(quoted, `"`)
		words = append([]string{program}, strings.Fields(args)...)
	}
	return exec.CommandContext(ctx, words[0], append(words[1:], path)...)
}

// extensionOf lets an editor recognize a JSON document.
func extensionOf(value []byte) string {
	if json.Valid(value) && bytes.ContainsAny(value, "{[") {
		return ".json"
	}
	return ".txt"
}
