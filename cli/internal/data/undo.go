package data

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) undoCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "undo", Usage: "take back edits or deletes, and keep the later edits", ArgsUsage: "TABLE [KEY ID]",
		Description: "'kvnode history' and 'kvnode trash' list the IDs. Nothing is written if the undo would discard a later edit or change nothing, or " +
			"if the edit is already undone. To redo an edit, undo its undo.\n\n" +
			"--group and --author take back many edits, with one write for each key. Where others have changed the same place since, " +
			"their change stays. The command lists the keys that cannot be undone, and then fails. It is safe to repeat.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "group", Usage: "take back the whole row that 'kvnode history' lists with this ID"},
			&cli.StringFlag{Name: "author", Usage: "instead of KEY and ID: take back all that this `USER` has done, which needs --since"},
			&cli.StringFlag{Name: "since", Usage: "with --author: from this `TIME` on, such as 2030-01-31T12:00:00Z or '2h ago'"},
			&cli.StringFlag{Name: "prefix", Usage: "with --author: only in the keys that start with this `TEXT`"},
			&cli.BoolFlag{Name: "dry-run", Usage: "with --group or --author: list what would change, and write nothing"},
			shell.SkipCheckFlag(),
		},
		Action: sh.undo,
	}, "kvnode undo stock lamp 7f3a09c2", "kvnode undo stock --author app:ben --since 2h --dry-run")
}

func (sh *commands) undo(c *cli.Context) error {
	if slices.ContainsFunc([]string{"author", "since", "prefix"}, c.IsSet) {
		return sh.undoAuthor(c)
	}
	args, err := shell.Operands(c, "TABLE KEY ID")
	if err != nil {
		return err
	}
	table, key, id := args[0], args[1], args[2]
	switch {
	case c.Bool("group"):
		return sh.undoAll(c, table, kv.UndoQuery{Key: key, Group: id})
	case c.Bool("dry-run"):
		return shell.Usagef("--dry-run needs --group or --author: see one edit with 'kvnode history TABLE KEY ID --diff'")
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		undone, err := client.Undo(ctx, table, key, id)
		if err != nil {
			return historyError("undo an edit of", table, key, err)
		}
		return sh.Show(c, undone, func(*shell.TableWriter) {
			at := &shell.KeyError{Table: table, Key: key}
			sh.Notef("undone: to redo it, run %s", at.ExpandHint("'kvnode undo TABLE KEY "+shortID(undone.ID)+"'"))
		})
	})
}

func (sh *commands) undoAuthor(c *cli.Context) error {
	if c.String("author") == "" || !c.IsSet("since") || c.Bool("group") {
		return shell.Usagef("to take back what a user has done, give both --author and --since, and no KEY, ID or --group")
	}
	args, err := shell.OperandsWithFlag(c, "TABLE", "--author USER --since TIME")
	if err != nil {
		return err
	}
	since, err := shell.ParsePastTime("--since", c.String("since"), time.Now())
	if err != nil {
		return err
	}
	return sh.undoAll(c, args[0], kv.UndoQuery{User: c.String("author"), Prefix: c.String("prefix"), Since: since})
}

func (sh *commands) undoAll(c *cli.Context, table string, q kv.UndoQuery) error {
	q.Preview = c.Bool("dry-run")
	return sh.Transfer(c, func(ctx context.Context, client *rest.Client) error {
		all, err := undoPages(ctx, client, table, q)
		failed := &shell.KeyError{Step: "undo edits in " + shell.Quoted(table), Table: table, Key: q.Key, Err: err}
		if err != nil && len(all.Keys) == 0 {
			return failed
		}
		if err := sh.showUndone(c, q.User, all); err != nil {
			return err
		}
		refused := slices.DeleteFunc(all.Keys, func(k kv.UndoneKey) bool { return k.Error == "" })
		switch {
		case err != nil:
			failed.Hint = "repeat the command to undo the other keys"
		case len(refused) > 0:
			failed.Key, failed.Err = refused[0].Key, fmt.Errorf("%w: %s cannot be undone", kv.ErrConflict, shell.Plural(len(refused), "key"))
			failed.Hint = "see the edits with 'kvnode history TABLE KEY', and go back to one with 'kvnode history TABLE KEY ID --save'"
		default:
			return nil
		}
		return failed
	})
}

// undoPages joins all pages. With an error it returns those before it.
func undoPages(ctx context.Context, client *rest.Client, table string, q kv.UndoQuery) (all kv.UndoPage, _ error) {
	const maxWaits = 60
	for waits := 0; ; {
		page, err := client.UndoAll(ctx, table, q)
		if errors.Is(err, access.ErrTooManyRequests) && waits < maxWaits {
			waits++
			wait.Sleep(ctx, time.Second)
			continue
		}
		all.Keys = append(all.Keys, page.Keys...)
		all.Missing = slices.Compact(slices.Sorted(slices.Values(slices.Concat(all.Missing, page.Missing))))
		if err != nil || page.Next == "" {
			return all, err
		}
		q.After, waits = page.Next, 0
	}
}

func (sh *commands) showUndone(c *cli.Context, user string, all kv.UndoPage) error {
	err := sh.Show(c, httpwire.NewUndoPageJSON(all), func(w *shell.TableWriter) {
		w.Row("KEY", "EDITS", "UNDO", "RESULT")
		for _, k := range all.Keys {
			w.Row(shell.Cell(k.Key), strconv.Itoa(k.Edits), shell.OrDash(shortID(k.ID)), shell.Printable(resultCell(k)))
		}
	})
	sh.noteNumUndone(c, all.Keys)
	sh.NoteIfEmpty(c, len(all.Keys), "nothing is left to undo")
	if user != "" && !caller.IsEndUser(user) {
		sh.NoteIfEmpty(c, len(all.Keys), "if you mean an end user, give the name as 'kvnode history' lists it: --author ISSUER:%s", shell.Printable(user))
	}
	sh.noteRestOfHistory("", all.Missing)
	return err
}

// noteNumUndone sums up the list, which may be too long to read.
func (sh *commands) noteNumUndone(c *cli.Context, keys []kv.UndoneKey) {
	var numKeys, numEdits, numPartial int
	for _, k := range keys {
		if k.Error != "" {
			continue
		}
		numKeys++
		numEdits += k.Edits
		if len(k.Overlaps) > 0 {
			numPartial++
		}
	}
	if numKeys == 0 || sh.JSON {
		return
	}
	verb, partial := "undid", ""
	if c.Bool("dry-run") {
		verb = "would undo"
	}
	if numPartial > 0 {
		partial = "; some changes stay in " + shell.Plural(numPartial, "key")
	}
	sh.Notef("%s %s of %s%s", verb, shell.Plural(numEdits, "edit"), shell.Plural(numKeys, "key"), partial)
}

func resultCell(k kv.UndoneKey) string {
	if k.Error != "" {
		return k.Error
	}
	verb := map[kv.EditKind]string{kv.EditCreate: "restore", kv.EditChange: "change", kv.EditDelete: "delete"}[k.Kind]
	result := verb + "d"
	if k.ID == "" {
		result = "would " + verb
	}
	if len(k.Places) > 0 {
		result += " " + placesCell(k.Places)
	}
	if k.Unchanged {
		result = "no change of the value"
	}
	if len(k.Overlaps) > 0 {
		result += "; some changes stay in " + placesCell(k.Overlaps)
	}
	return result
}

func placesCell(places []string) string {
	if slices.Contains(places, "") {
		return "the whole value"
	}
	return strings.Join(places, ", ")
}
