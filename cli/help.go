package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/rest"
)

// showHelp prints the help page of the command on the line.
func (sh *program) showHelp(app *cli.App, line *commandLine) error {
	var p page
	if c := line.last().command; c != nil {
		commandPage(&p, line.path(), c)
	} else {
		mainPage(&p, app)
	}
	_, err := io.WriteString(sh.Stdout, p.String())
	return shell.WrapOutputError(err)
}

// topic is a group of commands on the main help page.
type topic struct{ title, commands string }

// topics returns the groups in display order. Commands that are in no group are appended to the
// last one.
func topics() []topic {
	return []topic{
		{"Read and write", "put get edit del incr expire persist match scan watch txn call query lock pending"},
		{"History", "history undo trash edits"},
		{"Tables and backups", "table content backup restore redis"},
		{"Conflicts and their handlers", "explain conflict plugin"},
		{"Users and sharing", "user space whoami"},
		{"Run a cluster", "start cluster config cert"},
		{"Try it out", "demo torture bench"},
		{"Other", "completion version"},
	}
}

// firstCommands are what a newcomer types, in this order.
func firstCommands() []string {
	return []string{
		"kvnode start",
		"kvnode table create carts --documents",
		`kvnode put carts alice '{"pears":2}'`,
		"kvnode get carts alice",
	}
}

func mainPage(p *page, app *cli.App) {
	p.section("NAME", app.Name+" - "+app.Usage)
	p.section("USAGE", app.UsageText)
	p.commandLines("TO BEGIN", firstCommands()...)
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

// flagItems describes flags. Those with a category come last, under a subheading for each. They must not
// have been parsed yet, or their defaults would reveal values from the environment.
func flagItems(flags []cli.Flag) []listItem {
	var plain, grouped []listItem
	heading := ""
	for _, flag := range shell.Visible(flags) {
		categorized, ok := flag.(cli.CategorizableFlag)
		if !ok || categorized.GetCategory() == "" {
			plain = append(plain, flagItem(flag))
			continue
		}
		if categorized.GetCategory() != heading {
			heading = categorized.GetCategory()
			grouped = append(grouped, listItem{text: heading})
		}
		grouped = append(grouped, flagItem(flag))
	}
	return append(plain, grouped...)
}

func flagItem(flag cli.DocGenerationFlag) listItem {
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
	return listItem{strings.TrimSpace(shell.JoinList(names) + " " + shell.PlaceholderOf(flag)), text}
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

// defaultOf returns a flag's default as a user would type it. Boolean flags show none.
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

// exitCodes lists the exit codes of all commands. A test checks that the manual has the same table.
func exitCodes() []struct {
	code  int
	means string
} {
	return []struct {
		code  int
		means string
	}{
		{rest.ExitDone, "done"},
		{rest.ExitError, "failed: an unreadable or invalid file, a failed test, a violated guarantee, an address in use, or the wrong cluster"},
		{rest.ExitUsage, "usage: invalid command line, name, key, pattern or number"},
		{rest.ExitNotFound, "not found: no such table, key, index, plugin, handler, conflict or member"},
		{rest.ExitConflict, "conflict: the current state prevents it, such as a failed condition or a running node with the same name"},
		{rest.ExitUnavailable, "unavailable: no node responds, or it cannot serve the request now; a retry may help"},
		{rest.ExitDenied, "denied: missing or wrong credentials, or insufficient rights"},
		{ExitTrap, "trap: a node started with --on-trap exit stopped because a handler trapped; start it again"},
		{shell.ExitNotAcquired, "not acquired: kvnode lock gave up waiting, and did not run its command"},
		{shell.ExitLockLost, "lock lost: kvnode lock lost its lock, and stopped its command"},
	}
}
