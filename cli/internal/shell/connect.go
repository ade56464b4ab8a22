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

// Request runs the callback with a client of the node and a context limited by --timeout.
func (sh *Shell) Request(c *cli.Context, do func(ctx context.Context, client *rest.Client) error) error {
	return sh.connect(c, requestStallTimeout(c), func(ctx context.Context, client *rest.Client) error {
		ctx, cancel := WithTimeout(ctx, c)
		defer cancel()
		return do(ctx, client)
	})
}

// Stream is like Request, but without a time limit. It still fails if the node stops responding.
func (sh *Shell) Stream(c *cli.Context, do func(ctx context.Context, client *rest.Client) error) error {
	return sh.connect(c, 0, do)
}

// Transfer is for requests whose duration depends on the size of a value. It is Request if the user
// has set --timeout, and otherwise Stream.
func (sh *Shell) Transfer(c *cli.Context, do func(ctx context.Context, client *rest.Client) error) error {
	if c.IsSet("timeout") {
		return sh.Request(c, do)
	}
	return sh.Stream(c, do)
}

func (sh *Shell) connect(c *cli.Context, stallTimeout time.Duration, do func(ctx context.Context, client *rest.Client) error) error {
	ctx, err := sh.withCallOptions(c)
	if err != nil {
		return err
	}
	client, err := sh.clientWithStallTimeout(c, stallTimeout, AddrsOf(c))
	if err != nil {
		return err
	}
	defer client.Close()
	return withSuggestion(c, client, diagnoseTLS(c, client, sh.warnIfKeyIgnored(ctx, c, client, do)))
}

// AddrFlag returns the global flag --addr.
func AddrFlag() cli.Flag {
	return &cli.StringSliceFlag{
		Name: "addr", DefaultText: kvnode.DefaultHTTP, EnvVars: []string{"KVNODE_ADDR"},
		Usage: "node to connect to: `HOST:PORT`, HOST or URL. Repeat the flag or separate with commas to use the " +
			"first node that responds",
	}
}

// globals returns the context of the global flags, which a command's own flags may shadow.
func globals(c *cli.Context) *cli.Context {
	for _, outer := range c.Lineage() {
		if outer.App != nil {
			c = outer
		}
	}
	return c
}

// AddrsOf returns the full addresses in --addr, or the default address.
func AddrsOf(c *cli.Context) []string {
	given := globals(c).StringSlice("addr")
	if len(given) == 0 {
		return []string{kvnode.DefaultHTTP}
	}
	return CompleteAddrs(given)
}

// CompleteAddrs adds what people may omit from HTTP addresses, and skips empty ones.
func CompleteAddrs(given []string) (addrs []string) {
	for _, addr := range given {
		if addr = strings.TrimSpace(addr); addr != "" {
			addrs = append(addrs, fullAddr(addr))
		}
	}
	return addrs
}

// ClientOf returns a client for addrs with the credentials and certificates from the command line.
// The caller must close it. ClientOf is safe for concurrent use.
func (sh *Shell) ClientOf(c *cli.Context, addrs ...string) (*rest.Client, error) {
	return sh.clientWithStallTimeout(c, 0, addrs)
}

func (sh *Shell) clientWithStallTimeout(c *cli.Context, stallTimeout time.Duration, addrs []string) (*rest.Client, error) {
	if err := (rest.ClientConfig{Addrs: addrs}).Validate(); err != nil {
		return nil, Usagef("--addr: %s", TrimBadRequest(err))
	}
	config, err := sh.Credentials(c)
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

// requestStallTimeout returns how long the client waits for a frozen node. With one address and an
// explicit --timeout, that time is practically unlimited, so that --timeout decides. In all other
// cases it returns 0, which selects the client's default.
func requestStallTimeout(c *cli.Context) time.Duration {
	const forever = 100 * 24 * time.Hour
	if !globals(c).IsSet("timeout") || len(AddrsOf(c)) > 1 {
		return 0
	}
	return forever
}

// diagnoseTLS checks whether the only node closed the connection because it expects TLS. net/http
// explains that in response to a GET, but not to a DELETE or PATCH, so this sends a GET.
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

// fullAddr expands a short address: a host gets the default port, and a port gets localhost. A URL
// is returned unchanged.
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

// WithTimeout applies --timeout to one request.
func WithTimeout(ctx context.Context, c *cli.Context) (context.Context, context.CancelFunc) {
	if limit := c.Duration("timeout"); limit > 0 {
		return context.WithTimeout(ctx, limit)
	}
	return context.WithCancel(ctx)
}

// WithTimeoutForSize is WithTimeout for a write of many bytes. Unless the user has set --timeout, it adds their time on a
// link of 256 kbit/s between two nodes.
func WithTimeoutForSize(ctx context.Context, c *cli.Context, size int) (context.Context, context.CancelFunc) {
	const timePerByte = 32 * time.Microsecond
	if c.IsSet("timeout") {
		return WithTimeout(ctx, c)
	}
	return context.WithTimeout(ctx, c.Duration("timeout")+time.Duration(size)*timePerByte)
}

// withCallOptions returns the command's context with the call options from its flags.
func (sh *Shell) withCallOptions(c *cli.Context) (context.Context, error) {
	read := c.String("read")
	if c.IsSet("read") && read != "majority" && read != "local" {
		return nil, Usagef("--read must be majority or local, not %s", Quoted(read))
	}
	options := kv.CallOptions{Local: read == "local", AtLeast: c.Uint64("at-least"), IdempotencyKey: c.String(IdempotencyKeyName)}
	if c.IsSet(IdempotencyKeyName) && (strings.TrimSpace(options.IdempotencyKey) == "" || !IsPlain(options.IdempotencyKey)) {
		return nil, Usagef("--idempotency-key is empty or has control characters: give a name that is unique to this write")
	}
	if options.Local {
		options.Report = sh.noteStaleness
	}
	return kv.WithCallOptions(WithSkipCheck(c), options), nil
}

// warnIfKeyIgnored performs a write, and warns if it had an idempotency key that its table ignores.
func (sh *Shell) warnIfKeyIgnored(ctx context.Context, c *cli.Context, client *rest.Client, write func(context.Context, *rest.Client) error) error {
	options := kv.CallOptionsOf(ctx)
	if options.IdempotencyKey == "" {
		return write(ctx, client)
	}
	isHonored := false
	options.Report = func(kv.VersionInfo) { isHonored = true }
	err := write(kv.WithCallOptions(ctx, options), client)
	if err == nil && !isHonored && !mayBeThreeWayWrite(ctx, c, client) {
		sh.Notef("kvnode: warning: --%s only applies to strong tables, and to put and del in three-way tables: "+
			"this write is applied every time it is sent", IdempotencyKeyName)
	}
	return err
}

// mayBeThreeWayWrite reports whether the command is a put or delete, unless its table is known not to be
// three-way. A user who has only a prefix cannot ask.
func mayBeThreeWayWrite(ctx context.Context, c *cli.Context, client *rest.Client) bool {
	if c.Command.Name != "put" && c.Command.Name != "del" {
		return false
	}
	ctx, cancel := WithTimeout(ctx, c)
	defer cancel()
	t, err := client.Table(ctx, c.Args().First())
	return err != nil || t.Active != nil && t.Active.Merge == kv.MergeThreeWay
}

func (sh *Shell) noteStaleness(b kv.VersionInfo) {
	if b.Staleness == kv.Forever {
		sh.Notef("version %d, of unknown age: the node has not reached a leader since it started", b.Version)
		return
	}
	sh.Notef("version %d, up to date %v ago", b.Version, b.Staleness.Round(time.Millisecond))
}
