// Package conflict implements 'kvnode conflict', which works on the conflict journal of eventual
// tables: it lists and shows conflicts (conflict.go), resolves them manually (resolve.go), runs a
// handler on them again (replay.go), and exports them as test fixtures (export.go).
package conflict

import (
	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
)

// commands has the actions of this package as its methods.
type commands struct{ *shell.Shell }

// Commands returns the top-level commands of this package, which use s for input and output.
func Commands(s *shell.Shell) []*cli.Command {
	sh := &commands{s}
	return []*cli.Command{sh.conflictCommand()}
}
