package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) replicasCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:  "replicas",
		Usage: "list the read replicas, and the node that each follows",
		Description: "LAG counts the changes that a replica has not confirmed yet; it confirms once a second. A " +
			"replica that has confirmed nothing for 3 s is silent, and one without a connection is not listed. " + shell.JSONArray,
		Action: sh.replicas,
	}, "kvnode cluster replicas", "kvnode cluster replicas --output json")
}

func (sh *commands) replicas(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		replicas, err := client.ReadReplicas(ctx)
		if err != nil {
			return fmt.Errorf("list read replicas: %w", err)
		}
		return sh.Show(c, replicas, func(w *shell.TableWriter) { fillReplicas(w, replicas) })
	})
}

func fillReplicas(w *shell.TableWriter, replicas []kv.ReadReplica) {
	w.Row("REPLICA", "CORE", "STATE", "LAG", "TABLES", "LAST FULL COPY")
	for _, r := range replicas {
		state, tables := string(r.State), strings.Join(r.Tables, ",")
		if r.State == kv.ReadReplicaSilent {
			state += " for " + r.Silence.Round(time.Second).String()
		}
		if r.MoreTables {
			tables += ",..."
		}
		w.Row(shell.Cell(shell.OrDash(r.Name)), r.Core, state, r.Lag, shell.Cell(shell.OrDash(tables)), describeFullCopy(r.LastFullCopy))
	}
}

func describeFullCopy(c kv.FullCopy) string {
	if c.Table == "" {
		return "-"
	}
	return fmt.Sprintf("%s at %s: %s, %.1f MiB in %s", shell.Cell(c.Table), c.Finished.UTC().Format(time.RFC3339),
		shell.Plural(int(c.Keys), "key"), float64(c.Bytes)/(1<<20), c.Duration.Round(time.Millisecond))
}
