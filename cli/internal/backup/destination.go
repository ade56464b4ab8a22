package backup

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/bucket"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/sync/continuous"
	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
	"github.com/kvnode/kvnode/kv"
)

const (
	maxKeyFileBytes = 64 << 10

	destinationHelp = "DESTINATION is a folder, or s3://BUCKET/PREFIX. For a bucket, set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or " +
		"AWS_PROFILE, and if needed AWS_ENDPOINT_URL and AWS_REGION, which a profile may have too. A metadata service is asked for " +
		"credentials only with --iam-role."
)

// keyFileVariable is not bound to its flag, because it must not affect the backups that are files.
const keyFileVariable = "KVNODE_BACKUP_KEY_FILE"

// destinationFlags are those of openDestination.
func destinationFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "key-file", Usage: "`FILE` from age-keygen that encrypts a destination", DefaultText: "$" + keyFileVariable + ", or none"},
		&cli.BoolFlag{Name: "iam-role", Usage: "get the credentials for a bucket from the IAM role of this machine, task or pod"},
	}
}

// isDestination tells a continuous backup from a file.
func isDestination(name string) bool {
	info, err := os.Stat(name)
	if err != nil {
		return strings.Contains(name, "://")
	}
	return info.IsDir() && name != "-"
}

// refuseFlags fails if one of the flags is set.
func refuseFlags(c *cli.Context, why string, names ...string) error {
	for _, name := range names {
		if c.IsSet(name) {
			return shell.Usagef("--%s %s", name, why)
		}
	}
	return nil
}

// locate returns the name under which the cluster knows a destination.
func locate(name string) (string, error) {
	switch {
	case strings.HasPrefix(name, bucket.Scheme):
		return strings.TrimRight(name, "/"), nil
	case name == "", name == "-", strings.Contains(name, "://"), strings.HasPrefix(strings.ToLower(name), "s3:"):
		return "", shell.Usagef("a destination is a folder or s3://BUCKET/PREFIX; put the address of an S3 service into AWS_ENDPOINT_URL")
	}
	if info, err := os.Stat(name); err == nil && !info.IsDir() {
		return "", shell.Usagef("%s is a file, but a continuous backup is a folder or s3://BUCKET/PREFIX", shell.Quoted(name))
	}
	return filepath.Abs(name)
}

func openDestination(c *cli.Context, name string) (d continuous.Destination, _ error) {
	location, err := locate(name)
	if err != nil {
		return d, err
	}
	if path := cmp.Or(c.String("key-file"), os.Getenv(keyFileVariable)); path != "" {
		if d.Key, err = readKey(path); err != nil {
			return d, fmt.Errorf("read the key %s: %w", shell.Printable(path), err)
		}
	}
	if !strings.HasPrefix(location, bucket.Scheme) {
		d.Store = objects.Folder(location)
		return d, refuseFlags(c, "needs a bucket, not a folder", "iam-role")
	}
	d.Store, err = bucket.Open(bucket.Config{Location: location, UsesRole: c.Bool("iam-role")})
	return d, err
}

func readKey(path string) (continuous.Key, error) {
	file, err := os.Open(path)
	if err != nil {
		return continuous.Key{}, err
	}
	defer func() { _ = file.Close() }()
	text, err := io.ReadAll(io.LimitReader(file, maxKeyFileBytes))
	if err != nil {
		return continuous.Key{}, err
	}
	return continuous.ParseKey(text)
}

func (sh *commands) list(c *cli.Context) error {
	args, err := shell.Operands(c, "DESTINATION")
	if err != nil {
		return err
	}
	d, err := openDestination(c, args[0])
	if err != nil {
		return err
	}
	listing, err := d.List(c.Context)
	if err != nil {
		return err
	}
	if len(listing.OnlyInFull) > 0 {
		sh.Notef("only the full backups, at the times under FROM, cover the sharded tables: %s", shell.JoinList(listing.OnlyInFull))
	}
	return sh.Show(c, listing, func(w *shell.TableWriter) {
		w.Row("FROM", "TO", "STATES", "BYTES")
		for _, p := range listing.Periods {
			w.Row(continuous.FormatTime(p.From), continuous.FormatTime(p.To), p.NumStates, p.Bytes)
		}
	})
}

func (sh *commands) verifyDestination(c *cli.Context, name string) error {
	d, err := openDestination(c, name)
	if err != nil {
		return err
	}
	result, err := d.Verify(c.Context)
	if err != nil {
		return err
	}
	err = sh.Show(c, result, func(w *shell.TableWriter) {
		latest := "none"
		if !result.LatestIntact.IsZero() {
			latest = continuous.FormatTime(result.LatestIntact)
		}
		w.Row("files", result.NumFiles)
		w.Row("latest intact state", latest)
		for _, p := range result.Problems {
			w.Row(p.Problem, p.File)
		}
	})
	if err != nil || result.NumProblems == 0 {
		return err
	}
	advice := "a running follower repairs the latest state by itself; without the cluster, restore the rest with --skip-damaged"
	if result.HasLostMarks {
		advice = "the marks of an erasure may be among them: a running follower repairs the latest state by itself; otherwise a restore says what to do"
	}
	if result.IsLatestIntact {
		advice = "the latest state is intact, and the follower removes the others after --keep"
	}
	return reword.As(fmt.Sprintf("missing, damaged or archived: %s: %s", shell.Plural(result.NumProblems, "file"), advice), kv.ErrBadBackup)
}
