package shell

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// Request calls do with a client of the node and a context that ends with --timeout.
func (sh *Shell) Request(c *cli.Context, do func(ctx context.Context, client *rest.Client) error) error {
	return sh.connect(c, requestStallTimeout(c), func(ctx context.Context, client *rest.Client) error {
		ctx, cancel := WithTimeout(ctx, c)
		defer cancel()
		return do(ctx, client)
	})
}

// Stream is ask without a time limit. It fails when the node is frozen.
func (sh *Shell) Stream(c *cli.Context, do func(ctx context.Context, client *rest.Client) error) error {
	return sh.connect(c, 0, do)
}

func (sh *Shell) connect(c *cli.Context, stallTimeout time.Duration, do func(ctx context.Context, client *rest.Client) error) error {
	ctx, err := sh.withTerms(c)
	if err != nil {
		return err
	}
	client, err := sh.clientWithStallTimeout(c, stallTimeout, AddrsOf(c))
	if err != nil {
		return err
	}
	defer client.Close()
	return withSuggestion(c, client, diagnoseTLS(c, client, sh.warnIfKeyIgnored(ctx, func(ctx context.Context) error { return do(ctx, client) })))
}

func AddrFlag() cli.Flag {
	return &cli.StringSliceFlag{
		Name: "addr", DefaultText: kvnode.DefaultHTTP, EnvVars: []string{"KVNODE_ADDR"},
		Usage: "node to connect to: `HOST:PORT`, HOST or URL. Repeat the flag or separate with commas to use the " +
			"first node that responds",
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

// AddrsOf returns the addresses that the command line names.
func AddrsOf(c *cli.Context) (addrs []string) {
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

// ClientOf returns a client of these addresses with the login and the certificates that the command
// line names. The caller closes it. Safe for concurrent use.
func (sh *Shell) ClientOf(c *cli.Context, addrs ...string) (*rest.Client, error) {
	return sh.clientWithStallTimeout(c, 0, addrs)
}

func (sh *Shell) clientWithStallTimeout(c *cli.Context, stallTimeout time.Duration, addrs []string) (*rest.Client, error) {
	if err := (rest.ClientConfig{Addrs: addrs}).Validate(); err != nil {
		return nil, Usagef("--addr: %s", TrimBadRequest(err))
	}
	config, err := sh.Login.config(globals(c), sh.AskPassword, sh.Notef)
	if err != nil {
		return nil, err
	}
	config.Addrs, config.Patience = addrs, stallTimeout
	client, err := rest.NewClientWith(config)
	if err != nil {
		return nil, Usagef("%s", TrimBadRequest(err))
	}
	return client, nil
}

// requestStallTimeout lets a request wait for its only node, even a frozen one, for as long as an explicit --timeout says.
func requestStallTimeout(c *cli.Context) time.Duration {
	const forever = 100 * 24 * time.Hour
	if !globals(c).IsSet("timeout") || len(AddrsOf(c)) > 1 {
		return 0
	}
	return forever
}

// diagnoseTLS finds out whether the one node that was asked has hung up because it speaks TLS: net/http
// says so to a GET, and not to a DELETE or a PATCH.
func diagnoseTLS(c *cli.Context, client *rest.Client, err error) error {
	if !errors.Is(err, rest.ErrUnreachable) || errors.As(err, new(*net.OpError)) || connectionHint(err) != "" || len(AddrsOf(c)) > 1 {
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

// WithTimeout limits one request.
func WithTimeout(ctx context.Context, c *cli.Context) (context.Context, context.CancelFunc) {
	if limit := c.Duration("timeout"); limit > 0 {
		return context.WithTimeout(ctx, limit)
	}
	return context.WithCancel(ctx)
}

// withTerms returns the command's context, with the terms that its flags name.
func (sh *Shell) withTerms(c *cli.Context) (context.Context, error) {
	read := c.String("read")
	if c.IsSet("read") && read != "majority" && read != "local" {
		return nil, Usagef("--read must be majority or local, not %s", Quoted(read))
	}
	terms := kv.CallOptions{Local: read == "local", AtLeast: c.Uint64("at-least"), IdempotencyKey: c.String(IdempotencyKeyName)}
	if c.IsSet(IdempotencyKeyName) && (strings.TrimSpace(terms.IdempotencyKey) == "" || !IsPlain(terms.IdempotencyKey)) {
		return nil, Usagef("--idempotency-key is empty or has control characters: give a name that is unique to this write")
	}
	if terms.Local {
		terms.Report = sh.noteStaleness
	}
	return kv.WithCallOptions(c.Context, terms), nil
}

// warnIfKeyIgnored does a write, and warns if it had an idempotency key and no consistent table has answered.
func (sh *Shell) warnIfKeyIgnored(ctx context.Context, write func(context.Context) error) error {
	terms := kv.CallOptionsOf(ctx)
	if terms.IdempotencyKey == "" {
		return write(ctx)
	}
	isHonored := false
	terms.Report = func(kv.VersionInfo) { isHonored = true }
	err := write(kv.WithCallOptions(ctx, terms))
	if err == nil && !isHonored {
		sh.Notef("kvnode: warning: --%s only applies to strong tables: this write is applied every time it is sent", IdempotencyKeyName)
	}
	return err
}

func (sh *Shell) noteStaleness(b kv.VersionInfo) {
	if b.Staleness == kv.Forever {
		sh.Notef("version %d, of unknown age: the node has not reached a leader since it started", b.Version)
		return
	}
	sh.Notef("version %d, up to date %v ago", b.Version, b.Staleness.Round(time.Millisecond))
}
