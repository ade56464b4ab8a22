package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/engine/sim"
	strongsim "github.com/kvnode/kvnode/strong/sim"
)

func isStrong(c *cli.Context) bool { return c.String("consistency") == "strong" }

// tortureStrong troubles clusters with consistent tables.
func (sh *shell) tortureStrong(c *cli.Context) error {
	faults, err := strongsim.ParseFaults(c.String("faults"))
	switch {
	case c.String("storage") == "memory":
		return usagef("--consistency strong keeps its tables on disc: leave out --storage")
	case c.Bool("real") && c.Int("nodes") == 2:
		return usagef("--nodes 2: consistent tables need 3 or more to outlive the loss of one")
	case c.Bool("real"):
		return sh.tortureReal(c)
	case err != nil:
		return usagef("--faults: %s", err)
	}
	s := &simulation{run: func(ctx context.Context, o sim.Options) (sim.Report, error) {
		report, err := strongsim.Run(ctx, strongsim.Options{Seed: o.Seed, Nodes: o.Nodes, Faults: faults, Trace: o.Trace})
		if v, ok := errors.AsType[*strongsim.Violation](err); ok {
			err = &sim.Violation{Options: o, At: v.At, Err: v.Err}
		}
		return sim.Report{Virtual: report.Virtual, Counts: report.Counts}, err
	}}
	if err := sh.simulate(c, s); err != nil {
		return err
	}
	if rare := strongsim.Rare(faults, s.counts, s.done); len(rare) > 0 {
		return fmt.Errorf("met too seldom to show anything: %s; give more --nodes, or other --faults", strongsim.FormatFaults(rare))
	}
	return nil
}
