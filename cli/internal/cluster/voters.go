package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) votersCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "voters", Usage: "show or choose who votes for consistent tables", ArgsUsage: "[NODE...]",
		Description: "The named nodes become the voters, and the others keep a copy without a vote. That fixes the number of voters. " +
			"Otherwise it grows to three or five, as nodes with --data have been there for ten minutes.",
		Flags:  []cli.Flag{&cli.BoolFlag{Name: "grow", Usage: "let the number of voters grow by itself again"}},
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
		return shell.Usagef("naming voters fixes their number: give --grow in a command of its own")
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
		sh.Notef("this node has no copy of consistent tables: the first 'kvnode table create --consistency strong' chooses the voters")
	case v.Changing:
		sh.Notef("a change is under way")
	case v.Fixed:
		sh.Notef("the number of voters is fixed until 'kvnode cluster voters --grow'")
	}
	sh.WarnFewVoters(v.Names())
}

func roleOf(s *kv.Seat) string {
	switch {
	case s == nil:
		return "-"
	case s.Lost:
		return "lost disc"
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
		Name: "recover", Usage: "go on with consistent tables whose majority is gone for good", ArgsUsage: "[LOST-NODE...]",
		Description: "The most advanced copy that can be reached becomes the only voter, and the other nodes get a new copy from it. " +
			"Writes that only the lost voters had are gone. Without names it changes nothing, and says what it would do.",
		Action: sh.recover,
	}, "kvnode cluster recover", "kvnode cluster recover b c")
}

func (sh *commands) recover(c *cli.Context) error {
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		r, err := client.Recover(ctx, nodeNames(c))
		if err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		sh.noteRecovery(r)
		return sh.Show(c, r, func(w *shell.TableWriter) {
			w.Row("LOST", "COPY", "VERSION", "DONE")
			w.Row(strings.Join(r.Lost, ","), r.Node, r.Version, shell.YesNo(r.Done))
		})
	})
}

func (sh *commands) noteRecovery(r kv.Recovery) {
	lost := strings.Join(r.Lost, " ")
	if !r.Done {
		sh.Notef("nothing was changed. A recovery keeps all up to version %d; later writes may be gone, though they were answered. "+
			"If these voters are gone for good, and not just cut off, run: kvnode cluster recover %s", r.Version, lost)
		return
	}
	sh.Notef("all up to version %d is kept; later writes are gone if only the lost had them. Give votes to more nodes with 'kvnode cluster voters NODE...', "+
		"and take those that stay away off the list with 'kvnode cluster forget NODE...'", r.Version)
	sh.WarnFewVoters([]string{r.Node})
}

func (sh *commands) adoptCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "adopt", Usage: "bring the asked node's consistent tables to the others",
		Description: "For the smaller of two groups of voters that have met, and for a node that a recovery has left behind. " +
			"Its tables are put beside the others as NAME.GROUP, and its nodes join these with a new copy. If it breaks off, repeat it at the same node.",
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
		sh.Notef("these tables have new names now: compare them with the others, and drop what you do not need")
		return sh.ShowRestored(c, kv.Restored{Tables: tables, Plugins: []string{}})
	})
}

func resumeHint(err error) string {
	if errors.Is(err, kv.ErrUnsupported) {
		return ""
	}
	return "; if it had begun, repeat it at this same node"
}
