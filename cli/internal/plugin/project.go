package plugin

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/plugintools/project"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// The values of --kind.
const (
	kindHandler  = "handler"
	kindFunction = "function"
)

func (sh *commands) pluginNewCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "new", Usage: "create a working plugin project, with tests and a copy of the SDK", ArgsUsage: "NAME [DIR]",
		Description: "DIR defaults to NAME, and must be empty or not exist yet. Nothing is downloaded.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "kind", Value: kindHandler, Usage: "`KIND` of plugin: handler resolves conflicts; function has a command and a query"},
			&cli.StringFlag{Name: "lang", Value: "go", Usage: "`LANGUAGE` of the plugin: " + shell.JoinList(project.Languages())},
			&cli.BoolFlag{Name: "rules", Usage: "for JSON documents: add your own rules to json-merge, and check writes (typescript, javascript, go or rust)"},
		},
		Action: sh.pluginNew,
	}, "kvnode plugin new tasks --lang typescript --rules", "kvnode plugin new stock plugins/stock --kind function --lang rust")
}

// newJSON is what `plugin new --output json` prints.
type newJSON struct {
	Dir  string `json:"dir"`
	Kind string `json:"kind"`
	project.Project
	Files []string `json:"files"`
}

func (sh *commands) pluginNew(c *cli.Context) error {
	args, err := shell.Operands(c, "NAME [DIR]")
	if err != nil {
		return err
	}
	dir := args[1]
	if dir == "" {
		dir = args[0]
	}
	kind, create, noteNextSteps := c.String("kind"), project.Create, sh.noteHandlerSteps
	switch kind {
	case kindHandler:
		if c.Bool("rules") {
			create = createWithRules
		}
	case kindFunction:
		if c.Bool("rules") {
			return shell.Usagef("--rules creates a handler: leave out either it or --kind function")
		}
		create, noteNextSteps = project.CreateFunction, sh.noteFunctionSteps
	default:
		return shell.Usagef("unknown kind %s: use handler or function", shell.Quoted(kind))
	}
	p, files, err := create(dir, args[0], c.String("lang"))
	switch {
	case errors.Is(err, project.ErrName), errors.Is(err, project.ErrLanguage):
		return shell.Usagef("%s", err)
	case err != nil:
		return fmt.Errorf("create %s: %w", shell.Quoted(args[0]), err)
	}
	err = sh.Show(c, newJSON{dir, kind, p, files}, func(w *shell.TableWriter) {
		for _, file := range files {
			w.Row(filepath.Join(dir, file))
		}
	})
	noteNextSteps(p)
	return err
}

func createWithRules(dir, name, lang string) (project.Project, []string, error) {
	return project.Project{Dir: dir, Name: name, Lang: lang}.CreateWithRules()
}

func (sh *commands) noteHandlerSteps(p project.Project) {
	sh.Notef("the handler is in %s; next: cd %s && kvnode plugin build", filepath.Join(p.Dir, p.Source), shell.QuoteArg(p.Dir))
}

func (sh *commands) noteFunctionSteps(p project.Project) {
	sh.Notef("the functions are in %s; next: cd %s && kvnode plugin build && kvnode plugin test", filepath.Join(p.Dir, p.Source), shell.QuoteArg(p.Dir))
	sh.Notef("then, with 'kvnode start' running in another terminal:")
	sh.Notef("  kvnode table create shop --consistency strong")
	sh.Notef("  kvnode plugin install")
	sh.Notef("  kvnode call shop %s pears 'add 5'", p.Name)
}

func (sh *commands) pluginBuildCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "build", Usage: "build a project from 'kvnode plugin new', and check that nodes can load it", ArgsUsage: "[DIR]",
		Description: "DIR defaults to the current directory. Building needs the toolchain of the plugin's " +
			"language, as described in the README in DIR, but no node.",
		Action: sh.pluginBuild,
	}, "kvnode plugin build", "kvnode plugin build handlers/carts --output json")
}

// buildJSON is what `plugin build --output json` prints.
type buildJSON struct {
	Module      string   `json:"module"`
	SHA256      string   `json:"sha256"`
	Size        int      `json:"size"`
	MemoryBytes uint64   `json:"memory_bytes"`
	InitFuel    uint64   `json:"init_fuel"`
	Imports     []string `json:"imports"`
	ThreeWay    bool     `json:"three_way,omitempty"`
}

func (sh *commands) pluginBuild(c *cli.Context) error {
	args, err := shell.Operands(c, "[DIR]")
	if err != nil {
		return err
	}
	dir := args[0]
	if dir == "" {
		dir = "."
	}
	p, err := project.Open(dir)
	if err != nil {
		return fmt.Errorf("build: %w", err)
	}
	if err := p.Build(c.Context, sh.Stderr); err != nil {
		return fmt.Errorf("build %s: %w", shell.Quoted(p.Name), err)
	}
	module, err := os.ReadFile(p.Module())
	if err != nil {
		return fmt.Errorf("read the module: %w", err)
	}
	w := offlineModule{file: p.Module(), module: module, limits: offlineLimits(module, kv.Limits{})}
	return sh.load(c.Context, w, false, func(m *plugins.Module) error { return sh.showBuilt(c, w.file, m.Info()) })
}

func (sh *commands) showBuilt(c *cli.Context, file string, info plugins.Info) error {
	built := buildJSON{file, info.SHA256, info.Size, info.MemoryBytes, info.InitFuel, info.Imports, info.ThreeWay}
	return sh.Show(c, built, func(w *shell.TableWriter) {
		w.Row("module", built.Module)
		w.Row("sha256", built.SHA256)
		w.Row("bytes", built.Size)
		w.Row("memory", built.MemoryBytes)
		w.Row("init fuel", built.InitFuel)
		w.Row("default merge", defaultMode(built.ThreeWay))
	})
}

// builtModuleHelp is appended to the help of commands that take a module.
const builtModuleHelp = "If FILE is a project directory, the module that 'kvnode plugin build' built there " +
	"is used. FILE defaults to the current directory. Limits from the project's kvnode.json replace the defaults of the flags."

// moduleFile resolves the operand FILE. If it is missing or a directory, the result is the built
// module of the project there.
func (sh *commands) moduleFile(c *cli.Context, file string) (string, error) {
	if file != "" && !isDir(file) {
		sh.warnIfStaleFile(file)
		return file, nil
	}
	p, err := sh.builtProject(file)
	if file == "" && errors.Is(err, fs.ErrNotExist) {
		return "", shell.Usagef("FILE is missing: the usage is '%s %s'; it is optional in a directory created by 'kvnode plugin new'", c.Command.HelpName, c.Command.ArgsUsage)
	}
	return p.Module(), err
}

// builtProject opens the project in dir, by default the current directory. It fails if the module
// is not built, and warns if it is stale.
func (sh *commands) builtProject(dir string) (project.Project, error) {
	if dir == "" {
		dir = "."
	}
	p, err := project.Open(dir)
	if err != nil {
		return p, err
	}
	module, err := os.Stat(p.Module())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return p, &shell.FileError{Message: shell.Printable(p.Module()) + " is not built yet: run: " + buildCommand(p)}
	case err != nil:
		return p, fmt.Errorf("look for the module: %w", err)
	}
	sh.warnIfStale(p, module)
	return p, nil
}

// warnIfStaleFile is warnIfStale for a file that may be the module of a project. Deployment scripts name that file, and
// git does not revert it with its source.
func (sh *commands) warnIfStaleFile(file string) {
	p, err := project.Open(filepath.Dir(file))
	if err != nil || p.Module() != filepath.Clean(file) {
		return
	}
	if module, err := os.Stat(file); err == nil {
		sh.warnIfStale(p, module)
	}
}

// warnIfStale warns if a project's source or limits have changed since its module was built.
func (sh *commands) warnIfStale(p project.Project, module fs.FileInfo) {
	if hasStaleLimits(p) {
		sh.Notef("kvnode: warning: %s was not built with the limits that are now in kvnode.json\n  next: %s", p.Module(), buildCommand(p))
	}
	file := filepath.Join(p.Dir, p.Source)
	source, err := os.Stat(file)
	if err == nil && source.ModTime().After(module.ModTime()) {
		sh.Notef("kvnode: warning: %s is newer than %s\n  next: %s", file, p.Module(), buildCommand(p))
	}
}

func buildCommand(p project.Project) string {
	if filepath.Clean(p.Dir) == "." {
		return "kvnode plugin build"
	}
	return "kvnode plugin build " + shell.QuoteArg(p.Dir)
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
