package torturecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/cli/internal/torture"
	"github.com/kvnode/kvnode/engine/sim"
	strongsim "github.com/kvnode/kvnode/internal/strong/sim"
	"github.com/kvnode/kvnode/kv"
)

// errViolation reports that a guarantee was violated.
var errViolation = errors.New("a guarantee was violated: please report it, with the command that replays it")

// maxPrintedViolations limits the violations printed, one line each. The JSON output and the logs
// have all of them in full.
const maxPrintedViolations = 10

func (sh *commands) tortureCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:      "torture",
		Usage:     "inject faults into test clusters and check their guarantees",
		ArgsUsage: " ",
		Description: "Runs random histories of simulated clusters on all cores. After every step, an oracle that " +
			"knows the causal past of each write checks every node. A history is determined by its seed, and for " +
			"each failure the command that replays it is printed. Faults: " + withDiskSpelling(sim.AllFaults().String()) +
			".\n\n" +
			"With --real, the nodes are separate processes with real NATS routes, and clients use HTTP. After each episode of faults " +
			"the cluster is healed and the nodes are compared: they must have the same data, every write that had to survive must be " +
			"there, and nothing that was deleted, replaced or refused may be. Tables are in memory, so a recent write is lost if all " +
			"the nodes that have it lose their memory (the faults kill and leave). Nodes therefore lose their memory one at a time, " +
			"each after the previous one is ready again. The seed determines the faults and the requests, but timing varies between " +
			"runs. Clients also edit JSON documents and a sum in three-way tables. An edit that had to survive must count exactly " +
			"once, a refused one never, and any other at most once. Faults: " + realFaults(torture.Faults()) + ".\n\n" +
			"With --storage disk, tables survive restarts. All nodes may then crash at once (with --real, this is " +
			"the fault power), and every acknowledged write must still be there afterwards.\n\n" +
			"With --fault-model, nodes have disks and --bootstrap-expect, tables have the default --ack all, and the checks " +
			"excuse only the loss of a write's only disk, unless a device has made it. With --real too, a link flaps while both sides save, and a node that has lost its disk starts while it is cut off.\n\n" +
			"With --consistency strong, strong tables are tested instead: keys must be linearizable and transactions " +
			"serializable. A run of 200 or more histories also fails if any kind of fault occurred too rarely. Faults: " +
			withDiskSpelling(strongsim.FormatFaults(strongsim.AllFaults())) + ".\n\n" +
			"With both --consistency strong and --real, 3 or more processes are used, and many faults target the " +
			"leader. Clients access single keys, transfer money between accounts, retry writes with idempotency " +
			"keys, and watch. They do the same in a sharded table, while its shards split, merge and move. " +
			"An episode also fails if too few operations succeed to prove anything. The takeover " +
			"time, from killing the leader to the next successful write, is reported but has no limit. Faults: " +
			realFaults(torture.StrongTableFaults()) + ".\n\n" +
			"With --real and --replicas, read replicas follow the nodes. They too are restarted (kill, leave), suspended (stop), and " +
			"cut off from the node that they follow (cut) or from all nodes (split). A replica must never return to an older value, " +
			"except when it copies an eventual table again after a fault of the nodes. A client must read its own write, unless it was " +
			"told that the replica may not show it yet. After each episode, every replica must have the same data as the nodes.\n\n" +
			"With --real, --storage disk and --devices, devices get the faults of replicas while they edit the three-way tables. In " +
			"the end, a device and then its node are killed at each step of delivering a write. Every edit must count once.\n\n" +
			"With --devices and --forms, people instead edit fields, sums and lists through forms that stay open: at the nodes, at the " +
			"devices, and in the browser's store, which needs Node.js. All of these are cut off at times. Every field must end with its " +
			"latest change. No removed card of a board may return, and each device must be told once of each of its changes that has lost.\n\n" +
			"With --real, --storage disk and --content, clients also use a content table with two copies. After each episode every " +
			"value must be readable and have both copies. One node then has bits of its chunks flipped (bit-flip) or loses its disk " +
			"(lost-disk). No download may return a wrong byte, and in the end no unreferenced chunk may be left.\n\n" +
			"With --sites, the nodes are spread over sites with a slow link between them. Most eventual tables get the scope site, and " +
			"some writes the level remote, which must survive the loss of a site. With --real, clients also count, over HTTP and " +
			"Redis: the totals must be right, and numbers unique within a site that has not split. Further faults: " + realFaults(torture.SiteFaults(false)) + ".\n\n" +
			"The exit code is 1 if a guarantee was violated.",
		Flags:  tortureFlags(),
		Action: sh.torture,
	}, "kvnode torture --seeds 20", "kvnode torture --real --nodes 3 --minutes 0.1")
}

func tortureFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "real", Usage: "run real processes instead of a simulation"},
		&cli.IntFlag{Name: "nodes", Usage: "`NUMBER` of nodes, 2 to 9", DefaultText: "5 with --real, otherwise chosen by the seed"},
		&cli.IntFlag{Name: "sites", Usage: "`NUMBER` of sites, 2 to 5", DefaultText: "none"},
		&cli.IntFlag{Name: "replicas", Usage: "`NUMBER` of read replicas, with --real", DefaultText: "none"},
		&cli.IntFlag{Name: "devices", Usage: "`NUMBER` of devices, with --real and --storage disk", DefaultText: "none"},
		&cli.BoolFlag{Name: "forms", Usage: "check that the newer change of a field wins, with --devices"},
		&cli.BoolFlag{Name: "fault-model", Usage: "test only three-way tables inside their fault model, where no key may fail"},
		&cli.BoolFlag{Name: "content", Usage: "also test a content table, with --real and --storage disk"},
		&cli.IntFlag{Name: "seeds", Usage: "`NUMBER` of simulated histories", DefaultText: "1000, or 1 with --seed"},
		&cli.Float64Flag{
			Name:        "minutes",
			Usage:       "run for this many `MINUTES` instead of a number of --seeds",
			DefaultText: "1 with --real",
		},
		&cli.Uint64Flag{Name: "seed", Usage: "`SEED` of the first history; the others count up from it", DefaultText: "random"},
		&cli.StringFlag{Name: "faults", Usage: "comma-separated `KINDS` of faults", DefaultText: "all"},
		&cli.StringFlag{
			Name:        "storage",
			Usage:       "`STORAGE` of the tables: memory, or disk, which adds power failures of all nodes at once",
			DefaultText: "memory",
		},
		&cli.StringFlag{Name: "consistency", Usage: "`KIND` of tables to test: strong", DefaultText: "eventual tables"},
		&cli.IntFlag{Name: "episodes", Hidden: true, Usage: "`NUMBER` of episodes of --real, instead of --minutes"},
		&cli.IntFlag{Name: "clients", Hidden: true, Usage: "`NUMBER` of clients for each node, with --real", DefaultText: "3"},
		&cli.StringSliceFlag{Name: "editor", Hidden: true, Usage: "`COMMAND` of a further client that makes edits, with --real"},
		&cli.BoolFlag{Name: "saves", Hidden: true, Usage: "let the editors also hold entries across faults and save them, with --real and --storage disk"},
		&cli.StringFlag{Name: "shop", Hidden: true, Usage: "edit orders with --forms, and merge them with this `FILE` built from testdata/shop, or json-merge"},
		&cli.StringFlag{Name: "browser", Hidden: true, Usage: "`COMMAND` that runs the browser's store, with --forms", DefaultText: "Node.js"},
		&cli.StringFlag{Name: "merge", Hidden: true, Usage: "`MODE` of the tables that are edited, with --real", DefaultText: "three-way"},
		&cli.BoolFlag{Name: "trace", Usage: "print every event of one simulated history"},
	}
}

func realFaults(all []torture.Fault) string {
	var kinds []string
	for _, f := range all {
		kinds = append(kinds, string(f))
	}
	return withDiskSpelling(strings.Join(kinds, ","))
}

// faultNames returns the value of --faults as the fault injectors spell it. Three of their faults
// have "disc" in names that appear in JSON, and users may type either spelling.
func faultNames(c *cli.Context) string {
	canonical := strings.NewReplacer("hung-disk", "hung-disc", "lost-disk", "lost-disc", "copied-disk", "copied-disc")
	return canonical.Replace(c.String("faults"))
}

// withDiskSpelling respells the names of faults and counts for people.
func withDiskSpelling(text string) string {
	return regexp.MustCompile(`\bdisc(s?)\b`).ReplaceAllString(text, "disk$1")
}

func badFaults(err error) error { return shell.Usagef("--faults: %s", withDiskSpelling(err.Error())) }

func (sh *commands) torture(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	if err := checkClusterFlags(c); err != nil {
		return err
	}
	if err := cmp.Or(checkSitesFlag(c), checkDevicesFlag(c), checkSavesFlag(c), checkFormsFlag(c), checkModelFlag(c)); err != nil {
		return err
	}
	switch minutes := c.Float64("minutes"); {
	case minutes < 0 || c.IsSet("minutes") && minutes == 0:
		return shell.Usagef("--minutes %v: use a positive duration", minutes)
	case !slices.Contains([]kv.Storage{"", kv.InMemory, kv.OnDisk}, shell.StorageFlagValue(c)):
		return shell.Usagef("--storage %q: use memory or disk", c.String("storage"))
	case c.IsSet("episodes") && (c.Int("episodes") < 1 || c.IsSet("minutes") || !c.Bool("real")):
		return shell.Usagef("--episodes %d: use 1 or more, with --real and without --minutes", c.Int("episodes"))
	case c.IsSet("seeds") && c.Int("seeds") < 1:
		return shell.Usagef("--seeds %d: use 1 or more", c.Int("seeds"))
	case c.IsSet("seeds") && (c.IsSet("minutes") || c.Bool("real")):
		return shell.Usagef("--seeds counts simulated histories: omit --minutes and --real")
	case isStrong(c):
		return sh.tortureStrong(c)
	case c.IsSet("consistency"):
		return shell.Usagef("--consistency %q: use strong, or omit it to test eventual tables", c.String("consistency"))
	case c.Bool("real"):
		return sh.tortureReal(c)
	default:
		return sh.tortureSimulated(c)
	}
}

// checkClusterFlags checks the flags that say what the cluster consists of.
func checkClusterFlags(c *cli.Context) error {
	if nodes := c.Int("nodes"); c.IsSet("nodes") && (nodes < 2 || nodes > sim.MaxNodes) {
		return shell.Usagef("--nodes %d: use 2 to %d", nodes, sim.MaxNodes)
	}
	if n := c.Int("replicas"); n < 0 || n > torture.MaxReplicas || n > 0 && !c.Bool("real") {
		return shell.Usagef("--replicas %d: use 0 to %d, with --real", n, torture.MaxReplicas)
	}
	if n := c.Int("clients"); c.IsSet("clients") && (n < 1 || !c.Bool("real")) {
		return shell.Usagef("--clients %d: use 1 or more, with --real", n)
	}
	isRealEventual := c.Bool("real") && !isStrong(c)
	if !isRealEventual && slices.ContainsFunc([]string{"editor", "merge"}, c.IsSet) {
		return shell.Usagef("--editor and --merge: use them with --real, and without --consistency")
	}
	if c.Bool("content") && (!isRealEventual || !isOnDisk(c)) {
		return shell.Usagef("--content: use it with --real and --storage disk, and without --consistency")
	}
	return nil
}

func checkSitesFlag(c *cli.Context) error {
	const maxSites = min(torture.MaxSites, sim.MaxSites)
	switch n := c.Int("sites"); {
	case !c.IsSet("sites"):
		return nil
	case n < 2 || n > maxSites || c.IsSet("nodes") && n > c.Int("nodes"):
		return shell.Usagef("--sites %d: use 2 to %d, and no more than --nodes", n, maxSites)
	case c.Bool("content") || c.Int("replicas") > 0:
		return shell.Usagef("--sites: use it without --content and --replicas")
	case isStrong(c) && !c.Bool("real"):
		return shell.Usagef("--sites with --consistency strong needs real processes: add --real")
	default:
		return nil
	}
}

func checkDevicesFlag(c *cli.Context) error {
	switch n := c.Int("devices"); {
	case n == 0:
		return nil
	case n < 0 || n > torture.MaxReplicas || !c.Bool("real") || !isOnDisk(c):
		return shell.Usagef("--devices %d: use 0 to %d, with --real and --storage disk", n, torture.MaxReplicas)
	case isStrong(c) || c.IsSet("sites") || c.Bool("content") || c.Int("replicas") > 0:
		return shell.Usagef("--devices: use it without --consistency, --sites, --content and --replicas")
	default:
		return nil
	}
}

func checkSavesFlag(c *cli.Context) error {
	switch {
	case !c.Bool("saves"):
		return nil
	case !c.Bool("real") || !isOnDisk(c):
		return shell.Usagef("--saves: use it with --real and --storage disk")
	case isStrong(c) || c.IsSet("sites") || c.Bool("content"):
		return shell.Usagef("--saves: use it without --consistency, --sites and --content")
	default:
		return nil
	}
}

func checkFormsFlag(c *cli.Context) error {
	switch {
	case !c.Bool("forms") && slices.ContainsFunc([]string{"shop", "browser"}, c.IsSet):
		return shell.Usagef("--shop and --browser: use them with --forms")
	case !c.Bool("forms"):
		return nil
	case c.Int("devices") == 0:
		return shell.Usagef("--forms: use it with --real, --storage disk and --devices 1")
	case slices.ContainsFunc([]string{"faults", "saves", "editor", "clients", "merge"}, c.IsSet):
		return shell.Usagef("--forms has its own clients and faults: omit the flags that choose them")
	default:
		return nil
	}
}

func checkModelFlag(c *cli.Context) error {
	others := []string{"consistency", "sites", "replicas", "devices", "content", "storage", "editor", "clients", "merge"}
	if c.Bool("real") {
		others = append(others, "faults")
	}
	if at := slices.IndexFunc(others, c.IsSet); c.Bool("fault-model") && at >= 0 {
		return shell.Usagef("--fault-model has its own tables, clients and faults: omit --%s", others[at])
	}
	return nil
}

// runResult is the result of a run.
type runResult struct {
	Kind       string          `json:"kind"`
	Seed       uint64          `json:"seed"`
	Seconds    float64         `json:"seconds"`
	Counts     map[string]int  `json:"counts"`
	Violations []violationJSON `json:"violations"`
	Logs       string          `json:"logs,omitempty"`
	rows       []resultRow     // Counts in display order
}

// violationJSON is one violated guarantee.
type violationJSON struct {
	Text   string `json:"text"`
	Replay string `json:"replay"`
}

type resultRow struct {
	what  string
	count int
}

// add appends a count.
func (rr *runResult) add(what string, count int) {
	rr.Counts[what] = count
	rr.rows = append(rr.rows, resultRow{what, count})
}

// showResult prints the result, and returns errViolation if there were violations.
func (sh *commands) showResult(c *cli.Context, v runResult) error {
	err := sh.Show(c, v, func(w *shell.TableWriter) {
		w.Row("torture", v.Kind)
		w.Row("seed", v.Seed)
		w.Row("time", time.Duration(v.Seconds*float64(time.Second)).Round(time.Second))
		for _, r := range v.rows {
			w.Row(withDiskSpelling(r.what), r.count)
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

// replayCommand returns the command that repeats a run with this seed.
func replayCommand(c *cli.Context, seed uint64, flags ...string) string {
	words := []string{"kvnode", "torture"}
	words = append(words, flags...)
	if isStrong(c) {
		words = append(words, "--consistency", "strong")
	}
	for _, name := range []string{"nodes", "sites", "replicas", "devices", "clients"} {
		if c.IsSet(name) {
			words = append(words, "--"+name, strconv.Itoa(c.Int(name)))
		}
	}
	if kinds := c.String("faults"); kinds != "" {
		words = append(words, "--faults", strings.ReplaceAll(kinds, " ", ""))
	}
	if isOnDisk(c) {
		words = append(words, "--storage", "disk")
	}
	for _, name := range []string{"content", "saves", "forms", "fault-model"} {
		if c.Bool(name) {
			words = append(words, "--"+name)
		}
	}
	if c.IsSet("merge") {
		words = append(words, "--merge", c.String("merge"))
	}
	for _, name := range []string{"shop", "browser"} {
		if c.IsSet(name) {
			words = append(words, "--"+name, strconv.Quote(c.String(name)))
		}
	}
	for _, command := range c.StringSlice("editor") {
		words = append(words, "--editor", strconv.Quote(command))
	}
	return strings.Join(append(words, "--seed", strconv.FormatUint(seed, 10)), " ")
}

// seedOf returns --seed, or a random seed that is short enough to type.
func seedOf(c *cli.Context) uint64 {
	if c.IsSet("seed") {
		return c.Uint64("seed")
	}
	return uint64(1 + rand.Uint32())
}

// minutesOf returns --minutes as a duration.
func minutesOf(c *cli.Context) time.Duration {
	return time.Duration(c.Float64("minutes") * float64(time.Minute))
}

// interrupted returns an error if the run was cancelled.
func interrupted(ctx context.Context) error {
	if ctx.Err() == nil {
		return nil
	}
	return fmt.Errorf("interrupted: %w", context.Cause(ctx))
}

// addAll adds counts in the order of their names.
func (rr *runResult) addAll(counts map[string]int) {
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		rr.add(what, counts[what])
	}
}
