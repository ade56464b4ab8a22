package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// misnamedError is an error about something that is not there, where something has nearly the same name.
type misnamedError struct {
	err error
	// guess is the name that may have been meant, list the command that shows all.
	guess, list string
}

func (e *misnamedError) Error() string { return e.err.Error() }
func (e *misnamedError) Unwrap() error { return e.err }

func (e *misnamedError) hint() string {
	return fmt.Sprintf("did you mean %s? 'kvnode %s' shows what there is", quoted(e.guess), e.list)
}

// withSuggestion looks up, when a command fails on a table, plugin or member that is not there, whether there is one with nearly this name.
func withSuggestion(c *cli.Context, client *rest.Client, err error) error {
	if err == nil {
		return nil
	}
	var given, list string
	var names func(context.Context, *rest.Client) []string
	switch rest.ProblemOf(err).Code {
	case "no_table":
		given, names, list = operandValue(c, "TABLE"), tableNames, "table ls"
	case "no_plugin":
		given, names, list = operandValue(c, "PLUGIN"), pluginNames, "plugin ls"
	case "no_member":
		given, names, list = operandValue(c, "NODE"), memberNames, "cluster members"
	default:
		return err
	}
	ctx, cancel := withTimeout(c.Context, c)
	defer cancel()
	given, _, _ = strings.Cut(given, "@")
	candidates, known := []string{given}, names(ctx, client)
	if several, ok := errors.AsType[*inTablesError](err); ok {
		candidates = several.tables
	}
	for _, name := range candidates {
		if guess := nearest(known, name); guess != "" && !slices.Contains(known, name) {
			return &misnamedError{err: err, guess: guess, list: list}
		}
	}
	return err
}

// inTablesError is the error of a command whose tables are not among its operands.
type inTablesError struct {
	tables []string
	err    error
}

func (e *inTablesError) Error() string { return e.err.Error() }
func (e *inTablesError) Unwrap() error { return e.err }

// tablesOf lists each table of a transaction once.
func tablesOf(t kv.Txn) (tables []string) {
	for _, c := range t.If {
		tables = append(tables, c.Table)
	}
	for _, s := range slices.Concat(t.Then, t.Else) {
		tables = append(tables, s.Table)
	}
	slices.Sort(tables)
	return slices.Compact(tables)
}

// operandValue is what the command line gives as this operand, or as the flag that is called so.
func operandValue(c *cli.Context, operand string) string {
	for usage := range strings.SplitSeq(c.Command.ArgsUsage, " | ") {
		words := strings.Fields(usage)
		i := slices.IndexFunc(words, func(word string) bool { return strings.Trim(word, "[].") == operand })
		if i >= 0 && i < c.NArg() && c.NArg() <= len(words) {
			return c.Args().Get(i)
		}
	}
	return c.String(strings.ToLower(operand))
}

// tableNames are the names of the tables; none when the node does not tell, as nobody can guess then.
func tableNames(ctx context.Context, client *rest.Client) (names []string) {
	tables, _ := client.Tables(ctx)
	for _, t := range tables {
		names = append(names, t.Name)
	}
	return names
}

// pluginNames are the names of the handlers that a table can have; the built-in ones alone when the node does not tell.
func pluginNames(ctx context.Context, client *rest.Client) []string {
	names := kvnode.Builtins()
	plugins, _ := client.Plugins(ctx)
	for _, p := range plugins {
		names = append(names, p.Name)
	}
	return names
}

func memberNames(ctx context.Context, client *rest.Client) (names []string) {
	members, _ := client.Members(ctx)
	for _, m := range members {
		names = append(names, m.Name)
	}
	return names
}
