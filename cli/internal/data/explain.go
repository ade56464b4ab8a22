package data

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) explainCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "explain", Usage: "explain the value of a key, and show which members have it", ArgsUsage: "TABLE KEY",
		Description: "Queries all connected members and changes nothing. An absent key is not an error. Only for eventual tables.",
		Action:      sh.explain,
	}, "kvnode explain carts alice", "kvnode explain carts alice --output json")
}

func (sh *commands) explain(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE KEY")
	if err != nil {
		return err
	}
	table, key := args[0], args[1]
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		x, err := client.Explain(ctx, table, key)
		if err != nil {
			return &shell.KeyError{Step: fmt.Sprintf("explain %s of %s", shell.Quoted(key), shell.Quoted(table)), Table: table, Key: key, Err: err}
		}
		return sh.Show(c, httpwire.NewExplanationJSON(x), explanation(x).fill)
	})
}

// explanation renders a kv.Explanation as text.
type explanation kv.Explanation

func (x explanation) fill(w *shell.TableWriter) {
	e := x.Entry
	w.Row("key", shell.Cell(e.Key))
	if e.Exists() {
		w.Row("readers see", shell.ValueCell(e.Value, e.Content))
	} else {
		w.Row("readers see", "nothing: the key is absent")
	}
	w.Row("because", x.why())
	if e.Reason != "" {
		w.Row("reason", shell.ReasonCell(e.Reason))
	}
	w.Row("handler", x.resolver())
	if e.Conflict != "" {
		w.Row("conflict", e.Conflict+", until a write replaces these versions")
	}
	shell.FillOverlaps(w, e)
	if !e.Expires.IsZero() {
		w.Row("expires", fmt.Sprintf("in %s, at %s", kv.TTLOf(e.TTL), e.Expires.Format(time.RFC3339)))
	}
	if e.Base != nil {
		shell.FillVersion(w, "base", *e.Base)
	}
	for i, v := range e.Siblings {
		v.Dot += x.onNode(v.Dot)
		shell.FillVersion(w, fmt.Sprintf("version %d", i+1), v)
	}
	for _, m := range x.Members {
		w.Row("node "+shell.Cell(m.Name), x.memberState(m))
	}
}

func (x explanation) why() string {
	n := len(x.Entry.Siblings)
	switch n {
	case 0:
		return "the node you are connected to has no version of it"
	case 1:
		return "there is one version, and no conflict"
	}
	who := "the handler"
	switch {
	case kinds.Has(x.Options, kinds.TypedValues) && x.Handler != nil && x.Entry.Type != kv.CounterValue && x.Entry.Type != kv.SetValue:
		who = "the merge rules of Redis tables and the handler"
	case kinds.Has(x.Options, kinds.TypedValues):
		who = "the merge rules of Redis tables"
	case x.Handler == nil:
		who = "the policy"
	}
	const latest = ", so the latest is shown"
	return fmt.Sprintf("%d versions are concurrent; ", n) + map[kv.State]string{
		kv.Single:      "they are equal",
		kv.Resolved:    who + " resolved them",
		kv.Kept:        who + " keeps them all" + latest,
		kv.Failed:      "the handler returned an error" + latest,
		kv.Quarantined: "the handler trapped (crashed) on them" + latest,
		kv.Disabled:    "the handler is disabled" + latest,
		kv.Unavailable: "the handler cannot run at the moment" + latest,
	}[x.Entry.State]
}

func (x explanation) resolver() string {
	switch h := x.Handler; {
	case h == nil && kinds.Has(x.Options, kinds.TypedValues):
		return "none; counters add up, hashes and sets merge, and the later string wins"
	case h == nil:
		return fmt.Sprintf("none; the conflict policy is %s", x.Options.Unresolved)
	case h.Disabled:
		return fmt.Sprintf("%s@%d, disabled", h.Plugin, h.Number)
	default:
		return fmt.Sprintf("%s@%d", h.Plugin, h.Number)
	}
}

func (x explanation) memberState(m kv.MemberVersions) string {
	has, lacks := "has ", "lacks "
	var parts []string
	switch {
	case m.Self:
		parts = append(parts, "is the node you are connected to")
	case !m.Connected:
		has, lacks, parts = "had confirmed ", "has not confirmed ", append(parts, "is unreachable")
	case !m.Answered:
		has, lacks, parts = "has confirmed ", "has not confirmed ", append(parts, "did not respond")
	}
	if len(m.Has) > 0 {
		parts = append(parts, has+x.named(m.Has))
	}
	if len(m.Outdated) > 0 {
		parts = append(parts, "does not know yet that another node has removed "+x.named(m.Outdated))
	}
	if len(m.Lacks) > 0 {
		parts = append(parts, lacks+x.named(m.Lacks))
	} else if len(m.Has) == 0 && m.Answered {
		parts = append(parts, "has no version")
	}
	if !m.Self && !m.Answered && len(x.Entry.Siblings) == 0 {
		parts = append(parts, "may still have a version")
	}
	return strings.Join(parts, "; ")
}

// named lists versions by their numbers in the output, or by their dots if only other nodes have
// them.
func (x explanation) named(dots []string) string {
	var names []string
	dots = slices.Clone(dots)
	for i, v := range x.Entry.Siblings {
		if at := slices.Index(dots, v.Dot); at >= 0 {
			names, dots = append(names, fmt.Sprintf("version %d", i+1)), slices.Delete(dots, at, at+1)
		}
	}
	for _, dot := range dots {
		names = append(names, dot+x.onNode(dot))
	}
	return shell.JoinList(names)
}

// onNode returns " on node NAME" for the node that has accepted a version, or "" if that has restarted since.
func (x explanation) onNode(dot string) string {
	for _, m := range x.Members {
		if strings.HasPrefix(dot, m.Incarnation+":") {
			return " on node " + m.Name
		}
	}
	return ""
}
