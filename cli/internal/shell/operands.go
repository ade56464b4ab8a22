package shell

import (
	"cmp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// Operands checks the operands against a usage such as "TABLE KEY..." or "TABLE [PATTERN]", and
// returns them with "" for omitted ones. Names must not be empty. Keys, values and patterns are
// left for the node to validate.
func Operands(c *cli.Context, usage string) ([]string, error) {
	return OperandsWithFlag(c, usage, "")
}

// OperandsWithFlag is like [Operands], and includes flag in the usage shown in errors.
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
		surplus := given[len(words)]
		return nil, Usagef("unexpected argument %s: the usage is '%s'%s", Quoted(surplus), command, cmp.Or(lateFlagHint(surplus), quotingHint(usage), flagHintAmong(c, given), tableFlagHint(c)))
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

// tableFirstHint is for users of stores without tables, who start with the key.
func tableFirstHint(usage string, given []string) string {
	if !strings.HasPrefix(usage, "TABLE KEY") || len(given) == 0 {
		return ""
	}
	return "; every key belongs to a table, which comes first"
}

// lateFlagHint explains a surplus argument that looks like a flag, which means that it came after
// "--".
func lateFlagHint(surplus string) string {
	if !strings.HasPrefix(surplus, "--") {
		return ""
	}
	return "; flags must come before '--'"
}

// quotingHint explains surplus arguments that the shell has probably made, by expanding a pattern
// or by splitting a function's argument.
func quotingHint(usage string) string {
	switch {
	case strings.Contains(usage, "PATTERN"):
		return "; put patterns in quotes, as in '*'"
	case strings.HasSuffix(usage, "KEY [ARG]"):
		return "; put ARG in quotes if it has spaces, and pass further keys with --with-key"
	case strings.HasSuffix(usage, "PLUGIN [ARG]"):
		return "; put ARG in quotes if it has spaces"
	default:
		return ""
	}
}

// flagHintAmong suggests a flag for a trailing keyword of another tool, as in SET k v EX 60.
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

// tableFlagHint is for the few commands that take their table in a flag, and not as an operand.
func tableFlagHint(c *cli.Context) string {
	hasFlag := slices.ContainsFunc(c.Command.Flags, func(f cli.Flag) bool { return f.Names()[0] == "table" })
	if !hasFlag || c.IsSet("table") {
		return ""
	}
	return "; name a table with --table"
}

// operandKind returns what an operand names, or "" if it is free text.
func operandKind(operand string) string {
	switch strings.Trim(operand, "[].") {
	case "TABLE":
		return "table name"
	case "NAME", "PLUGIN":
		return "plugin name"
	case "FIELD":
		return "field"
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
