// Package cli is the command line: it runs a node, and it asks one through rest.Client. Data goes to stdout, all other talk to stderr. The exit
// codes are those of the error table of package rest.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/kvnode/kvnode/internal/logqueue"
)

// ExitTrap is the exit code of `kvnode start --on-trap exit` after a trap: a supervisor should start the node again.
const ExitTrap = 70

// errUsage is what all mistakes in the command line are; the user must change it.
var errUsage = errors.New("usage")

// usageError is a mistake in the command line; it reads without the word "usage".
type usageError struct{ message string }

func (e *usageError) Error() string { return e.message }
func (e *usageError) Unwrap() error { return errUsage }

func usagef(format string, args ...any) error {
	return &usageError{message: fmt.Sprintf(format, args...)}
}

// fileError is a mistake in a file that the command line names, which is right itself.
type fileError struct{ message string }

func (e *fileError) Error() string { return e.message }

// shell is where one run of the program reads and writes.
type shell struct {
	// readOnly says that the command writes nothing to the cluster.
	readOnly bool

	stdin          io.Reader
	stdout, stderr io.Writer
	// screen is where progress is drawn: stderr if that is a terminal, else nil.
	screen io.Writer
	// json says that programs read the output, and the talk too.
	json  bool
	login login
	// logQueue has what a node has yet to write to stderr; nil in all other commands.
	logQueue *logqueue.Queue
}

// Run runs the command line args, whose first element is the program's name, and returns the exit code. When ctx ends, it ends what it does in
// order: a node leaves its cluster, a watch stops.
func Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	sh := &shell{stdin: stdin, stdout: stdout, stderr: stderr}
	if isTerminal(stderr) {
		sh.screen = stderr
	}
	app := sh.app()
	if len(args) > 2 && args[1] == completeWord {
		return sh.report(sh.complete(ctx, app, args[2:]))
	}
	line, err := parseCommandLine(app, args)
	sh.readOnly = len(line.levels) > 1 && isReadOnly(line.levels[len(line.levels)-1].command.Name)
	sh.login.typed = line.levels[0].values()
	if len(line.levels) > 1 && line.levels[1].command.Name == "start" {
		var flush func()
		stderr, flush = sh.queueStderr(stderr)
		defer flush()
		sh.stderr, app.ErrWriter = stderr, stderr
	}
	if line.asksForJSON() {
		objects := &jsonLineWriter{w: stderr}
		defer objects.flush()
		sh.json, sh.stderr, app.ErrWriter = true, objects, objects
	}
	switch {
	case err != nil:
	case line.help, len(line.levels) == 1 && len(line.operands) == 0:
		err = sh.showHelp(app, line)
	default:
		err = app.RunContext(ctx, line.canonicalArgs())
	}
	return sh.report(err)
}

func (sh *shell) app() *cli.App {
	app := &cli.App{
		Name:            "kvnode",
		Usage:           "a distributed key-value store in which you decide what a conflict means",
		UsageText:       "kvnode COMMAND [ARGUMENT...] [--FLAG VALUE...]",
		HideHelp:        true,
		HideHelpCommand: true,
		HideVersion:     true,
		Flags: []cli.Flag{
			addrFlag(),
			&cli.StringFlag{Name: "output", Value: "table", EnvVars: []string{"KVNODE_OUTPUT"}, Usage: "`FORMAT` of the data: table for people; json for programs, with errors as lines of JSON too; csv for match and scan"},
			&cli.DurationFlag{Name: "timeout", Value: 30 * time.Second, EnvVars: []string{"KVNODE_TIMEOUT"}, Usage: "`TIME` to wait for an answer, 0 for ever; does not end match, scan and watch"},
		},
		Commands:       sh.commands(),
		Before:         checkGlobals,
		ExitErrHandler: func(*cli.Context, error) {},
		OnUsageError:   onUsageError,
		Reader:         sh.stdin,
		Writer:         sh.stdout,
		ErrWriter:      sh.stderr,
	}
	app.Flags = append(append(app.Flags, loginFlags()...), helpFlag())
	disableBuiltinHelp(app.Commands)
	return app
}

func (sh *shell) commands() []*cli.Command {
	return []*cli.Command{
		sh.startCommand(),
		sh.configCommand(),
		demoCommand(),
		sh.tortureCommand(),
		sh.benchCommand(),
		sh.tableCommand(),
		sh.putCommand(),
		sh.getCommand(),
		sh.delCommand(),
		sh.incrCommand(),
		sh.expireCommand(),
		sh.persistCommand(),
		sh.matchCommand(),
		sh.scanCommand(),
		sh.watchCommand(),
		sh.txnCommand(),
		sh.explainCommand(),
		sh.pluginCommand(),
		sh.conflictCommand(),
		sh.clusterCommand(),
		sh.userCommand(),
		sh.certCommand(),
		sh.backupCommand(),
		sh.restoreCommand(),
		sh.completionCommand(),
		sh.versionCommand(),
	}
}

// helpFlag is --help. That of urfave/cli is a variable of the package, which every run of a program would write to.
func helpFlag() cli.Flag {
	return &cli.BoolFlag{Name: "help", Aliases: []string{"h"}, Usage: "show help"}
}

// disableBuiltinHelp switches off what urfave/cli would do on its own: a command "help" within every command would swallow a key of that name.
func disableBuiltinHelp(commands []*cli.Command) {
	for _, c := range commands {
		c.HideHelp, c.HideHelpCommand = true, true
		c.Flags = append(c.Flags, helpFlag())
		c.OnUsageError = func(c *cli.Context, err error, _ bool) error { return onUsageError(c, err, false) }
		if len(c.Subcommands) > 0 && c.Action == nil {
			c.Action, c.ArgsUsage = needsVerb, verb
		}
		disableBuiltinHelp(c.Subcommands)
	}
}

func onUsageError(_ *cli.Context, err error, _ bool) error {
	return usagef("%s", err)
}

func checkGlobals(c *cli.Context) error {
	if format := c.String("output"); !isFormat(format) {
		return usagef("--output is table, json or csv, not %q: it says how to print, not where", format)
	}
	if c.Duration("timeout") < 0 {
		return usagef("--timeout is negative: %s", c.Duration("timeout"))
	}
	return nil
}

// verb is the only operand of commands that do nothing themselves.
const verb = "VERB"

func needsVerb(c *cli.Context) error {
	names := make([]string, len(c.Command.Subcommands))
	for i, sub := range c.Command.Subcommands {
		names[i] = sub.Name
	}
	return usagef("%s needs a verb: %s", c.Command.HelpName, joinList(names))
}

func isTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}
