// Package torturecmd implements 'kvnode torture', the front end of three fault injectors: the
// simulations engine/sim and internal/strong/sim (simulated.go), and cli/internal/torture, which runs real processes
// (real.go). It validates the flags, reports progress, and prints each violation together with the
// command that replays it.
package torturecmd

import (
	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
)

// commands has the actions of this package as its methods.
type commands struct{ *shell.Shell }

// Commands returns the top-level commands of this package, which use s for input and output.
func Commands(s *shell.Shell) []*cli.Command {
	sh := &commands{s}
	return []*cli.Command{sh.tortureCommand()}
}
