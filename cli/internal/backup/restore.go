package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) restoreCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "restore", Usage: "restore tables and plugins from a backup", ArgsUsage: "FILE [TABLE...]",
		Description: "Use '-' as FILE for stdin. Nothing is written until the node has received and verified the whole backup. Each table " +
			"is restored whole or left as it was, also if the restore is interrupted, and clients use the old table until the new one is " +
			"complete. Repeat an interrupted restore if you used --merge, if a table has a history or --evict, or if there was no room " +
			"for both copies. If a plugin is already installed, its name still refers to the same module afterwards.\n\n" +
			"If a table exists and is empty, it is filled only if its options match those in the backup. Without --replace, writes that " +
			"clients make during the restore are not lost. An eventual table keeps them, and the restore of a strong table fails with " +
			"not_empty. You need --replace to restore a Redis table over a table of another type, or the other way round.\n\n" +
			"With --replace, the command asks for confirmation at a terminal. An eventual table gets the options of the backup, but keeps any " +
			"schema, history and indexes that it has. It keeps its handler too, unless the backup has the same plugin and there is no check or rule. To get exactly " +
			"the table of the backup, drop the present one first. A strong table keeps its indexes too, but is not replaced if the backup lacks a unique one.\n\n" +
			"With --merge, a table keeps its options and handler, and gets back the keys that it lacks. In a bag or a three-way table, " +
			"keys that exist stay as they are. For a three-way table, the output says how many of them differ from the backup.\n\n" +
			"What the cluster has erased since the backup is left out, including deleted spaces. The table of an issuer's --spaces is skipped, so " +
			"that no removed member returns, unless it is empty, or has lost spaces and nothing else. With --replace --old-members, it gets the " +
			"members, blocks and limits of the backup, and all invitations end.\n\n" +
			"Versions keep their timestamps, and keys their expiry times. A sharded table starts with one shard and splits again.\n\n" +
			"The node can only estimate how much space a table needs. If the space runs out while a strong table is restored, the old " +
			"table is unchanged: free some space or drop the old table, and try again. To make room for a content table, the node may " +
			"remove deleted values early, which ends any download of them.\n\n" +
			"If the backup adds a module to a plugin that is already installed, only the restored tables use that module. A built-in " +
			"handler from another version of kvnode is replaced by the current one, unless its table had been rolled back to it.\n\n" +
			restoreContinuousHelp,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{
				Name: "merge",
				Usage: "add missing keys to tables that already have data; a value that differs becomes a sibling in an " +
					"eventual table, and is skipped in a three-way or strong table",
			},
			&cli.BoolFlag{Name: "replace", Usage: "replace tables that already exist; if there is no room for both the old and the new " +
				"table, the old one is dropped first"},
			&cli.StringFlag{
				Name:        "storage",
				Usage:       "`STORAGE` of the eventual tables that are created: memory or disk",
				DefaultText: "as in the backup",
			},
			shell.YesFlag(),
		}, restoreContinuousFlags()...),
		Action: sh.restore,
	}, "kvnode restore carts.kvnode --merge", "kvnode restore carts.kvnode carts --replace")
}

func (sh *commands) restore(c *cli.Context) error {
	name, tables, err := fileAndTables(c)
	if err != nil {
		return err
	}
	mode := kv.RestoreEmpty
	switch {
	case c.Bool("merge") && c.Bool("replace"):
		return shell.Usagef("--merge and --replace cannot be used together")
	case c.Bool("merge"):
		mode = kv.RestoreMerge
	case c.Bool("replace"):
		mode = kv.RestoreReplace
	}
	o := kv.GatherRestoreOptions(kv.RestoreTables(tables...), kv.RestoreStorage(kv.Storage(c.String("storage"))), kv.RestoreAs(mode))
	o.OldMembers = c.Bool("old-members")
	if isDestination(name) {
		return sh.restoreContinuous(c, name, o)
	}
	from, size, err := sh.openBackup(c.Context, name)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w; the first argument is the file, followed by the tables", err)
	}
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	if err := refuseFlags(c, "needs the destination of a continuous backup, not a file", "at", "prefix", "dry-run", "skip-damaged", "key-file", "iam-role"); err != nil {
		return err
	}
	if err := sh.confirmReplacing(c, o); err != nil {
		return err
	}
	assess := func(ctx context.Context, client *rest.Client) shell.Risk { return riskOfRestoring(ctx, client, tables) }
	return sh.AfterConfirming(c, sh.Stream, assess, func(ctx context.Context, client *rest.Client) error {
		out, err := sh.upload(ctx, client, from, size, o)
		if err != nil {
			return explainRestore(c, err)
		}
		sh.warnOfSpaces(ctx, client, out, o)
		return sh.ShowRestored(c, out, mode)
	})
}

// confirmReplacing asks before --replace discards the present keys of tables. Which ones a backup has is known only
// once it has been read.
func (sh *commands) confirmReplacing(c *cli.Context, o kv.RestoreOptions) error {
	if o.Mode != kv.RestoreReplace || c.Bool("dry-run") {
		return nil
	}
	return sh.ConfirmRemoval(c, func(ctx context.Context, client *rest.Client) (string, error) {
		tables, err := client.Tables(ctx)
		var names []string
		for _, t := range tables {
			if o.Wants(t.Name) {
				names = append(names, t.Name)
			}
		}
		switch {
		case err != nil || len(names) == 0:
			return "", err
		case c.IsSet("prefix"):
			return "replace the keys with the prefix " + shell.Quoted(c.String("prefix")) + " in " + shell.JoinList(names), nil
		case len(o.Tables) == 0:
			return "replace the keys of " + shell.JoinList(names) + ", as far as the backup has these tables", nil
		}
		return "replace the keys of " + shell.JoinList(names), nil
	})
}

// upload sends a backup for the node to restore. Its size is 0 if it is unknown.
func (sh *commands) upload(ctx context.Context, client *rest.Client, from io.Reader, size int64, o kv.RestoreOptions) (kv.Restored, error) {
	bar := sh.NewByteCounter("restoring", size)
	defer bar.Stop()
	return client.Restore(ctx, &shell.CountingReader{Reader: from, Bar: bar}, func(to *kv.RestoreOptions) { *to = o })
}

// riskOfRestoring finds a restore that may change a three-way table while a member is absent.
func riskOfRestoring(ctx context.Context, client *rest.Client, named []string) shell.Risk {
	tables, absent := shell.ThreeWayState(ctx, client)
	isRestored := func(table string) bool { return len(named) == 0 || slices.Contains(named, table) }
	if len(absent) == 0 || !slices.ContainsFunc(tables, isRestored) {
		return shell.Risk{}
	}
	return shell.Risk{
		Effect:  "the three-way tables are restored without " + shell.JoinList(absent) + ", whose edits of them can be lost or count twice",
		Instead: "wait until 'kvnode cluster health' passes",
	}
}

// warnOfSpaces says what a restore has done with the members of spaces.
func (sh *commands) warnOfSpaces(ctx context.Context, client *rest.Client, out kv.Restored, o kv.RestoreOptions) {
	id, _ := client.WhoAmI(ctx) // the node's log has the warning too
	for _, s := range id.Spaces {
		switch {
		case slices.ContainsFunc(out.Tables, func(t kv.RestoredTable) bool { return t.Name == s.Table }):
			sh.Notef("kvnode: warning: the spaces of %s have the members of the backup again, including those who were removed since: "+
				"remove them once more. All invitations have ended. Newer spaces and memberships are gone, and devices list their entries as lost. "+
				"Later blocks, limits and erasures of users are lifted too: repeat 'kvnode user block', 'limit' and 'erase'", s.Issuer)
		case o.Mode != kv.RestoreEmpty && o.Wants(s.Table):
			sh.Notef("%s was left as it is, so that no removed member of a space returns: "+
				"to go back to those of the backup, run 'kvnode restore --replace --old-members FILE %[1]s'", s.Table)
		}
	}
}

// explainRestore adds to the error of a restore what has become of its tables, if the node has not said so.
func explainRestore(c *cli.Context, err error) error {
	interruptions := []error{rest.ErrUnreachable, kv.ErrClosed, kv.ErrNotAcknowledged, context.Canceled, context.DeadlineExceeded}
	switch {
	case errors.Is(err, kv.ErrNoTable):
		return &notInBackupError{"restore: " + err.Error()}
	case errors.Is(err, kv.ErrOutcomeUnknown): // the usual hint names a flag that restore lacks
		return &shell.KeyError{Step: "restore", Hint: "see how many keys each table has now with 'kvnode table ls'", Err: err}
	case !slices.ContainsFunc(interruptions, func(target error) bool { return errors.Is(err, target) }):
		return fmt.Errorf("restore: %w", err)
	case c.Bool("merge"):
		return fmt.Errorf("restore: %w; some keys may have been added: run it again to add the rest", err)
	case c.Bool("replace"):
		return fmt.Errorf("restore: %w; each table is either restored or as it was, unless it had to be dropped to make room: run it again", err)
	}
	return fmt.Errorf("restore: %w; each table is either restored or as it was: run it again for those that 'kvnode table ls' shows as missing or empty", err)
}

// notInBackupError reports a table that is missing from the backup. It hides kv.ErrNoTable, whose
// hints are about the tables of the cluster.
type notInBackupError struct{ message string }

func (e *notInBackupError) Error() string { return e.message }

// ExitCode implements cli.ExitCoder.
func (e *notInBackupError) ExitCode() int { return rest.ExitNotFound }
