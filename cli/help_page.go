package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"
)

// withExamples ends the help of a command in examples. They are kept in the place of its template, as
// pages are laid out here: urfave/cli wraps lines only for who changes the variables of its package.
func withExamples(c *cli.Command, lines ...string) *cli.Command {
	c.CustomHelpTemplate = strings.Join(lines, "\n")
	return c
}

// showHelp prints the page of the command that a line names.
func (sh *shell) showHelp(app *cli.App, line *commandLine) error {
	var p page
	if c := line.last().command; c != nil {
		commandPage(&p, line.path(), c)
	} else {
		mainPage(&p, app)
	}
	_, err := io.WriteString(sh.stdout, p.String())
	return wrapOutputError(err)
}

// topic is a group of commands on the first page.
type topic struct{ title, commands string }

// topics are in the order of the first page. The last one also takes the commands that none names.
func topics() []topic {
	return []topic{
		{"Read and write", "put get del incr expire persist match scan watch txn"},
		{"Tables and backups", "table backup restore"},
		{"Conflicts and their handlers", "explain conflict plugin"},
		{"Run a cluster", "start cluster config user cert"},
		{"Try it out", "demo torture bench"},
		{"This program", "completion version"},
	}
}

func mainPage(p *page, app *cli.App) {
	p.section("NAME", app.Name+" - "+app.Usage)
	p.section("USAGE", app.UsageText)
	p.heading("COMMANDS")
	p.list(byTopic(commandItems(app.Commands)))
	p.heading("GLOBAL OPTIONS")
	p.list(flagItems(app.Flags))
	p.heading("EXIT CODES")
	var codes []listItem
	for _, e := range exitCodes() {
		codes = append(codes, listItem{strconv.Itoa(e.code), e.means})
	}
	p.list(codes)
	p.commandLines("EXAMPLES", "kvnode start --name a", "kvnode help put")
}

func byTopic(commands []listItem) (items []listItem) {
	for _, t := range topics() {
		items = append(items, listItem{text: t.title})
		for name := range strings.FieldsSeq(t.commands) {
			if i := slices.IndexFunc(commands, func(c listItem) bool { return c.term == name }); i >= 0 {
				items = append(items, commands[i])
				commands = slices.Delete(commands, i, i+1)
			}
		}
	}
	return append(items, commands...)
}

func commandPage(p *page, path string, c *cli.Command) {
	p.section("NAME", path+" - "+c.Usage)
	var forms []string
	for form := range strings.SplitSeq(c.ArgsUsage, " | ") {
		forms = append(forms, path+" [OPTION...] "+form)
	}
	p.commandLines("USAGE", forms...)
	if c.Description != "" {
		p.section("DESCRIPTION", c.Description)
	}
	if len(c.Subcommands) > 0 {
		p.heading("COMMANDS")
		p.list(commandItems(c.Subcommands))
	}
	p.heading("OPTIONS")
	p.list(flagItems(c.Flags))
	p.commandLines("EXAMPLES", strings.Split(c.CustomHelpTemplate, "\n")...)
}

func commandItems(commands []*cli.Command) (items []listItem) {
	for _, c := range commands {
		if !c.Hidden {
			items = append(items, listItem{c.Name, c.Usage})
		}
	}
	return items
}

// flagItems describes flags that have not been parsed, so nothing of the environment shows.
func flagItems(flags []cli.Flag) (items []listItem) {
	for _, flag := range visible(flags) {
		var names []string
		for _, name := range flag.Names() {
			names = append(names, dashed(name))
		}
		text := descriptionOf(flag)
		if value := defaultOf(flag); value != "" {
			text += fmt.Sprintf(" (default:%s%s)", nonBreakingSpace, value)
		}
		if variables := flag.GetEnvVars(); len(variables) > 0 {
			text += " [$" + strings.Join(variables, ", $") + "]"
		}
		items = append(items, listItem{strings.TrimSpace(joinList(names) + " " + placeholderOf(flag)), text})
	}
	return items
}

// visible leaves out the hidden flags.
func visible(flags []cli.Flag) (shown []cli.DocGenerationFlag) {
	for _, flag := range (&cli.Command{Flags: flags}).VisibleFlags() {
		if documented, ok := flag.(cli.DocGenerationFlag); ok {
			shown = append(shown, documented)
		}
	}
	return shown
}

func dashed(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}

func descriptionOf(flag cli.DocGenerationFlag) string {
	return strings.ReplaceAll(flag.GetUsage(), "`", "")
}

// placeholderOf is what a flag's usage calls its value, in backquotes; nothing for a switch.
func placeholderOf(flag cli.DocGenerationFlag) string {
	if !flag.TakesValue() {
		return ""
	}
	_, after, _ := strings.Cut(flag.GetUsage(), "`")
	name, _, _ := strings.Cut(after, "`")
	return cmp.Or(name, "VALUE")
}

// defaultOf is a default as people type it; switches have none.
func defaultOf(flag cli.DocGenerationFlag) string {
	switch flag := flag.(type) {
	case *cli.BoolFlag:
		return ""
	case *cli.StringFlag:
		return cmp.Or(flag.DefaultText, flag.Value)
	default:
		return flag.GetDefaultText()
	}
}
