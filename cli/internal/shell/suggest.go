package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/spelling"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// misnamedError is a not-found error for which a similar name exists.
type misnamedError struct {
	err error
	// guess is the similar name, and list is the command that lists all names, unless err
	// names it already.
	guess, list string
}

func (e *misnamedError) Error() string { return e.err.Error() }

func (e *misnamedError) Unwrap() error { return e.err }

func (e *misnamedError) hint() string {
	if e.list == "" {
		return fmt.Sprintf("did you mean %s?", Quoted(e.guess))
	}
	return fmt.Sprintf("did you mean %s? 'kvnode %s' lists them all", Quoted(e.guess), e.list)
}

// withSuggestion looks for a similar name if err reports a missing table, index, plugin or member.
func withSuggestion(c *cli.Context, client *rest.Client, err error) error {
	if err == nil {
		return nil
	}
	var given, list string
	var names func(context.Context, *rest.Client) []string
	switch rest.ProblemOf(err).Code {
	case "no_table":
		given, names, list = operandValue(c, "TABLE"), TableNames, "table ls"
	case "no_plugin":
		given, names, list = operandValue(c, "PLUGIN"), PluginNames, "plugin ls"
	case "no_member":
		given, names, list = operandValue(c, "NODE"), MemberNames, "cluster members"
	case "no_index":
		return withIndexSuggestion(c, client, err)
	default:
		return err
	}
	ctx, cancel := WithTimeout(c.Context, c)
	defer cancel()
	given, _, _ = strings.Cut(given, "@")
	candidates, known := []string{given}, names(ctx, client)
	if several, ok := errors.AsType[*InTablesError](err); ok {
		candidates = several.Tables
	}
	for _, name := range candidates {
		if guess := Nearest(known, name); guess != "" && !slices.Contains(known, name) {
			return &misnamedError{err: err, guess: guess, list: list}
		}
	}
	return err
}

// withIndexSuggestion looks for an index whose field is similar to the one given, or has the same
// last name, as address.city has for city and $.city.
func withIndexSuggestion(c *cli.Context, client *rest.Client, err error) error {
	given := cmp.Or(c.String("index"), operandValue(c, "FIELD"))
	if given == "" {
		return err
	}
	ctx, cancel := WithTimeout(c.Context, c)
	defer cancel()
	fields := IndexedFields(ctx, client, operandValue(c, "TABLE"))
	guess := Nearest(fields, given)
	lastName := func(field string) string { return field[strings.LastIndexAny(field, "./")+1:] }
	for _, field := range fields {
		if guess == "" && lastName(field) == lastName(given) {
			guess = field
		}
	}
	if guess == "" || guess == given {
		return err
	}
	return &misnamedError{err: err, guess: guess}
}

// InTablesError names the tables of a command that has no TABLE operand, for suggestions.
type InTablesError struct {
	Tables []string
	Err    error
}

func (e *InTablesError) Error() string { return e.Err.Error() }

func (e *InTablesError) Unwrap() error { return e.Err }

// TablesOf returns the distinct tables of a transaction.
func TablesOf(t kv.Txn) (tables []string) {
	for _, c := range t.If {
		tables = append(tables, c.Table)
	}
	for _, s := range slices.Concat(t.Then, t.Else) {
		tables = append(tables, s.Table)
	}
	slices.Sort(tables)
	return slices.Compact(tables)
}

// operandValue returns the value of an operand such as TABLE, or else of the flag with that name.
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

// TableNames returns the names of the tables, or nil if the request fails.
func TableNames(ctx context.Context, client *rest.Client) (names []string) {
	tables, _ := client.Tables(ctx)
	for _, t := range tables {
		names = append(names, t.Name)
	}
	return names
}

// IndexedFields returns the fields of a table's indexes, or nil if the request fails.
func IndexedFields(ctx context.Context, client *rest.Client, table string) (fields []string) {
	info, _ := client.Table(ctx, table)
	for _, x := range info.Indexes {
		fields = append(fields, x.Field)
	}
	return fields
}

// PluginNames returns the names of the built-in plugins and, unless the request fails, the
// installed ones.
func PluginNames(ctx context.Context, client *rest.Client) []string {
	names := kvnode.Builtins()
	plugins, _ := client.Plugins(ctx)
	for _, p := range plugins {
		names = append(names, p.Name)
	}
	return names
}

// MemberNames returns the names of the members, or nil if the request fails.
func MemberNames(ctx context.Context, client *rest.Client) (names []string) {
	members, _ := client.Members(ctx)
	for _, m := range members {
		names = append(names, m.Name)
	}
	return names
}

// Nearest returns the name closest to given, ignoring case, or "" if none is close enough.
func Nearest(names []string, given string) string { return spelling.Nearest(names, given) }

// Synonym maps the words of other tools (Theirs, separated by spaces) to our commands or flags
// (Ours, separated by '|'). Synonyms are only hints, never aliases, so that everything has one
// name.
type Synonym struct{ Ours, Theirs string }

// FlagSynonyms maps the flags of other tools to ours. Of several alternatives, the first that the
// command has is suggested.
func FlagSynonyms() []Synonym {
	return []Synonym{
		{"output json", "json"},
		{"output", "o format w write-out"},
		{"http|addr", "host p port address url u server s"},
		{"http", "listen bind listen-client-urls"},
		{"addr", "endpoints endpoint node"},
		{"password-file", "password pass a"},
		{"token-file", "token bearer"},
		{"user", "username login askpass"},
		{"tls-ca|cacert", "ca ca-cert ca-file cafile tlsca trusted-ca-file certificate-authority"},
		{"tls-cert|cacert", "tls ssl"},
		{"tls-cert|cert", "cert-file tlscert client-certificate"},
		{"tls-key|key", "key-file tlskey client-key"},
		{"timeout", "command-timeout dial-timeout request-timeout wait"},
		{"join", "peers peer seed seeds initial-cluster retry-join routes"},
		{"advertise", "advertise-address advertise-addr initial-advertise-peer-urls"},
		{"data", "dir data-dir datadir"},
		{"cluster", "cluster-name cluster_name"},
		{"from", "f file input"},
		{"key-prefix", "prefix"},
		{"keep-going", "skip-invalid skip-errors ignore-errors continue-on-error"},
		{"count", "count-only limit"},
		{"keys-only", "keys"},
		{"reverse", "order desc descend"},
		{"after", "cursor continue page"},
		{"since", "rev revision resume"},
		{"match", "pattern glob"},
		{"yes", "y force"},
		{"if-absent", "nx if-not-exists"},
		{"if-unchanged", "cas if-match prev-value"},
		{"limit|count", "n max"},
		{"ttl", "ex px expire expires expiry expiration lease max-age"},
		{"storage disk|ttl none", "persist persistent"},
		{"storage disk", "persistence durable durability disc disk on-disc on-disk"},
		{"storage memory", "memory in-memory ram"},
		{"sync", "fsync appendfsync"},
	}
}

// FlagFor translates a flag of another tool to one of the given flags. It returns "" if none
// corresponds.
func FlagFor(flags []string, word string) string {
	for _, s := range FlagSynonyms() {
		if !slices.Contains(strings.Fields(s.Theirs), word) {
			continue
		}
		for flag := range strings.SplitSeq(s.Ours, "|") {
			if name, _, _ := strings.Cut(flag, " "); slices.Contains(flags, name) {
				return flag
			}
		}
	}
	return ""
}
