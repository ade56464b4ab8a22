package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/durable"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	cursorFileName = "cursor-file"
	// followWait is below the idle timeout of common proxies.
	followWait = 30 * time.Second
)

func (sh *commands) editsCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "edits", Usage: "print each edit of a table at least once", ArgsUsage: "TABLE",
		Description: "The table needs --history. The command prints the edits since the cursor, in no promised order, and then saves the next " +
			"cursor. Without one, it starts at the oldest edit. An edit is identified by its key and ID, and may be repeated after a crash " +
			"or at another node.\n\n" + shell.JSONLines + " An object has what the author saw and saved. The edit may have lost a merge, so read the " +
			"key before acting on it. 'ahead' means that the node's table still lacks the edit.\n\n" +
			"The line 'gap', or {\"gap\":true}, means that edits may have been missed: the table was restored or created again, the cursor " +
			"is older than the history, or a full history has dropped unread edits. Go through the table's keys then.\n\n" +
			"The cursor is saved once the output is written, and a program that reads a pipe may not have acted on that yet. To lose nothing, " +
			"append the output to a file, which is synced first, or use a client library.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: cursorFileName, TakesFile: true, Usage: "continue at the cursor in this `FILE`, and keep the next one there"},
			&cli.StringFlag{Name: "after", Usage: "where to begin unless the file has a cursor: a `CURSOR`, or 'now' to skip all edits so far"},
			&cli.BoolFlag{Name: "follow", Usage: "keep waiting for edits, and retry a failed request for --timeout"},
		},
		Action: sh.edits,
	}, "kvnode edits stock --cursor-file stock.cursor", "kvnode edits stock --after now --output json")
}

func (sh *commands) edits(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE")
	if err != nil {
		return err
	}
	p := editPrinter{sh: sh, c: c, table: args[0], file: c.String(cursorFileName)}
	if p.cursor, err = sh.firstCursor(c); err != nil {
		return err
	}
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		err := p.run(ctx, client)
		if p.file == "" && p.hasAdvanced {
			sh.Notef("continue with --after %s", shell.Printable(p.cursor))
		}
		isInterrupted := c.Bool("follow") && errors.Is(ctx.Err(), context.Canceled) // the normal way to stop
		if err == nil || isInterrupted {
			return nil
		}
		failed := &shell.KeyError{Step: "read the edits of " + shell.Quoted(p.table), Table: p.table, Err: err}
		if errors.Is(err, kv.ErrBadToken) {
			failed.Hint = "check --" + cursorFileName + " and --after; without a cursor, the command starts at the oldest edit"
		}
		return failed
	})
}

// firstCursor returns the cursor in the file, or else that of --after.
func (sh *commands) firstCursor(c *cli.Context) (string, error) {
	file := c.String(cursorFileName)
	switch {
	case c.IsSet("after") && c.String("after") == "":
		return "", shell.EmptyFlag("after")
	case !c.IsSet(cursorFileName):
		return c.String("after"), nil
	case file == "":
		return "", shell.EmptyFlag(cursorFileName)
	}
	switch info, err := os.Stat(file); {
	case file == "-", err == nil && !info.Mode().IsRegular():
		return "", shell.Usagef("--%s %s: name a regular file, which the command replaces", cursorFileName, shell.Quoted(file))
	case errors.Is(err, fs.ErrNotExist):
		return c.String("after"), nil
	}
	saved, err := sh.ReadFile(c.Context, file)
	if err != nil {
		return "", fmt.Errorf("--%s: %w", cursorFileName, err)
	}
	return cmp.Or(strings.TrimSpace(string(saved)), c.String("after")), nil
}

// editPrinter is one run of the command edits.
type editPrinter struct {
	sh          *commands
	c           *cli.Context
	table, file string
	cursor      string
	hasAdvanced bool
}

func (p *editPrinter) run(ctx context.Context, client *rest.Client) error {
	for {
		page, err := p.fetch(ctx, client)
		if err != nil {
			return err
		}
		if err := p.print(page); err != nil {
			return err
		}
		if err := p.save(page.Next); err != nil {
			return err
		}
		if !page.More && !p.c.Bool("follow") {
			return nil
		}
	}
}

// fetch gets the next page. With --follow it outlasts the restart of a node.
func (p *editPrinter) fetch(ctx context.Context, client *rest.Client) (page kv.EditFeedPage, _ error) {
	q := kv.EditFeedQuery{After: p.cursor, Limit: kv.MaxHistoryLimit}
	if !p.c.Bool("follow") {
		return client.Edits(ctx, p.table, q)
	}
	q.Wait = followWait
	var firstFailure time.Time
	var pause time.Duration
	err := wait.Retry(ctx, func() (err error) {
		page, err = client.Edits(ctx, p.table, q)
		return err
	}, func(err error) (time.Duration, bool) {
		if firstFailure.IsZero() {
			firstFailure = time.Now()
		}
		q.Wait = 0 // an answer at once shows that the outage is over
		pause = wait.NextPause(pause, 50*time.Millisecond, time.Second)
		timeout := p.c.Duration("timeout")
		hasTimeLeft := timeout == 0 || time.Since(firstFailure) < timeout
		return pause, hasTimeLeft && rest.ProblemOf(err).Exit == rest.ExitUnavailable
	})
	return page, err
}

func (p *editPrinter) print(page kv.EditFeedPage) error {
	if page.Gap {
		p.sh.Notef("edits may have been missed: go through the keys of %s", shell.Quoted(p.table))
		if err := p.printLine("gap", func() any { return map[string]bool{"gap": true} }); err != nil {
			return err
		}
	}
	for i := range page.Edits {
		e := &page.Edits[i]
		text := fmt.Sprint(shell.Cell(e.Kind), " ", shell.KeyWord(e.Key), " ", shell.Cell(e.ID), " ", e.Time.UTC().Format(time.RFC3339), " ", authorCell(e.Edit))
		if e.Ahead {
			text += " (ahead)"
		}
		if err := p.printLine(text, func() any { return httpwire.NewFeedEditJSON(e) }); err != nil {
			return err
		}
	}
	return nil
}

func (p *editPrinter) printLine(text string, asJSON func() any) error {
	if p.c.String("output") == "json" {
		return p.sh.ShowLine(asJSON())
	}
	_, err := fmt.Fprintln(p.sh.Stdout, text)
	return shell.WrapOutputError(err)
}

// save moves on to a cursor. After a power cut, the file must not be ahead of the output.
func (p *editPrinter) save(cursor string) error {
	p.cursor = cursor
	p.hasAdvanced = true
	if p.file == "" {
		return nil
	}
	if err := p.syncOutput(); err != nil {
		return shell.WrapOutputError(err)
	}
	if err := durable.WriteFile(p.file, []byte(cursor+"\n")); err != nil {
		return fmt.Errorf("save the cursor: %w", err)
	}
	return nil
}

// syncOutput does nothing for a pipe or a terminal.
func (p *editPrinter) syncOutput() error {
	out, isFile := p.sh.Stdout.(*os.File)
	if !isFile {
		return nil
	}
	info, err := out.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	return out.Sync()
}
