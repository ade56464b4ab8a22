package user

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/certs"
	"github.com/kvnode/kvnode/rest"
)

// Validity periods in days. Apple's systems reject server certificates that are valid for more than
// 825 days.
const (
	caDays          = 3650
	certificateDays = 730
	maxDays         = 36500
)

func (sh *commands) certCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:  "cert",
		Usage: "create TLS certificates",
		Subcommands: []*cli.Command{
			shell.WithExamples(&cli.Command{
				Name:        "create-ca",
				Usage:       "create the certificate authority (CA) that signs the other certificates",
				Flags:       certFlags(caDays),
				Action:      sh.createCA,
				Description: "Writes ca.crt, which every node and client needs, and ca.key, which none of them needs.",
			}, "kvnode cert create-ca --dir staging", "kvnode cert create-ca --dir trial --days 30"),
			shell.WithExamples(&cli.Command{
				Name:      "create-node",
				Usage:     "create a certificate for a node",
				ArgsUsage: "NODE [HOST...]",
				Flags:     certFlags(certificateDays),
				Action:    sh.createNodeCert,
				Description: "Writes node-NODE.crt and node-NODE.key, for use with HTTP and routes. List every host " +
					"name and IP address at which clients and other nodes reach the node. NODE itself and the loopback " +
					"addresses are always included.",
			}, "kvnode cert create-node a a.example.com 192.0.2.1", "kvnode cert create-node a --days 90 --force"),
			shell.WithExamples(&cli.Command{
				Name:      "create-client",
				Usage:     "create a client certificate for a user",
				ArgsUsage: "USER",
				Flags:     certFlags(certificateDays),
				Action:    sh.createClientCert,
				Description: "Writes client-USER.crt and client-USER.key. To log in with them, the user must have been " +
					"given --certificate by 'kvnode user add' or 'kvnode user grant'.",
			}, "kvnode cert create-client anna", "kvnode cert create-client shop --days 90"),
		},
	}, "kvnode cert create-ca --dir staging", "kvnode cert create-node a a.example.com")
}

func certFlags(days int) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "dir", Value: "certs", Usage: "`DIR` that contains the CA and receives the new files"},
		&cli.IntFlag{Name: "days", Value: days, Usage: "the certificate is valid for `N` days"},
		&cli.BoolFlag{Name: "force", Usage: "overwrite existing files"},
	}
}

func (sh *commands) createCA(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	end, err := certExpiry(c)
	if err != nil {
		return err
	}
	if err := sh.checkOverwriteCA(c); err != nil {
		return err
	}
	ca, err := certs.NewCA("kvnode CA of "+time.Now().UTC().Format(time.DateTime), end)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Clean(c.String("dir")), 0o755); err != nil {
		return fmt.Errorf("create the certificate directory: %w", err)
	}
	return sh.writePair(c, "ca", ca.Pair, end)
}

// checkOverwriteCA refuses to replace a CA without --force, and explains the consequences in either
// case.
func (sh *commands) checkOverwriteCA(c *cli.Context) error {
	const cost = "--force destroys its key, so you must then recreate all certificates and distribute the new ca.crt"
	cert, key := pairPaths(c, "ca")
	found := "a CA already exists in " + shell.Quoted(c.String("dir"))
	switch {
	case !exists(cert) && !exists(key):
	case c.Bool("force"):
		sh.Notef("%s: %s", found, cost)
	default:
		return cli.Exit(found+": continue with 'kvnode cert create-node NODE'; "+cost, rest.ExitConflict)
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func (sh *commands) createNodeCert(c *cli.Context) error {
	args, err := shell.Operands(c, "NODE [HOST...]")
	if err != nil {
		return err
	}
	name, hosts := args[0], strings.Fields(strings.ReplaceAll(strings.Join(args[1:], " "), ",", " "))
	if !shell.IsPlain(name) || strings.ContainsAny(name, `/\:*, `) {
		return shell.Usagef("bad node name %s: give the node's name first, followed by its hosts", shell.Quoted(name))
	}
	ca, end, err := signer(c)
	if err != nil {
		return err
	}
	pair, err := ca.Node(name, hosts, end)
	if err != nil {
		return shell.Usagef("%s", err)
	}
	return sh.writePair(c, "node-"+name, pair, end)
}

func (sh *commands) createClientCert(c *cli.Context) error {
	name, err := userOperand(c)
	if err != nil {
		return err
	}
	ca, end, err := signer(c)
	if err != nil {
		return err
	}
	pair, err := ca.Client(name, end)
	if err != nil {
		return err
	}
	return sh.writePair(c, "client-"+name, pair, end)
}

func certExpiry(c *cli.Context) (time.Time, error) {
	days := c.Int("days")
	if days < 1 || days > maxDays {
		return time.Time{}, shell.Usagef("--days must be between 1 and %d, not %d", maxDays, days)
	}
	return time.Now().UTC().Truncate(time.Second).AddDate(0, 0, days), nil
}

// signer returns the directory's CA, and the expiry of a new certificate, which is capped at the
// CA's own.
func signer(c *cli.Context) (*certs.CA, time.Time, error) {
	end, err := certExpiry(c)
	if err != nil {
		return nil, end, err
	}
	ca, err := certs.ReadCA(pairPaths(c, "ca"))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, end, fmt.Errorf("%w: create a CA with 'kvnode cert create-ca', or give its directory with --dir", err)
	case err != nil:
		return nil, end, err
	case ca.Expires().Before(time.Now()):
		return nil, end, fmt.Errorf("the CA expired on %s: create a new one with 'kvnode cert create-ca --force'", ca.Expires().Format(time.DateOnly))
	}
	return ca, slices.MinFunc([]time.Time{end, ca.Expires()}, time.Time.Compare), nil
}

func pairPaths(c *cli.Context, name string) (cert, key string) {
	base := filepath.Join(c.String("dir"), name)
	return base + ".crt", base + ".key"
}

func (sh *commands) writePair(c *cli.Context, name string, pair certs.Pair, end time.Time) error {
	cert, key := pairPaths(c, name)
	if exists(cert) && !c.Bool("force") { // check first, to avoid writing a key that does not match it
		return &shell.FileExistsError{Name: cert}
	}
	if err := sh.writePEM(key, c.Bool("force"), pair.Key, 0o600); err != nil {
		return err
	}
	if err := sh.writePEM(cert, c.Bool("force"), pair.Cert, 0o644); err != nil {
		return err
	}
	return sh.Show(c, map[string]any{"certificate": cert, "key": key, "expires": end}, func(w *shell.TableWriter) {
		w.OptionalRow("certificate", shell.Printable(cert))
		w.OptionalRow("key", shell.Printable(key))
		w.OptionalRow("expires", end.Format(time.DateOnly))
	})
}

// writePEM writes a new file with the given mode. A replaced file keeps its owner and mode, so the
// node can still read it.
func (sh *commands) writePEM(path string, force bool, text []byte, mode fs.FileMode) error {
	return sh.WriteFile(path, force, func(to io.Writer) error {
		_, err := to.Write(text)
		if file, ok := to.(*os.File); ok {
			err = errors.Join(err, file.Chmod(mode), shell.IgnoreNotExist(shell.InheritAccess(file, path)))
		}
		return err
	})
}
