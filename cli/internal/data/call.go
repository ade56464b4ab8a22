package data

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// callOperands are the operands of a call on named keys.
const callOperands = "TABLE PLUGIN KEY [ARG]"

// callDescription is the part of the help that call and query share.
const callDescription = "PLUGIN is a name (meaning its newest module), NAME@NUMBER or a SHA-256. To pass more than one key, use " +
	"--with-key. Use '-' as ARG to read it from stdin, including any final newline. The reply is printed as 'kvnode get' prints a value. " +
	"The exit code is 4 if the function refuses, and 1 if it traps."

func callFlags(more ...cli.Flag) []cli.Flag {
	return append([]cli.Flag{
		shell.RepeatedFlag("with-key", "strong tables only: also pass this `KEY` to the function; repeat the flag for more"),
		shell.ArgFileFlag(),
	}, more...)
}

func (sh *commands) callCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "call", Usage: "run a plugin's command, which changes keys atomically", ArgsUsage: callOperands + " | TABLE PLUGIN --all [ARG]",
		Description: callDescription + " In both cases, nothing is written.\n\n" +
			"--all calls the command on each existing key in turn, and prints a line for each. It is not atomic. If the function refuses a " +
			"key, the run continues. Any other error stops the run, and the message names the key at which to continue with --from. With " +
			"--output json it prints one object per line.\n\n" +
			"On a strong table, you can safely repeat a whole run with the same --idempotency-key. A call that trapped would only report " +
			"its trap again, so after a trap, continue with --from and a new idempotency key.",
		Flags: callFlags(
			&cli.BoolFlag{Name: "if-exists", Usage: "do not run the command if a key is absent, and exit with code 3"},
			&cli.BoolFlag{Name: "all", Usage: "call the command on every key of the table, in key order"},
			&cli.StringFlag{Name: "prefix", Usage: "with --all: only the keys that start with this `TEXT`"},
			&cli.StringFlag{Name: "from", Usage: "with --all: start at this `KEY`"},
			ackFlag(), shell.IdempotencyKeyFlag(),
		),
		Action: sh.call,
	}, "kvnode call limits ratelimit user:42 '100 60000'", "kvnode call bank transfer anna 30 --with-key ben")
}

func (sh *commands) queryCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "query", Usage: "run a plugin's query, which only reads keys", ArgsUsage: callOperands,
		Description: callDescription + " It is 3 if all keys are absent.",
		Flags:       shell.WithReadFlags(callFlags()...),
		Action:      sh.query,
	}, "kvnode query bank transfer anna --with-key ben", "kvnode query bank transfer anna --read local")
}

func (sh *commands) call(c *cli.Context) error {
	if c.Bool("all") {
		return sh.callAll(c)
	}
	if c.IsSet("prefix") || c.IsSet("from") {
		return shell.Usagef("--prefix and --from select keys for --all: add it, or omit them")
	}
	return sh.callOnce(c, func(ctx context.Context, client *rest.Client, table string, call kv.FunctionCall) (kv.FunctionResult, error) {
		return client.CallCommand(ctx, table, call, kv.WithAck(kv.AckLevel(c.String("ack"))))
	})
}

func (sh *commands) query(c *cli.Context) error {
	return sh.callOnce(c, func(ctx context.Context, client *rest.Client, table string, call kv.FunctionCall) (kv.FunctionResult, error) {
		return client.CallQuery(ctx, table, call)
	})
}

// callOnce builds a call from the command line, sends it and prints the reply.
func (sh *commands) callOnce(c *cli.Context, send func(context.Context, *rest.Client, string, kv.FunctionCall) (kv.FunctionResult, error)) error {
	args, err := shell.Operands(c, callOperands)
	if err != nil {
		return err
	}
	table, key := args[0], args[2]
	call := kv.FunctionCall{Plugin: args[1], Keys: append([]string{key}, shell.RepeatedValues(c, "with-key")...), IfExists: c.Bool("if-exists")}
	if call.Arg, err = sh.ReadArg(c, args[3]); err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		result, err := send(ctx, client, table, call)
		switch {
		case err != nil:
			step := fmt.Sprintf("%s %s on %s in %s", c.Command.Name, shell.Quoted(call.Plugin), shell.Quoted(key), shell.Quoted(table))
			return &shell.KeyError{Step: step, Table: table, Key: key, Hint: sh.callHint(call, err), Err: err}
		case sh.JSON:
			return sh.Show(c, httpwire.NewFunctionResultJSON(result), nil)
		case len(result.Reply) == 0:
			return nil
		}
		return sh.showValue(result.Reply)
	})
}

// callHint replaces the general hints that do not fit a call.
func (sh *commands) callHint(call kv.FunctionCall, err error) string {
	failure, _ := errors.AsType[*kv.FunctionError](err)
	switch {
	case failure != nil && failure.Trapped && strings.HasPrefix(failure.Reason, "out of fuel"):
		return "nothing was written; look for an endless loop, or install the module again with a higher --fuel"
	case errors.Is(err, kv.ErrTrapped):
		return "nothing was written; 'kvnode plugin logs' shows what the function printed"
	case errors.Is(err, kv.ErrNoPlugin) && slices.Contains(kvnode.Builtins(), call.Plugin):
		return "built-in plugins are conflict handlers, and have no functions; 'kvnode plugin ls' lists the installed ones"
	case errors.Is(err, kv.ErrNoPlugin):
		return "the plugin comes after the table; 'kvnode plugin ls' lists the names and numbers"
	case errors.Is(err, kv.ErrNotFound) && call.IfExists && len(call.Keys) > 1:
		return fmt.Sprintf("at least one of the %d keys is absent; 'kvnode get' with all of them shows which", len(call.Keys))
	case errors.Is(err, kv.ErrConflict):
		return "see the key's versions with 'kvnode get TABLE KEY --siblings'"
	case errors.Is(err, rest.ErrUnreachable) && !sh.ReadOnly && !shell.HasConnectionHint(err):
		return shell.HintForCode("unreachable") + "; if the connection was lost, the command may have been applied"
	default:
		return ""
	}
}
