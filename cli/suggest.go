package cli

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
)

// commandHint names what a word that is no command here may mean, in a sentence and a space: what other tools call so, why there is no such thing, the command
// that is closest, or one that stands elsewhere. It is empty when there is none.
func (a *commandLine) commandHint(given string) string {
	word := strings.ToLower(given)
	if a.shortHelp {
		return "-h asks for help, and --addr names a node. "
	}
	guesses := commandsFor(a.path(), word)
	if why := alternativeFor(word); len(guesses) == 0 && why != "" {
		return why
	}
	if len(guesses) == 0 {
		guesses = closest(a.last().commands, word)
	}
	if len(guesses) == 0 {
		guesses = a.elsewhere(word)
	}
	if len(guesses) == 0 {
		return ""
	}
	return "Did you mean \"" + strings.Join(guesses, "\" or \"") + "\"? "
}

// elsewhere finds a word that is no command at this place but stands below another one, or above.
func (a *commandLine) elsewhere(word string) []string {
	if len(a.levels) == 1 {
		return below(a.last().commands, word)
	}
	guesses := commandsFor(a.levels[0].name, word)
	if slices.ContainsFunc(a.levels[0].commands, func(c *cli.Command) bool { return c.Name == word }) {
		guesses = []string{word}
	}
	for i, guess := range guesses {
		guesses[i] = a.levels[0].name + " " + guess
	}
	return guesses
}

// closest is the command whose name is closest to a misspelt one, if one is close enough.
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

func (a *commandLine) unknownFlag(arg, name, value string) error {
	arg, _, _ = strings.Cut(arg, "=") // the value may be a password
	return shell.Usagef("unknown flag %s: %ssee '%s --help'; put keys and values that begin with '-' behind '--'", shell.Truncate(arg), a.flagHint(name, value), a.path())
}

// flagHint names the flag that an unknown one may stand for, in a question and a space, or says why there is none, if that is known here.
func (a *commandLine) flagHint(name, value string) string {
	if a.last().takesFile() && isFileFlag(name) && !shell.IsFormat(value) {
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
	guess := shell.FlagFor(names, name)
	if why := alternativeFor(name); guess == "" && why != "" {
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

// isFileFlag says whether other tools have a flag of this name for a file that is read or written.
func isFileFlag(name string) bool {
	return slices.Contains([]string{"o", "out", "output-file", "to", "f", "file", "i", "in", "input", "from"}, name)
}
