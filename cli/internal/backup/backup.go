package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/cli/internal/version"
	"github.com/kvnode/kvnode/internal/kinds"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/archive"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) backupCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "backup", Usage: "back up tables and plugins to a file while the cluster keeps running", ArgsUsage: "FILE [TABLE...]",
		Description: "Use '-' as FILE for stdout. For eventual tables, the backup contains every write that the ready, connected members " +
			"had confirmed when it started. --timeout limits how long the node may take to collect those writes. Strong tables are all " +
			"backed up at one version, which requires a majority.\n\n" +
			"If a member goes down just as the backup starts, the node waits three seconds for it. Then the node raises an alarm, and " +
			"continues without the writes that only that member had. Writes made during the backup may or may not be included. The file " +
			"appears under its name only when it is complete, and only its owner can read it.\n\n" +
			"A backup keeps the options of tables, the definitions of indexes, siblings with their base, timestamps, expiry times, the " +
			"receipts of devices, and plugins with their limits and rollback history. It omits the authors of versions, quarantines, " +
			"shadows and plugin logs. In a three-way table, a key whose conflict is resolved is saved as the merged value. That needs the " +
			"table's handler, so the backup fails if the node cannot run it for ten seconds.",
		Flags:  shell.WithReadFlags(shell.ForceFlag()),
		Action: sh.backup,
		Subcommands: []*cli.Command{
			shell.WithExamples(&cli.Command{
				Name: "verify", Usage: "check a backup and list its contents, without a node", ArgsUsage: "FILE", Action: sh.verify,
			}, "kvnode backup verify carts.kvnode", "kvnode backup verify carts.kvnode --output json"),
		},
	}, "kvnode backup carts.kvnode --force", "kvnode backup - carts sessions")
}

func (sh *commands) restoreCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "restore", Usage: "restore tables and plugins from a backup", ArgsUsage: "FILE [TABLE...]",
		Description: "Use '-' as FILE for stdin. Nothing is written until the node has received and verified the whole backup. Each table " +
			"is restored whole or left as it was, also if the restore is interrupted, and clients use the old table until the new one is " +
			"complete. Only --merge writes into a table in place. If a plugin is already installed, its name still refers to the same " +
			"module afterwards.\n\n" +
			"If a table exists and is empty, it is filled only if its options match those in the backup. Without --replace, writes that " +
			"clients make during the restore are not lost. An eventual table keeps them, and the restore of a strong table fails with " +
			"not_empty. You need --replace to restore a Redis table over a table of another type, or the other way round.\n\n" +
			"With --merge, a table keeps its options and handler, and gets back the keys that it lacks. In a bag or a three-way table, " +
			"keys that exist stay as they are. For a three-way table, the output says how many of them differ from the backup.\n\n" +
			"Restoring the table of an issuer's --spaces brings back the members of that time, and ends all invitations. With --merge, " +
			"that table is skipped unless it is missing or empty, and the keys of deleted spaces are erased again.\n\n" +
			"Versions keep their timestamps, and keys their expiry times. A sharded table starts with one shard and splits again.\n\n" +
			"The node can only estimate how much space a table needs. If the space runs out while a strong table is restored, the old " +
			"table is unchanged: free some space or drop the old table, and try again. To make room for a content table, the node may " +
			"remove deleted values early, which ends any download of them.\n\n" +
			"If the backup adds a module to a plugin that is already installed, only the restored tables use that module. A built-in " +
			"handler from another version of kvnode is replaced by the current one, unless its table had been rolled back to it.",
		Flags: []cli.Flag{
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
		},
		Action: sh.restore,
	}, "kvnode restore carts.kvnode --merge", "kvnode restore carts.kvnode carts --replace")
}

func (sh *commands) backup(c *cli.Context) error {
	file, tables, err := fileAndTables(c)
	if err != nil {
		return err
	}
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		if err := checkNotTableName(ctx, c, client, file, tables); err != nil {
			return err
		}
		total, err := totalKeys(ctx, c, client, tables)
		// If the node is not responding, stop now rather than wait for it again in the backup.
		// Other errors are ignored, because the total is only for the progress bar.
		if errors.Is(err, rest.ErrNotResponding) {
			return fmt.Errorf("back up: %w", err)
		}
		var contents archive.Contents
		err = sh.WriteFile(file, c.Bool("force"), func(to io.Writer) error {
			bar := sh.NewCounter("backing up", total)
			defer bar.Stop()
			var err error
			contents, err = downloadBackup(to, bar, func(into io.Writer) error {
				return client.Backup(ctx, into, kv.BackupTables(tables...), kv.BackupWait(backupWait(c)))
			})
			return err
		})
		if err != nil {
			return fmt.Errorf("back up: %w", err)
		}
		sh.warnOfUnresolvedKeys(contents)
		if file == "-" {
			return nil
		}
		sh.Notef("wrote %s: a backup of %s", file, cmp.Or(shell.JoinList(tables), "all tables"))
		return sh.showContents(c, contents)
	})
}

// warnOfUnresolvedKeys names the three-way tables that were saved with siblings. A backup has the merged
// value of a resolved key, and lacks the bases that are needed to merge the others later.
func (sh *commands) warnOfUnresolvedKeys(contents archive.Contents) {
	for _, t := range contents.Tables {
		if t.Merge == kv.MergeThreeWay && t.Siblings > 0 {
			sh.Notef("kvnode: warning: table %s has %s, which no handler can merge after a restore", t.Name, shell.Plural(t.Siblings, "unresolved key"))
			sh.Notef("  next: see 'kvnode conflict ls --open --table %s', fix the handler or resolve them, and take another backup", t.Name)
		}
	}
}

// checkNotTableName refuses a file name that is also the name of a table, since the user almost
// certainly meant the table. --force or a path overrides the check.
func checkNotTableName(ctx context.Context, c *cli.Context, client *rest.Client, file string, tables []string) error {
	if c.Bool("force") || !shell.IsWord(file) || strings.ContainsAny(file, "./") {
		return nil
	}
	ctx, cancel := shell.WithTimeout(ctx, c)
	defer cancel()
	all, err := client.Tables(ctx)
	if errors.Is(err, rest.ErrNotResponding) {
		return fmt.Errorf("back up: %w", err)
	}
	if !slices.ContainsFunc(all, func(t kv.TableInfo) bool { return t.Name == file }) {
		// Either no table has this name, or the listing failed and the backup is left to report the
		// problem. The check also works without a majority, because listing tables needs none.
		return nil
	}
	args := strings.Join(append([]string{file}, tables...), " ")
	return shell.Usagef("%s is a table, but the first argument is the file: run 'kvnode backup %s.kvnode %s', or write ./%s for a file of that name", shell.Quoted(file), file, args, file)
}

// progressInterval is the number of keys between updates of the progress bar.
const progressInterval = 1 << 12

// downloadBackup calls download, and copies the stream that it produces to the writer. It decodes
// the stream on the way, so a backup is only reported as written if it is complete and valid.
func downloadBackup(to io.Writer, bar *shell.Counter, download func(into io.Writer) error) (archive.Contents, error) {
	contents, output := archive.NewContents(), &errorRecorder{Writer: to}
	from, into := io.Pipe()
	downloaded := make(chan error, 1)
	go func() {
		err := download(into)
		_ = into.CloseWithError(err) // always returns nil
		downloaded <- err
	}()
	for r, err := range archive.Read(io.TeeReader(from, output)) {
		if err != nil {
			_ = from.CloseWithError(err)
			failed := <-downloaded
			switch {
			case output.err != nil:
				return contents, output.err
			case failed != nil && !errors.Is(failed, err):
				return contents, failed
			}
			return contents, err
		}
		if contents.Add(r); r.Entry == nil && r.Row == nil || contents.Keys()%progressInterval == 0 {
			bar.Set(contents.Keys())
		}
	}
	return contents, <-downloaded
}

// errorRecorder remembers a write error, to distinguish it from an error in the download.
type errorRecorder struct {
	io.Writer

	err error
}

func (s *errorRecorder) Write(p []byte) (int, error) {
	n, err := s.Writer.Write(p)
	if err != nil {
		s.err = shell.WrapOutputError(err)
	}
	return n, err
}

// fileAndTables parses the operands FILE [TABLE...].
func fileAndTables(c *cli.Context) (file string, tables []string, err error) {
	args, err := shell.Operands(c, c.Command.ArgsUsage)
	if err != nil {
		return "", nil, err
	}
	tables = c.Args().Tail()
	for _, name := range tables {
		if name == "" || strings.Contains(name, ",") {
			return "", nil, shell.Usagef("bad table name: %s", shell.Quoted(name))
		}
	}
	return args[0], tables, nil
}

// backupWait returns --timeout, with 0 replaced by a practically unlimited time.
func backupWait(c *cli.Context) time.Duration {
	if limit := c.Duration("timeout"); limit > 0 {
		return limit
	}
	return 365 * 24 * time.Hour
}

// totalKeys estimates the number of keys in the backup. It is 0 if the tables cannot be listed.
func totalKeys(ctx context.Context, c *cli.Context, client *rest.Client, names []string) (total int, _ error) {
	ctx, cancel := shell.WithTimeout(ctx, c)
	defer cancel()
	tables, err := client.Tables(ctx)
	for _, t := range tables {
		if len(names) == 0 || slices.Contains(names, t.Name) {
			total += t.Keys
		}
	}
	return total, err
}

func (sh *commands) verify(c *cli.Context) error {
	args, err := shell.Operands(c, "FILE")
	if err != nil {
		return err
	}
	from, size, err := sh.openBackup(c.Context, args[0])
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	bar := sh.NewByteCounter("reading", size)
	contents, err := archive.Check(&shell.CountingReader{Reader: from, Bar: bar})
	if bar.Stop(); err != nil {
		return fmt.Errorf("%s: %w", shell.Printable(args[0]), err)
	}
	return sh.showContents(c, contents)
}

// openBackup opens a file, or stdin for "-", and returns its size if that is known.
func (sh *commands) openBackup(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	if name == "-" {
		return io.NopCloser(shell.Interruptible(ctx, sh.Stdin)), 0, nil
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, 0, fmt.Errorf("read the backup: %w", err)
	}
	size, _ := shell.SizeOf(file)
	return file, size, nil
}

func (sh *commands) showContents(c *cli.Context, contents archive.Contents) error {
	return sh.Show(c, contents, func(w *shell.TableWriter) {
		w.Row("made", contents.Made.Format(time.RFC3339))
		w.Row("node", fmt.Sprintf("%s of %s, release %s", contents.Node, contents.Cluster, version.OfLevel(contents.Release)))
		w.Row()
		w.Row("TABLE", "KEYS", "SIBLINGS", "BYTES", "HANDLER", "STORAGE")
		for _, t := range contents.Tables {
			handler := shell.OrDash(t.Handler)
			if t.Disabled {
				handler += " (disabled)"
			}
			if kinds.Has(t.Options, kinds.Linearizable) {
				handler = strongKind(t)
			}
			w.Row(t.Name, t.Keys, t.Siblings, t.Bytes, handler, shell.StorageCell(t.Options))
		}
		if len(contents.Plugins) > 0 {
			w.Row()
			w.Row("PLUGIN", "NUMBER", "SHA256", "BYTES")
		}
		for _, p := range contents.Plugins {
			w.Row(p.Name, p.Number, shell.ShortHash(p.SHA256), p.Size)
		}
	})
}

// strongKind describes a strong table in the column of the handler, which it does not have.
func strongKind(t archive.TableContents) string {
	words := []string{"strong"}
	if kinds.Has(t.Options, kinds.ManyValues|kinds.TypedValues) {
		words = append(words, string(t.Options.Type))
	}
	if t.Indexes > 0 {
		words = append(words, fmt.Sprintf("indexes=%d", t.Indexes))
	}
	return "(" + strings.Join(words, ",") + ")"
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
	opts := []kv.RestoreOption{kv.RestoreTables(tables...), kv.RestoreStorage(kv.Storage(c.String("storage"))), kv.RestoreAs(mode)}
	from, size, err := sh.openBackup(c.Context, name)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w; the first argument is the file, followed by the tables", err)
	}
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	assess := func(ctx context.Context, client *rest.Client) shell.Risk { return riskOfRestoring(ctx, client, tables) }
	return sh.AfterConfirming(c, sh.Stream, assess, func(ctx context.Context, client *rest.Client) error {
		bar := sh.NewByteCounter("restoring", size)
		out, err := client.Restore(ctx, &shell.CountingReader{Reader: from, Bar: bar}, opts...)
		bar.Stop()
		if err != nil {
			return explainRestore(c, err)
		}
		sh.warnOfSpaces(ctx, client, out, kv.GatherRestoreOptions(opts...))
		return sh.ShowRestored(c, out, mode)
	})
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
				"remove them once more. All invitations have ended. Newer spaces and memberships are gone, and devices list their entries as lost", s.Issuer)
		case o.Mode == kv.RestoreMerge && o.Wants(s.Table):
			sh.Notef("%s was left as it is, because merging would bring back removed members of spaces: "+
				"to go back to those of the backup, run 'kvnode restore --replace FILE %[1]s', and merge again for the keys of deleted spaces", s.Table)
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
