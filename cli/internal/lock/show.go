package lock

import (
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) showCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "show", Usage: "print who holds a lock", ArgsUsage: "TABLE KEY",
		Description: "Prints the holder's fencing token and name. If nobody holds the lock, the exit code is 3.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "watch", Usage: "also print each change until interrupted; the token 0 means that nobody holds the lock"},
		},
		Action: sh.show,
	}, "kvnode lock show locks leader", "kvnode lock show locks leader --watch --output json")
}

func (sh *commands) show(c *cli.Context) error {
	args, err := shell.Operands(c, c.Command.ArgsUsage)
	if err != nil {
		return err
	}
	table, key := args[0], args[1]
	if c.Bool("watch") {
		return sh.Stream(c, func(ctx context.Context, client *rest.Client) error { return sh.watch(ctx, c, client, table, key) })
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		holder, err := client.LockHolder(ctx, table, key)
		switch {
		case err != nil:
			return stepError(table, key, err)
		case holder.Token == 0:
			return stepError(table, key, &shell.ExitError{Code: rest.ExitNotFound, Err: errors.New("nobody holds it")})
		}
		return sh.showHolder(c, holder)
	})
}

func (sh *commands) watch(ctx context.Context, c *cli.Context, client *rest.Client, table, key string) error {
	for holder, err := range client.WatchLock(ctx, table, key) {
		if ctx.Err() != nil {
			break // an interrupt is the normal way to stop
		}
		if err != nil {
			return stepError(table, key, err)
		}
		if err := sh.showHolder(c, holder); err != nil {
			return err
		}
	}
	return nil
}

func (sh *commands) showHolder(c *cli.Context, holder kv.LockHolder) error {
	if c.String("output") == "json" {
		return sh.ShowLine(holder)
	}
	name := "-"
	if holder.Name != "" {
		name = shell.Cell(holder.Name)
	}
	_, err := fmt.Fprintln(sh.Stdout, holder.Token, name)
	return shell.WrapOutputError(err)
}
