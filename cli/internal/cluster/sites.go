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

func (sh *commands) sitesCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:  "sites",
		Usage: "list the sites, how far each lags behind, and whether the cluster would survive its loss",
		Description: "ROUND TRIP and LAG are measured by the node you connect to. LAG is the age of that node's oldest write that has not " +
			"reached the site yet.\n\n" +
			"SAFE TO LOSE is yes if, without the site, every table would keep its data and could still be written at its --ack level. " +
			"Otherwise, DETAILS names the tables at risk.\n\n" +
			"Before you take a site down, run 'kvnode cluster health --without SITE', which also checks that the site's writes have " +
			"reached another site. " + shell.JSONArray,
		Action: sh.sites,
	}, "kvnode cluster sites", "kvnode cluster sites --output json")
}

func (sh *commands) sites(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		sites, err := client.Sites(ctx)
		if err != nil {
			return fmt.Errorf("list sites: %w", err)
		}
		return sh.Show(c, sites, func(w *shell.TableWriter) { fillSites(w, sites) })
	})
}

func fillSites(w *shell.TableWriter, sites []kv.SiteStatus) {
	w.Row("SITE", "MEMBERS", "VOTERS", "ROUND TRIP", "LAG", "SAFE TO LOSE", "DETAILS")
	for _, s := range sites {
		name, members, roundTrip, lag := s.Name, slices.Clone(s.Members), "-", s.Lag.Round(time.Millisecond).String()
		if s.Self {
			name, lag = name+" (self)", "-"
		}
		if s.RoundTrip > 0 {
			roundTrip = s.RoundTrip.Round(100 * time.Microsecond).String()
		}
		for i, member := range members {
			if slices.Contains(s.Down, member) {
				members[i] += "(down)"
			}
		}
		var details []string
		for _, r := range slices.Concat(s.Risks, s.Notes) {
			details = append(details, health.DescribeRisk(r))
		}
		w.Row(name, strings.Join(members, ","), shell.OrDash(strings.Join(s.Voters, ",")), roundTrip, lag, shell.YesNo(s.MayBeLost),
			shell.OrDash(shell.Printable(strings.Join(details, "; "))))
	}
}

// hasSites reports whether some member was started with --site.
func hasSites(members []kv.Member) bool {
	return slices.ContainsFunc(members, func(m kv.Member) bool { return m.Site != "" })
}
