package plugin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/internal/plugintools/metered"
	"github.com/kvnode/kvnode/internal/plugintools/project"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) pluginCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:  "plugin",
		Usage: "develop and install functions and conflict handlers",
		Subcommands: append([]*cli.Command{
			sh.pluginNewCommand(),
			sh.pluginBuildCommand(),
			sh.pluginTestCommand(),
			sh.pluginCheckCommand(),
			sh.pluginBenchCommand(),
			shell.WithExamples(&cli.Command{
				Name: "install", Usage: "install a WebAssembly module on all nodes", ArgsUsage: "[NAME] [FILE]",
				Description: "Use '-' as FILE for stdin. The module may be compressed with gzip. Its functions can be called at once, on " +
					"any table. An eventual table uses the plugin of the same name as its conflict handler, unless 'kvnode plugin " +
					"activate' chooses another.\n\n" +
					"The modules of a name are numbered in order of installation. If both sides of a network split have used the same " +
					"number, name a module by its SHA-256. Installing an earlier module again makes it the newest of its name only " +
					"if the plugin is some table's handler. Restoring it from a backup never does.\n\n" + activateHelp + "\n\n" +
					"Without flags, a new version keeps the limits of the previous one, except --reset, unless those in kvnode.json have changed. " +
					"To change the limits of an installed module, install the same file again with all the limits that you want: if " +
					"you pass any limit, the others return to their defaults. The open conflicts of the module's tables are then resolved " +
					"again. Limits are rejected if they are too low for the module to start and to resolve two one-byte values. If both " +
					"sides of a network split change the limits, the later change wins.\n\n" +
					builtModuleHelp + " Without NAME, the name of that project is used.",
				Flags: shell.WithHandlerConfigFlags(limitFlags(
					&cli.StringFlag{
						Name:        "check",
						Usage:       "upload this `REPORT` from 'kvnode plugin check'",
						DefaultText: "the report next to the module",
					},
					shell.RepeatedFlag("activate", "make this module the handler of `TABLE`; may be repeated"),
					shell.MergeFlag("the one that the module asks for, unless the table has chosen another"),
					shell.NoHandlerConfigFlag(),
					forceShapeFlag(),
					shell.DryRunFlag(),
					shell.YesFlag(),
				)...),
				Action: sh.pluginInstall,
			}, "kvnode plugin install carts carts.wasm", "kvnode plugin install carts carts.wasm --fuel 5000000"),
			shell.WithExamples(&cli.Command{
				Name:  "ls",
				Usage: "list the installed modules",
				Description: "NUMBER counts the modules that were installed under one name: carts@2 is the second module of the plugin carts.\n\n" +
					"CHECK is the result of 'kvnode plugin check'. A module has passed if it has all the properties that nodes rely on. " +
					"A note is not a fault: it names an optional property that the handler lacks, often on purpose. 'kvnode plugin show' prints the notes.\n\n" +
					"HERE says whether the node you connect to has received the whole module. " + shell.JSONArray,
				Action: sh.pluginList,
			},
				"kvnode plugin ls", "kvnode plugin ls --output json"),
			shell.WithExamples(&cli.Command{
				Name: "show", Usage: "show the details of a plugin's modules", ArgsUsage: "PLUGIN",
				Description: "PLUGIN is a name (meaning all its modules), NAME@NUMBER, or a SHA-256 or a prefix of one. " +
					"The command downloads each module, to show its rules, whether it checks writes, and its max_value_bytes. " + shell.JSONArray,
				Action: sh.pluginShow,
			}, "kvnode plugin show carts", "kvnode plugin show carts@1 --output json"),
			shell.WithExamples(&cli.Command{
				Name: "rm", Usage: "remove a module from all nodes", ArgsUsage: "PLUGIN", Action: sh.pluginRemove,
				Description: "PLUGIN is a name that has only one module, NAME@NUMBER, or a SHA-256 or a prefix of one. You cannot remove a " +
					"module while a table uses it as its shadow or its handler, unless that handler is disabled.",
			}, "kvnode plugin rm old", "kvnode plugin rm old@1"),
			sh.pluginExportCommand(),
		}, sh.pluginRunCommands()...),
	}, "kvnode plugin install carts carts.wasm", "kvnode plugin ls")
}

func (sh *commands) pluginInstall(c *cli.Context) error {
	name, file, err := sh.toInstall(c)
	if err != nil {
		return err
	}
	module, err := sh.ReadModule(c.Context, file)
	if err != nil {
		return err
	}
	check, outdated, err := readCheck(c.String("check"), file, module)
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		info, err := sh.install(ctx, c, client, installation{name: name, module: module, limits: askedLimits(c), check: check})
		if err != nil || c.Bool("dry-run") {
			return err
		}
		sh.noteCheckResult(httpwire.NewInstalledJSON(info, check), file, outdated)
		sh.noteLimits(ctx, client, info, module, askedLimits(c))
		sh.noteNotActive(ctx, client, info)
		sh.noteNotNewest(ctx, client, info)
		if cases, _ := readFixtures("", file); slices.ContainsFunc(cases, fixture.Case.HasDelete) || checkedDeletes(check) {
			sh.noteHiddenDeletes(ctx, client, info.Name, slices.Concat(info.Tables, info.CandidateFor))
		}
		for _, table := range info.Tables {
			sh.WarnIfOnlyFunctions(ctx, client, table, &kv.Handler{Plugin: info.Name, SHA256: info.SHA256})
		}
		return nil
	})
}

// askedLimits returns the limits that the flags of limitFlags ask an installation for.
func askedLimits(c *cli.Context) kv.Limits {
	l := kv.Limits{MemoryBytes: c.Uint64("memory-bytes"), Fuel: c.Uint64("fuel"), OutputBytes: c.Uint64("output-bytes")}
	if c.IsSet("reset") {
		l.Reset = kv.Reset(c.String("reset"))
	}
	if c.IsSet("fuel-per-byte") {
		l.FuelPerByte = tablerules.ExactPerByte(c.Uint64("fuel-per-byte"))
	}
	if c.IsSet("memory-per-byte") {
		l.MemoryPerByte = tablerules.ExactPerByte(c.Uint64("memory-per-byte"))
	}
	return l
}

// toInstall returns the name and file of the module to install. Both are optional in a project
// directory.
func (sh *commands) toInstall(c *cli.Context) (name, file string, err error) {
	args, err := shell.Operands(c, "[NAME] [FILE]")
	if err != nil {
		return "", "", err
	}
	if module := strings.TrimSuffix(args[0], ".gz"); c.NArg() == 1 && strings.HasSuffix(module, ".wasm") {
		return "", "", shell.Usagef("NAME is missing: the usage is 'kvnode plugin install NAME %s'", shell.Truncate(args[0]))
	}
	if file, err = sh.moduleFile(c, args[1]); err != nil || args[0] != "" {
		return args[0], file, err
	}
	p, err := project.Open(".")
	return p.Name, file, err
}

// noteNotActive lists the tables that still use another module of this name, and how to switch
// them.
func (sh *commands) noteNotActive(ctx context.Context, client *rest.Client, info kv.PluginInfo) {
	if len(info.CandidateFor) == 0 {
		return
	}
	tables, err := client.Tables(ctx)
	if err != nil {
		return // the installation itself succeeded
	}
	for _, t := range tables {
		if !slices.Contains(info.CandidateFor, t.Name) || t.Active == nil {
			continue
		}
		status := fmt.Sprintf("%s@%d is still the handler of table %s", t.Active.Plugin, t.Active.Number, t.Name)
		if t.Active.Disabled {
			status = fmt.Sprintf("the handler of table %s is still disabled", t.Name)
		}
		sh.Notef("%s\n  next: kvnode plugin activate %s %s@%d", status, t.Name, info.Name, info.Number)
	}
}

// noteNotNewest notes that installing an earlier module again has not changed which one calls run.
// It leaves out handlers, which tables choose by activation.
func (sh *commands) noteNotNewest(ctx context.Context, client *rest.Client, info kv.PluginInfo) {
	if len(info.Tables)+len(info.CandidateFor) > 0 {
		return
	}
	modules, _ := client.Plugin(ctx, info.Name) // only for a note
	if len(modules) == 0 {
		return
	}
	if newest := modules[len(modules)-1]; newest.Number > info.Number {
		sh.Notef("the name %[1]s still means its newest module, %[1]s@%[2]d\n  next: use %[1]s@%[3]d, or run: kvnode plugin rm %[1]s@%[2]d",
			info.Name, newest.Number, info.Number)
	}
}

// noteCheckResult prints the warnings of a module's check report, or notes that it has no current
// report.
func (sh *commands) noteCheckResult(p httpwire.InstalledJSON, moduleFile string, outdated bool) {
	switch {
	case outdated:
		sh.Notef("kvnode: %s is outdated: run 'kvnode plugin check' again", reportPath(moduleFile))
	case p.Checked == nil && moduleFile == "-":
		sh.Notef("not checked: kvnode plugin check FILE")
	case p.Checked == nil:
		sh.Notef("not checked: kvnode plugin check %s", shell.QuoteArg(moduleFile))
	}
	if p.Warning != "" {
		sh.Notef("kvnode: warning: %s", p.Warning)
	}
}

// readCheck reads the check report to upload with a module. If no file is named, it reads the
// report next to the module. If that one is malformed or outdated, it returns no report and sets
// outdated.
func readCheck(file, moduleFile string, module []byte) (check []byte, outdated bool, err error) {
	if file != "" {
		check, err = os.ReadFile(file)
	} else if moduleFile != "-" {
		check, err = os.ReadFile(reportPath(moduleFile))
	}
	if file == "" && errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	if err == nil {
		check, err = input.Document(check)
	}
	_, broken := errors.AsType[*input.Error](err)
	switch {
	case file == "" && broken:
		return nil, true, nil
	case err != nil:
		return nil, false, fmt.Errorf("read the check report: %w", err)
	case file != "" || check == nil:
		return check, false, nil
	}
	sum := sha256.Sum256(module)
	if _, err := kvnode.ReadCheck(check, hex.EncodeToString(sum[:])); err != nil {
		return nil, true, nil //nolint:nilerr // it is about another module, or an older report
	}
	return check, false, nil
}

// reportPath returns the path of a module's check report.
func reportPath(module string) string {
	return strings.TrimSuffix(strings.TrimSuffix(module, ".gz"), ".wasm") + ".check.json"
}

func (sh *commands) pluginList(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		plugins, err := client.Plugins(ctx)
		if err != nil {
			return fmt.Errorf("list plugins: %w", err)
		}
		tables, err := client.Tables(ctx)
		if err != nil {
			return fmt.Errorf("list tables: %w", err)
		}
		sh.NoteIfEmpty(c, len(plugins), "no modules: install one with 'kvnode plugin install', or activate a built-in one: %s", shell.JoinList(kvnode.Builtins()))
		return sh.Show(c, plugins, func(w *shell.TableWriter) { fillPlugins(w, markDisabled(plugins, tables)) })
	})
}

// markDisabled returns a copy of the plugins for display. Each table whose handler is disabled is
// listed under that handler as "NAME (disabled)".
func markDisabled(plugins []kv.PluginInfo, tables []kv.TableInfo) []kv.PluginInfo {
	marked := slices.Clone(plugins)
	for i := range marked {
		p := &marked[i]
		p.Tables = slices.Clone(p.Tables)
		for _, t := range tables {
			if t.Active == nil || !t.Active.Disabled || t.Active.Plugin != p.Name || t.Active.SHA256 != p.SHA256 {
				continue
			}
			p.Tables = slices.DeleteFunc(p.Tables, func(name string) bool { return name == t.Name })
			p.Tables = append(p.Tables, t.Name+" (disabled)")
		}
		slices.Sort(p.Tables)
	}
	return marked
}

func fillPlugins(w *shell.TableWriter, plugins []kv.PluginInfo) {
	w.Row("PLUGIN", "NUMBER", "SHA256", "BYTES", "CHECK", "HERE", "MERGE", "INSTALLED", "TABLES")
	for _, p := range plugins {
		w.Row(nameOf(p), p.Number, shell.ShortHash(p.SHA256), p.Size, checkOf(p), shell.YesNo(p.Here), defaultMode(p.ThreeWay),
			p.Installed.Format(time.RFC3339), shell.OrDash(shell.JoinList(usesOf(p))))
	}
}

// nameOf returns a plugin's name, marked if it is built in.
func nameOf(p kv.PluginInfo) string {
	if p.Builtin {
		return p.Name + " (built-in)"
	}
	return p.Name
}

// usesOf returns the tables in which a module is the handler or the shadow.
func usesOf(p kv.PluginInfo) []string {
	uses := slices.Clone(p.Tables)
	for _, table := range p.Shadows {
		uses = append(uses, table+" (shadow)")
	}
	return uses
}

// checkOf summarizes a module's check report, as the console does. A good handler may lack a recommended
// property on purpose, so that is only a note.
func checkOf(p kv.PluginInfo) string {
	if p.Checked == nil {
		return "unchecked"
	}
	c, summary := p.Checked, "passed"
	if n := c.Needed - c.NeededHeld; n > 0 {
		summary = "failed " + shell.Plural(n, "required check")
	}
	if n := c.Good - c.GoodHeld; n > 0 {
		summary += ", " + shell.Plural(n, "note")
	}
	if c.OtherLimits {
		summary += ", with other limits"
	}
	return summary
}

func (sh *commands) pluginRemove(c *cli.Context) error {
	args, err := shell.Operands(c, "PLUGIN")
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		if err := client.RemovePlugin(ctx, args[0]); err != nil {
			return fmt.Errorf("remove plugin %s: %w", shell.Quoted(args[0]), err)
		}
		return sh.ShowDone(c, "plugin", args[0], "removed")
	})
}

func (sh *commands) pluginShow(c *cli.Context) error {
	args, err := shell.Operands(c, "PLUGIN")
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		plugins, err := client.Plugin(ctx, args[0])
		if err != nil {
			return fmt.Errorf("show plugin %s: %w", shell.Quoted(args[0]), err)
		}
		tables, err := client.Tables(ctx)
		if err != nil {
			return fmt.Errorf("list tables: %w", err)
		}
		shown, err := inspect(ctx, client, plugins)
		if err != nil {
			return err
		}
		return sh.Show(c, shown, func(w *shell.TableWriter) { fillShown(w, shown, tables) })
	})
}

func fillShown(w *shell.TableWriter, shown []shownPlugin, tables []kv.TableInfo) {
	for i, p := range shown {
		if i > 0 {
			w.Row("")
		}
		p.PluginInfo = markDisabled([]kv.PluginInfo{p.PluginInfo}, tables)[0]
		fillPlugin(w, p)
	}
}

func fillPlugin(w *shell.TableWriter, p shownPlugin) {
	w.Row("plugin", nameOf(p.PluginInfo))
	w.Row("number", p.Number)
	w.Row("module", p.SHA256)
	w.Row("bytes", p.Size)
	w.Row("installed", p.Installed.Format(time.RFC3339))
	w.Row("here", shell.YesNo(p.Here))
	w.Row("tables", shell.OrDash(shell.JoinList(p.Tables)))
	w.Row("default merge", defaultMode(p.ThreeWay))
	w.OptionalRow("shadow in", shell.JoinList(p.Shadows))
	w.OptionalRow("functions", shell.JoinList(checkedFunctions(p.Check)))
	p.fillFromModule(w)
	w.Row("imports", shell.OrDash(shell.JoinList(p.Imports)))
	w.Row("metering", p.Rewriter)
	w.Row("memory", orDefault(p.Limits.MemoryBytes))
	w.Row("fuel", orDefault(p.Limits.Fuel))
	w.Row("memory per byte", p.Limits.MemoryPerByte)
	w.Row("fuel per byte", p.Limits.FuelPerByte)
	w.Row("output", orDefault(p.Limits.OutputBytes))
	w.Row("reset", cmp.Or(string(p.Limits.Reset), "strict"))
	if r := p.Runs; r != nil {
		w.Row("runs", fmt.Sprintf("%d of the handler on this node: %d values, %d deletes, %d keeps, %d errors, %d traps, %d node failures",
			r.Runs, r.Values, r.Deletes, r.Keeps, r.Errors, r.Traps, r.Failures))
		w.Row("used", fmt.Sprintf("%d fuel, %s", r.Fuel, r.Took))
	}
	w.Row("check", checkOf(p.PluginInfo))
	for _, line := range append(brokenProperties(p.Check), checkLines(p.Check)...) {
		w.Row("  "+line[0], line[1])
	}
}

func orDefault(limit uint64) any {
	if limit == 0 {
		return "default"
	}
	return limit
}

// checkedFunctions returns the functions that a check report lists. The catalogue does not record a
// module's exports.
func checkedFunctions(report json.RawMessage) []string {
	var r struct{ Functions []string }
	if json.Unmarshal(report, &r) != nil {
		return nil // no report
	}
	return r.Functions
}

// checkLines returns the scalar fields of a check report, sorted by name.
func checkLines(report json.RawMessage) [][2]string {
	var fields map[string]any
	if json.Unmarshal(report, &fields) != nil {
		return nil // no report
	}
	var lines [][2]string
	for name, value := range fields {
		switch value.(type) {
		case string, float64, bool:
			lines = append(lines, [2]string{shell.Cell(name), shell.Cell(fmt.Sprint(value))})
		}
	}
	slices.SortFunc(lines, func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
	return lines
}

// brokenProperties describes the violated properties in a check report, the required ones first.
func brokenProperties(report json.RawMessage) [][2]string {
	var r kv.CheckReport
	if json.Unmarshal(report, &r) != nil {
		return nil // no report
	}
	var required, recommended [][2]string
	for _, l := range r.Laws {
		switch {
		case l.State != kv.PropertyBroken:
		case l.Needed:
			required = append(required, [2]string{"BROKEN", propertyLine(l, "required")})
		default:
			recommended = append(recommended, [2]string{"note", "lacks " + propertyLine(l, "optional, so this is not a fault")})
		}
	}
	return append(required, recommended...)
}

func propertyLine(l kv.CheckedProperty, kind string) string {
	line := fmt.Sprintf("%s (%s)", shell.Cell(l.Name), kind)
	if l.Problem != "" {
		line += ": " + shell.Cell(l.Problem)
	}
	return line
}

func (sh *commands) pluginExportCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "export", Usage: "write an installed module to a file", ArgsUsage: "PLUGIN FILE",
		Description: "PLUGIN is a name (meaning its latest module), NAME@NUMBER, or a SHA-256 or a prefix of one. " +
			"Use '-' as FILE for stdout.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "metered", Usage: "write the form for a page's option 'handlers', which obeys the limits on fuel and memory; it cannot be installed"},
			shell.ForceFlag(),
		},
		Action: sh.pluginExport,
	}, "kvnode plugin export carts carts.old.wasm", "kvnode plugin export carts@1 -")
}

func (sh *commands) pluginExport(c *cli.Context) error {
	args, err := shell.Operands(c, "PLUGIN FILE")
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		module, err := client.ExportPlugin(ctx, args[0])
		if err == nil && c.Bool("metered") {
			module, err = metered.Build(module)
		}
		if err != nil {
			return fmt.Errorf("export plugin %s: %w", shell.Quoted(args[0]), err)
		}
		return sh.WriteFile(args[1], c.Bool("force"), func(to io.Writer) error {
			_, err := to.Write(module)
			return shell.WrapOutputError(err)
		})
	})
}
