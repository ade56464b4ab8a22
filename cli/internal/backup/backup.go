package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/bucket"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/cli/internal/version"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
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
			"receipts of devices, histories, field stamps, and plugins with their limits and rollback history. It omits the authors of versions, quarantines, " +
			"shadows and plugin logs. In a three-way table, a key whose conflict is resolved is saved as the merged value. That needs the " +
			"table's handler, so the backup fails if the node cannot run it for ten seconds.\n\n" + followHelp,
		Flags:  shell.WithReadFlags(append([]cli.Flag{shell.ForceFlag()}, followFlags()...)...),
		Action: sh.backup,
		Subcommands: []*cli.Command{
			shell.WithExamples(&cli.Command{
				Name: "verify", Usage: "check a backup and list its contents, without a node", ArgsUsage: "FILE", Action: sh.verify,
				Description: "In place of FILE, name the destination of a continuous backup. The command then reads all its files, " +
					"and lists those that are missing or damaged.",
				Flags: destinationFlags(),
			}, "kvnode backup verify carts.kvnode", "kvnode backup verify carts.kvnode --output json"),
			shell.WithExamples(&cli.Command{
				Name: "ls", Usage: "list the times that a continuous backup can restore, without a node", ArgsUsage: "DESTINATION", Action: sh.list,
				Description: "Each row is a full backup with its increments. Any time from the first FROM on can be restored. The last TO " +
					"does not advance while nothing changes. " + destinationHelp,
				Flags: destinationFlags(),
			}, "kvnode backup ls backups", "kvnode backup ls backups --output json"),
		},
	}, "kvnode backup carts.kvnode --force", "kvnode backup - carts sessions")
}

func (sh *commands) backup(c *cli.Context) error {
	if c.Bool("follow") {
		return sh.follow(c)
	}
	if err := refuseFlags(c, "needs --follow", "keep", "interval", "full-every", "full", "key-file", "iam-role"); err != nil {
		return err
	}
	switch name := c.Args().First(); {
	case c.Bool("unfollow"):
		return sh.unfollow(c)
	case strings.HasPrefix(name, bucket.Scheme):
		return shell.Usagef("a bucket takes only continuous backups: run 'kvnode backup --follow %s'", shell.QuoteArg(name))
	}
	return sh.backUpToFile(c)
}

func (sh *commands) backUpToFile(c *cli.Context) error {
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
	if isDestination(args[0]) {
		return sh.verifyDestination(c, args[0])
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
