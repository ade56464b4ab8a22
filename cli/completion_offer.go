package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/plugins/project"
	"github.com/kvnode/kvnode/rest"
)

// lister asks a node for the names of one kind of thing.
type lister func(context.Context, *rest.Client) []string

// completions is what may stand at one place of a command line.
type completions struct {
	words    []listItem
	fromNode lister
	// paths is "file" or "directory" where the shell is to offer those.
	paths string
}

// completionsFor says what may follow the line, and which part of the word that is begun it replaces.
func (a *commandLine) completionsFor(partial string) (o completions, part string) {
	name, value, hasValue := strings.Cut(strings.TrimLeft(partial, "-"), "=")
	switch {
	case a.hasUnknownCommand:
	case a.pendingFlag != "":
		o.addValues(a.flags(), a.pendingFlag)
	case a.literal || !strings.HasPrefix(partial, "-"):
		a.completeOperand(&o)
	case hasValue:
		o.addValues(a.flags(), name)
		return o, value
	default:
		for _, flag := range visible(a.flags()) {
			o.words = append(o.words, listItem{dashed(flag.Names()[0]), descriptionOf(flag)})
		}
	}
	return o, partial
}

// flags are those that may be given here, the innermost first.
func (a *commandLine) flags() (flags []cli.Flag) {
	for _, l := range slices.Backward(a.levels) {
		flags = append(flags, l.flags...)
	}
	return flags
}

func (a *commandLine) completeOperand(o *completions) {
	at := len(a.operands)
	if at == 0 && !a.literal {
		o.words = commandItems(a.last().commands)
	}
	if a.help {
		return
	}
	if len(a.levels) == 1 {
		o.words = append(o.words, listItem{"help", "show the help of a command"})
	}
	for form := range strings.SplitSeq(a.last().usage, " | ") {
		form, _, _ = strings.Cut(form, " --")
		for i, operand := range strings.Fields(form) {
			if i == at || i < at && strings.Contains(operand, "...") {
				o.addKind(strings.Trim(operand, "[]."))
			}
		}
	}
}

func (o *completions) add(words ...string) {
	for _, w := range words {
		o.words = append(o.words, listItem{term: w})
	}
}

func (o *completions) addValues(flags []cli.Flag, name string) {
	if flag, ok := findFlag(flags, name).(cli.DocGenerationFlag); ok && flag.TakesValue() {
		o.add(choicesOf(name)...)
		o.addKind(placeholderOf(flag))
	}
}

// addKind offers what the help calls so.
func (o *completions) addKind(placeholder string) {
	switch placeholder {
	case "TABLE":
		o.fromNode = tableNames
	case "PLUGIN":
		o.fromNode = pluginNames
	case "NODE":
		o.fromNode = memberNames
	case "FILE", "REPORT":
		o.paths = "file"
	case "DIR", "DIRECTORY":
		o.paths = "directory"
	case "SHELL":
		o.add(shells()...)
	case "LANGUAGE":
		o.add(project.Languages()...)
	}
}

// choicesOf lists the values of a flag that has only a few.
func choicesOf(flag string) []string {
	return strings.Fields(map[string]string{
		"output":     "table json csv",
		"format":     "json jsonl ndjson csv tsv object",
		"date-order": "dmy mdy",
		"ack":        "local one quorum all",
		"type":       "set ordered_set",
		"unresolved": "keep lww restart",
		"deletes":    "hidden visible",
		"storage":    "memory disc",
		"order":      "any home",
		"since":      "now start",
		"reset":      "strict none",
		"on-trap":    "restart exit",
		"log-level":  "debug info warn error",
	}[flag])
}
