// Package cli is the kvnode command line. It runs a node, and it is a client of one through
// rest.Client. Data goes to stdout and all other messages to stderr. The exit codes come from the
// error table of package rest.
//
// Commands are declared with urfave/cli, but this package parses the arguments first, so that flags
// may appear anywhere and mistakes get a useful hint. It then hands urfave/cli the arguments in
// canonical order. It also renders the help and answers tab completion from the same declarations.
//
//   - parse.go and validate.go parse and check the arguments and the environment.
//   - suggest.go and synonyms.go produce the hints for unknown commands and flags.
//   - help.go and help_layout.go render the help, and completion.go answers tab completion.
//   - internal/shell has what all commands share: streams, the client, output and errors.
//   - Each other package under internal implements the commands of one noun.
//
// To add a command, declare it in the package of its noun, with two examples, which the tests run.
// A new top-level command also needs a place in topics.
//
// This package is part of the implementation, and may change in any release.
package cli

import (
	"context"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/backup"
	"github.com/kvnode/kvnode/cli/internal/bench"
	"github.com/kvnode/kvnode/cli/internal/cluster"
	"github.com/kvnode/kvnode/cli/internal/conflict"
	"github.com/kvnode/kvnode/cli/internal/content"
	"github.com/kvnode/kvnode/cli/internal/data"
	"github.com/kvnode/kvnode/cli/internal/demo"
	"github.com/kvnode/kvnode/cli/internal/lock"
	"github.com/kvnode/kvnode/cli/internal/node"
	"github.com/kvnode/kvnode/cli/internal/pending"
	"github.com/kvnode/kvnode/cli/internal/plugin"
	"github.com/kvnode/kvnode/cli/internal/redisexport"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/cli/internal/space"
	"github.com/kvnode/kvnode/cli/internal/table"
	"github.com/kvnode/kvnode/cli/internal/torturecmd"
	"github.com/kvnode/kvnode/cli/internal/user"
)

// ExitTrap is the exit code of 'kvnode start --on-trap exit' after a handler has trapped. A
// supervisor should start the node again.
const ExitTrap = shell.ExitTrap

// program is one run of the command line. Its methods are the commands of this package.
type program struct{ *shell.Shell }

// Main calls [Run] with the arguments, streams and signals of the process, and then exits. It
// overwrites passwords in os.Args to hide them from process listings, so the caller must not have
// replaced os.Args.
func Main() {
	args := node.RedactArgs(os.Args)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// The first signal stops the command gracefully. The second one kills the process.
	context.AfterFunc(ctx, stop)
	os.Exit(Run(ctx, args, os.Stdin, os.Stdout, os.Stderr))
}

// Run executes a command line, whose first element is the program's name, and returns the exit
// code. Cancelling ctx stops the command gracefully: a node shuts down, and a watch returns.
func Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	sh := &program{&shell.Shell{Stdin: stdin, Stdout: stdout, Stderr: stderr, RawStderr: stderr}}
	if shell.IsTerminal(stderr) {
		sh.Screen = stderr
	}
	app := sh.app()
	if len(args) > 2 && args[1] == completeWord {
		return sh.Report(sh.complete(ctx, app, args[2:]))
	}
	line, err := parseCommandLine(app, args)
	sh.ReadOnly = len(line.levels) > 1 && shell.IsReadOnly(line.levels[len(line.levels)-1].command.Name)
	sh.TakesIdempotencyKey = findFlag(line.last().flags, shell.IdempotencyKeyName) != nil
	sh.Login.Typed = line.levels[0].values()
	stderr, flush := sh.guardStderr(ctx, line, stderr)
	defer flush()
	sh.Stderr, app.ErrWriter = stderr, stderr
	if line.asksForJSON() {
		objects := &shell.JSONLineWriter{W: stderr}
		defer objects.Flush()
		sh.JSON, sh.Stderr, app.ErrWriter = true, objects, objects
	}
	switch {
	case err != nil:
	case line.help, len(line.levels) == 1 && len(line.operands) == 0:
		err = sh.showHelp(app, line)
	default:
		if err = checkVariables(app, line); err == nil {
			err = app.RunContext(ctx, line.canonicalArgs())
		}
	}
	return sh.Report(err)
}

// guardStderr keeps a blocked stderr from stopping the command. The function that it returns must be called
// before the process exits.
func (sh *program) guardStderr(ctx context.Context, line *commandLine, stderr io.Writer) (guarded io.Writer, flush func()) {
	var command string
	if len(line.levels) > 1 {
		command = line.levels[1].command.Name
	}
	switch {
	case command == "start":
		return sh.QueueStderr(stderr)
	case command == "lock": // its caller waits for the exit code of the locked command
		return shell.GuardStderr(stderr), func() {}
	case sh.Screen != nil: // whoever pauses a terminal means to pause the command
		return stderr, func() {}
	}
	g := shell.GuardStderr(stderr)
	return g, func() { g.Flush(ctx) }
}

func (sh *program) app() *cli.App {
	app := &cli.App{
		Name:            "kvnode",
		Usage:           "a distributed key-value store where you decide how conflicts are resolved",
		UsageText:       "kvnode COMMAND [ARGUMENT...] [--FLAG VALUE...]",
		HideHelp:        true,
		HideHelpCommand: true,
		HideVersion:     true,
		Flags: []cli.Flag{
			shell.AddrFlag(),
			&cli.StringFlag{
				Name:    "output",
				Value:   "table",
				EnvVars: []string{"KVNODE_OUTPUT"},
				Usage:   "output `FORMAT`: table, json (errors become JSON lines too), or csv (match and scan only)",
			},
			&cli.DurationFlag{
				Name:    "timeout",
				Value:   30 * time.Second,
				EnvVars: []string{"KVNODE_TIMEOUT"},
				Usage:   "how long to wait for a response, as a `DURATION`; 0 means no limit. Does not cut short match, scan or watch",
			},
		},
		Commands:       sh.commands(),
		Before:         checkGlobals,
		ExitErrHandler: func(*cli.Context, error) {},
		OnUsageError:   onUsageError,
		Reader:         sh.Stdin,
		Writer:         sh.Stdout,
		ErrWriter:      sh.Stderr,
	}
	app.Flags = append(append(app.Flags, shell.LoginFlags()...), helpFlag())
	disableBuiltinHelp(app.Commands)
	return app
}

func (sh *program) commands() []*cli.Command {
	return slices.Concat(
		node.Commands(sh.Shell),
		[]*cli.Command{demo.Command()},
		torturecmd.Commands(sh.Shell),
		bench.Commands(sh.Shell),
		table.Commands(sh.Shell),
		data.Commands(sh.Shell),
		lock.Commands(sh.Shell),
		pending.Commands(sh.Shell),
		plugin.Commands(sh.Shell),
		conflict.Commands(sh.Shell),
		cluster.Commands(sh.Shell),
		content.Commands(sh.Shell),
		user.Commands(sh.Shell),
		space.Commands(sh.Shell),
		backup.Commands(sh.Shell),
		redisexport.Commands(sh.Shell),
		[]*cli.Command{sh.completionCommand(), sh.versionCommand()},
	)
}

// helpFlag returns a new --help flag. The one in urfave/cli is a global variable, which concurrent
// runs would all write to.
func helpFlag() cli.Flag {
	return &cli.BoolFlag{Name: "help", Aliases: []string{"h"}, Usage: "show help"}
}

// disableBuiltinHelp turns off the help of urfave/cli, whose "help" subcommand would swallow a key
// of that name. It also gives commands that only group subcommands an action that lists them.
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
	return shell.Usagef("%s", err)
}

func checkGlobals(c *cli.Context) error {
	if format := c.String("output"); !shell.IsFormat(format) {
		return shell.Usagef("--output must be table, json or csv, not %q: it selects a format, not a file", format)
	}
	if c.Duration("timeout") < 0 {
		return shell.Usagef("--timeout must not be negative: %s", c.Duration("timeout"))
	}
	return nil
}

// verb is the ArgsUsage of commands that only group subcommands.
const verb = "VERB"

func needsVerb(c *cli.Context) error {
	names := make([]string, len(c.Command.Subcommands))
	for i, sub := range c.Command.Subcommands {
		names[i] = sub.Name
	}
	return shell.Usagef("%s needs a subcommand: %s", c.Command.HelpName, shell.JoinList(names))
}
