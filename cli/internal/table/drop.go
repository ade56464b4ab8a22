package table

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/rest"
)

const asksFirst = "At a terminal, the command asks for confirmation. "

func (sh *commands) clearCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "clear", Usage: "delete all keys of a table", ArgsUsage: "TABLE",
		Description: asksFirst + "It names the members that are not connected. In an eventual table, their writes that have not reached this node yet are not deleted.",
		Flags:       []cli.Flag{shell.EraseFlag(), shell.YesFlag()},
		Action: func(c *cli.Context) error {
			if c.Bool("erase") {
				return sh.removeKeys(c, (*rest.Client).EraseTable, "cleared", shell.ErasesLater)
			}
			return sh.removeKeys(c, (*rest.Client).ClearTable, "cleared", "what they have written to an eventual table meanwhile survives: clear it again when they are back")
		},
	}, "kvnode table clear carts", "kvnode table clear carts --timeout 1m")
}

func (sh *commands) dropCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "drop", Usage: "remove a table from the whole cluster", ArgsUsage: "TABLE",
		Description: asksFirst + "It names the members that are not connected. Such a member keeps serving an eventual table until it " +
			"reconnects. It then drops the table too, and saves the writes that the others had not seen to a file. 'kvnode cluster health' " +
			"names that file.",
		Flags: []cli.Flag{shell.YesFlag()},
		Action: func(c *cli.Context) error {
			return sh.removeKeys(c, (*rest.Client).DropTable, "dropped",
				"what they write to an eventual table until they return is then set aside in a file, which 'kvnode cluster health' names")
		},
	}, "kvnode table drop carts", "kvnode table drop carts --addr 127.0.0.1:7070")
}

// removeKeys clears or drops a table, and warns of the consequence for the members that are not connected.
func (sh *commands) removeKeys(c *cli.Context, verb func(*rest.Client, context.Context, string) error, done, consequence string) error {
	args, err := shell.Operands(c, "TABLE")
	if err != nil {
		return err
	}
	err = sh.ConfirmRemoval(c, func(ctx context.Context, client *rest.Client) (string, error) {
		t, err := client.Table(ctx, args[0])
		if err != nil {
			return "", shell.TableError(c.Command.Name, args[0], err)
		}
		return fmt.Sprintf("%s the table %s, which has %s", c.Command.Name, t.Name, shell.Plural(t.Keys, "key")), nil
	})
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		if err := verb(client, ctx, args[0]); err != nil {
			return shell.TableError(c.Command.Name, args[0], err)
		}
		absent := shell.AbsentMembers(ctx, client)
		if len(absent) > 0 && c.String("output") == "json" {
			return sh.Show(c, map[string]any{"table": args[0], done: true, "absent": absent}, func(*shell.TableWriter) {})
		}
		err := sh.ShowDone(c, "table", args[0], done)
		sh.WarnOfAbsent(absent, consequence)
		return err
	})
}
