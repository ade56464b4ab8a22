package tablecopy

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/certs"
	"github.com/kvnode/kvnode/rest"
)

const toAddr = "to-addr"

func destinationFlags() []cli.Flag {
	return append([]cli.Flag{&cli.StringSliceFlag{
		Name: toAddr, DefaultText: "the cluster and login of --addr",
		Usage: "node of the cluster that has TO, as `HOST:PORT` like --addr. It gets none of the credentials for --addr",
	}}, loginFlags()...)
}

func loginFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "to-user", Usage: "log in at --to-addr as this `USER`; prompts for the password without --to-password-file"},
		&cli.StringFlag{Name: "to-password-file", Usage: "`FILE` that contains that user's password"},
		&cli.StringFlag{Name: "to-token-file", Usage: "`FILE` that contains an access token for --to-addr"},
		&cli.StringFlag{Name: "to-cacert", Usage: "CA `FILE` for verifying --to-addr; with this flag or --to-cert, HOST:PORT implies https"},
		&cli.StringFlag{Name: "to-cert", Usage: "client certificate `FILE` for --to-addr"},
		&cli.StringFlag{Name: "to-key", Usage: "private key `FILE` for --to-cert"},
	}
}

// sourceClients returns one client for each address, because a copy must know when it changes nodes.
// The caller must close them, even after an error.
func sourceClients(sh *shell.Shell, c *cli.Context) (nodes []*rest.Client, _ error) {
	addrs := shell.AddrsOf(c)
	if len(addrs) == 0 {
		return nil, shell.EmptyFlag("addr")
	}
	hasHTTPS := slices.ContainsFunc(addrs, func(addr string) bool { return strings.HasPrefix(strings.ToLower(addr), "https://") })
	for _, addr := range addrs {
		if hasHTTPS && !strings.Contains(addr, "://") { // a failover must not expose the login; see rest.ClientConfig
			addr = "https://" + addr
		}
		node, err := sh.ClientOf(c, addr)
		if err != nil {
			return nodes, err
		}
		nodes = append(nodes, node)
	}
	return nodes, nil
}

func destinationAddrs(c *cli.Context) []string {
	if c.IsSet(toAddr) {
		return shell.CompleteAddrs(c.StringSlice(toAddr))
	}
	return shell.AddrsOf(c)
}

// destinationClient returns a client that the caller must close.
func destinationClient(sh *shell.Shell, c *cli.Context) (*rest.Client, error) {
	if !c.IsSet(toAddr) {
		for _, flag := range loginFlags() {
			if name := flag.Names()[0]; c.IsSet(name) {
				return nil, shell.Usagef("--%s needs --%s", name, toAddr)
			}
		}
		return sh.ClientOf(c, destinationAddrs(c)...)
	}
	config := rest.ClientConfig{Addrs: destinationAddrs(c), User: c.String("to-user")}
	if err := readLogin(sh, c, &config); err != nil {
		return nil, err
	}
	if files := (certs.Files{CA: c.String("to-cacert"), Cert: c.String("to-cert"), Key: c.String("to-key")}); files != (certs.Files{}) {
		opened, err := certs.Open(files, nil)
		if err != nil {
			return nil, err
		}
		config.TLS = opened.Client()
	}
	client, err := rest.NewClientWith(config)
	if err != nil {
		return nil, shell.Usagef("--%s: %s", toAddr, shell.TrimBadRequest(err))
	}
	return client, nil
}

func readLogin(sh *shell.Shell, c *cli.Context, config *rest.ClientConfig) (err error) {
	switch {
	case c.IsSet("to-cert") != c.IsSet("to-key"):
		return shell.Usagef("--to-cert and --to-key need each other, and may name the same file")
	case c.IsSet("to-password-file") && config.User == "":
		return shell.Usagef("--to-password-file needs --to-user")
	case c.IsSet("to-token-file"):
		config.Token, err = shell.ReadSecret("to-token-file", c.String("to-token-file"))
		config.TokenFunc = shell.FollowTokenFile("to-token-file", c.String("to-token-file"), config.Token)
	case c.IsSet("to-password-file"):
		config.Password, err = shell.ReadSecret("to-password-file", c.String("to-password-file"))
	case config.User != "":
		if config.Password, err = sh.AskPassword(c.Context, "Password at the destination: "); err != nil {
			return shell.Usagef("--to-user needs a password, but %s: use --to-password-file", err)
		}
	}
	return err
}
