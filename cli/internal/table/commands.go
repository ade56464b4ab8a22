// Package table implements 'kvnode table', which creates, describes, alters and drops tables
// (table.go), manages their indexes (index.go) and transforms them (transform.go). Index builds and
// transforms are jobs that the cluster runs; job.go starts them, waits for them and describes them.
// options.go derives the flags and rows of table options from package kinds, and
// shards.go has the flags and the command of sharded tables. 'create --or-alter' works out what differs
// (plan.go, plan_handler.go, plan_indexes.go), and then makes those changes (or_alter.go).
package table

import (
	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
)

// commands has the actions of this package as its methods.
type commands struct{ *shell.Shell }

// Commands returns the top-level commands of this package, which use s for input and output.
func Commands(s *shell.Shell) []*cli.Command {
	sh := &commands{s}
	return []*cli.Command{sh.tableCommand()}
}
