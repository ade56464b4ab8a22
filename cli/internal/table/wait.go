package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/feed"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const waitPollInterval = 100 * time.Millisecond

func (sh *commands) waitCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "wait", Usage: "wait until tables can be read at the node or read replica you connect to", ArgsUsage: "TABLE...",
		Description: "It waits for the process to start, for the tables to be created and, at a replica that selects " +
			"them, for their copies. After --timeout it fails with the last reason.",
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
			if err := awaitTable(ctx, client, name); err != nil {
				return fmt.Errorf("wait for table %s: %w", shell.Quoted(name), err)
			}
			if isForwarded(ctx, client, name) {
				sh.Notef("this replica does not copy %s: see its --tables", shell.Quoted(name))
			}
			if err := sh.ShowDone(c, "table", name, "ready"); err != nil {
				return err
			}
		}
		return nil
	})
}

// isForwarded reports whether the client is connected to a replica that has not selected a table.
func isForwarded(ctx context.Context, client *rest.Client, name string) bool {
	status, _ := client.Status(ctx) // only for a note
	r := status.ReadReplica
	return r != nil && len(r.Selection) > 0 && !feed.Selection(r.Selection).Has(name)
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
		select {
		case <-time.After(waitPollInterval):
		case <-ctx.Done():
		}
	}
}
