package torturecmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/cli/torture"
	"github.com/kvnode/kvnode/engine/sim"
	strongsim "github.com/kvnode/kvnode/strong/sim"
)

// errViolation says that a promise was broken.
var errViolation = errors.New("a promise was broken: please report it, with the command that replays it")

// maxPrintedViolations is how many violations are told, each in a line; --output json has all, with their stories, and so have the logs.
const maxPrintedViolations = 10

func (sh *commands) tortureCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:      "torture",
		Usage:     "trouble clusters and check that they keep what they promise",
		ArgsUsage: " ",
		Description: "Plays random histories of whole simulated clusters, on all cores: an oracle that knows for every write what its author had seen checks\n" +
			"every node after every step. A history follows from its seed; the command that replays a failing one is printed.\n" +
			"Faults: " + sim.AllFaults().String() + ".\n\n" +
			"With --real, nodes are processes of their own, with real NATS routes that are cut, and clients over HTTP. After each episode of faults\n" +
			"all heals, and the nodes are compared: they must hold and show the same, nothing may be missing that had to survive, nothing may be\n" +
			"there that was deleted, replaced or refused. Entries are in memory: a write that N nodes acknowledged survives fewer than N losses of\n" +
			"a node's memory (kill, leave) until all nodes were found to hold it, so nodes lose it one after the other, each when the one before is\n" +
			"ready again. The seed gives the faults and what clients ask for; when exactly things happen differs from run to run.\n" +
			"Faults: " + realFaults(torture.Faults()) + ".\n\n" +
			"With --storage disc tables outlive the processes. All nodes may end at the same moment then (with --real the fault is power), and every\n" +
			"write that was acknowledged has to be there afterwards.\n\n" +
			"--consistency strong troubles consistent tables instead. Keys must be linearizable and\n" +
			"transactions serializable. A run of 200 histories or more also fails if some kind of fault was met too seldom.\n" +
			"Faults: " + strongsim.FormatFaults(strongsim.AllFaults()) + ".\n\n" +
			"With --real too, 3 or more processes hold them, and many faults are aimed at the leader. Clients use single keys, move money in a\n" +
			"bank, repeat writes under idempotency keys, and watch. An episode fails too if too little succeeds to prove anything. A takeover\n" +
			"is the time from a kill of the leader to the next write; it is reported, and not judged.\n" +
			"Faults: " + realFaults(torture.StrongTableFaults()) + ".\n\n" +
			"Exit code 1: a promise was broken.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "real", Usage: "run real processes"},
			&cli.IntFlag{Name: "nodes", Usage: "`NUMBER` of nodes, 2 to 9", DefaultText: "5, simulated as the seed says"},
			&cli.IntFlag{Name: "seeds", Usage: "`NUMBER` of simulated histories", DefaultText: "1000, or 1 with --seed"},
			&cli.Float64Flag{Name: "minutes", Usage: "`TIME` to go on, instead of --seeds", DefaultText: "1 with --real"},
			&cli.Uint64Flag{Name: "seed", Usage: "first `SEED`, the others count up from it", DefaultText: "a random one"},
			&cli.StringFlag{Name: "faults", Usage: "`KINDS` of faults, separated by commas", DefaultText: "all"},
			&cli.StringFlag{Name: "storage", Usage: "`WHERE` nodes keep their tables: memory, or disc, so that all may lose power at once", DefaultText: "memory"},
			&cli.StringFlag{Name: "consistency", Usage: "`KIND` of tables: strong", DefaultText: "always writable ones"},
			&cli.IntFlag{Name: "episodes", Hidden: true, Usage: "`NUMBER` of episodes of --real, instead of --minutes"},
			&cli.BoolFlag{Name: "trace", Usage: "print all that happens in one simulated history"},
		},
		Action: sh.torture,
	}, "kvnode torture --seeds 20", "kvnode torture --real --nodes 3 --minutes 0.1")
}

func realFaults(all []torture.Fault) string {
	var kinds []string
	for _, f := range all {
		kinds = append(kinds, string(f))
	}
	return strings.Join(kinds, ",")
}

func (sh *commands) torture(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	if nodes := c.Int("nodes"); c.IsSet("nodes") && (nodes < 2 || nodes > sim.MaxNodes) {
		return shell.Usagef("--nodes %d: use 2 to %d", nodes, sim.MaxNodes)
	}
	switch minutes := c.Float64("minutes"); {
	case minutes < 0 || c.IsSet("minutes") && minutes == 0:
		return shell.Usagef("--minutes %v: use a positive time", minutes)
	case !slices.Contains([]string{"", "memory", "disc"}, c.String("storage")):
		return shell.Usagef("--storage %q: use memory or disc", c.String("storage"))
	case c.IsSet("episodes") && (c.Int("episodes") < 1 || c.IsSet("minutes") || !c.Bool("real")):
		return shell.Usagef("--episodes %d: use 1 or more, with --real and without --minutes", c.Int("episodes"))
	case c.IsSet("seeds") && c.Int("seeds") < 1:
		return shell.Usagef("--seeds %d: use 1 or more", c.Int("seeds"))
	case c.IsSet("seeds") && (c.IsSet("minutes") || c.Bool("real")):
		return shell.Usagef("--seeds counts simulated histories: leave out --minutes and --real")
	case isStrong(c):
		return sh.tortureStrong(c)
	case c.IsSet("consistency"):
		return shell.Usagef("--consistency %q: use strong, or leave it out", c.String("consistency"))
	case c.Bool("real"):
		return sh.tortureReal(c)
	default:
		return sh.tortureSimulated(c)
	}
}

// runResult is what came of a torture.
type runResult struct {
	Kind       string          `json:"kind"`
	Seed       uint64          `json:"seed"`
	Seconds    float64         `json:"seconds"`
	Counts     map[string]int  `json:"counts"`
	Violations []violationJSON `json:"violations"`
	Logs       string          `json:"logs,omitempty"`
	rows       []resultRow     // of the table, in their order
}

// violationJSON is one broken promise.
type violationJSON struct {
	Text   string `json:"text"`
	Replay string `json:"replay"`
}

type resultRow struct {
	what  string
	count int
}

// add adds a count, in its place.
func (v *runResult) add(what string, count int) {
	v.Counts[what] = count
	v.rows = append(v.rows, resultRow{what, count})
}

// showResult prints the verdict, and returns errViolation if a promise was broken.
func (sh *commands) showResult(c *cli.Context, v runResult) error {
	err := sh.Show(c, v, func(w *shell.TableWriter) {
		w.Row("torture", v.Kind)
		w.Row("seed", v.Seed)
		w.Row("time", time.Duration(v.Seconds*float64(time.Second)).Round(time.Second))
		for _, r := range v.rows {
			w.Row(r.what, r.count)
		}
		w.Row("violations", len(v.Violations))
		w.OptionalRow("logs", v.Logs)
	})
	for _, violation := range v.Violations[:min(len(v.Violations), maxPrintedViolations)] {
		first, _, _ := strings.Cut(violation.Text, "\n")
		sh.Notef("%s\n  replay: %s", shell.Printable(first), violation.Replay)
	}
	if len(v.Violations) > 0 {
		err = errors.Join(errViolation, err)
	}
	return err
}

// replayCommand is the command that does the same again.
func replayCommand(c *cli.Context, seed uint64, flags ...string) string {
	words := []string{"kvnode", "torture"}
	words = append(words, flags...)
	if isStrong(c) {
		words = append(words, "--consistency", "strong")
	}
	if c.IsSet("nodes") {
		words = append(words, "--nodes", strconv.Itoa(c.Int("nodes")))
	}
	if kinds := c.String("faults"); kinds != "" {
		words = append(words, "--faults", strings.ReplaceAll(kinds, " ", ""))
	}
	if c.String("storage") == "disc" {
		words = append(words, "--storage", "disc")
	}
	return strings.Join(append(words, "--seed", strconv.FormatUint(seed, 10)), " ")
}

// seedOf is the seed asked for, or a random one that is short enough to type.
func seedOf(c *cli.Context) uint64 {
	if c.IsSet("seed") {
		return c.Uint64("seed")
	}
	return uint64(1 + rand.Uint32())
}

// minutesOf is the time asked for.
func minutesOf(c *cli.Context) time.Duration {
	return time.Duration(c.Float64("minutes") * float64(time.Minute))
}

// interrupted says that nothing is wrong but that the time was not up.
func interrupted(ctx context.Context) error {
	if ctx.Err() == nil {
		return nil
	}
	return fmt.Errorf("interrupted: %w", context.Cause(ctx))
}

// addAll adds counts in the order of their names.
func (v *runResult) addAll(counts map[string]int) {
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		v.add(what, counts[what])
	}
}
