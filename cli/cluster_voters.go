package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *shell) votersCommand() *cli.Command {
	return withExamples(&cli.Command{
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

func (sh *shell) voters(c *cli.Context) error {
	names := nodeNames(c)
	if len(names) > 0 && c.Bool("grow") {
		return usagef("naming voters fixes their number: give --grow in a command of its own")
	}
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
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
		return sh.show(c, v, func(w *tableWriter) {
			w.row("NODE", "CONNECTED", "ROLE", "LAG")
			for _, s := range v.Seats {
				w.row(s.Node, yesNo(s.Connected), roleOf(&s), lagOf(&s))
			}
		})
	})
}

func (sh *shell) noteVoters(v kv.Voters) {
	switch {
	case len(v.Seats) == 0:
		sh.notef("this node has no copy of consistent tables: the first 'kvnode table create --consistency strong' chooses the voters")
	case v.Changing:
		sh.notef("a change is under way")
	case v.Fixed:
		sh.notef("the number of voters is fixed until 'kvnode cluster voters --grow'")
	}
	sh.warnFewVoters(v.Names())
}

// warnFewVoters says what consistent tables depend on if they cannot spare a voter.
func (sh *shell) warnFewVoters(voters []string) {
	switch len(voters) {
	case 1:
		sh.notef("kvnode: warning: only %s votes: consistent tables stop with that node, and depend on its disc; 'kvnode cluster voters NODE...' names three", quoted(voters[0]))
	case 2:
		sh.notef("kvnode: warning: only %s and %s vote: consistent tables stop with either node, and depend on each disc", quoted(voters[0]), quoted(voters[1]))
	}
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
