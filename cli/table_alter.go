package cli

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *shell) tableAlterCommand() *cli.Command {
	const asItIs = "as it is"
	return withExamples(&cli.Command{
		Name: "alter", Usage: "give a table other options", ArgsUsage: "TABLE",
		Description: "What is not named stays as it is. The type of a table and whether it is replicated cannot change: create another one.\n" +
			"Another --ttl is for later writes: the keys that are there end when they would have.\n" +
			"With --storage disc it returns when the connected members have written the table, however long that takes without --timeout.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "ack", Usage: "`LEVEL` of its writes: " + ackLevels, DefaultText: asItIs},
			&cli.StringFlag{Name: "unresolved", Usage: "`POLICY` for conflicts without a handler: keep, lww, restart", DefaultText: asItIs},
			&cli.StringFlag{Name: "deletes", Usage: "`WHAT` becomes of deletes: hidden or visible", DefaultText: asItIs},
			&cli.StringFlag{Name: "handler", Usage: "`PLUGIN` that judges its conflicts: an installed one, or " + joinList(kvnode.Builtins()), DefaultText: asItIs},
			&cli.StringFlag{Name: "storage", Usage: "`WHERE` it is kept: memory or disc", DefaultText: asItIs},
			syncFlag(asItIs),
			&cli.StringFlag{Name: "type", Hidden: true}, // the node says why these cannot change
			&cli.BoolFlag{Name: "local", Hidden: true},
			orderFlag(asItIs),
			tableTTLFlag(asItIs),
		},
		Action: sh.tableAlter,
	}, "kvnode table alter carts --ack quorum", "kvnode table alter carts --unresolved lww --ttl 7d")
}

func (sh *shell) tableAlter(c *cli.Context) error {
	args, err := operands(c, "TABLE")
	if err != nil {
		return err
	}
	options := tableOptions(c)
	if options == (kv.TableOptions{}) {
		return usagef("say what is to change, such as --ack quorum")
	}
	ask := sh.request
	if options.Storage == kv.OnDisk && !c.IsSet("timeout") {
		ask = sh.stream
	}
	return ask(c, func(ctx context.Context, client *rest.Client) error {
		info, err := client.AlterTable(ctx, args[0], options)
		if err != nil {
			return tableError("alter", args[0], err)
		}
		if err := sh.showTable(c, info); err != nil {
			return err
		}
		if options.Handler != "" && rest.LacksHandler(info) {
			sh.warnMissingHandler(ctx, client, info)
		}
		return nil
	})
}
