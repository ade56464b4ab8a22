package user

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) whoAmICommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "whoami", Usage: "show which user you are logged in as, and your rights", Action: sh.whoAmI,
	}, "kvnode whoami", "kvnode whoami --output json")
}

func (sh *commands) whoAmI(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		id, err := client.WhoAmI(ctx)
		if err != nil {
			return err
		}
		return sh.Show(c, id, func(w *shell.TableWriter) { writeIdentity(w, id) })
	})
}

func writeIdentity(w *shell.TableWriter, id rest.Identity) {
	w.Row("user", shell.Printable(cmp.Or(id.Name, "(the node has no users)")))
	if id.IsEndUser {
		w.Row("expires", id.Expires.Format(time.RFC3339))
	}
	for _, grant := range id.Grants {
		w.Row(grant.Role, shell.Printable(grant.String()))
	}
	for _, held := range id.Held {
		var note string
		switch {
		case held.HasExcess:
			note = fmt.Sprintf(" (records: more than %d, and a device copies only the first %[1]d)", *held.NumRecords)
		case held.NumRecords != nil:
			note = fmt.Sprintf(" (records: %d)", *held.NumRecords)
		}
		w.Row("held", shell.Printable(held.Table+":"+held.Prefix)+note)
	}
	for _, s := range id.Spaces {
		w.Row("spaces", "of "+s.Issuer+" in "+shell.JoinList(slices.Concat(s.Shared, s.Authored)))
	}
	for _, grant := range id.Truncated {
		w.Row("truncated", shell.Printable(grant)+" (the token has too many values, and only those above count)")
	}
}
