package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) votersCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "voters", Usage: "show or choose the nodes that vote for strong tables", ArgsUsage: "[NODE...]",
		Description: "The named nodes become the voters, and the others keep a non-voting replica.\n\n" +
			"By default, the number of voters grows to three or five, once enough nodes with --data have been members for ten minutes. " +
			"Naming voters turns that off, and keeps the votes in their sites. Your choice applies until you use --grow, or until a voter " +
			"has to be replaced by a node of another site.\n\n" +
			"Each change needs a majority of the current voters. A node without --data votes only if it is alone. A voter that returns " +
			"with an empty data directory votes again once it has caught up. --forget-after never takes a vote away. A voter that stops " +
			"with --forget-on-leave hands its vote to a node that has none. If there is no such node, the group has one voter fewer.",
		Flags:  []cli.Flag{&cli.BoolFlag{Name: "grow", Usage: "let the number of voters grow automatically again"}},
		Action: sh.voters,
	}, "kvnode cluster voters", "kvnode cluster voters a b c")
}

// nodeNames returns the operands, which may be separated by commas too.
func nodeNames(c *cli.Context) (names []string) {
	for _, arg := range c.Args().Slice() {
		names = append(names, strings.Split(strings.TrimSuffix(arg, ","), ",")...)
	}
	return names
}

func (sh *commands) voters(c *cli.Context) error {
	names := nodeNames(c)
	if len(names) > 0 && c.Bool("grow") {
		return shell.Usagef("naming voters fixes their number: use --grow in a separate command")
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		if len(names) > 0 || c.Bool("grow") {
			if err := client.SetVoters(ctx, names); err != nil {
				return fmt.Errorf("choose the voters: %w", err)
			}
		}
		v, err := client.Voters(ctx)
		if err != nil {
			return fmt.Errorf("list the voters: %w", err)
		}
		sh.noteVoters(v)
		return sh.Show(c, v, func(w *shell.TableWriter) {
			w.Row("NODE", "CONNECTED", "ROLE", "LAG")
			for _, s := range v.Seats {
				w.Row(s.Node, shell.YesNo(s.Connected), roleOf(&s), lagOf(&s))
			}
		})
	})
}

func (sh *commands) noteVoters(v kv.Voters) {
	switch {
	case len(v.Seats) == 0:
		sh.Notef("this node has no replica of the strong tables: the first 'kvnode table create --consistency strong' chooses the voters")
	case v.Changing:
		sh.Notef("a change of voters is in progress")
	case v.Fixed:
		sh.Notef("the number of voters is fixed until you run 'kvnode cluster voters --grow'")
	}
	sh.WarnFewVoters(v.Names())
}

func roleOf(s *kv.Seat) string {
	switch {
	case s == nil:
		return "-"
	case s.Lost:
		return "lost disk"
	case s.Leads:
		return "leader"
	case s.Votes:
		return "voter"
	}
	return "learner"
}

func lagOf(s *kv.Seat) string {
	if s == nil || !s.Connected {
		return "-"
	}
	return strconv.FormatUint(s.Lag, 10)
}

func (sh *commands) recoverCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "recover", Usage: "recover strong tables after a majority of voters is permanently lost", ArgsUsage: "[LOST-NODE...]",
		Description: "The most up-to-date reachable replica becomes the only voter, and the other nodes rebuild their replicas from it. " +
			"Writes that only the lost voters had are lost. Without arguments, the command changes nothing and shows what it would do.\n\n" +
			"Each shard without a majority is recovered in the same way. If no copy of a shard is left, its keys are lost.\n\n" +
			"Every node that may have a copy must be running, or be named as lost. If the command fails halfway, repeat it with the same " +
			"names, or with 'none' if the preview asks for that.\n\n" +
			"Conditional writes still work with versions that were read before the recovery. The exception is the last few writes, because " +
			"the lost voters may have used their version numbers for other writes.",
		Action: sh.recover,
	}, "kvnode cluster recover", "kvnode cluster recover b c")
}

func (sh *commands) recover(c *cli.Context) error {
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		r, err := client.Recover(ctx, nodeNames(c))
		if err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		if running := sh.runningAmongLost(c, r); len(running) > 0 {
			sh.Notef("nothing was changed, and no recovery is needed for nodes that are still running (%s). Repair the network "+
				"between the nodes: a recovery would discard the writes of the other side", strings.Join(running, ", "))
		} else {
			sh.noteRecovery(r)
		}
		return sh.Show(c, httpwire.NewRecoveryJSON(r), func(w *shell.TableWriter) { fillRecovery(w, r) })
	})
}

// runningAmongLost returns the nodes that a preview calls lost, but that are only cut off from its node.
func (sh *commands) runningAmongLost(c *cli.Context, r kv.Recovery) []string {
	if r.Done || len(r.Lost) == 0 {
		return nil
	}
	members, _ := sh.checkHealth(c) // without it, the preview still warns of unreachable nodes
	return slices.DeleteFunc(health.Cluster(members).CutOff(), func(name string) bool { return !slices.Contains(r.Lost, name) })
}

func fillRecovery(w *shell.TableWriter, r kv.Recovery) {
	version := "-"
	if r.Node != "" {
		version = strconv.FormatUint(r.Version, 10)
	}
	w.Row("LOST", "REPLICA", "VERSION", "DONE")
	w.Row(shell.OrDash(strings.Join(r.Lost, ",")), shell.OrDash(r.Node), version, shell.YesNo(r.Done))
	if len(r.Ranges) > 0 {
		w.Row("")
		w.Row("TABLE", "FROM", "TO", "REPLICA")
	}
	for _, part := range r.Ranges {
		w.Row(part.Table, shell.BoundCell(part.From), shell.BoundCell(part.To), cmp.Or(part.Node, "(none: its keys are lost)"))
	}
}

// noteShardRecovery explains a recovery in which only sharded tables take part.
func (sh *commands) noteShardRecovery(r kv.Recovery) {
	if !r.Done {
		sh.Notef("nothing was changed. Only sharded tables need a recovery. The listed ranges may lose writes, even acknowledged "+
			"ones. If these nodes are permanently lost, and not just unreachable, run: kvnode cluster recover %s", strings.Join(r.Lost, " "))
		return
	}
	sh.Notef("the listed ranges serve again; their writes are lost if only the lost nodes had them. Remove members that " +
		"will not return with 'kvnode cluster forget NODE...'")
}

func (sh *commands) noteRecovery(r kv.Recovery) {
	if slices.ContainsFunc(r.Ranges, func(part kv.RecoveredRange) bool { return part.Node == "" }) {
		sh.Notef("kvnode: warning: a range without a replica is empty after the recovery: fill it from a backup with 'kvnode restore --merge'")
	}
	if r.Node == "" {
		sh.noteShardRecovery(r)
		return
	}
	lost := strings.Join(r.Lost, " ")
	if !r.Done {
		sh.Notef("nothing was changed. A recovery would keep everything up to version %d; later writes may be "+
			"lost, even acknowledged ones. If these voters are permanently lost, and not just unreachable, run: "+
			"kvnode cluster recover %s", r.Version, lost)
		return
	}
	sh.Notef("everything up to version %d was kept; later writes are lost if only the lost voters had them. "+
		"Add voters with 'kvnode cluster voters NODE...', and remove members that will not return with 'kvnode "+
		"cluster forget NODE...'", r.Version)
	sh.WarnFewVoters([]string{r.Node})
}

func (sh *commands) adoptCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "adopt", Usage: "combine the strong tables of two groups of voters that have met",
		Description: "A cluster has two groups of voters if some of its nodes created strong tables before they knew of the others. Run " +
			"this command on a node of the smaller group, or on a node that a recovery has left behind. That group's tables are added to " +
			"the other group under the names NAME.GROUP, and its nodes join the other group. If the command is interrupted, run it again " +
			"on the same node.\n\n" +
			"The smaller group is the one with fewer voters. Its tables are first closed to writes, which cannot be undone, and then " +
			"copied through the file GROUP.adopt in the data directory. Nothing changes if the other group has no majority.",
		Action: sh.adopt,
	}, "kvnode cluster adopt", "kvnode cluster adopt --addr 127.0.0.1:7070")
}

func (sh *commands) adopt(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		tables, err := client.Adopt(ctx)
		if err != nil {
			return fmt.Errorf("adopt: %w%s", err, resumeHint(err))
		}
		sh.Notef("these tables were renamed: compare them with the others, and drop those you do not need")
		return sh.ShowRestored(c, kv.Restored{Tables: tables, Plugins: []string{}}, kv.RestoreEmpty)
	})
}

func resumeHint(err error) string {
	if errors.Is(err, kv.ErrUnsupported) {
		return ""
	}
	return "; if it had already started, run it again on the same node"
}
