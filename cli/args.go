package cli

import (
	"cmp"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"
)

// parseCommandLine puts a command line into the one order in which urfave/cli reads all of it: every flag behind the command that declares it, then "--",
// then the operands. Left alone, it takes a flag behind an operand for an operand. Flags may stand anywhere, those of kvnode itself too; all that
// follows "--" is an operand. "help X" is "X --help". Behind a mistake, which is the error, it reads on: what is to be printed how may be said there.
func parseCommandLine(app *cli.App, args []string) (line *commandLine, mistake error) {
	a := &commandLine{levels: []level{{name: app.Name, flags: acceptUnits(app.Flags), commands: app.Commands}}}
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
	err := cmp.Or(l.checkRepeated(flag, name, value), checkValue(flag, name, value), l.checkEmpty(flag, name, value))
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
	takesOne := at < len(words) && (words[at] == "[N]" || words[at] == "TIME") || strings.HasPrefix(a.last().usage, txnOperands)
	return '0' <= arg[1] && arg[1] <= '9' && takesOne
}

func (a *commandLine) descend(name string) error {
	for _, c := range a.last().commands {
		if c.HasName(name) {
			a.levels = append(a.levels, level{name: name, command: c, usage: c.ArgsUsage, flags: acceptUnits(c.Flags), commands: c.Subcommands, hasOwnAction: len(c.Subcommands) > 0 && c.ArgsUsage != verb})
			return nil
		}
	}
	a.hasUnknownCommand = true
	return usagef("unknown command %s: %sSee '%s --help'", quoted(name), a.commandHint(name), a.path())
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
				return 0, usagef("--%s needs a value", name)
			}
			value, hasValue, used = args[1], true, 2
		}
		return used, a.levels[i].addFlag(flag, name, value, hasValue)
	}
	if !hasValue && len(args) > 1 {
		value = args[1]
	}
	return 0, a.unknownFlag(args[0], name, value)
}

func (a *commandLine) unknownFlag(arg, name, value string) error {
	arg, _, _ = strings.Cut(arg, "=") // the value may be a password
	return usagef("unknown flag %s: %ssee '%s --help'; put keys and values that begin with '-' behind '--'", truncate(arg), a.flagHint(name, value), a.path())
}

// flagHint names the flag that an unknown one may stand for, in a question and a space, or says why there is none, if that is known here.
func (a *commandLine) flagHint(name, value string) string {
	if a.last().takesFile() && isFileFlag(name) && !isFormat(value) {
		return "FILE is an argument of its own, as in '" + a.path() + " " + a.last().usage + "'. "
	}
	if strings.Contains(a.last().usage, "KEYPATTERN") && slices.Contains([]string{"match", "pattern", "glob"}, name) {
		return "The pattern is an argument, as in \"" + a.path() + " TABLE 'a*'\". "
	}
	var names []string
	for _, l := range a.levels {
		for _, flag := range l.flags {
			names = append(names, flag.Names()[0])
		}
	}
	guess := flagFor(names, name)
	if why := alternativeFor(name); guess == "" && why != "" {
		return why
	}
	if guess == "" {
		guess = nearest(names, name)
	}
	if guess == "" {
		return ""
	}
	return "did you mean --" + guess + "? "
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

// checkValue refuses what cannot be a flag's value, in better words than those of package flag.
func checkValue(flag cli.Flag, name, value string) error {
	switch flag := flag.(type) {
	case *cli.StringFlag:
		if value == "" && flag.Value != "" {
			return usagef("--%s is empty: leave it out for %q", name, flag.Value)
		}
	case *cli.BoolFlag:
		if _, err := strconv.ParseBool(value); err != nil && value != "" {
			return usagef("--%s is a switch: leave out %s", name, quoted("="+value))
		}
	case *cli.Float64Flag:
		if _, err := strconv.ParseFloat(value, 64); err != nil {
			return usagef("--%s %s is no number", name, quoted(value))
		}
	case *cli.GenericFlag:
		return checkQuantity(flag, name, value)
	case *cli.IntFlag, *cli.Uint64Flag:
		if _, err := strconv.ParseUint(value, 10, 63); err != nil {
			return usagef("--%s %s is no whole number from 0", name, quoted(value))
		}
	}
	return nil
}

// operands checks the operands against a usage like "TABLE KEY..." or "TABLE [PATTERN]", and returns them with "" for those left out. Those that
// name something must not be empty; keys, values and patterns are for the node to judge.
func operands(c *cli.Context, usage string) ([]string, error) {
	return operandsWithFlag(c, usage, "")
}

// operandsWithFlag is operands for a command whose usage shows a flag too.
func operandsWithFlag(c *cli.Context, usage, flag string) ([]string, error) {
	given := c.Args().Slice()
	words := strings.Fields(usage)
	required := len(words)
	for required > 0 && strings.HasPrefix(words[required-1], "[") {
		required--
	}
	repeats := strings.HasSuffix(strings.TrimSuffix(usage, "]"), "...")
	command := strings.Join(strings.Fields(c.Command.HelpName+" "+usage+" "+flag), " ")
	switch {
	case len(given) < required:
		return nil, usagef("%s is missing: the usage is '%s'%s", strings.TrimSuffix(words[len(given)], "..."), command, tableFirstHint(usage, given))
	case len(given) > len(words) && !repeats:
		return nil, usagef("%s is one argument too many: the usage is '%s'%s", quoted(given[len(words)]), command, cmp.Or(quotingHint(usage), flagHintAmong(c, given)))
	}
	for i, word := range words[:min(len(words), len(given))] {
		if kind := operandKind(word); kind != "" && given[i] == "" {
			return nil, usagef("bad %s: %s is empty, the usage is '%s'", kind, word, command)
		}
	}
	for len(given) < len(words) {
		given = append(given, "")
	}
	return given, nil
}

// tableFirstHint is for those who come from a store without tables, and begin with the key.
func tableFirstHint(usage string, given []string) string {
	if !strings.HasPrefix(usage, "TABLE KEY") || len(given) == 0 {
		return ""
	}
	return "; every key is in a table, which comes first"
}

// quotingHint says where too many arguments come from when a command takes patterns: the shell has put the names of files in their place.
func quotingHint(usage string) string {
	if !strings.Contains(usage, "PATTERN") {
		return ""
	}
	return "; put patterns in quotes, as in '*'"
}

// flagHintAmong names the flag for a word that other tools take behind the operands, as in SET k v EX 60, if there is one.
func flagHintAmong(c *cli.Context, args []string) string {
	var names []string
	for _, flag := range c.Command.Flags {
		names = append(names, flag.Names()[0])
	}
	for _, arg := range args {
		if flag := flagFor(names, strings.ToLower(arg)); flag != "" && len(arg) > 1 {
			return "; for " + arg + " there is --" + flag
		}
	}
	return ""
}

// operandKind says what an operand names; nothing when it is free text.
func operandKind(operand string) string {
	switch strings.Trim(operand, "[].") {
	case "TABLE":
		return "table name"
	case "NAME", "PLUGIN":
		return "plugin name"
	case "NODE":
		return "node name"
	case "FILE":
		return "file name"
	case "ID":
		return "conflict id"
	default:
		return ""
	}
}

// joinList lists words for people.
func joinList(words []string) string { return strings.Join(words, ", ") }
