package data

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) incrCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "incr", Usage: "add to a counter and print its new value", ArgsUsage: "TABLE KEY [N]",
		Description: "N defaults to 1. A negative N subtracts, and 0 only reads. An absent key counts as 0.\n\n" +
			"In a strong table the count is always exact. In an eventual table it is exact while all members can reach each other. " +
			"Without a handler, or with --handler counter, the increments from both sides of a network split add up.\n\n" +
			"To reset a counter, put a plain number. With --handler counter, the later of two concurrent resets wins. With another " +
			"handler, incr adds to the value that readers see.\n\n" +
			"In an eventual table, N = 0 asks the key's home node for the number, whereas 'kvnode get --number' asks the node you connect " +
			"to.",
		Flags: []cli.Flag{
			ackFlag(), shell.IdempotencyKeyFlag(),
			&cli.StringFlag{
				Name:        "ttl",
				Usage:       "time to live for a key that has none yet, as a `DURATION`: " + shell.TTLValues,
				DefaultText: "the table's, for a new key",
			},
		},
		Action: sh.incr,
	}, "kvnode incr carts visits --ttl 1h", "kvnode incr carts stock -5")
}

func (sh *commands) expireCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "expire", Usage: "set a key's time to live", ArgsUsage: "TABLE KEY TIME",
		Description: "TIME is " + shell.TTLValues + ". 'kvnode get TABLE KEY --siblings' shows the remaining time.",
		Flags:       []cli.Flag{ackFlag()}, Action: sh.expire,
	}, "kvnode expire carts alice 30m", "kvnode expire carts alice 7d --ack quorum")
}

func (sh *commands) persistCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "persist", Usage: "remove a key's time to live, so that it never expires", ArgsUsage: "TABLE KEY",
		Description: "This lasts until the next put, which applies its own time to live or the table's.",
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
			return shell.Usagef("N must be a 64-bit integer, not %s", shell.Quoted(args[2]))
		}
	}
	if by == 0 && c.IsSet("ttl") {
		return shell.Usagef("adding 0 only reads: use 'kvnode expire TABLE KEY TIME' to set a time to live")
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		sum, err := client.Incr(ctx, table, key, by, opts...)
		if err != nil {
			return &shell.KeyError{Step: fmt.Sprintf("incr %s in %s", shell.Quoted(key), shell.Quoted(table)), Table: table, Key: key, Hint: incrHint(err), Err: err}
		}
		return sh.Show(c, httpwire.NewCountedJSON(key, sum), func(w *shell.TableWriter) { w.Row(sum.Number) })
	})
}

// incrHint replaces the general hints for writes, because an increment is not safe to repeat.
func incrHint(err error) string {
	const readBack = "read the counter with 'kvnode incr TABLE KEY 0' before you retry"
	switch code := rest.ProblemOf(err).Code; code {
	case "not_acknowledged", "peer_failed", "deadline_exceeded":
		return "the increment may have been applied, or may be applied when an unreachable member returns: " + readBack
	case "unreachable":
		return shell.HintForCode(code) + "; if the connection was lost, the increment may have been applied: " + readBack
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

// setTTL changes a key's time to live.
func (sh *commands) setTTL(c *cli.Context, table, key string, ttl time.Duration) error {
	opts, err := sh.writeOptions(c)
	if err != nil {
		return err
	}
	return sh.Transfer(c, func(ctx context.Context, client *rest.Client) error {
		written, err := client.Expire(ctx, table, key, ttl, opts...)
		if err != nil {
			return &shell.KeyError{Step: fmt.Sprintf("%s %s in %s", c.Command.Name, shell.Quoted(key), shell.Quoted(table)), Table: table, Key: key, Err: err}
		}
		return sh.Show(c, httpwire.NewWrittenJSON([]string{key}, written, false), func(*shell.TableWriter) {})
	})
}

// parseTTL rejects the empty string, so that an unset shell variable does not make a key permanent.
func parseTTL(text string) (time.Duration, error) {
	if text == "" {
		return 0, fmt.Errorf("%w, not %q", kv.ErrBadTTL, text)
	}
	return kv.TTL(text).Duration()
}
