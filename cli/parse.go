package cli

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/data"
	"github.com/kvnode/kvnode/cli/internal/shell"
)

type commandLine struct {
	levels   []level
	operands []string
	literal  bool
	help     bool
	// shortHelp says that help was asked for by -h, which names a host in other tools.
	shortHelp bool
	// pendingFlag is the flag in which the line ends, if it lacks its value.
	pendingFlag string
	// hasUnknownCommand says that the line names a command that there is not.
	hasUnknownCommand bool
}

// parseCommandLine puts a command line into the one order in which urfave/cli reads all of it: every flag behind the command that declares it, then "--",
// then the operands. Left alone, it takes a flag behind an operand for an operand. Flags may stand anywhere, those of kvnode itself too; all that
// follows "--" is an operand. "help X" is "X --help". Behind a mistake, which is the error, it reads on: what is to be printed how may be said there.
func parseCommandLine(app *cli.App, args []string) (line *commandLine, mistake error) {
	a := &commandLine{levels: []level{{name: app.Name, flags: shell.AcceptUnits(app.Flags), commands: app.Commands}}}
	rest := args[min(1, len(args)):]
	for len(rest) > 0 {
		used, err := a.consume(rest)
		if mistake == nil {
			mistake = err
		}
		rest = rest[max(1, used):]
	}
	if mistake == nil {
		mistake = cmp.Or(a.checkEnvironment(), checkCSV(a))
	}
	return a, mistake
}

// consume reads the next argument and returns how many it used.
func (a *commandLine) consume(args []string) (int, error) {
	arg := args[0]
	switch {
	case a.literal:
		a.operands = append(a.operands, arg)
	case arg == "--":
		a.literal = true
	case len(arg) > 1 && arg[0] == '-' && !a.isNegative(arg):
		return a.consumeFlag(args)
	case len(a.last().commands) > 0 && arg == "help":
		a.help = true
	case len(a.operands) == 0 && a.last().isCommandWord(arg):
		return 1, a.descend(arg)
	default:
		a.operands = append(a.operands, arg)
	}
	return 1, nil
}

func (a *commandLine) last() *level { return &a.levels[len(a.levels)-1] }

// isNegative says whether an argument that begins with '-' is a number, at a place where the command takes one.
func (a *commandLine) isNegative(arg string) bool {
	words, at := strings.Fields(a.last().usage), len(a.operands)
	takesOne := at < len(words) && (words[at] == "[N]" || words[at] == "TIME") || strings.HasPrefix(a.last().usage, data.TxnOperands)
	return '0' <= arg[1] && arg[1] <= '9' && takesOne
}

func (a *commandLine) descend(name string) error {
	for _, c := range a.last().commands {
		if c.HasName(name) {
			a.levels = append(a.levels, level{name: name, command: c, usage: c.ArgsUsage, flags: shell.AcceptUnits(c.Flags), commands: c.Subcommands, hasOwnAction: len(c.Subcommands) > 0 && c.ArgsUsage != verb})
			return nil
		}
	}
	a.hasUnknownCommand = true
	return shell.Usagef("unknown command %s: %sSee '%s --help'", shell.Quoted(name), a.commandHint(name), a.path())
}

// consumeFlag gives a flag to the innermost command that declares it.
func (a *commandLine) consumeFlag(args []string) (int, error) {
	name := strings.TrimPrefix(strings.TrimPrefix(args[0], "-"), "-")
	name, value, hasValue := strings.Cut(name, "=")
	if slices.Contains(cli.HelpFlag.Names(), name) {
		a.help, a.shortHelp = true, name == "h"
		return 1, nil
	}
	if name == "version" && len(a.levels) == 1 {
		return 1, a.descend(name)
	}
	for i := len(a.levels) - 1; i >= 0; i-- {
		flag := findFlag(a.levels[i].flags, name)
		if flag == nil {
			continue
		}
		used := 1
		if _, isSwitch := flag.(*cli.BoolFlag); !isSwitch && !hasValue {
			if len(args) < 2 {
				a.pendingFlag = name
				return 0, shell.Usagef("--%s needs a value", name)
			}
			value, hasValue, used = args[1], true, 2
		}
		return used, a.levels[i].addFlag(flag, name, value, hasValue)
	}
	if !hasValue && len(args) > 1 {
		value = args[1]
	}
	return 0, a.unknownFlag(args, name, value)
}

// asksForJSON says whether the command line, or else the environment, asks for JSON.
func (a *commandLine) asksForJSON() bool { return a.output() == "json" }

func (a *commandLine) output() string {
	return cmp.Or(a.levels[0].values()["output"], os.Getenv("KVNODE_OUTPUT"))
}

// path is the command so far.
func (a *commandLine) path() string {
	names := make([]string, len(a.levels))
	for i, l := range a.levels {
		names[i] = l.name
	}
	return strings.Join(names, " ")
}

func findFlag(flags []cli.Flag, name string) cli.Flag {
	for _, flag := range flags {
		if slices.Contains(flag.Names(), name) {
			return flag
		}
	}
	return nil
}

func (a *commandLine) canonicalArgs() []string {
	var args []string
	for _, l := range a.levels {
		args = append(append(args, l.name), l.given...)
	}
	if len(a.operands) > 0 {
		args = append(append(args, "--"), a.operands...)
	}
	return args
}

// level is the program itself, a command, or a command's command.
type level struct {
	name string
	// command is nil for the program itself.
	command *cli.Command
	// usage shows the operands.
	usage    string
	flags    []cli.Flag
	commands []*cli.Command
	// hasOwnAction says that it does something itself with operands that are no commands.
	hasOwnAction bool
	given        []string
}

// isCommandWord says whether an argument is one of the level's commands, or should be one.
func (l *level) isCommandWord(arg string) bool {
	isOne := slices.ContainsFunc(l.commands, func(c *cli.Command) bool { return c.HasName(arg) })
	return isOne || len(l.commands) > 0 && !l.hasOwnAction
}

// takesFile says whether one of the operands is a file.
func (l *level) takesFile() bool {
	before := ""
	for word := range strings.FieldsSeq(l.usage) {
		if strings.Trim(word, "[]") == "FILE" && !strings.HasPrefix(before, "-") {
			return true
		}
		before = word
	}
	return false
}

// addFlag notes a flag, with its value if it has one, and returns what is wrong with it.
func (l *level) addFlag(flag cli.Flag, name, value string, hasValue bool) error {
	err := cmp.Or(l.checkRepeated(flag, name, value), shell.CheckValue(flag, name, value), l.checkEmpty(flag, name, value))
	given := "--" + name
	if hasValue {
		given += "=" + value
	}
	l.given = append(l.given, given)
	return err
}

// values are the flags that were given, each with its last value.
func (l *level) values() map[string]string {
	values := map[string]string{}
	for _, given := range l.given {
		name, value, _ := strings.Cut(strings.TrimPrefix(given, "--"), "=")
		values[name] = value
	}
	return values
}
