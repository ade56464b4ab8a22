package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
)

// TestHintsNameExistingCommands checks that every hint leads to a command, and that no synonym is
// itself a command.
func TestHintsNameExistingCommands(t *testing.T) {
	t.Parallel()
	app := (&program{new(shell.Shell)}).app()
	tops := app.Commands
	has := func(commands []*cli.Command, name string) bool {
		return name == "help" || slices.ContainsFunc(commands, func(c *cli.Command) bool { return c.Name == name })
	}
	levels := map[string][]*cli.Command{"kvnode": tops}
	for _, c := range tops {
		if c.ArgsUsage == verb { // a command with its own action takes other words as operands
			levels["kvnode "+c.Name] = c.Subcommands
			require.NotEmpty(t, commandSynonyms("kvnode "+c.Name), c.Name)
		}
	}
	for path, commands := range levels {
		seen := map[string]string{}
		for _, s := range commandSynonyms(path) {
			for word := range strings.FieldsSeq(s.Theirs) {
				require.False(t, has(commands, word), "%s %s is a command", path, word)
				require.Empty(t, seen[word], "%s %s means two things", path, word)
				seen[word] = s.Ours
			}
			for hint := range strings.SplitSeq(s.Ours, "|") {
				_, err := parseCommandLine(app, asTyped(path, hint))
				require.NoError(t, err)
			}
		}
	}
}

// TestHintsNameExistingFlags checks that every hint leads to a flag.
func TestHintsNameExistingFlags(t *testing.T) {
	t.Parallel()
	app := (&program{new(shell.Shell)}).app()
	var flags []string
	note := func(more []cli.Flag) {
		for _, flag := range more {
			flags = append(flags, flag.Names()[0])
		}
	}
	note(app.Flags)
	for _, c := range app.Commands {
		note(c.Flags)
		for _, sub := range c.Subcommands {
			note(sub.Flags)
		}
	}
	seen := map[string]bool{}
	for _, s := range shell.FlagSynonyms() {
		for flag := range strings.SplitSeq(s.Ours, "|") {
			name, _, _ := strings.Cut(flag, " ")
			require.Contains(t, flags, name)
		}
		for word := range strings.FieldsSeq(s.Theirs) {
			require.False(t, seen[word], "--%s means two things", word)
			seen[word] = true
		}
	}
}

// asTyped expands a hint to a full command line.
func asTyped(path, hint string) []string {
	if !strings.HasPrefix(hint, "kvnode ") {
		hint = path + " " + hint
	}
	words := strings.Fields(hint)
	if strings.HasPrefix(words[len(words)-1], "--") {
		words = append(words, "value")
	}
	return words
}
