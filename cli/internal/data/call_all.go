package data

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// callAll implements 'call --all'.
func (sh *commands) callAll(c *cli.Context) error {
	if c.IsSet("with-key") {
		return shell.Usagef("--all passes one key to each call: omit --with-key")
	}
	args, err := shell.OperandsWithFlag(c, "TABLE PLUGIN [ARG]", "--all")
	if err != nil {
		return err
	}
	table, call := args[0], kv.RangeCall{Plugin: args[1], Prefix: c.String("prefix"), From: c.String("from")}
	if call.Arg, err = sh.ReadArg(c, args[2]); err != nil {
		return err
	}
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		ctx, stop := context.WithCancelCause(ctx)
		defer stop(nil)
		var outputErr error
		call.Report = func(key string, result kv.FunctionResult, refusal *kv.FunctionError) {
			if outputErr = sh.showCalled(key, result, refusal); outputErr != nil {
				stop(outputErr)
			}
		}
		counts, err := kv.CallAll(ctx, timedCaller{client, c}, table, call, kv.WithAck(kv.AckLevel(c.String("ack"))))
		if err == nil && counts == (kv.CallCounts{}) {
			err = checkCommand(ctx, timedCaller{client, c}, table, call.Plugin)
		}
		if err == nil || counts != (kv.CallCounts{}) {
			sh.Notef("%d succeeded, %d refused, %d no longer existed", counts.Succeeded, counts.Refused, counts.Gone)
		}
		if err != nil {
			step := fmt.Sprintf("call %s on the keys of %s", shell.Quoted(call.Plugin), shell.Quoted(table))
			return &shell.KeyError{Step: step, Hint: continueHint(err, c.IsSet(shell.IdempotencyKeyName)), Err: err}
		}
		return outputErr
	})
}

// checkCommand reports a mistyped plugin, or one without a command, after a run that has found no keys.
// It calls the command on a random key with IfExists, which runs nothing. Listing the plugins would need
// more rights.
func checkCommand(ctx context.Context, caller kv.FunctionCaller, table, plugin string) error {
	call := kv.FunctionCall{Plugin: plugin, Keys: []string{rand.Text()}, IfExists: true}
	if _, err := caller.CallCommand(kv.WithCallOptions(ctx, kv.CallOptions{}), table, call); !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	return nil
}

// timedCaller applies --timeout to each call rather than to the whole run.
type timedCaller struct {
	*rest.Client

	command *cli.Context
}

// CallCommand implements kv.FunctionCaller.
func (t timedCaller) CallCommand(ctx context.Context, table string, c kv.FunctionCall, opts ...kv.WriteOption) (kv.FunctionResult, error) {
	ctx, cancel := shell.WithTimeout(ctx, t.command)
	defer cancel()
	return t.Client.CallCommand(ctx, table, c, opts...)
}

// calledJSON is one line of 'call --all'. It has either a reply or Refused.
type calledJSON struct {
	httpwire.KeyJSON
	httpwire.FunctionResultJSON

	Refused bool   `json:"refused,omitempty"`
	Reason  string `json:"reason,omitempty"`
}

// showCalled prints the outcome for one key at once, so that an interrupted run shows its progress.
func (sh *commands) showCalled(key string, result kv.FunctionResult, refusal *kv.FunctionError) error {
	line := calledJSON{KeyJSON: httpwire.NewEntryJSON(kv.Entry{Key: key}).KeyJSON, FunctionResultJSON: httpwire.NewFunctionResultJSON(result)}
	outcome, text := "ok", string(result.Reply)
	if refusal != nil {
		line.FunctionResultJSON, line.Refused, line.Reason = httpwire.FunctionResultJSON{SHA256: refusal.SHA256}, true, refusal.Reason
		outcome, text = "refused", refusal.Reason
	}
	if sh.JSON {
		return sh.ShowLine(line)
	}
	w := shell.NewTableWriter(sh.Stdout)
	w.Row(shell.Cell(key), outcome, shell.Cell(text))
	return w.Flush()
}

// continueHint says how to continue a run that has stopped at a key.
func continueHint(err error, hasIdempotencyKey bool) string {
	stopped, ok := errors.AsType[*kv.CallAllError](err)
	if !ok {
		return ""
	}
	next := "repeat the command with --from " + shell.QuoteArg(stopped.Key)
	if hasIdempotencyKey && errors.Is(err, kv.ErrTrapped) {
		next += " and a new --idempotency-key, because the old one would only repeat this trap"
	}
	switch rest.ProblemOf(err).Code {
	case "outcome_unknown", "not_acknowledged", "peer_failed", "unreachable", "deadline_exceeded", "canceled":
		return "the call on that key may have been applied: check its value, which is not necessary on a strong table with --idempotency-key; then " + next
	default:
		return "once the cause is fixed, " + next
	}
}
