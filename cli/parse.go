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

// commandLine is the result of parsing the arguments.
type commandLine struct {
	levels   []level
	operands []string
	literal  bool
	help     bool
	// shortHelp is set if help was requested with -h, which means the host in other tools.
	shortHelp bool
	// pendingFlag is the last flag of the line if its value is missing.
	pendingFlag string
	// hasUnknownCommand is set if the line names a command that does not exist.
	hasUnknownCommand bool
}

// parseCommandLine parses the arguments so that canonicalArgs can reorder them for urfave/cli: each
// flag directly after the command that declares it, then "--", then the operands. On its own,
// urfave/cli would treat a flag after an operand as another operand.
//
// A flag may appear anywhere after its command, so global flags may appear anywhere. Everything
// after "--" is an operand, and "help X" means "X --help". The first mistake is returned, but
// parsing continues, because a later --output determines how the error is printed.
func parseCommandLine(app *cli.App, args []string) (line *commandLine, mistake error) {
	cl := &commandLine{levels: []level{{name: app.Name, flags: shell.AcceptUnits(app.Flags), commands: app.Commands}}}
	rest := args[min(1, len(args)):]
	for len(rest) > 0 {
		used, err := cl.consume(rest)
		if mistake == nil {
			mistake = err
		}
		rest = rest[max(1, used):]
	}
	if mistake == nil {
		mistake = cmp.Or(cl.checkEnvironment(), checkCSV(cl))
	}
	return cl, mistake
}

// consume parses the next argument, with its value if it is a flag, and returns how many arguments
// it used.
func (cl *commandLine) consume(args []string) (int, error) {
	arg := args[0]
	switch {
	case cl.literal:
		cl.operands = append(cl.operands, arg)
	case arg == "--":
		cl.literal = true
		if cl.expectsSeparator() {
			cl.operands = append(cl.operands, arg)
		}
	case len(arg) > 1 && arg[0] == '-' && !cl.isNegative(arg):
		return cl.consumeFlag(args)
	case cl.expectsSeparator(): // the command refuses this, and the flags that follow are not kvnode's
		cl.literal, cl.operands = true, append(cl.operands, arg)
	case len(cl.operands) == 0 && len(cl.last().commands) > 0 && arg == "help":
		cl.help = true
	case len(cl.operands) == 0 && cl.last().isCommandWord(arg):
		return 1, cl.descend(arg)
	default:
		cl.operands = append(cl.operands, arg)
	}
	return 1, nil
}

func (cl *commandLine) last() *level { return &cl.levels[len(cl.levels)-1] }

// expectsSeparator reports whether the usage has "--" as its next word, as it does before another
// program's command line. It is then kept as an operand, so that the command can check its place.
func (cl *commandLine) expectsSeparator() bool {
	return slices.IndexFunc(strings.Fields(cl.last().usage), func(word string) bool { return word == "--" || word == "[--" }) == len(cl.operands)
}

// isNegative reports whether an argument that starts with '-' is a number in a position that takes
// one.
func (cl *commandLine) isNegative(arg string) bool {
	words, at := strings.Fields(cl.last().usage), len(cl.operands)
	takesOne := at < len(words) && (words[at] == "[N]" || words[at] == "TIME") || strings.HasPrefix(cl.last().usage, data.TxnOperands)
	isFunctionArg := at >= 2 && slices.Contains(words, "[ARG]") // it follows TABLE PLUGIN, with or without a key
	return '0' <= arg[1] && arg[1] <= '9' && (takesOne || isFunctionArg)
}

func (cl *commandLine) descend(name string) error {
	for _, c := range cl.last().commands {
		if c.HasName(name) {
			cl.levels = append(cl.levels, level{name: name, command: c, usage: c.ArgsUsage, flags: shell.AcceptUnits(c.Flags), commands: c.Subcommands, hasOwnAction: len(c.Subcommands) > 0 && c.ArgsUsage != verb})
			return nil
		}
	}
	cl.hasUnknownCommand = true
	return shell.Usagef("unknown command %s: %sSee '%s --help'", shell.Quoted(name), cl.commandHint(name), cl.path())
}

// consumeFlag assigns a flag to the innermost command that declares it.
func (cl *commandLine) consumeFlag(args []string) (int, error) {
	name := strings.TrimPrefix(strings.TrimPrefix(args[0], "-"), "-")
	name, value, hasValue := strings.Cut(name, "=")
	if slices.Contains(cli.HelpFlag.Names(), name) {
		cl.help, cl.shortHelp = true, name == "h"
		return 1, nil
	}
	if name == "version" && len(cl.levels) == 1 {
		return 1, cl.descend(name)
	}
	for i := range slices.Backward(cl.levels) {
		flag := findFlag(cl.levels[i].flags, name)
		if flag == nil {
			continue
		}
		used := 1
		if _, isSwitch := flag.(*cli.BoolFlag); !isSwitch && !hasValue {
			if len(args) < 2 {
				cl.pendingFlag = name
				return 0, shell.Usagef("--%s needs a value", name)
			}
			value, hasValue, used = args[1], true, 2
		}
		return used, cl.levels[i].addFlag(flag, name, value, hasValue)
	}
	if !hasValue && len(args) > 1 {
		value = args[1]
	}
	return 0, cl.unknownFlag(args, name, value)
}

// asksForJSON reports whether the command line, or else the environment, selects JSON output.
func (cl *commandLine) asksForJSON() bool { return cl.output() == "json" }

func (cl *commandLine) output() string {
	return cmp.Or(cl.levels[0].values()["output"], os.Getenv("KVNODE_OUTPUT"))
}

// path returns the commands parsed so far, as in "kvnode table create".
func (cl *commandLine) path() string {
	names := make([]string, len(cl.levels))
	for i, l := range cl.levels {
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

func (cl *commandLine) canonicalArgs() []string {
	var args []string
	for _, l := range cl.levels {
		args = append(append(args, l.name), l.given...)
	}
	if len(cl.operands) > 0 {
		args = append(append(args, "--"), cl.operands...)
	}
	return args
}

// level is one step in the path of commands: the program, a command or a subcommand.
type level struct {
	name string
	// command is nil for the program itself.
	command *cli.Command
	// usage is the command's ArgsUsage.
	usage    string
	flags    []cli.Flag
	commands []*cli.Command
	// hasOwnAction is set if the command has subcommands but also takes operands itself, like
	// backup.
	hasOwnAction bool
	given        []string
}

// isCommandWord reports whether an argument must be parsed as a subcommand.
func (l *level) isCommandWord(arg string) bool {
	isOne := slices.ContainsFunc(l.commands, func(c *cli.Command) bool { return c.HasName(arg) })
	return isOne || len(l.commands) > 0 && !l.hasOwnAction
}

// takesFile reports whether one of the operands is a file.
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

// addFlag records a flag and its value, and returns an error if it is invalid.
func (l *level) addFlag(flag cli.Flag, name, value string, hasValue bool) error {
	err := cmp.Or(l.checkRepeated(flag, name, value), shell.CheckValue(flag, name, value), l.checkEmpty(flag, name, value))
	given := "--" + name
	if hasValue {
		given += "=" + value
	}
	l.given = append(l.given, given)
	return err
}

// values returns the last value of each flag that was given.
func (l *level) values() map[string]string {
	values := map[string]string{}
	for _, given := range l.given {
		name, value, _ := strings.Cut(strings.TrimPrefix(given, "--"), "=")
		values[name] = value
	}
	return values
}
