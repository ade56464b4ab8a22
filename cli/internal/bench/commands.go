// Package bench implements 'kvnode bench', an open-loop load generator. load.go schedules the requests
// and records their latency, and table.go manages the temporary table that they use.
package bench

import (
	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
)

// commands has the actions of this package as its methods.
type commands struct{ *shell.Shell }

// Commands returns the top-level commands of this package, which use s for input and output.
func Commands(s *shell.Shell) []*cli.Command {
	sh := &commands{s}
	return []*cli.Command{sh.benchCommand()}
}
