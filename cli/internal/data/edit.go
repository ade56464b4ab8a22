package data

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) editCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "edit", Usage: "change a value with an editor or a filter, keeping concurrent edits", ArgsUsage: "TABLE KEY [-- COMMAND [ARG...]]",
		Description: "Reads the key, and writes the changed value with the context of that read, so that the table's handler " +
			"merges it with concurrent edits. An absent key starts empty. A key with an unresolved conflict is refused.\n\n" +
			"Without COMMAND, the value is opened in $VISUAL or $EDITOR, for as long as you like. If it cannot be written, " +
			"the edited file is kept, and its name is printed.\n\n" +
			"COMMAND gets the value on stdin and prints the new one. It may run more than once: in a strong table, it runs " +
			"again if the key has changed meanwhile.\n\n" +
			"Nothing is written if the editor or the command fails, or leaves the value unchanged. If the old value does not " +
			"end in a newline, a final newline is removed from new text.",
		Flags: []cli.Flag{
			ackFlag(),
			&cli.StringFlag{Name: "ttl", Usage: "time to live, as a `DURATION`: " + shell.TTLValues, DefaultText: "the key keeps its expiry time"},
		},
		Action: sh.edit,
	}, "kvnode edit carts alice", "kvnode edit carts alice -- jq -c .pears+=1")
}

func (sh *commands) edit(c *cli.Context) error {
	args, err := editOperands(c)
	if err != nil {
		return err
	}
	opts, err := editOptions(c)
	if err != nil {
		return err
	}
	table, key := args[0], args[1]
	if len(args) > 2 {
		filter := func(e kv.Entry) ([]byte, error) { return sh.filter(c.Context, c.Args().Slice()[3:], e.Value) }
		return sh.modify(c, keyEdit{table: table, key: key, opts: opts, change: filter})
	}
	session, err := sh.newEditorSession(c)
	if err != nil {
		return err
	}
	err = sh.modify(c, keyEdit{table: table, key: key, opts: opts, change: session.change, isByPerson: true})
	session.end(err)
	if unconfirmed, is := errors.AsType[*kv.UnconfirmedSaveError](err); is {
		if failed, is := errors.AsType[*shell.KeyError](err); is {
			failed.Hint = session.keepForRepetition(table, unconfirmed.IdempotencyKey)
		}
	}
	return err
}

// editOperands returns the table and the key, and then "--" and the command if there is one.
func editOperands(c *cli.Context) ([]string, error) {
	switch {
	case c.NArg() <= 2:
		return shell.Operands(c, "TABLE KEY")
	case c.Args().Get(2) != "--":
		return nil, shell.Usagef("'--' must follow the table and the key: the usage is 'kvnode edit %s'", c.Command.ArgsUsage)
	}
	return shell.Operands(c, "TABLE KEY -- COMMAND [ARG...]")
}

func editOptions(c *cli.Context) ([]kv.WriteOption, error) {
	ack := kv.AckLevel(c.String("ack"))
	if c.IsSet("ack") && !tablerules.IsAckLevel(ack) { // the node would refuse it only after the editing
		return nil, shell.Usagef("--ack must be %s, not %s", tablerules.AckNames, shell.Quoted(string(ack)))
	}
	if !c.IsSet("ttl") {
		return []kv.WriteOption{kv.WithAck(ack)}, nil
	}
	ttl, err := parseTTL(c.String("ttl"))
	if err != nil {
		return nil, fmt.Errorf("--ttl: %w", err)
	}
	return []kv.WriteOption{kv.WithAck(ack), kv.WithTTL(ttl)}, nil
}

// keyEdit is what edit is to do.
type keyEdit struct {
	table, key string
	opts       []kv.WriteOption
	change     kv.UpdateFunc
	// isByPerson makes the write a save, if the table and the nodes allow that.
	isByPerson bool
}

// modify writes the changed value, unless that is the old one.
func (sh *commands) modify(c *cli.Context, k keyEdit) error {
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		requests, limit := newRequestLimit(ctx, c.Duration("timeout"))
		defer limit.end()
		var saved *kv.Written
		isUnchanged := false
		written, err := client.Modify(requests, k.table, k.key, func(e kv.Entry) ([]byte, error) {
			resume := limit.suspend(ctx)
			value, err := k.apply(e)
			resume()
			isUnchanged = errors.Is(err, kv.ErrLeaveKey)
			if err != nil || !k.isByPerson {
				return value, err
			}
			result, err := sh.save(requests, client, k.table, e, value, k.opts)
			if errors.Is(err, kv.ErrUnsupported) { // the table has no saves
				return value, nil
			}
			saved = &result
			return nil, cmp.Or(err, kv.ErrLeaveKey)
		}, k.opts...)
		switch {
		case err != nil:
			return editError(k.table, k.key, err)
		case isUnchanged:
			sh.Notef("the value is unchanged, so nothing was written")
		case saved != nil:
			written = *saved
		case c.String("output") != "json":
			written.Replaced = nil // the read has seen those siblings
		}
		return sh.showWritten(c, "replaced", []string{k.key}, written)
	})
}

// apply returns the changed value of an entry, or kv.ErrLeaveKey if it is the same.
func (k keyEdit) apply(e kv.Entry) ([]byte, error) {
	if e.Type.IsCollection() {
		return nil, fmt.Errorf("%w: it is a %s: change it with a Redis client", kv.ErrUnsupported, e.Type)
	}
	if !e.Exists() {
		e.Value = nil
	}
	value, err := k.change(e)
	if err == nil && bytes.Equal(value, e.Value) {
		return nil, kv.ErrLeaveKey
	}
	return value, err
}

func editError(table, key string, err error) error {
	failed := &shell.KeyError{Step: fmt.Sprintf("edit %s in %s", shell.Quoted(key), shell.Quoted(table)), Table: table, Key: key, Err: err}
	if code := rest.ProblemOf(err).Code; code == "conflict" || code == "stale_context" {
		failed.Hint = "see the key's current versions with 'kvnode get TABLE KEY --siblings'"
	}
	return failed
}

// requestLimit ends the requests of an edit after --timeout, or when the program is interrupted. Neither
// applies while the editor or the filter runs: Ctrl-C is a key of some editors, and must not discard
// the session.
type requestLimit struct {
	timeout time.Duration
	cancel  context.CancelCauseFunc
	timer   *time.Timer // nil without a timeout
	detach  func() bool
}

func newRequestLimit(ctx context.Context, timeout time.Duration) (context.Context, *requestLimit) {
	requests, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	l := &requestLimit{timeout: timeout, cancel: cancel}
	l.start(ctx)
	return requests, l
}

func (l *requestLimit) start(ctx context.Context) {
	l.detach = context.AfterFunc(ctx, func() { l.cancel(context.Cause(ctx)) })
	if l.timeout > 0 {
		l.timer = time.AfterFunc(l.timeout, func() { l.cancel(context.DeadlineExceeded) })
	}
}

func (l *requestLimit) stop() {
	if l.detach(); l.timer != nil {
		l.timer.Stop()
	}
}

// suspend lifts the limit. The returned function starts it again, with a new timeout.
func (l *requestLimit) suspend(ctx context.Context) (resume func()) {
	l.stop()
	return func() {
		if ctx.Err() != nil { // the interrupt was meant for the editor; it makes a filter fail
			l.start(context.WithoutCancel(ctx))
			return
		}
		l.start(ctx)
	}
}

func (l *requestLimit) end() {
	l.stop()
	l.cancel(nil)
}

// filter runs a command on a value, and returns its output.
func (sh *commands) filter(ctx context.Context, command []string, value []byte) ([]byte, error) {
	var out valueBuffer
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(value), &out, sh.RawStderr
	err := cmd.Run()
	switch {
	case out.isTooLarge:
		return nil, fmt.Errorf("the output of %s: %w", shell.Quoted(command[0]), kv.ErrValueTooLarge)
	case err != nil:
		return nil, &shell.FileError{Message: fmt.Sprintf("%s failed, so nothing was written: %s", shell.Quoted(command[0]), err)}
	}
	return withoutAddedNewline(value, out.value), nil
}

// valueBuffer collects a value, and fails once it is too large to be one.
type valueBuffer struct {
	value      []byte
	isTooLarge bool
}

func (b *valueBuffer) Write(p []byte) (int, error) {
	if b.isTooLarge = len(b.value)+len(p) > kv.MaxValueBytes+len("\n"); b.isTooLarge {
		return 0, kv.ErrValueTooLarge
	}
	b.value = append(b.value, p...)
	return len(p), nil
}

// withoutAddedNewline removes the final newline that editors and filters add to text. It would turn
// a number into a value that is not one, and make every session a change.
func withoutAddedNewline(old, changed []byte) []byte {
	if bytes.HasSuffix(old, []byte("\n")) || !utf8.Valid(changed) || bytes.IndexByte(changed, 0) >= 0 {
		return changed
	}
	if trimmed, hasNewline := cutNewline(changed); hasNewline && !bytes.HasSuffix(old, []byte("\r")) {
		return trimmed
	}
	return bytes.TrimSuffix(changed, []byte("\n"))
}
