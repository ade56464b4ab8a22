package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/cli/internal/version"
	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) clusterCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:  "cluster",
		Usage: "inspect the cluster, and manage its members and voters",
		Subcommands: []*cli.Command{
			shell.WithExamples(&cli.Command{
				Name:  "members",
				Usage: "list the members known to the node you connect to",
				Description: "RELEASE is the version of kvnode whose features the member supports. INCARNATION is a random ID that " +
					"changes whenever the member starts or restarts. " + shell.JSONArray,
				Action: sh.members,
			},
				"kvnode cluster members", "kvnode cluster members --output json"),
			shell.WithExamples(&cli.Command{Name: "status", Usage: "show the status of the node you connect to", Action: sh.status},
				"kvnode cluster status", "kvnode cluster status --addr 127.0.0.1:7070"),
			sh.healthCommand(),
			sh.sitesCommand(),
			sh.replicasCommand(),
			sh.votersCommand(),
			sh.recoverCommand(),
			sh.adoptCommand(),
			sh.acceptCommand(),
			shell.WithExamples(&cli.Command{
				Name: "forget", Usage: "remove permanently lost members, so that nothing waits for them", ArgsUsage: "NODE...", Action: sh.forget,
				Description: "NODE may also be an address from the --join list of the node you connect to. That node then no longer waits " +
					"for the address before it creates the first strong table.\n\n" +
					"If the member has copies of shards, they are first moved to other nodes. To remove such a node while it is running, " +
					"run this command to move its copies, then stop the node, and run the command again.\n\n" +
					"If some value of a content table is on no reachable node, a member that is down may have its last copy. You then need " +
					"--force to forget that member, and it is never forgotten automatically. Afterwards, delete the keys whose values are " +
					"lost, because they hold up other members after a restart.\n\n" +
					"If the command times out, the cluster continues the work. Run the command again to see the result.",
				Flags: []cli.Flag{&cli.BoolFlag{Name: "force", Usage: "forget them even if values of content tables are lost with them"}, shell.YesFlag()},
			}, "kvnode cluster forget b", "kvnode cluster forget b c --addr 127.0.0.1:7070"),
		},
	}, "kvnode cluster members", "kvnode cluster status")
}

func (sh *commands) members(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		members, err := client.Members(ctx)
		if err != nil {
			return fmt.Errorf("list members: %w", err)
		}
		sh.noteOutdated(members)
		if hasSeats(members) {
			voters, _ := client.Voters(ctx) // only for a warning; a voter may no longer be a member
			sh.WarnFewVoters(voters.Names())
		}
		return sh.Show(c, members, func(w *shell.TableWriter) { fillMembers(w, members) })
	})
}

// noteOutdated names the members whose older release keeps newer features disabled.
func (sh *commands) noteOutdated(members []kv.Member) {
	var latest kv.Release
	for _, m := range members {
		latest = max(latest, m.Release)
	}
	var outdated []string
	for _, m := range members {
		if m.Release > 0 && m.Release < latest { // it is 0 if it is not known
			outdated = append(outdated, shell.Truncate(m.Name))
		}
	}
	if len(outdated) > 0 {
		sh.Notef("the newest features stay disabled until these members are upgraded or forgotten: %s", strings.Join(outdated, ", "))
	}
}

func (sh *commands) forget(c *cli.Context) error {
	names, err := shell.Operands(c, "NODE...")
	if err != nil {
		return err
	}
	assess := func(ctx context.Context, client *rest.Client) shell.Risk { return riskOfForgetting(ctx, client, names) }
	return sh.AfterConfirming(c, sh.Transfer, assess, func(ctx context.Context, client *rest.Client) error {
		forget := client.Forget
		if c.Bool("force") {
			forget = client.ForceForget
		}
		ctx, cancel := shell.WithTimeout(ctx, c)
		defer cancel()
		var unknown error // the first error about an unknown member
		for _, name := range names {
			switch err := forget(ctx, name); {
			case errors.Is(err, kv.ErrNoMember):
				unknown = cmp.Or(unknown, fmt.Errorf("forget %s: %w", shell.Quoted(name), err))
			case errors.Is(err, context.DeadlineExceeded):
				return fmt.Errorf("forget %s: %w; the node may still be checking for last copies of values, or moving copies of shards: repeat the command", shell.Quoted(name), err)
			case err != nil:
				return fmt.Errorf("forget %s: %w", shell.Quoted(name), err)
			default:
				if err := sh.ShowDone(c, "member", name, "forgotten"); err != nil {
					return err
				}
			}
		}
		return unknown
	})
}

func riskOfForgetting(ctx context.Context, client *rest.Client, names []string) shell.Risk {
	tables, absent := shell.ThreeWayState(ctx, client)
	absent = slices.DeleteFunc(absent, func(member string) bool { return !slices.Contains(names, member) })
	if len(tables) == 0 || len(absent) == 0 {
		return shell.Risk{}
	}
	return shell.Risk{
		Effect:  "edits that only " + shell.JoinList(absent) + " had are lost, and some can count twice if a forgotten member returns with its data",
		Instead: "start the member again; if its disk is lost, start it under the same name with an empty directory",
	}
}

func fillMembers(w *shell.TableWriter, members []kv.Member) {
	head := []any{"NODE", "INCARNATION", "HTTP", "ROUTE", "CONNECTED", "READY", "RESTARTS", "UPTIME", "RELEASE", "DISK"}
	if hasSeats(members) {
		head = append(head, "ROLE", "LAG")
	}
	row := func(site, lastHeard string, cells []any) {
		if hasSites(members) {
			cells = slices.Insert(cells, 1, any(site))
		}
		if slices.ContainsFunc(members, func(m kv.Member) bool { return !m.LastHeard.IsZero() }) {
			cells = append(cells, lastHeard)
		}
		w.Row(cells...)
	}
	row("SITE", "LAST HEARD", slices.Clone(head))
	for _, m := range members {
		name := m.Name
		if m.Self {
			name += " (self)"
		}
		cells := []any{
			name, shell.ShortHash(m.Incarnation.String()), shell.OrDash(m.HTTP), shell.OrDash(m.Route), shell.YesNo(m.Connected), shell.YesNo(m.Ready),
			m.Restarts, shell.OrDash(m.Uptime), version.OfLevel(m.Release), shell.YesNo(m.Disc), roleOf(m.Seat), lagOf(m.Seat),
		}
		row(m.SiteName(), lastHeardOf(m), cells[:len(head)])
	}
}

func lastHeardOf(m kv.Member) string {
	switch {
	case m.Connected:
		return "now"
	case m.LastHeard.IsZero():
		return "-"
	}
	return m.LastHeard.UTC().Format(time.RFC3339)
}

func hasSeats(members []kv.Member) bool {
	return slices.ContainsFunc(members, func(m kv.Member) bool { return m.Seat != nil })
}

func (sh *commands) status(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		status, err := client.Status(ctx)
		if err != nil {
			return fmt.Errorf("get the status: %w", err)
		}
		return sh.Show(c, status, func(w *shell.TableWriter) { fillStatus(w, status) })
	})
}

func fillStatus(w *shell.TableWriter, s kv.Status) {
	if s.ReadReplica != nil {
		fillReplicaStatus(w, s)
		return
	}
	connected := 0
	for _, m := range s.Members {
		if m.Connected {
			connected++
		}
	}
	w.Row("node", s.Name)
	w.Row("cluster", s.Cluster)
	w.OptionalRow("site", s.Site)
	w.Row("actor", s.Actor)
	w.Row("ready", shell.YesNo(s.Ready))
	w.Row("uptime", s.Uptime.Round(time.Second))
	w.Row("restarts", s.Restarts)
	w.Row("members", fmt.Sprintf("%d known, %d connected", len(s.Members), connected))
	w.Row("release", "all known members support the features of "+version.OfLevel(s.Release))
	w.OptionalRow("routes", s.Routes)
	w.OptionalRow("network", s.Network)
	w.OptionalRow("disk", s.Disc)
	w.OptionalRow("strong tables", describeReplica(s.Consistent))
	fillShardHealth(w, s.Consistent)
	w.OptionalRow("users", s.Users)
	if s.Exposed {
		w.Row("warning", health.ExposedWarning)
	}
	for _, warning := range slices.Concat(health.UsersMismatches(s), health.MemoryWarnings(s)) {
		w.Row("warning", shell.Printable(warning))
	}
	w.Row("tables", s.Tables)
	w.Row("keys", s.Keys)
	w.Row("conflicts", s.Conflicts)
	w.Row("findings", s.Findings)
	w.Row("digest", s.Digest)
	fillMemory(w, s)
}

// describeReplica summarizes the node's replica of the strong tables. It returns "" if there is
// none.
func describeReplica(c *kv.ReplicaStatus) string {
	switch {
	case c == nil:
		return ""
	case c.Problem != "":
		return fmt.Sprintf("version %d; %s", c.Version, c.Problem)
	}
	return fmt.Sprintf("version %d, leader %s", c.Version, c.Leader)
}

func fillShardHealth(w *shell.TableWriter, s *kv.ReplicaStatus) {
	if s == nil || s.Shards == nil {
		return
	}
	for _, problem := range slices.Concat(s.Shards.Unavailable, s.Shards.AtRisk, s.Shards.Orphaned) {
		w.Row("shards", shell.Printable(problem))
	}
}
