package user

import (
	"fmt"
	"io"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/issuer"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) explainCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "explain", Usage: "say what a token grants, or why it is refused", ArgsUsage: "TOKEN", Flags: []cli.Flag{usersFileFlag()}, Action: sh.explain,
		Description: "Checks the token as a node with this users file would, and fetches the provider's keys if necessary. " +
			"It asks no node, so it ignores 'kvnode user block', 'limit' and 'erase'. " +
			"Give '-' to read the token from stdin, which keeps it out of the shell's history. Exits with 6 if the token is refused.",
	}, "kvnode user explain - --users users.yaml < anna.token", "kvnode user explain - --users users.yaml --output json < anna.token")
}

type explanationJSON struct {
	rest.Identity

	// Unused lists the grants whose claims the token lacks.
	Unused []string `json:"unused,omitempty"`
}

func (sh *commands) explain(c *cli.Context) error {
	token, err := sh.tokenOperand(c)
	if err != nil {
		return err
	}
	path, err := usersPath(c)
	if err != nil {
		return err
	}
	guard, err := access.Open(path)
	if err != nil {
		return err
	}
	x := guard.Explain(c.Context, token)
	if x.Err != nil {
		return cli.Exit("the token is refused: "+strings.TrimPrefix(x.Err.Error(), access.ErrUnauthenticated.Error()+": "), rest.ExitDenied)
	}
	if x.Session.Spaces().Service != nil {
		sh.Notef("this ignores the blocks, limits and erasures that the cluster stores: 'kvnode whoami' with this token asks a node")
	}
	shown := explanationJSON{Identity: httpserver.IdentityOf(x.Session), Unused: x.Unused}
	return sh.Show(c, shown, func(w *shell.TableWriter) {
		writeIdentity(w, shown.Identity)
		for _, grant := range shown.Unused {
			w.Row("nothing", shell.Printable(grant)+" (the token has no string or integer in that claim; for the names in an object, write {CLAIM.*})")
		}
	})
}

// tokenOperand also accepts a token as it is copied from a header.
func (sh *commands) tokenOperand(c *cli.Context) (string, error) {
	if c.NArg() != 1 { // Operands would echo the token
		return "", shell.Usagef("%s takes one token, or '-' for stdin", c.Command.HelpName)
	}
	token := c.Args().First()
	if token == "-" {
		text, err := io.ReadAll(io.LimitReader(input.NewReader(sh.Stdin), 2*issuer.MaxTokenBytes))
		if err != nil {
			return "", fmt.Errorf("read the token: %w", err)
		}
		token = string(text)
	}
	if token = strings.TrimPrefix(strings.Trim(token, " \t\r\n\"'"), "Bearer "); token == "" {
		return "", shell.Usagef("the token is empty")
	}
	return token, nil
}
