package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// healthPollInterval is the interval between checks with --wait.
const healthPollInterval = 200 * time.Millisecond

func (sh *commands) healthCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:  "health",
		Usage: "check all members, to see whether one node can safely be stopped",
		Description: "The exit code is 0 if all members are healthy.\n\n" +
			"It is 5 if the problem may go away by itself: a member is unreachable, not ready or still catching up, strong tables are " +
			"waiting for a voter, chunks are missing, or a shard would not survive the loss of a node.\n\n" +
			"It is 1 if all members are serving but you need to repair something, such as a failed disk, full memory or users files that " +
			"differ.\n\n" +
			"Warnings do not change the exit code, unless you pass --strict. There is a warning if a handler has failed to resolve keys, " +
			"if the path of a rule is misspelled, " +
			"if merge records take over half of --merge-record-bytes, if the memory for data is over 80% full, if a device is " +
			"offline, or if a node with --join has started alone. DETAILS also says whether each three-way table is inside the fault " +
			"model, and mentions unprotected ports, certificates that expire within a week, and corrupt data that a node has " +
			"found.\n\n" +
			"--without SITE also checks that the cluster would survive the loss of that site. Every table must keep its data and stay " +
			"writable at its --ack level, and all but the last five seconds of the site's writes must have reached another site. If not, " +
			"the exit code is 5, and the last row names the tables at risk and says what to do. Losing the keys of local and owned tables " +
			"does not count, because they are meant to disappear with their nodes.\n\n" +
			"The command gets the list of members from the node at --addr, and asks each member with the same login. It cannot ask a " +
			"member that serves no HTTP, or that lacks TLS when you connect over HTTPS. For those, it uses what the first node knows. " + shell.JSONArray,
		Flags: []cli.Flag{
			&cli.DurationFlag{
				Name:        "wait",
				DefaultText: "check once",
				Usage:       "keep checking for up to this `DURATION`, until all members are healthy",
			},
			&cli.BoolFlag{Name: "strict", Usage: "also fail on a warning, with exit code 1; --wait then waits until there is none"},
			&cli.StringFlag{Name: "without", Usage: "also require that the cluster could lose this `SITE`"},
		},
		Action: sh.health,
	}, "kvnode cluster health", "kvnode cluster health --wait 1m --output json")
}

func (sh *commands) health(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	members, err := sh.awaitHealth(c)
	if err != nil {
		return fmt.Errorf("check the cluster: %w", err)
	}
	if err := sh.Show(c, members, members.fill); err != nil {
		return err
	}
	return members.exitError(c.Bool("strict"))
}

// awaitHealth polls until all members are healthy or --wait has elapsed, and returns the last
// result.
func (sh *commands) awaitHealth(c *cli.Context) (clusterHealth, error) {
	end := time.Now().Add(c.Duration("wait"))
	for {
		members, err := sh.checkHealth(c)
		healthy, permanent := err == nil && members.exitError(c.Bool("strict")) == nil, err != nil && shell.ExitCode(err) != rest.ExitUnavailable
		if healthy || permanent || !time.Now().Before(end) || !wait.Sleep(c.Context, healthPollInterval) {
			return members, err
		}
	}
}

// checkHealth queries the node at --addr, and then all members that it knows, concurrently.
func (sh *commands) checkHealth(c *cli.Context) (clusterHealth, error) {
	first, err := sh.healthReport(c, shell.AddrsOf(c)...)
	if err != nil {
		return nil, err
	}
	secure := slices.ContainsFunc(shell.AddrsOf(c), isHTTPS) || c.String("cacert") != "" || c.String("cert") != ""
	members := health.Check(first, func(m kv.Member) (health.Report, error) {
		switch {
		case isHTTPS(m.HTTP):
			return sh.healthReport(c, m.HTTP)
		case secure:
			return health.Report{}, health.NotAskedError("it does not use TLS, so credentials would be sent unencrypted")
		}
		return sh.healthReport(c, "http://"+m.HTTP)
	})
	err = sh.askForHealth(c, shell.AddrsOf(c), func(ctx context.Context, client *rest.Client) (err error) {
		members, err = members.WithSites(ctx, first, client, c.String("without"))
		members.NoteRules(ctx, first, client)
		return err
	})
	return clusterHealth(members), err
}

func isHTTPS(addr string) bool { return strings.HasPrefix(strings.ToLower(addr), "https://") }

func (sh *commands) healthReport(c *cli.Context, addrs ...string) (r health.Report, err error) {
	err = sh.askForHealth(c, addrs, func(ctx context.Context, client *rest.Client) (err error) {
		r, err = health.Ask(ctx, client)
		return err
	})
	return r, err
}

// askForHealth calls ask with a client of these addresses, and the time that a member has to respond.
func (sh *commands) askForHealth(c *cli.Context, addrs []string, ask func(context.Context, *rest.Client) error) error {
	client, err := sh.ClientOf(c, addrs...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := shell.WithTimeout(c.Context, c)
	defer cancel()
	if !c.IsSet("timeout") {
		ctx, cancel = context.WithTimeout(ctx, health.Timeout)
		defer cancel()
	}
	return ask(ctx, client)
}

// clusterHealth is the health of all members, with methods to present it.
type clusterHealth health.Cluster

func (c clusterHealth) fill(w *shell.TableWriter) {
	w.Row("NODE", "HTTP", "HEALTH", "DETAILS")
	for _, h := range c {
		details := shell.Printable(strings.Join(slices.Concat(h.Problems, h.Notes), "; "))
		w.Row(shell.Cell(h.Name), shell.Cell(shell.OrDash(h.HTTP)), shownHealth(h), shell.OrDash(strings.Join(strings.Fields(details), " ")))
	}
}

// shownHealth returns the HEALTH column, which also draws attention to warnings.
func shownHealth(h *health.Member) string {
	if h.Health == health.Healthy && h.HasWarning() {
		return "warning"
	}
	return h.Health
}

// exitError returns the error that the command exits with, nil if all are healthy. With isStrict, they
// must also have no warning.
func (c clusterHealth) exitError(isStrict bool) error {
	err := health.Cluster(c).Err()
	if err == nil && isStrict {
		err = health.Cluster(c).Warning()
	}
	switch {
	case err == nil:
		return nil
	case health.Cluster(c).MayPass():
		return cli.Exit(shell.Printable(err.Error()), rest.ExitUnavailable)
	default:
		return cli.Exit(shell.Printable(err.Error()), rest.ExitError)
	}
}
