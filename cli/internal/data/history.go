package data

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/reword"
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
	// editsPerGroup is how many of a row's first edits are read. Others' concurrent changes usually arrive during those.
	editsPerGroup = 4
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
			"With an ID, the command prints the value that this edit saved. That lacks what others were changing at the same time. " +
			"--save goes back to that value, as a new edit. To take back one edit and keep the later ones, use 'kvnode undo'.",
		Flags: historyPageFlags("20, or 100 in JSON",
			&cli.BoolFlag{Name: "each", Usage: "give each edit its own row"},
			&cli.BoolFlag{Name: "diff", Usage: "with an ID: print what the edit has changed"},
			&cli.BoolFlag{Name: "base", Usage: "with an ID: use the value from before the edit"},
			&cli.BoolFlag{Name: "save", Usage: "with an ID: save the value instead of printing it"},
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
		r, err := client.Revision(ctx, table, key, args[2])
		switch {
		case err != nil:
			return historyError("read an edit of", table, key, err)
		case c.Bool("save"):
			return historyError("save an earlier value of", table, key, sh.saveRevision(ctx, c, client, table, key, r))
		}
		return sh.showRevision(c, r)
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
	runs, err := readRuns(ctx, client, table, key, e)
	if errors.Is(err, kv.ErrNotFound) {
		return []string{"(it is no longer kept)"}, nil
	}
	var lines []string
	for _, r := range runs {
		lines = append(lines, changeLines(r)...)
	}
	leavesOutEdits := e.Group != nil && e.Group.Interleaved && e.Group.Count > editsPerGroup+1
	if len(lines) > changesPerEdit || leavesOutEdits {
		lines = append(lines[:min(len(lines), changesPerEdit-1)], "and more: --diff lists the changes of one edit")
	}
	return lines, err
}

// readRuns joins the edits of a row, oldest first, where one begins with the value of the one before. If Ben's letters
// have reached Anna between two of her saves, they lie between two runs, and are not shown as hers.
func readRuns(ctx context.Context, client *rest.Client, table, key string, e kv.Edit) (runs []kv.Revision, _ error) {
	ids, err := firstIDs(ctx, client, table, key, e.Group)
	if err != nil {
		return nil, err
	}
	// The edits that are not read count as one run, unless the edits of others lie between them.
	skipsEdits := e.Group != nil && e.Group.Count > len(ids)+1 && !e.Group.Interleaved
	for i, id := range append(ids, e.ID) {
		r, err := client.Revision(ctx, table, key, id)
		if err != nil {
			return nil, err
		}
		followsSkipped := skipsEdits && id == e.ID
		continuesRun := i > 0 && (followsSkipped || bytes.Equal(r.Base, runs[len(runs)-1].Value))
		if continuesRun {
			runs[len(runs)-1].Value = r.Value
		} else {
			runs = append(runs, r)
		}
	}
	return runs, nil
}

// firstIDs lists the oldest edits of a group, without its last one.
func firstIDs(ctx context.Context, client *rest.Client, table, key string, g *kv.EditGroup) (ids []string, _ error) {
	switch {
	case g == nil:
		return nil, nil
	case g.Count == 2, g.Count > kv.MaxHistoryLimit:
		return []string{g.FirstID}, nil
	}
	page, err := client.History(ctx, table, key, kv.HistoryQuery{After: g.After, Limit: g.Count - 1})
	for _, e := range slices.Backward(page.Edits) {
		ids = append(ids, e.ID)
	}
	return ids[:min(len(ids), editsPerGroup)], err
}

func changeLines(r kv.Revision) (lines []string) {
	if r.Base == nil && r.Kind != kv.EditCreate {
		return []string{"(the earlier value is not known)"}
	}
	for _, change := range difference.Between(r.Base, r.Value) {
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

func (sh *commands) showRevision(c *cli.Context, r kv.Revision) error {
	if c.Bool("diff") || c.String("output") == "json" {
		return sh.Show(c, httpwire.NewRevisionJSON(r), func(w *shell.TableWriter) {
			for _, line := range changeLines(r) {
				w.Row(line)
			}
		})
	}
	value, err := chosenValue(c, r)
	if err != nil {
		return err
	}
	return sh.showValue(value)
}

func chosenValue(c *cli.Context, r kv.Revision) ([]byte, error) {
	switch {
	case c.Bool("base") && r.Base == nil:
		return nil, shell.Usagef("--base: there is no value from before the edit %s: omit the flag", shortID(r.ID))
	case c.Bool("base"):
		return r.Base, nil
	case r.Kind == kv.EditDelete:
		return nil, shell.Usagef("the edit %s is a delete: add --base for the value that it has deleted", shortID(r.ID))
	}
	return r.Value, nil
}

func (sh *commands) saveRevision(ctx context.Context, c *cli.Context, client *rest.Client, table, key string, r kv.Revision) error {
	value, err := chosenValue(c, r)
	if err != nil {
		return err
	}
	seen, err := client.Get(ctx, table, key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	written, err := sh.save(ctx, client, table, seen, value, nil)
	if unconfirmed, is := errors.AsType[*kv.UnconfirmedSaveError](err); is {
		// Its advice is to repeat the save with the same entry, which this command cannot do.
		return reword.As("not acknowledged: the value may or may not be saved", unconfirmed)
	}
	if err != nil {
		return err
	}
	return sh.showWritten(c, "replaced", []string{key}, written)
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
