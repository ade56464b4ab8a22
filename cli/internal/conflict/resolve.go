package conflict

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) conflictResolve(c *cli.Context) error {
	if c.NArg() == 2 {
		at := &shell.KeyError{Table: c.Args().Get(0), Key: c.Args().Get(1)}
		return shell.Usagef("name the conflict by its ID, which you get from %s", at.ExpandHint("'kvnode conflict show TABLE KEY'"))
	}
	args, err := shell.Operands(c, "ID")
	if err != nil {
		return err
	}
	r, err := sh.resolution(c)
	if err != nil {
		return err
	}
	assess := func(ctx context.Context, client *rest.Client) shell.Risk {
		return riskOfResolving(ctx, client, args[0])
	}
	return sh.AfterConfirming(c, sh.Transfer, assess, func(ctx context.Context, client *rest.Client) error {
		written, err := client.Resolve(ctx, args[0], r)
		if errors.Is(err, kv.ErrNotOpen) {
			return hasEnded(ctx, client, args[0], err)
		}
		if err != nil {
			return fmt.Errorf("resolve conflict %s: %w", shell.Quoted(args[0]), err)
		}
		keys := []string{written.Previous[0].Key}
		return sh.Show(c, httpwire.NewWrittenJSON(keys, written, true), func(w *shell.TableWriter) {
			w.Row("key", shell.Cell(keys[0]))
			w.Row("replaced", fmt.Sprintf("%d versions", len(written.Previous[0].Siblings)))
			w.Row("acked", written.Acked)
		})
	})
}

// riskOfResolving finds a key that has no merged value, and so no base for the new one, while a member is absent.
func riskOfResolving(ctx context.Context, client *rest.Client, id string) shell.Risk {
	absent := shell.AbsentMembers(ctx, client)
	if len(absent) == 0 {
		return shell.Risk{}
	}
	if f, err := client.Conflict(ctx, id); err != nil || !f.ThreeWay || !f.Open || f.State == kv.Resolved {
		return shell.Risk{}
	}
	return shell.Risk{
		Effect:  "the key may have edits at " + shell.JoinList(absent) + ", which can count twice or make it fail again",
		Instead: "wait until all members are connected, and read the key again",
	}
}

// hasEnded returns the error for a conflict that is no longer open, with a hint that names its key.
func hasEnded(ctx context.Context, client *rest.Client, id string, err error) error {
	failed := &shell.KeyError{Step: "resolve conflict " + shell.Quoted(id), Err: err, Hint: "see how it ended with 'kvnode conflict ls'"}
	if f, err := client.Conflict(ctx, id); err == nil {
		failed.Table, failed.Key, failed.Hint = f.Table, f.Key, ""
	}
	return failed
}

// resolution reads the one flag that says how to resolve the conflict.
func (sh *commands) resolution(c *cli.Context) (kv.Resolution, error) {
	given := 0
	for _, name := range []string{"value", "file", "pick", "delete"} {
		if c.IsSet(name) {
			given++
		}
	}
	r := kv.Resolution{Delete: c.Bool("delete")}
	switch {
	case given != 1 || c.IsSet("delete") && !r.Delete:
		return r, shell.Usagef("give exactly one of --value, --file, --pick and --delete")
	case c.IsSet("pick"):
		number, err := strconv.Atoi(c.String("pick"))
		if err != nil || number < 1 {
			return r, shell.Usagef("--pick %s: give the number of a version as listed by 'kvnode conflict show', starting at 1", shell.Quoted(c.String("pick")))
		}
		r.Pick = number
	case c.IsSet("value"):
		r.Value = []byte(c.String("value"))
	case c.IsSet("file"):
		value, err := sh.ReadFile(c.Context, c.String("file"))
		if err != nil {
			return r, fmt.Errorf("read the value: %w", err)
		}
		r.Value = append([]byte{}, value...) // non-nil, because an empty value is valid
	}
	return r, nil
}

func (sh *commands) conflictSettle(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE [KEY]")
	if err != nil {
		return err
	}
	var keys []string
	if c.NArg() > 1 {
		keys = args[1:]
	}
	if c.Bool("all") == (len(keys) > 0) {
		return shell.Usagef("give either a key or --all")
	}
	return sh.Transfer(c, func(ctx context.Context, client *rest.Client) error {
		s, err := client.Settle(ctx, args[0], keys...)
		if err != nil {
			return shell.StepError("settle conflicts of "+shell.Quoted(args[0]), err)
		}
		if err := sh.Show(c, s, func(w *shell.TableWriter) { fillSettlement(w, s) }); err != nil {
			return err
		}
		if len(keys) > 0 && s.Settled == 0 {
			return unsettled(args[0], args[1], s)
		}
		sh.noteUnsettled(args[0], s)
		return nil
	})
}

// unsettledGroup counts the conflicts that were not settled for one reason.
type unsettledGroup struct {
	what string
	n    int
	why  string
}

// undecided groups the conflicts that were not settled because they are unresolved.
func undecided(s kvnode.Settlement) []unsettledGroup {
	return []unsettledGroup{
		{"kept", s.Kept, "the handler or the table's policy keeps all versions"},
		{"failed", s.Failed, "the handler returned an error"},
		{"quarantined", s.Quarantined, "the handler trapped"},
		{"disabled", s.Disabled, "the handler is disabled"},
		{"unavailable", s.Unavailable, "the handler could not run on this node"},
	}
}

func fillSettlement(w *shell.TableWriter, s kvnode.Settlement) {
	w.Row("settled", s.Settled)
	for _, l := range append(undecided(s), unsettledGroup{what: "no conflict", n: s.Single}, unsettledGroup{what: "changed meanwhile", n: s.Changed}) {
		if l.n > 0 {
			w.Row(l.what, l.n)
		}
	}
}

// unsettled returns the error for a single key that was not settled.
func unsettled(table, key string, s kvnode.Settlement) error {
	step := fmt.Sprintf("settle %s of %s", shell.Quoted(key), shell.Quoted(table))
	for _, l := range undecided(s) {
		if l.n > 0 {
			return cli.Exit(fmt.Sprintf("%s: the conflict is unresolved because %s: %s", step, l.why, resolveHint(table)), rest.ExitConflict)
		}
	}
	if s.Changed > 0 {
		return cli.Exit(step+": another version arrived in the meantime: settle it again", rest.ExitConflict)
	}
	return cli.Exit(fmt.Sprintf("%s: the key has no conflict: %s lists the open conflicts", step, openConflicts(table)), rest.ExitNotFound)
}

// noteUnsettled prints why conflicts were not settled, and what to do about them.
func (sh *commands) noteUnsettled(table string, s kvnode.Settlement) {
	some := false
	for _, l := range undecided(s) {
		if l.n > 0 {
			sh.Notef("%d left unchanged: %s", l.n, l.why)
			some = true
		}
	}
	if some {
		sh.Notef("  next: %s", resolveHint(table))
	}
}

// resolveHint tells the user how to resolve a conflict manually.
func resolveHint(table string) string {
	return "resolve it manually with 'kvnode conflict resolve ID'; " + openConflicts(table) + " shows the ID"
}

func openConflicts(table string) string {
	return fmt.Sprintf("'kvnode conflict ls --open --table %s'", shell.Printable(table))
}
