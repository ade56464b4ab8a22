package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/difference"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// editsPerScreen is the default limit of a history for people, each of whose rows takes requests of its own.
	editsPerScreen = 20
	changesPerEdit = 5
	shortIDLength  = 8
)

func historyPageFlags(defaultLimit string, more ...cli.Flag) []cli.Flag {
	return append([]cli.Flag{
		&cli.IntFlag{Name: "limit", Usage: "list at most this `NUMBER`, up to 1000", DefaultText: defaultLimit},
		&cli.StringFlag{Name: "after", Usage: "continue at the `CURSOR` that the previous page has printed"},
	}, more...)
}

func (sh *commands) historyCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "history", Usage: "list who has changed a key, or print an earlier value", ArgsUsage: "TABLE KEY [ID]",
		Description: "The table needs --history. The newest edit comes first. Each person's stretch of edits shares one row, which has the " +
			"ID of the last. JSON lists each edit.\n\n" +
			"With an ID, the command prints the key's value with this edit and all that are listed below it. " +
			"--save goes back to that value, as a new edit. To take back one edit and keep the later ones, use 'kvnode undo'.",
		Flags: historyPageFlags("20, or 100 in JSON",
			&cli.BoolFlag{Name: "each", Usage: "give each edit its own row"},
			&cli.BoolFlag{Name: "diff", Usage: "with an ID: print what the edit has changed"},
			&cli.BoolFlag{Name: "base", Usage: "with an ID: use the value from before the edit"},
			&cli.BoolFlag{Name: "save", Usage: "with an ID: save the value instead of printing it"},
			shell.SkipCheckFlag(),
		),
		Action: sh.history,
	}, "kvnode history stock lamp", "kvnode history stock lamp 7f3a09c2 --save")
}

func (sh *commands) trashCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "trash", Usage: "list the deleted keys that can be brought back", ArgsUsage: "TABLE",
		Description: "The table needs --history. 'kvnode undo TABLE KEY ID' brings a key back, and 'kvnode history TABLE KEY ID --base' " +
			"prints its last value. 'kvnode del --erase' removes a key from the trash.",
		Flags:  historyPageFlags("100", &cli.StringFlag{Name: "prefix", Usage: "list only the keys that start with this `TEXT`"}),
		Action: sh.trash,
	}, "kvnode trash stock", "kvnode trash stock --prefix user/anna/")
}

func (sh *commands) history(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE KEY [ID]")
	if err := cmp.Or(err, checkHistoryFlags(c)); err != nil {
		return err
	}
	table, key := args[0], args[1]
	sh.ReadOnly = !c.Bool("save")
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		if c.NArg() == 2 {
			return historyError("list the history of", table, key, sh.listEdits(ctx, c, client, table, key))
		}
		if c.Bool("save") {
			return historyError("save an earlier value of", table, key, sh.goBack(ctx, c, client, table, key, args[2]))
		}
		return historyError("read an edit of", table, key, sh.showRevision(ctx, c, client, table, key, args[2]))
	})
}

func checkHistoryFlags(c *cli.Context) error {
	switch hasID := c.NArg() > 2; {
	case hasID && slices.ContainsFunc([]string{"limit", "after", "each"}, c.IsSet):
		return shell.Usagef("--limit, --after and --each apply to the list: omit them, or omit the ID")
	case !hasID && slices.ContainsFunc([]string{"diff", "base", "save"}, c.IsSet):
		return shell.Usagef("--diff, --base and --save apply to one edit: add its ID")
	case c.Bool("diff") && slices.ContainsFunc([]string{"base", "save"}, c.Bool):
		return shell.Usagef("--diff prints no value: omit --base and --save")
	}
	return checkHistoryLimit(c)
}

func checkHistoryLimit(c *cli.Context) error {
	n := c.Int("limit")
	if isInRange := 1 <= n && n <= kv.MaxHistoryLimit; c.IsSet("limit") && !isInRange {
		return shell.Usagef("--limit %d: use 1 to %d", n, kv.MaxHistoryLimit)
	}
	return nil
}

func historyError(step, table, key string, err error) error {
	failed := &shell.KeyError{Step: fmt.Sprintf("%s %s in %s", step, shell.Quoted(key), shell.Quoted(table)), Table: table, Key: key, Err: err}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kv.ErrNotFound), errors.Is(err, kv.ErrBadToken):
		failed.Hint = "list the edits with 'kvnode history TABLE KEY --each'"
	case errors.Is(err, kv.ErrConflict):
		failed.Hint = "see the later edits with 'kvnode history TABLE KEY', and go back to one with 'kvnode history TABLE KEY ID --save'"
	}
	return failed
}

func (sh *commands) listEdits(ctx context.Context, c *cli.Context, client *rest.Client, table, key string) error {
	q, isJSON := kv.HistoryQuery{After: c.String("after"), Limit: c.Int("limit")}, c.String("output") == "json"
	if !isJSON {
		q.Limit, q.Group = cmp.Or(q.Limit, editsPerScreen), !c.Bool("each")
		q.Changes = q.Group
	}
	page, err := client.History(ctx, table, key, q)
	if err != nil {
		return err
	}
	lines := make([][]string, len(page.Edits))
	for i := 0; i < len(lines) && !isJSON; i++ {
		if lines[i], err = describeEdit(ctx, client, table, key, page.Edits[i]); err != nil {
			return err
		}
	}
	err = sh.Show(c, page, func(w *shell.TableWriter) {
		w.Row("ID", "TIME", "USER", "KIND", "CHANGES")
		for i, e := range page.Edits {
			w.Row(shortID(e.ID), e.Time.UTC().Format(time.RFC3339), authorCell(e), kindCell(e), lines[i][0])
			for _, line := range lines[i][1:] {
				w.Row("", "", "", "", line)
			}
		}
	})
	sh.NoteIfEmpty(c, len(page.Edits), "no edits of this key are kept")
	if slices.ContainsFunc(page.Edits, func(e kv.Edit) bool { return e.Group != nil }) {
		sh.Notef("a row of several edits has the ID of the last: --each lists them all, and 'kvnode undo --group' takes them all back")
	}
	sh.noteRestOfHistory(page.Next, page.Missing)
	return err
}

// describeEdit returns at least one line on what an edit, or its whole group, has changed.
func describeEdit(ctx context.Context, client *rest.Client, table, key string, e kv.Edit) ([]string, error) {
	var lines []string
	if e.Group != nil {
		lines = linesOf(e.Group.Changes)
	} else {
		r, err := client.Revision(ctx, table, key, e.ID)
		if errors.Is(err, kv.ErrNotFound) {
			return []string{"(it is no longer kept)"}, nil
		}
		if err != nil {
			return nil, err
		}
		lines = changeLines(r)
	}
	if len(lines) > changesPerEdit {
		lines = append(lines[:changesPerEdit-1], "and more: --diff lists the changes of one edit")
	}
	return lines, nil
}

func changeLines(r kv.Revision) []string {
	if r.Base == nil && r.Kind != kv.EditCreate {
		return []string{"(the earlier value is not known)"}
	}
	var changes []kv.PlaceChange
	for _, change := range difference.Between(r.Base, r.Value) {
		changes = append(changes, kv.PlaceChange(change))
	}
	return linesOf(changes)
}

func linesOf(changes []kv.PlaceChange) (lines []string) {
	for _, change := range changes {
		line := change.Before + " -> " + change.After
		switch {
		case change.Before == "":
			line = "added " + change.After
		case change.After == "":
			line = "removed " + change.Before
		}
		if change.Place != "" {
			line = shell.Place(change.Place) + ": " + line
		}
		lines = append(lines, shell.EscapeJSON(line))
	}
	switch len(lines) {
	case 0:
		return []string{"(no difference)"}
	case difference.MaxChanges:
		return append(lines, "(any further changes are left out)")
	}
	return lines
}

func (sh *commands) showRevision(ctx context.Context, c *cli.Context, client *rest.Client, table, key, id string) error {
	r, err := client.Revision(ctx, table, key, id)
	switch {
	case err != nil:
		return err
	case c.Bool("diff") || c.String("output") == "json":
		return sh.Show(c, httpwire.NewRevisionJSON(r), func(w *shell.TableWriter) {
			for _, line := range changeLines(r) {
				w.Row(line)
			}
		})
	}
	value, err := client.Version(ctx, table, key, kv.VersionQuery{ID: r.ID, Before: c.Bool("base")})
	switch {
	case err != nil:
		return err
	case value == nil && c.Bool("base"):
		return shell.Usagef("--base: there is no value from before the edit %s: omit the flag", shortID(r.ID))
	case value == nil:
		return shell.Usagef("the key is deleted after the edit %s: add --base for its value before that", shortID(r.ID))
	}
	return sh.showValue(value)
}

func (sh *commands) goBack(ctx context.Context, c *cli.Context, client *rest.Client, table, key, id string) error {
	changed, err := client.GoBack(ctx, table, key, kv.VersionQuery{ID: id, Before: c.Bool("base")})
	if err != nil {
		return err
	}
	if changed {
		sh.Notef("that version is saved as a new edit, which 'kvnode undo' can take back")
	} else {
		sh.Notef("nothing was changed, because the key has that value already")
	}
	return sh.Show(c, httpwire.ChangedJSON{Changed: changed}, func(*shell.TableWriter) {})
}

func (sh *commands) trash(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE")
	if err := cmp.Or(err, checkHistoryLimit(c)); err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		page, err := client.Trash(ctx, args[0], kv.TrashQuery{Prefix: c.String("prefix"), After: c.String("after"), Limit: c.Int("limit")})
		if err != nil {
			return &shell.KeyError{Step: "list the trash of " + shell.Quoted(args[0]), Table: args[0], Err: err}
		}
		err = sh.Show(c, httpwire.NewTrashJSON(page), func(w *shell.TableWriter) {
			w.Row("KEY", "ID", "DELETED", "USER")
			for _, d := range page.Keys {
				w.Row(shell.Cell(d.Key), shortID(d.ID), d.Time.UTC().Format(time.RFC3339), authorCell(d.Edit))
			}
		})
		sh.NoteIfEmpty(c, len(page.Keys), "no deleted keys were found")
		sh.noteRestOfHistory(page.Next, page.Missing)
		return err
	})
}

func (sh *commands) noteRestOfHistory(next string, missing []string) {
	if len(missing) > 0 {
		sh.Notef("the list may be incomplete, because these members have not answered: %s", shell.Printable(shell.JoinList(missing)))
	}
	if next != "" {
		sh.Notef("there are more: continue with --after %s", shell.Printable(shell.QuoteArg(next)))
	}
}

func shortID(id string) string { return id[:min(len(id), shortIDLength)] }

func authorCell(e kv.Edit) string {
	user := shell.Cell(shell.OrDash(e.User))
	if e.Device != "" {
		return user + " (device " + shortID(e.Device) + ")"
	}
	return user
}

func kindCell(e kv.Edit) string {
	kind := string(e.Kind)
	switch {
	case e.Group != nil:
		kind = shell.Plural(e.Group.Count, "edit")
	case e.Undoes != "":
		kind = "undo of " + shortID(e.Undoes)
	}
	if e.UndoneBy != "" {
		return kind + ", undone"
	}
	return kind
}
