// Package user implements 'kvnode user', which edits the users file, and 'kvnode cert', which creates
// TLS certificates. Only 'whoami' and the commands about end users contact a node.
package user

import (
	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
)

// commands has the actions of this package as its methods.
type commands struct{ *shell.Shell }

// Commands returns the top-level commands of this package, which use s for input and output.
func Commands(s *shell.Shell) []*cli.Command {
	sh := &commands{s}
	return []*cli.Command{sh.userCommand(), sh.whoAmICommand(), sh.certCommand()}
}
