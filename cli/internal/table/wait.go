package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const waitPollInterval = 100 * time.Millisecond

func (sh *commands) waitCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "wait", Usage: "wait until tables can be read at the node or read replica you connect to", ArgsUsage: "TABLE...",
		Description: "Waits until the node has started and the tables exist. At a read replica, it also waits until they are copied. After " +
			"--timeout, it fails and says what it was waiting for. It also fails for a table that the replica's --tables does not include.",
		Action: sh.tableWait,
	}, "kvnode table wait carts", "kvnode table wait carts --timeout 30s")
}

func (sh *commands) tableWait(c *cli.Context) error {
	names, err := shell.Operands(c, "TABLE...")
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		for _, name := range names {
			if err := sh.waitFor(ctx, c, client, name); err != nil {
				return fmt.Errorf("wait for table %s: %w", shell.Quoted(name), err)
			}
		}
		return nil
	})
}

func (sh *commands) waitFor(ctx context.Context, c *cli.Context, client *rest.Client, name string) error {
	if err := awaitTable(ctx, client, name); err != nil {
		return err
	}
	switch isForwarded, err := checkCopied(ctx, client, name); {
	case err != nil:
		return err
	case !isForwarded:
		return sh.ShowDone(c, "table", name, "ready")
	case c.String("output") == "json":
		return sh.Show(c, map[string]any{"table": name, "ready": true, "forwarded": true}, func(*shell.TableWriter) {})
	}
	sh.Notef("table %s exists, but replicas do not copy this kind of table: its requests are forwarded", name)
	return nil
}

// checkCopied fails at a replica that could copy a readable table, but has not selected it. It reports
// whether the table is of a kind that replicas never copy.
func checkCopied(ctx context.Context, client *rest.Client, name string) (isForwarded bool, _ error) {
	status, _ := client.Status(ctx) // the user may lack the right to see it
	r := status.ReadReplica
	if r == nil || r.Core == "" { // without a core, the replica has answered the read itself
		return false, nil
	}
	info, _ := client.Table(ctx, name) // a client that logs in by certificate cannot ask the core
	switch {
	case kinds.Has(info.Options, kinds.Forwarded):
		return true, nil
	case !kinds.Has(info.Options, kinds.Unreplicated) && !maySelect(ctx, client, status, name):
		return false, reword.As("this replica does not copy it: add it to the replica's --tables, or wait at a node", kv.ErrUnsupported)
	}
	return false, nil
}

// maySelect is false if a replica is known not to select a table. A user who may not read all tables is
// not shown the selection, but finds the tables that it may read in the core's list of replicas.
func maySelect(ctx context.Context, client *rest.Client, replica kv.Status, name string) bool {
	if selection := feed.Selection(replica.ReadReplica.Selection); len(selection) > 0 {
		return selection.Has(name)
	}
	listed, _ := client.ReadReplicas(ctx) // without the list, nothing is known
	listed = slices.DeleteFunc(listed, func(r kv.ReadReplica) bool { return r.Name != replica.Name || r.Core != replica.ReadReplica.Core })
	return len(listed) == 0 || slices.ContainsFunc(listed, func(r kv.ReadReplica) bool { return slices.Contains(r.Tables, name) })
}

// awaitTable reads an arbitrary key until that succeeds, or fails in a way that waiting cannot change.
func awaitTable(ctx context.Context, client *rest.Client, name string) (reason error) {
	const key = "kvnode-table-wait"
	for {
		_, err := client.Get(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), name, key)
		if errors.Is(err, kv.ErrUnsupported) { // a server without strong tables
			_, err = client.Get(ctx, name, key)
		}
		switch {
		case err == nil, errors.Is(err, kv.ErrNotFound):
			return nil
		case ctx.Err() != nil:
			return cmp.Or(reason, err)
		case !errors.Is(err, kv.ErrNoTable) && rest.ProblemOf(err).Exit != rest.ExitUnavailable:
			return err
		}
		reason = err
		wait.Sleep(ctx, waitPollInterval)
	}
}
