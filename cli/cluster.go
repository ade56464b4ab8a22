package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/internal/health"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *shell) clusterCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name:  "cluster",
		Usage: "show the nodes, check their health, and forget those that are gone for good",
		Subcommands: []*cli.Command{
			withExamples(&cli.Command{Name: "members", Usage: "list the nodes that the asked one knows", Description: jsonArray, Action: sh.members},
				"kvnode cluster members", "kvnode cluster members --output json"),
			withExamples(&cli.Command{Name: "status", Usage: "describe the asked node", Action: sh.status},
				"kvnode cluster status", "kvnode cluster status --addr 127.0.0.1:7070"),
			sh.healthCommand(),
			sh.votersCommand(),
			sh.recoverCommand(),
			sh.adoptCommand(),
			withExamples(&cli.Command{
				Name: "forget", Usage: "forget members that are gone for good: nothing waits for them any more", ArgsUsage: "NODE...", Action: sh.forget,
				Description: "An address of the asked node's --join may stand for NODE: then that node creates the first consistent table without it.",
			}, "kvnode cluster forget b", "kvnode cluster forget b c --addr 127.0.0.1:7070"),
		},
	}, "kvnode cluster members", "kvnode cluster status")
}

func (sh *shell) members(c *cli.Context) error {
	if _, err := operands(c, ""); err != nil {
		return err
	}
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
		members, err := client.Members(ctx)
		if err != nil {
			return fmt.Errorf("list members: %w", err)
		}
		sh.noteOutdated(members)
		if hasSeats(members) {
			voters, _ := client.Voters(ctx) // for a warning alone; a voter may be no member any more
			sh.warnFewVoters(voters.Names())
		}
		return sh.show(c, members, func(w *tableWriter) { fillMembers(w, members) })
	})
}

// noteOutdated names the members that hold back what the latest release has brought.
func (sh *shell) noteOutdated(members []kv.Member) {
	var latest kv.Release
	for _, m := range members {
		latest = max(latest, m.Release)
	}
	var outdated []string
	for _, m := range members {
		if m.Release > 0 && m.Release < latest { // the first release answers without
			outdated = append(outdated, truncate(m.Name))
		}
	}
	if len(outdated) > 0 {
		sh.notef("what release %d has brought waits until these are upgraded, or forgotten: %s", latest, strings.Join(outdated, ", "))
	}
}

func (sh *shell) forget(c *cli.Context) error {
	names, err := operands(c, "NODE...")
	if err != nil {
		return err
	}
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
		var unknown error // the first
		for _, name := range names {
			switch err := client.Forget(ctx, name); {
			case errors.Is(err, kv.ErrNoMember):
				unknown = cmp.Or(unknown, fmt.Errorf("forget %s: %w", quoted(name), err))
			case err != nil:
				return fmt.Errorf("forget %s: %w", quoted(name), err)
			default:
				if err := sh.showDone(c, "member", name, "forgotten"); err != nil {
					return err
				}
			}
		}
		return unknown
	})
}

func fillMembers(w *tableWriter, members []kv.Member) {
	head := []any{"NODE", "INCARNATION", "HTTP", "ROUTE", "CONNECTED", "READY", "RESTARTS", "UPTIME", "RELEASE", "DISC"}
	if hasSeats(members) {
		head = append(head, "ROLE", "LAG")
	}
	w.row(head...)
	for _, m := range members {
		name := m.Name
		if m.Self {
			name += " (asked)"
		}
		cells := []any{
			name, shortHash(m.Incarnation.String()), orDash(m.HTTP), orDash(m.Route), yesNo(m.Connected), yesNo(m.Ready),
			m.Restarts, orDash(m.Uptime), max(m.Release, 1), yesNo(m.Disc), roleOf(m.Seat), lagOf(m.Seat),
		}
		w.row(cells[:len(head)]...)
	}
}

func hasSeats(members []kv.Member) bool {
	return slices.ContainsFunc(members, func(m kv.Member) bool { return m.Seat != nil })
}

func (sh *shell) status(c *cli.Context) error {
	if _, err := operands(c, ""); err != nil {
		return err
	}
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
		status, err := client.Status(ctx)
		if err != nil {
			return fmt.Errorf("ask for the status: %w", err)
		}
		return sh.show(c, status, func(w *tableWriter) { fillStatus(w, status) })
	})
}

func fillStatus(w *tableWriter, s kv.Status) {
	connected := 0
	for _, m := range s.Members {
		if m.Connected {
			connected++
		}
	}
	w.row("node", s.Name)
	w.row("cluster", s.Cluster)
	w.row("actor", s.Actor)
	w.row("ready", yesNo(s.Ready))
	w.row("uptime", s.Uptime.Round(time.Second))
	w.row("restarts", s.Restarts)
	w.row("members", fmt.Sprintf("%d known, %d connected", len(s.Members), connected))
	w.row("release", fmt.Sprintf("%d is understood by all known members", max(s.Release, 1)))
	w.optionalRow("routes", s.Routes)
	w.optionalRow("network", s.Network)
	w.optionalRow("disc", s.Disc)
	w.optionalRow("consistent", describeReplica(s.Consistent))
	w.optionalRow("users", s.Users)
	if s.Exposed {
		w.row("warning", health.ExposedWarning)
	}
	for _, mismatch := range health.UsersMismatches(s) {
		w.row("warning", printable(mismatch))
	}
	w.row("tables", s.Tables)
	w.row("keys", s.Keys)
	w.row("conflicts", s.Conflicts)
	w.row("findings", s.Findings)
	w.row("digest", s.Digest)
}

// version is what this program is.
type version struct {
	Version  string `json:"version"`
	Revision string `json:"revision,omitempty"`
	Go       string `json:"go"`
}

func (sh *shell) versionCommand() *cli.Command {
	return withExamples(&cli.Command{Name: "version", Usage: "print the version of this program, as kvnode --version does", Action: sh.version},
		"kvnode version", "kvnode version --output json")
}

func (sh *shell) version(c *cli.Context) error {
	if _, err := operands(c, ""); err != nil {
		return err
	}
	v := version{Version: "(devel)", Go: runtime.Version()}
	if info, ok := debug.ReadBuildInfo(); ok {
		if info.Main.Version != "" {
			v.Version = info.Main.Version
		}
		for _, setting := range info.Settings {
			if setting.Key == "vcs.revision" {
				v.Revision = setting.Value
			}
		}
	}
	return sh.show(c, v, func(w *tableWriter) { w.row("kvnode", v.Version, orDash(shortHash(v.Revision)), v.Go) })
}
