package plugin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/internal/plugintools/check"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/internal/plugintools/gauge"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// The commands test, check and bench run a module in this process, with the same host as a node.

// offlineFlags returns the flags of the commands that run a module locally.
func offlineFlags(more ...cli.Flag) []cli.Flag {
	return append([]cli.Flag{
		&cli.StringFlag{
			Name:        "fixtures",
			Usage:       "`FILE` of conflicts, writes or function calls, and their expected results",
			DefaultText: "fixtures.json next to the module",
		},
		shell.MergeFlag("three-way if the module declares it, otherwise siblings"),
	}, shell.WithHandlerConfigFlags(limitFlags(more...)...)...)
}

// limitFlags returns the flags for a plugin's resource limits.
func limitFlags(more ...cli.Flag) []cli.Flag {
	d := plugins.DefaultLimits()
	return append([]cli.Flag{
		&cli.Uint64Flag{
			Name:        "memory-bytes",
			Usage:       "memory limit of one instance, in `BYTES`",
			DefaultText: fmt.Sprintf("%d MiB", d.MemoryBytes>>20),
		},
		&cli.Uint64Flag{
			Name:        "fuel",
			Usage:       "fuel limit of one call, in `UNITS` of roughly one instruction",
			DefaultText: strconv.FormatUint(d.Fuel, 10),
		},
		&cli.Uint64Flag{
			Name:        "memory-per-byte",
			Usage:       "`NUMBER` of bytes added to a handler's memory limit for each byte of its input",
			DefaultText: fmt.Sprintf("%d, or 0 with --memory-bytes", plugins.DefaultMemoryPerByte),
		},
		&cli.Uint64Flag{
			Name:        "fuel-per-byte",
			Usage:       "`UNITS` added to a handler's fuel limit for each byte of its input",
			DefaultText: fmt.Sprintf("%d, or 0 with --fuel", plugins.DefaultFuelPerByte),
		},
		&cli.Uint64Flag{
			Name:        "output-bytes",
			Usage:       "size limit of the values that one call sets, in `BYTES`",
			DefaultText: fmt.Sprintf("%d MiB", d.OutputBytes>>20),
		},
		&cli.StringFlag{
			Name: "reset", Value: string(d.Reset),
			Usage: "reset `MODE` between calls: strict (each call starts from a clean state) or none (state carries over; faster)",
		},
	}, more...)
}

// offlineModule is a module with its limits and fixtures.
type offlineModule struct {
	file   string
	module []byte
	limits plugins.Limits
	cases  []fixture.Case
	// merge is empty for the module's default.
	merge kv.MergeMode
	// config is the handler configuration. Unless it is empty, it replaces that of every conflict.
	config string
}

// resolver returns the loaded module as a table in its merge mode calls it.
func (w offlineModule) resolver(m *plugins.Module) fixture.Resolver {
	if cmp.Or(w.merge, defaultMode(m.Info().ThreeWay)) == kv.MergeThreeWay {
		return fixture.ThreeWay(m)
	}
	return m
}

// offlineModule reads the module and the fixtures that the command line names.
func (sh *commands) offlineModule(c *cli.Context) (offlineModule, error) {
	args, err := shell.Operands(c, "[FILE]")
	if err != nil {
		return offlineModule{}, err
	}
	file, err := sh.moduleFile(c, args[0])
	if err != nil {
		return offlineModule{}, err
	}
	w := offlineModule{file: file, merge: kv.MergeMode(c.String("merge"))}
	if w.merge == kv.MergeWhole { // the handler is called in the same way
		w.merge = kv.MergeThreeWay
	}
	if file == "-" && c.String(shell.HandlerConfigFileName) == "-" {
		return w, shell.Usagef("the module and --%s cannot both be stdin: name a file for one of them", shell.HandlerConfigFileName)
	}
	if w.config, _, err = sh.HandlerConfig(c); err != nil {
		return w, err
	}
	if w.module, err = sh.ReadModule(c.Context, w.file); err != nil {
		return w, err
	}
	w.limits = offlineLimits(w.module, askedLimits(c))
	if w.cases, err = readFixtures(c.String("fixtures"), w.file); err != nil {
		return w, fmt.Errorf("read the fixtures: %w", err)
	}
	sh.applyConfig(w, w.cases)
	return w, nil
}

// applyConfig gives the conflicts among the cases the handler configuration of the command line, if
// there is one.
func (sh *commands) applyConfig(w offlineModule, cases []fixture.Case) {
	replaced := 0
	for i := range cases {
		c := &cases[i]
		if w.config == "" || c.Sequence != nil {
			continue
		}
		if c.Config != "" && c.Config != w.config {
			replaced++
		}
		c.Config = w.config
	}
	if replaced > 0 {
		sh.Notef("kvnode: the handler configuration of the command line replaces that of %d of %d cases", replaced, len(cases))
	}
}

// readFixtures reads the named file, or the one next to the module if there is one.
func readFixtures(file, module string) ([]fixture.Case, error) {
	if file != "" {
		return fixture.ReadFile(file)
	}
	if module == "-" {
		return nil, nil
	}
	cases, err := fixture.ReadFile(filepath.Join(filepath.Dir(module), "fixtures.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return cases, err
}

// host creates a WebAssembly host like a node's. If the parameter printed is true, handler output
// goes to stderr.
func (sh *commands) host(printed bool) (*plugins.Host, error) {
	logger := slog.New(slog.DiscardHandler)
	if printed {
		logger = sh.Logger(&slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: withoutTime})
	}
	return plugins.NewHost(plugins.Config{Logger: logger, LinesPerSecond: -1})
}

func withoutTime(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}

// load loads the module into a temporary host, and passes it to the callback.
func (sh *commands) load(ctx context.Context, w offlineModule, printed bool, do func(*plugins.Module) error) error {
	host, err := sh.host(printed)
	if err != nil {
		return err
	}
	module, err := host.Load(ctx, w.module, w.limits)
	if err != nil {
		return errors.Join(fmt.Errorf("load %s: %w", shell.Quoted(w.file), err), host.Close(context.WithoutCancel(ctx)))
	}
	return errors.Join(do(module), host.Close(context.WithoutCancel(ctx)))
}

// writeBlock writes multi-line text into the second column of a table.
func writeBlock(w *shell.TableWriter, text string) {
	for line := range strings.Lines(text) {
		w.Row("", strings.TrimSuffix(line, "\n"))
	}
}

func (sh *commands) pluginTestCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "test", Usage: "test a module against fixtures, without a node", ArgsUsage: "[FILE]",
		Description: "The exit code is 1 if a verdict or an answer differs from the expected one or the module traps. " +
			"'kvnode conflict export' creates fixtures from recorded conflicts. " +
			"If the module has rules of its own, a path that matches nothing in the fixtures gets a warning.\n\n" +
			builtModuleHelp + "\n\n" + fixtureHelp,
		Flags: offlineFlags(), Action: sh.pluginTest,
	}, "kvnode plugin test carts.wasm", "kvnode plugin test carts.wasm --fixtures carts.json --output json")
}

// testJSON is what `plugin test --output json` prints.
type testJSON struct {
	SHA256 string           `json:"sha256"`
	Passed int              `json:"passed"`
	Failed int              `json:"failed"`
	Cases  []fixture.Result `json:"cases"`
}

func newTestJSON(sha256 string, results []fixture.Result) testJSON {
	tested := testJSON{SHA256: sha256, Cases: results}
	for _, r := range results {
		if r.Passed {
			tested.Passed++
		} else {
			tested.Failed++
		}
	}
	return tested
}

func (sh *commands) pluginTest(c *cli.Context) error {
	w, err := sh.offlineModule(c)
	if err != nil {
		return err
	}
	switch {
	case w.cases == nil:
		return errors.New("there are no fixtures: create fixtures.json next to the module, or name a file with --fixtures")
	case len(w.cases) == 0:
		sh.Notef("kvnode: the fixtures are an empty list: nothing is tested")
	}
	return sh.load(c.Context, w, true, func(m *plugins.Module) error {
		if err := m.CheckConfig(c.Context, []byte(w.config)); err != nil {
			return err
		}
		results, err := fixture.Run(c.Context, w.resolver(m), w.cases)
		if err != nil {
			return fmt.Errorf("run the fixtures: %w", err)
		}
		tested := newTestJSON(m.Info().SHA256, results)
		if err := sh.Show(c, tested, func(w *shell.TableWriter) { fillResults(w, results) }); err != nil {
			return err
		}
		sh.warnOfUnmatchedRules(c.Context, m, w.cases)
		sh.warnOfUnusedCheck(w, m.Info().ThreeWay)
		if tested.Failed > 0 {
			return fmt.Errorf("%d of %d cases failed", tested.Failed, len(results))
		}
		return nil
	})
}

func fillResults(w *shell.TableWriter, results []fixture.Result) {
	for _, r := range results {
		switch {
		case r.Passed:
			w.Row("ok", r.Case, fmt.Sprintf("fuel %d", r.Fuel))
			if r.Got != nil && r.Got.Overlaps != nil {
				writeBlock(w, "overlaps "+shell.Truncate(fixture.DescribeOverlaps(r.Got.Overlaps, r.Got.NumOverlaps)))
			}
		case r.Trap != "":
			w.Row("TRAP", r.Case, fmt.Sprintf("fuel %d", r.Fuel))
			writeBlock(w, r.Trap)
		default:
			w.Row("FAIL", r.Case, fmt.Sprintf("fuel %d", r.Fuel))
			writeBlock(w, r.Difference)
		}
	}
}

func (sh *commands) pluginCheckCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "check", Usage: "check that a module has the properties required of plugins, without a node", ArgsUsage: "[FILE]",
		Description: "Generates conflicts, writes and function calls from the fixtures and from recorded conflicts. For each violated property it " +
			"prints a small counterexample as a fixture. The exit code is 1 if a required property is violated.\n\n" +
			"The report for NAME.wasm is written next to it as NAME.check.json, and 'kvnode plugin install' uploads it with the module. A " +
			"report for a different module is ignored. Use the same limits for the check as for the installation, or 'kvnode plugin ls' " +
			"points out the difference. You can install a module that fails the check, but you get a warning.\n\n" +
			builtModuleHelp + "\n\n" + propertyHelp,
		Flags: offlineFlags(
			&cli.StringFlag{Name: "recorded", Usage: "`FILE` of recorded conflicts, from 'kvnode conflict export'"},
			&cli.IntFlag{Name: "runs", Value: check.DefaultRuns, Usage: "`NUMBER` of inputs to generate for each property"},
			&cli.Uint64Flag{Name: "seed", Value: 1, Usage: "random `SEED` for the generated inputs"},
			&cli.BoolFlag{Name: "write-limits", Usage: "first raise the limits in kvnode.json and in the module to twice what the handler uses"},
			&cli.BoolFlag{Name: "no-write", Usage: "do not write a report next to the module"},
		),
		Action: sh.pluginCheck,
	}, "kvnode plugin check carts.wasm", "kvnode plugin check carts.wasm --runs 50 --seed 7 --no-write")
}

func (sh *commands) pluginCheck(c *cli.Context) error {
	w, err := sh.offlineModule(c)
	if err != nil {
		return err
	}
	if c.Int("runs") < 1 {
		return shell.Usagef("--runs %d: use at least 1", c.Int("runs"))
	}
	config := check.Config{Limits: w.limits, Merge: w.merge, HandlerConfig: w.config, Fixtures: w.cases, Runs: c.Int("runs"), Seed: c.Uint64("seed")}
	if file := c.String("recorded"); file != "" {
		if config.Recorded, err = fixture.ReadFile(file); err != nil {
			return fmt.Errorf("read the recorded conflicts: %w", err)
		}
		sh.applyConfig(w, config.Recorded)
	}
	if len(config.Fixtures)+len(config.Recorded) == 0 {
		sh.Notef("kvnode: there are no fixtures, so arbitrary values are used: create fixtures.json next to the module")
	}
	if c.Bool("write-limits") {
		if w.module, err = sh.writeLimits(c, w, config); err != nil {
			return err
		}
		config.Limits = offlineLimits(w.module, kv.Limits{})
	}
	return sh.runCheck(c, w, config)
}

// runCheck checks the module, and prints and writes the report.
func (sh *commands) runCheck(c *cli.Context, w offlineModule, config check.Config) error {
	report, err := check.Run(c.Context, w.module, config)
	if err != nil {
		return fmt.Errorf("check %s: %w", shell.Quoted(w.file), err)
	}
	if err := sh.Show(c, report, func(g *shell.TableWriter) { fillReport(g, report) }); err != nil {
		return err
	}
	if err := sh.writeReport(c, w.file, report); err != nil {
		return fmt.Errorf("write the report: %w", err)
	}
	if !ownrules.IsLinked(w.module) { // a rule is called alike in every mode
		sh.noteMode(report)
	}
	sh.warnOfUnusedCheck(w, report.Merge == kv.MergeThreeWay)
	sh.noteSize(report)
	if !report.OK() {
		return fmt.Errorf("%s: %s", w.file, report.Summary())
	}
	sh.Notef("%s", report.Summary())
	return nil
}

// writeReport writes the report next to the module, trimmed to the size that a node stores.
func (sh *commands) writeReport(c *cli.Context, module string, report check.Report) error {
	if c.Bool("no-write") || module == "-" {
		return nil
	}
	raw, err := json.MarshalIndent(report.Fit(kv.MaxCheckBytes), "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(reportPath(module), []byte(shell.EscapeJSON(string(raw))+"\n"), 0o644)
}

func fillReport(w *shell.TableWriter, report check.Report) {
	inputs := "CONFLICTS"
	hasWrites := slices.ContainsFunc(report.Laws, func(l check.Property) bool { return l.Name == "write-traps" })
	if len(report.Functions) > 0 || hasWrites {
		inputs = "INPUTS"
	}
	w.Row("PROPERTY", "", "STATE", inputs, "RULE")
	for _, l := range report.Laws {
		kind, state := "recommended", string(l.State)
		if l.Needed {
			kind = "required"
		}
		if l.State == check.Broken {
			state = "BROKEN"
		}
		w.Row(l.Name, kind, state, l.Count, l.Rule)
		for _, text := range []string{l.Problem, l.Note, fuelNeed(report, l), example(l.Counterexample)} {
			for line := range strings.Lines(text) {
				w.Row("", "", "", "", "  "+strings.TrimSuffix(line, "\n"))
			}
		}
	}
}

// fuelNeed returns, for the property about large values, how much fuel per byte the handler needs.
func fuelNeed(report check.Report, l check.Property) string {
	if l.Name != "scale" || report.FuelPerByte == 0 {
		return ""
	}
	return fmt.Sprintf("fuel per byte: it needs %d for two values of %d KiB; --fuel-per-byte is %d",
		report.FuelPerByte, report.ValueBytes>>10, report.Limits.FuelPerByte)
}

// maxExample limits the length of a counterexample in a table. JSON output has no limit.
const maxExample = 2000

// example formats a counterexample as a one-line fixture.
func example(c *fixture.Case) string {
	if c == nil {
		return ""
	}
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(c); err != nil {
		return ""
	}
	if b.Len() > maxExample {
		return fmt.Sprintf("(a fixture of %d bytes: see --output json)", b.Len())
	}
	return shell.EscapeJSON(b.String())
}

func (sh *commands) pluginBenchCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "bench", Usage: "benchmark a module, without a node", ArgsUsage: "[FILE]",
		Description: "Runs the conflicts, writes and function calls of the fixtures in turn. Without fixtures, it calls each function on a 64-byte " +
			"value. If the module has no functions, it calls the handler on two such values. A node runs at most one call per processor at " +
			"a time.\n\n" +
			"Most of a short call is spent resetting the module's memory. If 'kvnode plugin check --reset none' passes, you can skip that " +
			"with --reset none, here and when you install it.\n\n" +
			builtModuleHelp,
		Flags: offlineFlags(
			&cli.DurationFlag{Name: "time", Value: gauge.DefaultTime, Usage: "`DURATION` of the run"},
			&cli.IntFlag{Name: "workers", Usage: "`NUMBER` of concurrent calls", DefaultText: "one per processor"},
		),
		Action: sh.pluginBench,
	}, "kvnode plugin bench carts.wasm", "kvnode plugin bench carts.wasm --time 100ms --workers 1")
}

func (sh *commands) pluginBench(c *cli.Context) error {
	w, err := sh.offlineModule(c)
	if err != nil {
		return err
	}
	if c.Duration("time") <= 0 || c.Int("workers") < 0 {
		return shell.Usagef("--time %s --workers %d: use a positive duration, and 0 or more workers", c.Duration("time"), c.Int("workers"))
	}
	f, err := gauge.Measure(c.Context, w.module, gauge.Config{
		Limits: w.limits, Merge: w.merge, HandlerConfig: w.config, Cases: w.cases, Time: c.Duration("time"), Workers: c.Int("workers"),
	})
	if err != nil {
		return fmt.Errorf("measure %s: %w", shell.Quoted(w.file), err)
	}
	return sh.Show(c, f, func(g *shell.TableWriter) { fillMeasurements(g, f, w.module) })
}

func fillMeasurements(w *shell.TableWriter, f gauge.Figures, module []byte) {
	w.Row("module", f.SHA256)
	w.Row("bytes", f.Size)
	w.Row("compile, cold", shell.Rounded(f.Cold))
	w.Row("compile, cached", shell.Rounded(f.Cached))
	w.Row("memory", fmt.Sprintf("%d KiB per instance", f.MemoryBytes>>10))
	w.Row("initialization", fmt.Sprintf("%d units of fuel", f.InitFuel))
	if f.SingleUse {
		w.Row("instances", "a new one for each call: the module changes its tables or drops segments")
	}
	w.Row("calls", fmt.Sprintf("%d on %s in %s by %d workers", f.Calls, inputsOf(f, module), shell.Rounded(f.Elapsed), f.Workers))
	if f.Traps > 0 {
		w.Row("traps", f.Traps)
	}
	if f.Refusals > 0 {
		w.Row("refusals", f.Refusals)
	}
	w.Row("calls per second", fmt.Sprintf("%.0f", f.PerSecond))
	w.Row("latency", fmt.Sprintf("p50 %s, p90 %s, p99 %s, max %s", shell.Rounded(f.Latency.P50), shell.Rounded(f.Latency.P90), shell.Rounded(f.Latency.P99), shell.Rounded(f.Latency.Max)))
	w.Row("fuel", fmt.Sprintf("p50 %d, p99 %d, max %d, limit %d", f.Fuel.P50, f.Fuel.P99, f.Fuel.Max, f.Fuel.Limit))
	if ownrules.IsLinked(module) {
		w.Row("", "this includes the fuel of json-merge, which does not count against the limit")
	}
}

// inputsOf says on what a benchmark ran.
func inputsOf(f gauge.Figures, module []byte) string {
	cases := fmt.Sprintf("%d conflicts", f.Cases)
	if checksWrites(module) {
		cases += " and writes"
	}
	switch {
	case f.FunctionInputs == 0:
		return cases
	case f.Cases == 0:
		return fmt.Sprintf("%d function inputs", f.FunctionInputs)
	default:
		return fmt.Sprintf("%s and %d function inputs", cases, f.FunctionInputs)
	}
}
