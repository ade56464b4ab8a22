package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// delMatching says how many keys a pattern selects, and deletes them if that is wanted.
func (sh *shell) delMatching(c *cli.Context, opts []rest.WriteOption) error {
	args, err := operandsWithFlag(c, "TABLE", "--match PATTERN")
	if err != nil {
		return err
	}
	table := args[0]
	pattern, err := deletePattern(c)
	if err != nil {
		return err
	}
	return sh.stream(c, func(ctx context.Context, client *rest.Client) error {
		n, err := client.Count(ctx, table, kv.Query{Pattern: pattern})
		if err == nil && n > 0 && !c.Bool("yes") {
			err = sh.noteSample(ctx, client, table, pattern)
		}
		if err != nil {
			return &keyError{step: "count in " + quoted(table), table: table, err: err}
		}
		sh.noteSelectionMistake(c, n)
		if err := sh.confirm(c, fmt.Sprintf("delete %s of %s", plural(n, "key"), quoted(table)), n > 0); err != nil {
			return err
		}
		if n > 0 {
			if n, err = client.DeleteMatching(ctx, table, pattern, opts...); err != nil {
				return &keyError{step: "delete from " + quoted(table), table: table, err: err}
			}
		}
		return sh.show(c, rest.CountJSON{Count: n}, func(w *tableWriter) { w.row("deleted " + plural(n, "key")) })
	})
}

// noteSample names the first few keys that a pattern selects.
func (sh *shell) noteSample(ctx context.Context, client *rest.Client, table string, p kv.Pattern) error {
	const few = 5
	page, err := client.ScanPage(ctx, table, kv.Query{Pattern: p, Limit: few, KeysOnly: true})
	if err != nil {
		return err
	}
	var keys []string
	for _, e := range page.Entries {
		keys = append(keys, quoted(e.Key))
	}
	if page.Next != "" {
		keys = append(keys, "…")
	}
	sh.notef("selected: %s", joinList(keys))
	return nil
}

// deletePattern reads which keys are to go. An empty flag is most likely a variable that is not set.
func deletePattern(c *cli.Context) (kv.Pattern, error) {
	for _, flag := range selectingFlags() {
		if c.IsSet(flag) && c.String(flag) == "" {
			return kv.Pattern{}, usagef("--%s is empty: --match '*' deletes all keys", flag)
		}
	}
	if c.IsSet("context") || c.IsSet("if-unchanged") {
		return kv.Pattern{}, usagef("--context and --if-unchanged are for one key, not for a pattern")
	}
	if looksLikeJSONArray(c.String("match")) {
		return kv.Pattern{}, usagef("--match: %s", jsonKeyHint)
	}
	glob, err := orPrefix(c, c.String("match"))
	return kv.Pattern{Key: glob, JSONKey: c.String("json-key")}, err
}

// confirm returns nil when --yes is given, or a person at the terminal agrees or need not be asked.
// A script needs --yes in any case: it should not begin to fail on the day that a key matches.
func (sh *shell) confirm(c *cli.Context, what string, matters bool) error {
	switch in, isFile := sh.stdin.(*os.File); {
	case c.Bool("yes"):
		sh.notef("going to %s", what)
		return nil
	case !isFile || !isTerminal(in) || !isTerminal(sh.stderr):
		return usagef("this would %s, and there is no terminal to ask at: add --yes", what)
	case !matters:
		return nil
	}
	_, _ = fmt.Fprintf(sh.stderr, "%s? [y/N] ", what)
	answer, _ := bufio.NewReader(interruptible(c.Context, sh.stdin)).ReadString('\n') // no answer is a no
	if answer = strings.ToLower(strings.TrimSpace(answer)); answer != "y" && answer != "yes" {
		return errors.New("nothing was deleted")
	}
	return nil
}
