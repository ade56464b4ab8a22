package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/rest"
)

func addrFlag() cli.Flag {
	return &cli.StringSliceFlag{
		Name: "addr", DefaultText: kvnode.DefaultHTTP, EnvVars: []string{"KVNODE_ADDR"},
		Usage: "node to ask, `HOST:PORT`, HOST or URL; of several, repeated or with commas, the first that answers",
	}
}

// globals is where the flags of kvnode itself are read: a command may have one of the same name.
func globals(c *cli.Context) *cli.Context {
	for _, outer := range c.Lineage() {
		if outer.App != nil {
			c = outer
		}
	}
	return c
}

// addrsOf returns the addresses that the command line names.
func addrsOf(c *cli.Context) (addrs []string) {
	given := globals(c).StringSlice("addr")
	if len(given) == 0 {
		return []string{kvnode.DefaultHTTP}
	}
	for _, addr := range given {
		if addr = strings.TrimSpace(addr); addr != "" {
			addrs = append(addrs, fullAddr(addr))
		}
	}
	return addrs
}

// clientOf returns a client of these addresses with the login and the certificates that the command
// line names. The caller closes it. Safe for concurrent use.
func (sh *shell) clientOf(c *cli.Context, addrs ...string) (*rest.Client, error) {
	return sh.clientWithStallTimeout(c, 0, addrs)
}

func (sh *shell) clientWithStallTimeout(c *cli.Context, stallTimeout time.Duration, addrs []string) (*rest.Client, error) {
	if err := (rest.ClientConfig{Addrs: addrs}).Validate(); err != nil {
		return nil, usagef("--addr: %s", trimBadRequest(err))
	}
	config, err := sh.login.config(globals(c), sh.askPassword, sh.notef)
	if err != nil {
		return nil, err
	}
	config.Addrs, config.Patience = addrs, stallTimeout
	client, err := rest.NewClientWith(config)
	if err != nil {
		return nil, usagef("%s", trimBadRequest(err))
	}
	return client, nil
}

// trimBadRequest is what package rest has against a configuration.
func trimBadRequest(err error) string {
	return strings.TrimPrefix(err.Error(), rest.ErrBadRequest.Error()+": ")
}

// connectionHint says what to do about a failure on the way to a node, if more is known of it than
// that nobody answers.
func connectionHint(err error) string {
	switch {
	case errors.Is(err, rest.ErrWantsTLS):
		return "write https:// before the address, and name the node's authority with --cacert FILE"
	case errors.Is(err, http.ErrSchemeMismatch):
		return "the node speaks no TLS: write http:// before the address"
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "name the authority that signed the node's certificate with --cacert FILE or KVNODE_CACERT"
	case errors.As(err, new(x509.HostnameError)):
		return "give --addr a name that the node's certificate has, or make the node one for this name"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "check this machine's clock, or give the node a new certificate"
	case errors.Is(err, rest.ErrCertificateRefused):
		return "name a valid certificate of an authority that the node trusts with --cert FILE --key FILE"
	case errors.Is(err, rest.ErrRedirected):
		return "if you trust that address, name it with --addr"
	case errors.Is(err, rest.ErrFromProxy) && errors.Is(err, rest.ErrRequestTooLarge):
		return "raise the proxy's limit (client_max_body_size in nginx), or send less at once"
	case errors.Is(err, rest.ErrFromProxy):
		return "check that the node behind the proxy is running, and the proxy's timeouts" + writeCaveat
	case errors.Is(err, rest.ErrNotResponding):
		return "the node is frozen or cut off: ask another one with --addr" + writeCaveat
	case errors.Is(err, rest.ErrNotRepeated):
		return "read back what you wrote before you repeat it"
	case errors.Is(err, rest.ErrBadAnswer) && strings.Contains(err.Error(), "does not speak HTTP"):
		return "give the node's HTTP address with --addr, not its route address"
	default:
		return ""
	}
}

// request calls do with a client of the node and a context that ends with --timeout.
func (sh *shell) request(c *cli.Context, do func(ctx context.Context, client *rest.Client) error) error {
	return sh.connect(c, requestStallTimeout(c), func(ctx context.Context, client *rest.Client) error {
		ctx, cancel := withTimeout(ctx, c)
		defer cancel()
		return do(ctx, client)
	})
}

// requestStallTimeout lets a request wait for its only node, even a frozen one, for as long as an explicit --timeout says.
func requestStallTimeout(c *cli.Context) time.Duration {
	const forever = 100 * 24 * time.Hour
	if !globals(c).IsSet("timeout") || len(addrsOf(c)) > 1 {
		return 0
	}
	return forever
}

// stream is ask without a time limit. It fails when the node is frozen.
func (sh *shell) stream(c *cli.Context, do func(ctx context.Context, client *rest.Client) error) error {
	return sh.connect(c, 0, do)
}

func (sh *shell) connect(c *cli.Context, stallTimeout time.Duration, do func(ctx context.Context, client *rest.Client) error) error {
	ctx, err := sh.withTerms(c)
	if err != nil {
		return err
	}
	client, err := sh.clientWithStallTimeout(c, stallTimeout, addrsOf(c))
	if err != nil {
		return err
	}
	defer client.Close()
	return withSuggestion(c, client, diagnoseTLS(c, client, sh.warnIfKeyIgnored(ctx, func(ctx context.Context) error { return do(ctx, client) })))
}

// diagnoseTLS finds out whether the one node that was asked has hung up because it speaks TLS: net/http
// says so to a GET, and not to a DELETE or a PATCH.
func diagnoseTLS(c *cli.Context, client *rest.Client, err error) error {
	if !errors.Is(err, rest.ErrUnreachable) || errors.As(err, new(*net.OpError)) || connectionHint(err) != "" || len(addrsOf(c)) > 1 {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, time.Second)
	defer cancel()
	if _, why := client.Status(ctx); errors.Is(why, rest.ErrWantsTLS) {
		return why
	}
	return err
}

// fullAddr completes an address as people shorten it: a host stands for the port that nodes take by default, a port for this machine. A URL means what it says.
func fullAddr(addr string) string {
	_, port, _ := net.SplitHostPort(kvnode.DefaultHTTP)
	host := strings.Trim(addr, "[]")
	switch _, err := strconv.ParseUint(addr, 10, 16); {
	case err == nil:
		return net.JoinHostPort("localhost", addr)
	case net.ParseIP(host) != nil, addr != "" && !strings.ContainsAny(addr, ":/"):
		return net.JoinHostPort(host, port)
	case strings.HasPrefix(addr, ":"):
		return "localhost" + addr
	default:
		return addr
	}
}

// withTimeout limits one request.
func withTimeout(ctx context.Context, c *cli.Context) (context.Context, context.CancelFunc) {
	if limit := c.Duration("timeout"); limit > 0 {
		return context.WithTimeout(ctx, limit)
	}
	return context.WithCancel(ctx)
}
