package cli

import (
	"context"
	"embed"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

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

func (sh *shell) completionCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name: "completion", Usage: "print the script for tab completion in bash, zsh or fish", ArgsUsage: "SHELL",
		Description: "It completes commands, flags and their values, and asks the node for tables, handlers and members.\n" +
			"Put its line into ~/.bashrc, ~/.zshrc (after compinit) or ~/.config/fish/config.fish:\n\n" +
			"  eval \"$(kvnode completion bash)\"\n  source <(kvnode completion zsh)\n  kvnode completion fish | source",
		Action: sh.completion,
	}, "kvnode completion bash", "kvnode completion fish")
}

func (sh *shell) completion(c *cli.Context) error {
	args, err := operands(c, "SHELL")
	if err != nil {
		return err
	}
	script, err := completionScripts.ReadFile("completion/kvnode." + args[0])
	if err != nil {
		return usagef("there is no completion for %s: use one of %s", quoted(args[0]), joinList(shells()))
	}
	_, err = sh.stdout.Write(script)
	return wrapOutputError(err)
}

// complete prints what the last of some arguments may become. The first line says which paths the shell
// is to add: "file", "directory" or none. Each further one has a word, and perhaps a tab and its meaning.
func (sh *shell) complete(ctx context.Context, app *cli.App, args []string) error {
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
	_, err := io.WriteString(sh.stdout, strings.Join(lines, "\n")+"\n")
	return wrapOutputError(err)
}

// namesAtNode asks the node that the line names so far. It returns only what a shell takes for one plain
// word, and nothing when anything fails: a message would land in the line that somebody types.
func (sh *shell) namesAtNode(ctx context.Context, app *cli.App, line *commandLine, list lister) (names []string) {
	sh.stdin = nil // nobody is asked for a password
	sh.login.typed = line.levels[0].values()
	app.Action = func(c *cli.Context) error {
		return sh.request(c, func(ctx context.Context, client *rest.Client) error {
			names = list(ctx, client)
			return nil
		})
	}
	_ = app.RunContext(ctx, append([]string{app.Name, "--timeout=" + completeTimeout.String()}, line.levels[0].given...))
	return slices.DeleteFunc(names, func(name string) bool { return !isShellWord(name) })
}
