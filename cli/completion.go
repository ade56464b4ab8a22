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
	"github.com/kvnode/kvnode/plugins/project"
	"github.com/kvnode/kvnode/rest"
)

const (
	// completeWord is the first argument by which the scripts ask what may follow a command line.
	completeWord = "__complete"
	// completeTimeout is how long a press of the tab key waits for a node, unless --timeout is typed.
	completeTimeout = time.Second
)

//go:embed completion
var completionScripts embed.FS

func shells() []string { return []string{"bash", "zsh", "fish"} }

func (sh *program) completionCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "completion", Usage: "print a tab completion script for bash, zsh or fish", ArgsUsage: "SHELL",
		Description: "Completes commands, flags and flag values, and fetches the names of tables, plugins and " +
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

// complete prints what the last of some arguments may become. The first line says which paths the shell
// is to add: "file", "directory" or none. Each further one has a word, and perhaps a tab and its meaning.
func (sh *program) complete(ctx context.Context, app *cli.App, args []string) error {
	before, partial := args[:len(args)-1], args[len(args)-1]
	line, _ := parseCommandLine(app, slices.Concat([]string{app.Name}, before)) // it is not finished, so it has mistakes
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

// namesAtNode asks the node that the line names so far. It returns only what a shell takes for one plain
// word, and nothing when anything fails: a message would land in the line that somebody types.
func (sh *program) namesAtNode(ctx context.Context, app *cli.App, line *commandLine, list lister) (names []string) {
	sh.Stdin = nil // nobody is asked for a password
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
		for _, flag := range shell.Visible(a.flags()) {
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
		o.words = append(o.words, listItem{"help", "show help for a command"})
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
		o.addKind(shell.PlaceholderOf(flag))
	}
}

// addKind offers what the help calls so.
func (o *completions) addKind(placeholder string) {
	switch placeholder {
	case "TABLE":
		o.fromNode = shell.TableNames
	case "PLUGIN":
		o.fromNode = shell.PluginNames
	case "NODE":
		o.fromNode = shell.MemberNames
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
		"output":      "table json csv",
		"format":      "json jsonl ndjson csv tsv object",
		"date-order":  "dmy mdy",
		"ack":         "local one quorum all",
		"type":        "set ordered_set",
		"unresolved":  "keep lww restart",
		"deletes":     "hidden visible",
		"consistency": "eventual strong",
		"storage":     "memory disk",
		"order":       "any home",
		"since":       "now start",
		"reset":       "strict none",
		"on-trap":     "restart exit",
		"log-level":   "debug info warn error",
	}[flag])
}
