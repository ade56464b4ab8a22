// Package cluster implements 'kvnode cluster': membership and status (cluster.go), the health check
// (health.go), and the voters of strong tables with their disaster recovery (voters.go).
package cluster

import (
	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
)

// commands has the actions of this package as its methods.
type commands struct{ *shell.Shell }

// Commands returns the top-level commands of this package, which use s for input and output.
func Commands(s *shell.Shell) []*cli.Command {
	sh := &commands{s}
	return []*cli.Command{sh.clusterCommand()}
}
