package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/data"
	"github.com/kvnode/kvnode/cli/internal/shell"
)

// commandHint returns a sentence, with a trailing space, about what an unknown command may mean, or
// "". In order, it tries the words of other tools, features that kvnode lacks, typos, and commands
// at other levels.
func (cl *commandLine) commandHint(given string) string {
	word := strings.ToLower(given)
	if cl.shortHelp {
		return "-h shows help; use --addr to name a node. "
	}
	guesses := commandsFor(cl.path(), word)
	if why := alternativeFor(word); len(guesses) == 0 && why != "" {
		return why
	}
	if len(guesses) == 0 {
		guesses = closest(cl.last().commands, word)
	}
	if len(guesses) == 0 {
		guesses = cl.elsewhere(word)
	}
	if len(guesses) == 0 {
		return ""
	}
	return "Did you mean \"" + strings.Join(guesses, "\" or \"") + "\"? "
}

// elsewhere looks for a word among the subcommands if the line is at the top level, and otherwise
// among the top-level commands.
func (cl *commandLine) elsewhere(word string) []string {
	if len(cl.levels) == 1 {
		return below(cl.last().commands, word)
	}
	guesses := commandsFor(cl.levels[0].name, word)
	if slices.ContainsFunc(cl.levels[0].commands, func(c *cli.Command) bool { return c.Name == word }) {
		guesses = []string{word}
	}
	for i, guess := range guesses {
		guesses[i] = cl.levels[0].name + " " + guess
	}
	return guesses
}

// closest returns the command whose name is most similar to given, if one is similar enough.
func closest(commands []*cli.Command, given string) []string {
	names := make([]string, len(commands))
	for i, c := range commands {
		names[i] = c.Name
	}
	if guess := shell.Nearest(names, given); guess != "" {
		return []string{guess}
	}
	return nil
}

// below finds a subcommand by its name.
func below(commands []*cli.Command, name string) []string {
	for _, c := range commands {
		for _, sub := range c.Subcommands {
			if sub.Name == name {
				return []string{c.Name + " " + sub.Name}
			}
		}
	}
	return nil
}

// unknownFlag returns the error for args[0], a flag that no command on the line so far declares.
// The rest of args is the remainder of the line.
func (cl *commandLine) unknownFlag(args []string, name, value string) error {
	arg, _, _ := strings.Cut(args[0], "=") // the value may be a password
	hint := cmp.Or(cl.misplacedFlagHint(name, args[1:]), cl.flagHint(name, value), cl.otherCommandsHint(name))
	if cl.mayBeOperand(arg, hint != "") {
		hint += "If it is a key or a value, put '--' before it. "
	}
	see := "See"
	if hint == "" {
		see = "see"
	}
	return shell.Usagef("unknown flag %s: %s%s '%s --help'", shell.Truncate(arg), hint, see, cl.path())
}

// misplacedFlagHint recognizes a flag that comes before the command that declares it, as in
// 'kvnode --ttl 5 put'.
func (cl *commandLine) misplacedFlagHint(name string, rest []string) string {
	path, commands := cl.path(), cl.last().commands
	for _, arg := range rest {
		i := slices.IndexFunc(commands, func(c *cli.Command) bool { return c.HasName(arg) })
		if i < 0 {
			continue
		}
		if path += " " + arg; findFlag(commands[i].Flags, name) != nil {
			return "Put it after its command, as in '" + path + " " + dashed(name) + "'. "
		}
		commands = commands[i].Subcommands
	}
	return ""
}

// otherCommandsHint names the commands that do have a flag. It prefers those under the same
// top-level command, and names none if there are too many to help.
func (cl *commandLine) otherCommandsHint(name string) string {
	const maxNamed = 4
	var owners []string
	if len(cl.levels) > 1 {
		owners = commandsWithFlag(cl.levels[0].name, []*cli.Command{cl.levels[1].command}, name)
	}
	if len(owners) == 0 {
		owners = commandsWithFlag(cl.levels[0].name, cl.levels[0].commands, name)
	}
	if len(owners) == 0 || len(owners) > maxNamed {
		return ""
	}
	return "It is a flag of " + shell.JoinList(owners) + ". "
}

// commandsWithFlag returns the quoted paths of the commands, at any depth, whose help lists a flag.
func commandsWithFlag(path string, commands []*cli.Command, name string) (owners []string) {
	for _, c := range commands {
		if findFlag(c.VisibleFlags(), name) != nil {
			owners = append(owners, "'"+path+" "+c.Name+"'")
		}
		owners = append(owners, commandsWithFlag(path+" "+c.Name, c.Subcommands, name)...)
	}
	return owners
}

// mayBeOperand reports whether an unknown flag could be a key or a value that starts with a dash.
// That is likely if the command still lacks a required operand. It is also possible if the argument
// has a single dash and no other hint explains it (isExplained is false).
func (cl *commandLine) mayBeOperand(arg string, isExplained bool) bool {
	form, _, _ := strings.Cut(cl.last().usage, " | ")
	if len(cl.operands) == 0 || !strings.Contains(form, "KEY") && form != data.TxnOperands {
		return false
	}
	if _, readsFile := cl.last().values()["from"]; readsFile { // the keys and values are in that file
		return false
	}
	required, _, _ := strings.Cut(form, "[")
	return len(cl.operands) < len(strings.Fields(required)) || !isExplained && !strings.HasPrefix(arg, "--")
}

// flagHint returns a sentence, with a trailing space, that suggests a flag or another way to get
// the same effect. It returns "" if it has no suggestion.
func (cl *commandLine) flagHint(name, value string) string {
	if cl.last().takesFile() && isFileFlag(name) && !shell.IsFormat(value) {
		return "FILE is an argument, not a flag, as in '" + cl.path() + " " + cl.last().usage + "'. "
	}
	if strings.Contains(cl.last().usage, "KEYPATTERN") && slices.Contains([]string{"match", "pattern", "glob"}, name) {
		return "The pattern is an argument, as in \"" + cl.path() + " TABLE 'a*'\". "
	}
	if name == "kind" && cl.path() == "kvnode table create" {
		return "The kind follows from other flags, such as --consistency strong. "
	}
	var names []string
	for _, l := range cl.levels {
		for _, flag := range l.flags {
			names = append(names, flag.Names()[0])
		}
	}
	guess := shell.FlagFor(names, name)
	if why := cmp.Or(alternativeFor(name), indexFlagHint(name)); guess == "" && why != "" {
		return why
	}
	if guess == "" {
		guess = shell.Nearest(names, name)
	}
	if guess == "" {
		return ""
	}
	return "did you mean --" + guess + "? "
}

// indexFlagHint is for a flag about indexes on a command that does not have it.
func indexFlagHint(name string) string {
	if !slices.Contains([]string{"index", "unique", "field", "where"}, name) {
		return ""
	}
	return "'kvnode table index add TABLE FIELD [--unique]' adds an index, and 'kvnode scan TABLE --index FIELD --equal VALUE' reads it. "
}

// isFileFlag reports whether other tools use a flag of this name for an input or output file.
func isFileFlag(name string) bool {
	return slices.Contains([]string{"o", "out", "output-file", "to", "f", "file", "i", "in", "input", "from"}, name)
}
