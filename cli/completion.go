package cli

import (
	"context"
	"embed"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/plugintools/project"
	"github.com/kvnode/kvnode/rest"
)

const (
	// completeWord is the hidden command that the completion scripts call to get candidates.
	completeWord = "__complete"
	// completeTimeout is how long completion waits for a node, unless the line has --timeout.
	completeTimeout = time.Second
)

//go:embed completion
var completionScripts embed.FS

func shells() []string { return []string{"bash", "zsh", "fish"} }

func (sh *program) completionCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "completion", Usage: "print a tab completion script for bash, zsh or fish", ArgsUsage: "SHELL",
		Description: "Completes commands, flags and flag values, and fetches the names of tables, indexes, plugins and " +
			"members from the node. Add the line for your shell to ~/.bashrc, ~/.zshrc (after compinit) or " +
			"~/.config/fish/config.fish:\n\n" +
			"  eval \"$(kvnode completion bash)\"\n  source <(kvnode completion zsh)\n  kvnode completion fish | source",
		Action: sh.completion,
	}, "kvnode completion bash", "kvnode completion fish")
}

func (sh *program) completion(c *cli.Context) error {
	args, err := shell.Operands(c, "SHELL")
	if err != nil {
		return err
	}
	script, err := completionScripts.ReadFile("completion/kvnode." + args[0])
	if err != nil {
		return shell.Usagef("there is no completion for %s: use one of %s", shell.Quoted(args[0]), shell.JoinList(shells()))
	}
	_, err = sh.Stdout.Write(script)
	return shell.WrapOutputError(err)
}

// complete prints the completions of the last argument. The first line tells the shell which paths
// to add: "file", "directory" or nothing. Each further line is a candidate, optionally followed by
// a tab and a description.
func (sh *program) complete(ctx context.Context, app *cli.App, args []string) error {
	before, partial := args[:len(args)-1], args[len(args)-1]
	// An incomplete line is expected to have errors.
	line, _ := parseCommandLine(app, slices.Concat([]string{app.Name}, before))
	o, partial := line.completionsFor(partial)
	if o.fromNode != nil {
		o.add(sh.namesAtNode(ctx, app, line, o.fromNode)...)
	}
	lines := []string{o.paths}
	seen := map[string]bool{}
	for _, w := range o.words {
		if strings.HasPrefix(w.term, partial) && !seen[w.term] {
			seen[w.term] = true
			lines = append(lines, strings.TrimSuffix(w.term+"\t"+w.text, "\t"))
		}
	}
	_, err := io.WriteString(sh.Stdout, strings.Join(lines, "\n")+"\n")
	return shell.WrapOutputError(err)
}

// namesAtNode fetches names from the node that the line points to. It returns only names that need
// no shell quoting. Errors are dropped, because a message would garble the line being typed.
func (sh *program) namesAtNode(ctx context.Context, app *cli.App, line *commandLine, list lister) (names []string) {
	sh.Stdin = nil // never prompt for a password
	sh.Login.Typed = line.levels[0].values()
	app.Action = func(c *cli.Context) error {
		return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
			names = list(ctx, client)
			return nil
		})
	}
	_ = app.RunContext(ctx, append([]string{app.Name, "--timeout=" + completeTimeout.String()}, line.levels[0].given...))
	return slices.DeleteFunc(names, func(name string) bool { return !shell.IsShellWord(name) })
}

// lister fetches the names of tables, indexes, plugins or members from a node.
type lister func(context.Context, *rest.Client) []string

// completions are the candidates for one position in a command line.
type completions struct {
	words    []listItem
	fromNode lister
	// table is the first operand, whose indexes are the candidates for a field.
	table string
	// paths is "file" or "directory" if the shell should complete those.
	paths string
}

// completionsFor returns the candidates for the word being typed. It also returns the part of that
// word which a candidate replaces: the value in --flag=value, or else the whole word.
func (cl *commandLine) completionsFor(partial string) (o completions, part string) {
	name, value, hasValue := strings.Cut(strings.TrimLeft(partial, "-"), "=")
	if len(cl.operands) > 0 {
		o.table = cl.operands[0]
	}
	switch {
	case cl.hasUnknownCommand:
	case cl.pendingFlag != "":
		o.addValues(cl.flags(), cl.pendingFlag)
	case cl.literal || !strings.HasPrefix(partial, "-"):
		cl.completeOperand(&o)
	case hasValue:
		o.addValues(cl.flags(), name)
		return o, value
	default:
		for _, flag := range shell.Visible(cl.flags()) {
			o.words = append(o.words, listItem{dashed(flag.Names()[0]), descriptionOf(flag)})
		}
	}
	return o, partial
}

// flags returns the flags that are valid at this point, those of the innermost command first.
func (cl *commandLine) flags() (flags []cli.Flag) {
	for _, l := range slices.Backward(cl.levels) {
		flags = append(flags, l.flags...)
	}
	return flags
}

func (cl *commandLine) completeOperand(o *completions) {
	at := len(cl.operands)
	if at == 0 && !cl.literal {
		o.words = commandItems(cl.last().commands)
	}
	if cl.help {
		return
	}
	if len(cl.levels) == 1 {
		o.words = append(o.words, listItem{"help", "show help for a command"})
	}
	for form := range strings.SplitSeq(cl.last().usage, " | ") {
		form, _, _ = strings.Cut(form, " --")
		for i, operand := range strings.Fields(form) {
			if i == at || i < at && strings.Contains(operand, "...") {
				o.addKind(strings.Trim(operand, "[]."))
			}
		}
	}
}

func (c *completions) add(words ...string) {
	for _, w := range words {
		c.words = append(c.words, listItem{term: w})
	}
}

func (c *completions) addValues(flags []cli.Flag, name string) {
	if flag, ok := findFlag(flags, name).(cli.DocGenerationFlag); ok && flag.TakesValue() {
		if shell.PlaceholderOf(flag) != "PATTERN" { // --read is also a flag of 'user add'
			c.add(choicesOf(name)...)
		}
		c.addKind(shell.PlaceholderOf(flag))
	}
}

// addKind adds the candidates for a placeholder of the help, such as TABLE.
func (c *completions) addKind(placeholder string) {
	switch placeholder {
	case "TABLE":
		c.fromNode = shell.TableNames
	case "PLUGIN":
		c.fromNode = shell.PluginNames
	case "FIELD":
		c.fromNode = indexedFields(c.table)
	case "NODE":
		c.fromNode = shell.MemberNames
	case "FILE", "REPORT":
		c.paths = "file"
	case "DIR", "DIRECTORY":
		c.paths = "directory"
	case "SHELL":
		c.add(shells()...)
	case "LANGUAGE":
		c.add(project.Languages()...)
	}
}

// indexedFields returns the lister of the fields that have an index in a table.
func indexedFields(table string) lister {
	return func(ctx context.Context, client *rest.Client) []string {
		return shell.IndexedFields(ctx, client, table)
	}
}

// choicesOf lists the values of an enumerated flag.
func choicesOf(flag string) []string {
	return strings.Fields(map[string]string{
		"output":      "table json csv",
		"format":      "json jsonl ndjson csv tsv object",
		"dialect":     "spreadsheet database plain",
		"date-order":  "dmy mdy",
		"ack":         "local one quorum all remote",
		"type":        "set ordered_set bag redis",
		"unresolved":  "keep lww restart",
		"deletes":     "hidden visible",
		"merge":       "three-way siblings whole",
		"consistency": "eventual strong",
		"read":        "majority local",
		"storage":     "memory disk",
		"order":       "any home",
		"scope":       "cluster site",
		"evict":       "none lru",
		"kind":        "handler function",
		"since":       "now start",
		"reset":       "strict none",
		"on-trap":     "restart exit",
		"log-level":   "debug info warn error",
		"log-format":  "text json",
	}[flag])
}
