package user

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) eraseCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "erase", Usage: "erase an end user's own keys and memberships, at a node", ArgsUsage: "USER", Action: sh.erase,
		Description: "USER is ISSUER:SUBJECT, or 'me' for an end user whose issuer has spaces. The command ends the user's memberships. " +
			"It erases the spaces that have no other member, and the prefixes that only the user's subject grants. What the user " +
			"has written in other spaces stays. If a space first needs another owner, the error names it, and nothing is changed.\n\n" +
			"End users erase only the prefixes that they may write. If the issuer has spaces and an administrator erases the user, earlier " +
			"tokens can only read. A token without the claim iat counts as a day old. A new login starts an empty account, unless you also run " +
			"'kvnode user block'. You can repeat the command after any error.",
	}, "kvnode user erase app:ben", "kvnode user erase app:ben --output json")
}

func (sh *commands) erase(c *cli.Context) error {
	args, err := shell.Operands(c, "USER")
	if err != nil {
		return err
	}
	return sh.Transfer(c, func(ctx context.Context, client *rest.Client) error {
		erased, err := client.EraseUser(ctx, args[0])
		if err != nil {
			return fmt.Errorf("erase %s: %w", shell.Quoted(args[0]), err)
		}
		return sh.Show(c, erased, func(w *shell.TableWriter) { writeErased(w, erased) })
	})
}

func writeErased(w *shell.TableWriter, erased rest.ErasedUser) {
	w.Row("user", shell.Printable(erased.User))
	for _, id := range erased.Left {
		w.Row("left", "the space "+id)
	}
	for _, id := range erased.Deleted {
		w.Row("deleted", "the space "+id)
	}
	for _, p := range erased.Erased {
		w.Row("erased", shell.Printable(p.Table+":"+p.Prefix)+" ("+shell.Plural(p.Keys, "key")+")")
	}
	for _, grant := range erased.Kept {
		w.Row("kept", shell.Printable(grant)+" (the subject alone does not decide whose keys these are, or you may not write them)")
	}
}
