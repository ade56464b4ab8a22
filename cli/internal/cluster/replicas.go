package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) replicasCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:  "replicas",
		Usage: "list the read replicas and devices, and the node that each follows",
		Description: "LAG counts the changes that a replica has not confirmed yet. A replica confirms once a second, and is shown as " +
			"silent after three seconds without a confirmation. A replica that is not connected is not listed.\n\n" +
			"A device confirms every 30 s, and stays listed while it is offline. PENDING and BLOCKED count the writes that it had queued " +
			"when it last reported.\n\n" +
			"A row without a name is harmless. It is a device that has not connected since all nodes restarted, or the old ID of a device " +
			"that was restored. Offline devices leave the list after --forget-devices-after. " +
			shell.JSONArray,
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "limit", Usage: "maximum `NUMBER` of rows; replicas come first, and then devices", DefaultText: "all"},
			&cli.StringFlag{Name: "after", Usage: "continue after the rows of an earlier call with --limit, which has printed this `CURSOR`"},
		},
		Action: sh.replicas,
	}, "kvnode cluster replicas", "kvnode cluster replicas --output json")
}

func (sh *commands) replicas(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	if c.IsSet("limit") && c.Int("limit") < 1 {
		return shell.Usagef("--limit %d: give a positive number", c.Int("limit"))
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		listed, err := listReplicas(ctx, client, c.String("after"), c.Int("limit"))
		if err != nil {
			return fmt.Errorf("list read replicas: %w", err)
		}
		if listed.Next != "" {
			defer sh.Notef("kvnode: there are more: continue with --after %s", shell.Printable(listed.Next))
		}
		return sh.Show(c, listed.Replicas, func(w *shell.TableWriter) { fillReplicas(w, listed.Replicas) })
	})
}

// listReplicas joins pages until it has limit rows, or all if that is 0.
func listReplicas(ctx context.Context, client *rest.Client, after string, limit int) (kv.ReadReplicaPage, error) {
	listed := kv.ReadReplicaPage{Replicas: []kv.ReadReplica{}, Next: after}
	for {
		page, err := client.ReadReplicaPage(ctx, kv.ReadReplicaQuery{After: listed.Next, Limit: max(limit-len(listed.Replicas), 0)})
		listed.Replicas, listed.Next = append(listed.Replicas, page.Replicas...), page.Next
		if isFull := limit > 0 && len(listed.Replicas) >= limit; err != nil || page.Next == "" || isFull {
			return listed, err
		}
	}
}

func fillReplicas(w *shell.TableWriter, replicas []kv.ReadReplica) {
	heading := []any{"REPLICA", "CORE", "STATE", "LAG", "TABLES", "LAST FULL COPY"}
	hasDevices := slices.ContainsFunc(replicas, func(r kv.ReadReplica) bool { return r.Device != nil })
	if hasDevices {
		heading = slices.Insert(heading, 3, "LAST HEARD", "PENDING", "BLOCKED", "DEVICE")
	}
	w.Row(heading...)
	for _, r := range replicas {
		state, tables := string(r.State), strings.Join(r.Tables, ",")
		if r.State == kv.ReadReplicaSilent {
			state += " for " + r.Silence.Round(time.Second).String()
		}
		if r.Name == "" && r.State == kv.ReadReplicaOffline {
			state = "known from its writes"
		}
		if r.MoreTables {
			tables += ",..."
		}
		row := []any{shell.Cell(shell.OrDash(r.Name)), shell.OrDash(r.Core), state, r.Lag, shell.Cell(shell.OrDash(tables)), describeFullCopy(r.LastFullCopy)}
		if hasDevices {
			row = slices.Insert(row, 3, deviceCells(r)...)
		}
		w.Row(row...)
	}
}

// deviceCells returns the columns that only a device fills.
func deviceCells(r kv.ReadReplica) []any {
	cells := []any{"-", "-", "-", "-"}
	if r.Device == nil {
		return cells
	}
	cells[0], cells[3] = r.Device.LastHeard.UTC().Format(time.RFC3339), shell.Cell(shell.OrDash(r.Device.ID))
	if r.User != "" {
		cells[3] = fmt.Sprint(cells[3], " (", shell.Cell(r.User), ")")
	}
	if p := r.Device.Pending; p != nil {
		cells[1], cells[2] = p.Writes, p.Blocked
	}
	return cells
}

func describeFullCopy(c kv.FullCopy) string {
	if c.Table == "" {
		return "-"
	}
	return fmt.Sprintf("%s at %s: %s, %s in %s", shell.Cell(c.Table), c.Finished.UTC().Format(time.RFC3339),
		shell.Plural(int(c.Keys), "key"), shell.Size(int64(c.Bytes)), c.Duration.Round(time.Millisecond))
}

// fillReplicaStatus is fillStatus for a read replica.
func fillReplicaStatus(w *shell.TableWriter, s kv.Status) {
	r, staleness := s.ReadReplica, "unknown"
	if r.Staleness != kv.Forever {
		staleness = r.Staleness.Round(time.Millisecond).String()
	}
	w.Row("replica", s.Name)
	w.Row("cluster", shell.OrDash(s.Cluster))
	w.Row("core", shell.OrDash(r.Core))
	w.Row("ready", shell.YesNo(s.Ready))
	w.Row("staleness", staleness)
	w.OptionalRow("problem", shell.Printable(r.Problem))
	w.Row("uptime", s.Uptime.Round(time.Second))
	w.OptionalRow("users", s.Users)
	if s.Exposed {
		w.Row("warning", health.ExposedWarning)
	}
	w.OptionalRow("selected", shell.Printable(shell.JoinList(r.Selection)))
	w.OptionalRow("missing", shell.Printable(shell.JoinList(r.Missing)))
	w.Row("tables", s.Tables)
	w.Row("keys", s.Keys)
	w.Row("memory", shell.Size(r.Bytes))
	if r.Pending != nil {
		fillQueueStatus(w, *r.Pending)
		w.OptionalRow("disk", shell.Printable(s.Disc))
	}
}

// fillQueueStatus adds the rows of a device.
func fillQueueStatus(w *shell.TableWriter, p kv.PendingSummary) {
	w.Row("pending", fmt.Sprintf("%s, %s of %s", shell.Plural(p.Writes, "write"), shell.Size(p.Bytes), shell.Size(p.MaxBytes)))
	if p.Writes > 0 {
		w.Row("blocked", p.Blocked)
		w.Row("oldest", p.Age.Round(time.Second))
	}
}
