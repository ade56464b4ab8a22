// Package pending implements 'kvnode pending', which lists and manages the writes that a device has
// not delivered yet.
package pending

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const keysUsage = "TABLE KEY | --all"

const lostConflictHint = "'kvnode pending ls' lists the entries that are left: put the right value, and run 'kvnode pending rm --lost TABLE KEY'"

// commands has the actions of this package as its methods.
type commands struct{ *shell.Shell }

// Commands returns the top-level commands of this package, which use s for input and output.
func Commands(s *shell.Shell) []*cli.Command {
	sh := &commands{s}
	return []*cli.Command{shell.WithExamples(&cli.Command{
		Name:  "pending",
		Usage: "list, deliver or discard the writes that a device has queued",
		Description: "A device is a read replica with --data. It accepts writes to three-way tables without a network, and " +
			"keeps them until the cluster has them. Give its address with --addr.",
		Subcommands: []*cli.Command{sh.listCommand(), sh.waitCommand(), sh.discardCommand(), sh.retryCommand(), sh.releaseCommand()},
	}, "kvnode pending ls", "kvnode pending wait --timeout 5m")}
}

func (sh *commands) listCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:  "ls",
		Usage: "list the pending writes, oldest first",
		Description: "The device sends each write again and again until the cluster has it. If a write is blocked, its reason tells you " +
			"what to do:\n\n" +
			"  forbidden       grant the device's user the right to write the key\n" +
			"  table_replaced  run 'kvnode table alter TABLE --accept-old-writes'\n" +
			"  invalid_value   write a corrected value, or change the table's schema\n" +
			"  quota_exceeded  write a smaller value, or delete other keys\n" +
			"  too_large       raise the request size limit of the proxy or the nodes\n" +
			"  stalled         it has failed for minutes; its message has the cause\n" +
			"  discarded_base  it contains a discarded edit; its message says what to do\n" +
			"  erased          its key has been erased; run 'kvnode pending rm'\n" +
			"  lost            a restore has undone it; see 'kvnode pending retry --help'\n" +
			"  diverged        see 'kvnode pending retry --help'\n\n" +
			"The table shortens long values. With --output json it prints one object: \"writes\" has the complete writes, and \"hidden\" " +
			"counts those that were made under other logins.",
		Action: sh.list,
	}, "kvnode pending ls", "kvnode pending ls --output json")
}

func (sh *commands) waitCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:  "wait",
		Usage: "send the pending writes now, and wait until the cluster has them",
		Description: "Returns once all earlier writes are delivered, the device's copy is up to date, and it has its tables' plugins with rules. " +
			"The exit code is 4 if one of those writes is blocked or hidden, or if the cluster refuses the device. " +
			"It is 5 after --timeout, or if a plugin cannot be downloaded. The device keeps trying in either case.",
		Action: sh.wait,
	}, "kvnode pending wait", "kvnode pending wait --timeout 5m")
}

func (sh *commands) discardCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "rm", Usage: "discard the pending writes of a key", ArgsUsage: keysUsage,
		Description: "The device then shows the cluster's value again. If a write was already sent, the cluster may have applied it, and " +
			"this command does not undo that. To keep the values, first save the output of 'kvnode pending ls --output json'.\n\n" +
			"If a key's write has diverged, only that one is discarded. The later edits of the key are then delivered without it.",
		Flags:  []cli.Flag{&cli.BoolFlag{Name: "all", Usage: "discard the pending writes of all keys"}, lostFlag()},
		Action: sh.changing("discard", "discarded", (*rest.Client).DiscardPending, (*rest.Client).DiscardLost),
	}, "kvnode pending rm stock tea", "kvnode pending rm --all")
}

func (sh *commands) retryCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "retry", Usage: "send a key's blocked writes again, as new writes", ArgsUsage: keysUsage,
		Description: "A write is blocked as diverged if the device's directory was cloned or restored, and the other copy may have " +
			"delivered it. Look at the key in the cluster first. If the write is already there, a retry would count it twice, so use " +
			"'kvnode pending rm' instead.\n\n" +
			"An entry is lost if the cluster has gone back to an earlier state, as in a restore. Sending it needs --lost and the network, and counts once " +
			"even if several devices do so. If it cannot be merged with a later change, put the right value, and run 'kvnode pending rm --lost'.\n\n" +
			"A write that is blocked as erased is only refused again. Writes that are blocked for other reasons are repeated automatically.",
		Flags:  []cli.Flag{&cli.BoolFlag{Name: "all", Usage: "retry the diverged writes of all keys"}, lostFlag()},
		Action: sh.changing("retry", "retried", (*rest.Client).RetryPending, (*rest.Client).RecoverLost),
	}, "kvnode pending retry stock tea", "kvnode pending retry --all")
}

func (sh *commands) releaseCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "release", Usage: "deliver or discard the hidden writes of a device's earlier login", ArgsUsage: "USER",
		Description: "When another user logs in, a device hides the previous user's pending writes. It delivers them when that user logs " +
			"in again. 'kvnode pending ls' names the users who have hidden writes.\n\n" +
			"If USER will not be back, this command hands their writes to the current user. The device then shows them, and delivers them " +
			"with the current user's name and rights.\n\n" +
			"The current user's own writes must be delivered first. If the device has a users file, you need the right --admin '*'.",
		Flags:  []cli.Flag{&cli.BoolFlag{Name: "discard", Usage: "delete the writes instead"}},
		Action: sh.release,
	}, "kvnode pending release anna", "kvnode pending release anna --discard")
}

func (sh *commands) release(c *cli.Context) error {
	args, err := shell.Operands(c, "USER")
	if err != nil {
		return err
	}
	verb, done, change := "release", "released", (*rest.Client).ReleaseHidden
	if c.Bool("discard") {
		verb, done, change = "discard", "discarded", (*rest.Client).DiscardHidden
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		n, err := change(client, ctx, args[0])
		if err != nil {
			return &shell.KeyError{Step: verb + " hidden writes", Hint: hintForRelease(err), Err: err}
		}
		return sh.showCount(c, n, done)
	})
}

// hintForRelease replaces the usual hints, which are about keys.
func hintForRelease(err error) string {
	if errors.Is(err, kv.ErrNotFound) || errors.Is(err, kv.ErrConflict) {
		return "see the device's own and hidden writes with 'kvnode pending ls'"
	}
	return ""
}

// hiddenWrites describes the writes of other logins.
func hiddenWrites(ctx context.Context, client *rest.Client) ([]kv.HiddenWrites, error) {
	status, err := client.Status(ctx)
	if err != nil {
		return nil, fmt.Errorf("look for hidden writes: %w", err)
	}
	if status.ReadReplica == nil {
		return nil, nil
	}
	return status.ReadReplica.Hidden, nil
}

func (sh *commands) noteHidden(all []kv.HiddenWrites) {
	for _, h := range all {
		sh.Notef("hidden: %s of the user %s; see 'kvnode pending release --help'", shell.Plural(h.Writes, "pending write"), shell.Printable(h.User))
	}
}

func (sh *commands) list(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		writes, err := client.Pending(ctx)
		if err != nil {
			return fmt.Errorf("list pending writes: %w", err)
		}
		list := httpwire.NewPendingJSON(writes)
		if list.Hidden, err = hiddenWrites(ctx, client); err != nil {
			return err
		}
		if !sh.JSON {
			defer sh.noteHidden(list.Hidden)
		}
		return sh.Show(c, list, func(w *shell.TableWriter) { fill(w, writes) })
	})
}

func fill(w *shell.TableWriter, writes []kv.PendingWrite) {
	w.Row("TABLE", "KEY", "VALUE", "AGE", "STATE", "REASON")
	for _, p := range writes {
		value, reason := shell.Cell(shell.Truncate(string(p.Value))), p.Message
		if p.Deleted {
			value = "(deleted)"
		}
		if p.Reason != "" && !strings.HasPrefix(reason, string(p.Reason)) {
			reason = strings.TrimSuffix(string(p.Reason)+": "+reason, ": ")
		}
		w.Row(shell.Cell(p.Table), shell.Cell(p.Key), value, p.Age.Round(time.Second), p.State, shell.OrDash(shell.Printable(reason)))
	}
}

func (sh *commands) wait(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		if err := client.AwaitPending(ctx); err != nil {
			return &shell.KeyError{Step: "wait for pending writes", Hint: hintForWait(err), Err: err}
		}
		if c.String("output") == "json" {
			return sh.Show(c, map[string]bool{"delivered": true}, nil)
		}
		sh.Notef("the cluster has the pending writes, and the copy is current")
		return nil
	})
}

// hintForWait replaces the usual hints, since another node would not help.
func hintForWait(err error) string {
	switch {
	case strings.Contains(err.Error(), "hidden writes"):
		return "see whose they are with 'kvnode pending ls'"
	case errors.Is(err, kv.ErrBlocked):
		return "see the reasons with 'kvnode pending ls', and their remedies with 'kvnode pending ls --help'"
	case errors.Is(err, kv.ErrNotReady), errors.Is(err, context.DeadlineExceeded):
		return "the device keeps trying: wait longer with --timeout, or see why with 'kvnode cluster status'"
	default:
		return ""
	}
}

func lostFlag() cli.Flag {
	return &cli.BoolFlag{Name: "lost", Usage: "select lost entries instead of pending writes"}
}

// changing returns the action of a command that changes the selected writes, and reports their number.
func (sh *commands) changing(verb, done string, ofWrites, ofLost func(*rest.Client, context.Context, kv.PendingKeys) (int, error)) cli.ActionFunc {
	return func(c *cli.Context) error {
		change := ofWrites
		if c.Bool("lost") {
			change = ofLost
		}
		which, err := selectedKeys(c)
		if err != nil {
			return err
		}
		return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
			n, err := change(client, ctx, which)
			if c.Bool("lost") && errors.Is(err, kv.ErrConflict) {
				return &shell.KeyError{Step: verb + " lost entries", Table: which.Table, Key: which.Key, Hint: lostConflictHint, Err: err}
			}
			if err != nil {
				return fmt.Errorf("%s pending writes: %w", verb, err)
			}
			return sh.showCount(c, n, done)
		})
	}
}

func (sh *commands) showCount(c *cli.Context, n int, done string) error {
	if c.String("output") == "json" {
		return sh.Show(c, map[string]int{done: n}, nil)
	}
	sh.Notef("%s %s", shell.Plural(n, "pending write"), done)
	return nil
}

func selectedKeys(c *cli.Context) (kv.PendingKeys, error) {
	if c.Bool("all") {
		_, err := shell.OperandsWithFlag(c, "", "--all")
		return kv.PendingKeys{All: true}, err
	}
	if !c.Args().Present() {
		return kv.PendingKeys{}, shell.Usagef("%s needs a TABLE and a KEY, or --all", c.Command.HelpName)
	}
	args, err := shell.Operands(c, "TABLE KEY")
	if err != nil {
		return kv.PendingKeys{}, err
	}
	return kv.PendingKeys{Table: args[0], Key: args[1]}, nil
}
