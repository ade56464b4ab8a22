// Package plugin implements 'kvnode plugin'.
//
// Some of its commands work on a cluster: they install and remove modules (plugin.go, install.go), choose the one
// that handles a table's conflicts (activate.go), and print handler logs (logs.go). The others need no
// node: they create and build a plugin project (project.go), and test, check and benchmark a module
// in this process, with the same WebAssembly host that a node uses (offline.go).
package plugin

import (
	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
)

// commands has the actions of this package as its methods.
type commands struct{ *shell.Shell }

// Commands returns the top-level commands of this package, which use s for input and output.
func Commands(s *shell.Shell) []*cli.Command {
	sh := &commands{s}
	return []*cli.Command{sh.pluginCommand()}
}
