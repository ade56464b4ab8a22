package shell

import (
	"cmp"
	"strings"

	"github.com/urfave/cli/v2"
)

// Operands checks the operands against a usage like "TABLE KEY..." or "TABLE [PATTERN]", and returns them with "" for those left out. Those that
// name something must not be empty; keys, values and patterns are for the node to judge.
func Operands(c *cli.Context, usage string) ([]string, error) {
	return OperandsWithFlag(c, usage, "")
}

// OperandsWithFlag is operands for a command whose usage shows a flag too.
func OperandsWithFlag(c *cli.Context, usage, flag string) ([]string, error) {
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
		return nil, Usagef("%s is missing: the usage is '%s'%s", strings.TrimSuffix(words[len(given)], "..."), command, tableFirstHint(usage, given))
	case len(given) > len(words) && !repeats:
		return nil, Usagef("unexpected argument %s: the usage is '%s'%s", Quoted(given[len(words)]), command, cmp.Or(quotingHint(usage), flagHintAmong(c, given)))
	}
	for i, word := range words[:min(len(words), len(given))] {
		if kind := operandKind(word); kind != "" && given[i] == "" {
			return nil, Usagef("bad %s: %s is empty, the usage is '%s'", kind, word, command)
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
	return "; every key belongs to a table, which comes first"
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
		if flag := FlagFor(names, strings.ToLower(arg)); flag != "" && len(arg) > 1 {
			return "; instead of " + arg + " use --" + flag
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
