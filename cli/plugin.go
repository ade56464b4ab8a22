package cli

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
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
	"github.com/kvnode/kvnode/input"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *shell) pluginCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name:  "plugin",
		Usage: "install conflict handlers and choose which table they judge",
		Subcommands: append([]*cli.Command{
			sh.pluginNewCommand(),
			sh.pluginBuildCommand(),
			sh.pluginTestCommand(),
			sh.pluginCheckCommand(),
			sh.pluginBenchCommand(),
			withExamples(&cli.Command{
				Name: "install", Usage: "install a WebAssembly module on all nodes", ArgsUsage: "[NAME] [FILE]",
				Description: "The FILE '-' is stdin; it may be packed with gzip. A table finds the handler that is named like it; 'kvnode plugin activate'\n" +
					"chooses another. " + builtModuleHelp + "\nWithout NAME it is called like the project there.",
				Flags: limitFlags(
					&cli.StringFlag{Name: "check", Usage: "`REPORT` of 'kvnode plugin check' to send along", DefaultText: "what it has left beside the module"},
				),
				Action: sh.pluginInstall,
			}, "kvnode plugin install carts carts.wasm", "kvnode plugin install carts carts.wasm --fuel 5000000"),
			withExamples(&cli.Command{Name: "ls", Usage: "list the installed modules", Description: jsonArray, Action: sh.pluginList},
				"kvnode plugin ls", "kvnode plugin ls --output json"),
			withExamples(&cli.Command{
				Name: "show", Usage: "tell all about the modules of a name, or about one module", ArgsUsage: "PLUGIN",
				Description: "PLUGIN is a name, which means all its modules, NAME@NUMBER, or a SHA-256 or the beginning of one.\n" + jsonArray, Action: sh.pluginShow,
			}, "kvnode plugin show carts", "kvnode plugin show carts@1 --output json"),
			withExamples(&cli.Command{
				Name: "rm", Usage: "remove a module from all nodes, unless it judges a table, and is not disabled there, or is a table's shadow", ArgsUsage: "PLUGIN", Action: sh.pluginRemove,
				Description: "PLUGIN is a name with one module, NAME@NUMBER, or a SHA-256 or the beginning of one.",
			}, "kvnode plugin rm old", "kvnode plugin rm old@1"),
			sh.pluginExportCommand(),
		}, sh.pluginRunCommands()...),
	}, "kvnode plugin install carts carts.wasm", "kvnode plugin ls")
}

func (sh *shell) pluginInstall(c *cli.Context) error {
	name, file, err := sh.toInstall(c)
	if err != nil {
		return err
	}
	module, err := sh.readModule(c.Context, file)
	if err != nil {
		return err
	}
	check, outdated, err := readCheck(c.String("check"), file, module)
	if err != nil {
		return err
	}
	limits := kv.Limits{MemoryBytes: c.Uint64("memory-bytes"), Fuel: c.Uint64("fuel"), OutputBytes: c.Uint64("output-bytes")}
	if c.IsSet("reset") {
		limits.Reset = kv.Reset(c.String("reset"))
	}
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
		info, err := client.InstallPlugin(ctx, name, module, limits, kvnode.WithCheck(check))
		if err != nil {
			return fmt.Errorf("install plugin %s: %w", quoted(name), err)
		}
		installed := rest.NewInstalledJSON(info, check)
		if err := sh.show(c, installed, func(w *tableWriter) { fillPlugins(w, []kv.PluginInfo{info}) }); err != nil {
			return err
		}
		sh.noteCheckResult(installed, file, outdated)
		sh.noteNotActive(ctx, client, info)
		return nil
	})
}

// toInstall is the name and the file of the module to install. In the folder of a handler both can be left out.
func (sh *shell) toInstall(c *cli.Context) (name, file string, err error) {
	args, err := operands(c, "[NAME] [FILE]")
	if err != nil {
		return "", "", err
	}
	if module := strings.TrimSuffix(args[0], ".gz"); c.NArg() == 1 && strings.HasSuffix(module, ".wasm") {
		return "", "", usagef("NAME is missing: the usage is 'kvnode plugin install NAME %s'", truncate(args[0]))
	}
	if file, err = sh.moduleFile(c, args[1]); err != nil || args[0] != "" {
		return args[0], file, err
	}
	p, err := sh.builtProject("")
	return p.Name, file, err
}

// noteNotActive says which tables go on with another module of the name, and how to change that.
func (sh *shell) noteNotActive(ctx context.Context, client *rest.Client, info kv.PluginInfo) {
	if len(info.CandidateFor) == 0 {
		return
	}
	tables, err := client.Tables(ctx)
	if err != nil {
		return // it is installed; 'kvnode plugin ls' tells the rest
	}
	for _, t := range tables {
		if !slices.Contains(info.CandidateFor, t.Name) || t.Active == nil {
			continue
		}
		judges := fmt.Sprintf("%s@%d still judges the table %s", t.Active.Plugin, t.Active.Number, t.Name)
		if t.Active.Disabled {
			judges = fmt.Sprintf("the handler of the table %s is disabled still", t.Name)
		}
		sh.notef("%s\n  next: kvnode plugin activate %s %s@%d", judges, t.Name, info.Name, info.Number)
	}
}

// noteCheckResult says what a check has to say against an installed module, or that it was not checked.
func (sh *shell) noteCheckResult(p rest.InstalledJSON, moduleFile string, outdated bool) {
	switch {
	case outdated:
		sh.notef("kvnode: %s is outdated: run 'kvnode plugin check' again", reportPath(moduleFile))
	case p.Checked == nil && moduleFile == "-":
		sh.notef("not checked: kvnode plugin check FILE")
	case p.Checked == nil:
		sh.notef("not checked: kvnode plugin check %s", shellQuote(moduleFile))
	}
	if p.Warning != "" {
		sh.notef("kvnode: warning: %s", p.Warning)
	}
}

// readCheck reads the check report to send along with a module: the named file, or the one beside the module unless that is outdated.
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

// readFile reads a file, stdin for "-".
func (sh *shell) readFile(ctx context.Context, file string) ([]byte, error) {
	if file == "-" {
		return io.ReadAll(interruptible(ctx, sh.stdin))
	}
	return os.ReadFile(file)
}

// readModule reads a module, and unpacks it where it is packed.
func (sh *shell) readModule(ctx context.Context, file string) ([]byte, error) {
	module, err := sh.readFile(ctx, file)
	if err == nil {
		module, err = rest.UnpackModule(module)
	}
	if err != nil {
		return nil, fmt.Errorf("read the module: %w", err)
	}
	return module, nil
}

// reportPath is where the check report of a module lies.
func reportPath(module string) string {
	return strings.TrimSuffix(strings.TrimSuffix(module, ".gz"), ".wasm") + ".check.json"
}

func (sh *shell) pluginList(c *cli.Context) error {
	if _, err := operands(c, ""); err != nil {
		return err
	}
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
		plugins, err := client.Plugins(ctx)
		if err != nil {
			return fmt.Errorf("list plugins: %w", err)
		}
		tables, err := client.Tables(ctx)
		if err != nil {
			return fmt.Errorf("list tables: %w", err)
		}
		sh.noteIfEmpty(c, len(plugins), "no modules: install one with 'kvnode plugin install', or activate a built-in one: %s", joinList(kvnode.Builtins()))
		return sh.show(c, plugins, func(w *tableWriter) { fillPlugins(w, markDisabled(plugins, tables)) })
	})
}

// markDisabled adds to each plugin, marked, the tables for which its restart intensity was exceeded; it still is what would judge them.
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

func fillPlugins(w *tableWriter, plugins []kv.PluginInfo) {
	w.row("PLUGIN", "NUMBER", "SHA256", "BYTES", "CHECK", "HERE", "INSTALLED", "TABLES")
	for _, p := range plugins {
		w.row(nameOf(p), p.Number, shortHash(p.SHA256), p.Size, checkOf(p), yesNo(p.Here), p.Installed.Format(time.RFC3339), orDash(joinList(usesOf(p))))
	}
}

// nameOf is a plugin's name, with a word beside it when every node brings it along.
func nameOf(p kv.PluginInfo) string {
	if p.Builtin {
		return p.Name + " (built-in)"
	}
	return p.Name
}

// usesOf are the tables that a module judges, and those in which it only compares.
func usesOf(p kv.PluginInfo) []string {
	uses := slices.Clone(p.Tables)
	for _, table := range p.Shadows {
		uses = append(uses, table+" (shadow)")
	}
	return uses
}

// checkOf says in a few words what a module's check report says.
func checkOf(p kv.PluginInfo) string {
	if p.Checked == nil {
		return "unchecked"
	}
	return p.Checked.String()
}

// shortHash is the beginning of a hash, enough to name it.
func shortHash(hash string) string { return hash[:min(len(hash), 12)] }
