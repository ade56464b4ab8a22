package cli

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// maxTypos is how many letters a misspelt name may have wrong to be guessed, and lettersPerTypo how many it needs for each, more or less.
const (
	maxTypos       = 2
	lettersPerTypo = 3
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
	if guess := nearest(names, given); guess != "" {
		return []string{guess}
	}
	return nil
}

// nearest is the name that is closest to a misspelt one, if one is close enough. Capital letters make no difference.
func nearest(names []string, given string) string {
	best, guess := maxTypos+1, ""
	for _, name := range names {
		allowed := (max(len(given), len(name)) + 1) / lettersPerTypo
		if d := distance(strings.ToLower(given), strings.ToLower(name)); d < best && d <= allowed {
			best, guess = d, name
		}
	}
	return guess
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

// distance counts the bytes to insert, delete, replace, or exchange with the next one, that make b of a (optimal string alignment). A long a is far from
// everything.
func distance(a, b string) int {
	if len(a) > len(b)+maxTypos {
		return len(a)
	}
	beforeLast, last, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		beforeLast, last, row = last, row, beforeLast
		row[0] = i + 1
		for j := range len(b) {
			cost := last[j]
			if a[i] != b[j] {
				cost++
			}
			row[j+1] = min(cost, last[j+1]+1, row[j]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], beforeLast[j-1]+1)
			}
		}
	}
	return row[len(b)]
}
