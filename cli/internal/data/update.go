package data

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) incrCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "incr", Usage: "add to the number at a key, and print the sum", ArgsUsage: "TABLE KEY [N]",
		Description: "N is 1 unless it is given; a negative one counts down, and 0 only reads. An absent key has 0. The count is exact over the cluster while its\n" +
			"members see each other; in a table with --handler counter what both sides of a split have counted adds up, too.",
		Flags: []cli.Flag{
			ackFlag(), shell.IdempotencyKeyFlag(),
			&cli.StringFlag{Name: "ttl", Usage: "`TIME` after which the key ends, unless it has an end already: " + shell.TTLValues, DefaultText: "the table's, for a new key"},
		},
		Action: sh.incr,
	}, "kvnode incr carts visits --ttl 1h", "kvnode incr carts stock -5")
}

func (sh *commands) expireCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "expire", Usage: "let a key end after a time from now", ArgsUsage: "TABLE KEY TIME",
		Description: "TIME is " + shell.TTLValues + ". 'kvnode get TABLE KEY --siblings' shows what is left of it.",
		Flags:       []cli.Flag{ackFlag()}, Action: sh.expire,
	}, "kvnode expire carts alice 30m", "kvnode expire carts alice 7d --ack quorum")
}

func (sh *commands) persistCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "persist", Usage: "let a key stay for good", ArgsUsage: "TABLE KEY",
		Description: "The next put gives the key the time to live of that write, or of the table.",
		Flags:       []cli.Flag{ackFlag()}, Action: sh.persist,
	}, "kvnode persist carts alice", "kvnode persist carts alice --ack quorum")
}

func (sh *commands) incr(c *cli.Context) error {
	opts, err := sh.writeOptions(c)
	if err != nil {
		return err
	}
	args, err := shell.Operands(c, "TABLE KEY [N]")
	if err != nil {
		return err
	}
	table, key, by := args[0], args[1], int64(1)
	if c.NArg() == len(args) {
		if by, err = strconv.ParseInt(args[2], 10, 64); err != nil {
			return shell.Usagef("N is a whole number of 64 bits, not %s", shell.Quoted(args[2]))
		}
	}
	if by == 0 && c.IsSet("ttl") {
		return shell.Usagef("adding 0 only reads: 'kvnode expire TABLE KEY TIME' lets the key end")
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		sum, err := client.Incr(ctx, table, key, by, opts...)
		if err != nil {
			return &shell.KeyError{Step: fmt.Sprintf("incr %s in %s", shell.Quoted(key), shell.Quoted(table)), Table: table, Key: key, Hint: incrHint(err), Err: err}
		}
		return sh.Show(c, rest.NewCountedJSON(key, sum), func(w *shell.TableWriter) { w.Row(sum.Number) })
	})
}

// incrHint says what to do where the advice for other writes would mislead.
func incrHint(err error) string {
	const sample = "read the number with 'kvnode incr TABLE KEY 0' before you count again"
	switch code := rest.ProblemOf(err).Code; code {
	case "not_acknowledged", "peer_failed", "deadline_exceeded":
		return "it may have counted, or do so when a member that is away comes back: " + sample
	case "unreachable":
		return shell.HintForCode(code) + "; if the connection broke it may have counted: " + sample
	case "conflict":
		return "see its versions with 'kvnode get TABLE KEY --siblings'"
	default:
		return ""
	}
}

func (sh *commands) expire(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE KEY TIME")
	if err != nil {
		return err
	}
	ttl, err := parseTTL(args[2])
	if err != nil {
		return err
	}
	return sh.setTTL(c, args[0], args[1], ttl)
}

func (sh *commands) persist(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE KEY")
	if err != nil {
		return err
	}
	return sh.setTTL(c, args[0], args[1], kv.Forever)
}

// setTTL gives a key another time to live.
func (sh *commands) setTTL(c *cli.Context, table, key string, ttl time.Duration) error {
	opts, err := sh.writeOptions(c)
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		written, err := client.Expire(ctx, table, key, ttl, opts...)
		if err != nil {
			return &shell.KeyError{Step: fmt.Sprintf("%s %s in %s", c.Command.Name, shell.Quoted(key), shell.Quoted(table)), Table: table, Key: key, Err: err}
		}
		return sh.Show(c, rest.NewWrittenJSON([]string{key}, written, false), func(*shell.TableWriter) {})
	})
}

// parseTTL refuses an empty time: a variable that nobody has set must not keep a key for good.
func parseTTL(text string) (time.Duration, error) {
	if text == "" {
		return 0, fmt.Errorf("%w, not %q", kv.ErrBadTTL, text)
	}
	return kv.TTL(text).Duration()
}
