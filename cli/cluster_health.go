package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// healthPatience is how long a member may take to answer, unless --timeout says.
	healthPatience = 5 * time.Second
	// healthPause is the time between two rounds of --wait.
	healthPause = 200 * time.Millisecond
)

func (sh *shell) healthCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name:  "health",
		Usage: "ask every member whether it is well",
		Description: "It ends with 0 if all are well, with 5 if one does not answer, is not ready or is cut off, " +
			"and with 1 if all serve but something needs mending: a disc, or users that differ. " + jsonArray,
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "wait", DefaultText: "ask once", Usage: "`TIME` to go on asking until all are well"},
		},
		Action: sh.health,
	}, "kvnode cluster health", "kvnode cluster health --wait 1m --output json")
}

func (sh *shell) health(c *cli.Context) error {
	if _, err := operands(c, ""); err != nil {
		return err
	}
	members, err := sh.awaitHealth(c)
	if err != nil {
		return fmt.Errorf("ask for the members: %w", err)
	}
	if err := sh.show(c, members, members.fill); err != nil {
		return err
	}
	return members.verdict()
}

// awaitHealth asks until all are well or --wait is over, and returns the last answers.
func (sh *shell) awaitHealth(c *cli.Context) (clusterHealth, error) {
	end := time.Now().Add(c.Duration("wait"))
	for {
		members, err := sh.askHealth(c)
		well, hopeless := err == nil && members.verdict() == nil, err != nil && exitCode(err) != rest.ExitUnavailable
		if well || hopeless || !time.Now().Before(end) {
			return members, err
		}
		select {
		case <-c.Done():
			return members, err
		case <-time.After(healthPause):
		}
	}
}

// askHealth asks the node of --addr, and then all members that it knows, side by side.
func (sh *shell) askHealth(c *cli.Context) (clusterHealth, error) {
	first, err := sh.statusAt(c, addrsOf(c)...)
	if err != nil {
		return nil, err
	}
	secure := slices.ContainsFunc(addrsOf(c), isHTTPS) || c.String("cacert") != "" || c.String("cert") != ""
	members := make(clusterHealth, len(first.Members))
	var asking sync.WaitGroup
	for i, m := range first.Members {
		h := &memberHealth{Name: m.Name, HTTP: m.HTTP, Health: healthy}
		switch members[i] = h; {
		case m.Self:
			h.judge(first, nil)
		case m.HTTP == "":
			h.judgeUnasked(m, "it serves no HTTP")
		case secure && !isHTTPS(m.HTTP):
			h.judgeUnasked(m, "it has no TLS, and credentials would travel in the clear")
		case isHTTPS(m.HTTP):
			asking.Go(func() { h.judge(sh.statusAt(c, m.HTTP)) })
		default:
			asking.Go(func() { h.judge(sh.statusAt(c, "http://"+m.HTTP)) })
		}
	}
	asking.Wait()
	return members, nil
}

func isHTTPS(addr string) bool { return strings.HasPrefix(strings.ToLower(addr), "https://") }

func (sh *shell) statusAt(c *cli.Context, addrs ...string) (kv.Status, error) {
	client, err := sh.clientOf(c, addrs...)
	if err != nil {
		return kv.Status{}, err
	}
	defer client.Close()
	ctx, cancel := within(c.Context, c)
	defer cancel()
	if !c.IsSet("timeout") {
		ctx, cancel = context.WithTimeout(ctx, healthPatience)
		defer cancel()
	}
	return client.Status(ctx)
}

// How well a member is.
const (
	healthy     = "healthy"
	degraded    = "degraded"    // it serves, and somebody has to mend something
	unavailable = "unavailable" // it does not answer, or not from the data of the cluster
)

// memberHealth is what was found out about one member.
type memberHealth struct {
	Name     string   `json:"name"`
	HTTP     string   `json:"http"`
	Health   string   `json:"health"`
	Problems []string `json:"problems,omitempty"`
	// Notes are worth knowing, and change nothing in Health.
	Notes []string `json:"notes,omitempty"`

	cut bool // from some member
}

func (h *memberHealth) found(health, problem string) {
	if h.Health != unavailable {
		h.Health = health
	}
	h.Problems = append(h.Problems, problem)
}

// judge takes the member's answer.
func (h *memberHealth) judge(s kv.Status, err error) {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		h.found(unavailable, "does not answer in time")
	case err != nil:
		h.found(unavailable, err.Error())
	case s.Name != h.Name:
		h.found(unavailable, "node "+word(s.Name)+" answers at its address")
	default:
		h.judgeService(s)
		h.judgeUpkeep(s)
	}
}

func (h *memberHealth) judgeService(s kv.Status) {
	if !s.Ready {
		h.found(unavailable, "is not ready")
	}
	if s.Network != "" {
		h.found(unavailable, s.Network)
	}
	if s.Consistent != nil && s.Consistent.Problem != "" {
		h.found(unavailable, "consistent tables: "+s.Consistent.Problem)
	}
	for _, m := range s.Members {
		if !m.Connected {
			h.found(degraded, "is not connected to "+word(m.Name))
			h.cut = true
		}
	}
}

func (h *memberHealth) judgeUpkeep(s kv.Status) {
	if s.Disc != "" {
		h.found(degraded, s.Disc)
	}
	for _, mismatch := range usersMismatches(s) {
		h.found(degraded, mismatch)
	}
	if s.Exposed {
		h.Notes = append(h.Notes, exposedWarning)
	}
	if s.Routes == "switching" {
		h.Notes = append(h.Notes, "routes are still switching: its log says whom it waits for")
	}
	for _, use := range slices.Sorted(maps.Keys(s.CertificatesEnding)) {
		end, verb := s.CertificatesEnding[use], "expires"
		if end.Before(time.Now()) {
			verb = "expired"
		}
		h.Notes = append(h.Notes, fmt.Sprintf("%s certificate %s at %s", use, verb, end.UTC().Format(time.RFC3339)))
	}
	if s.Findings > 0 {
		h.Notes = append(h.Notes, fmt.Sprintf("findings of the self-audit: %d", s.Findings))
	}
}

// judgeUnasked takes what the first node knows of a member that cannot be asked.
func (h *memberHealth) judgeUnasked(m kv.Member, why string) {
	h.Notes = append(h.Notes, "not asked: "+why)
	switch {
	case !m.Connected:
		h.found(unavailable, "is not connected")
	case !m.Ready:
		h.found(unavailable, "is not ready")
	}
}

// clusterHealth is what was found out about all members.
type clusterHealth []*memberHealth

func (c clusterHealth) fill(w *grid) {
	w.row("NODE", "HTTP", "HEALTH", "DETAILS")
	for _, h := range c {
		details := printable(strings.Join(slices.Concat(h.Problems, h.Notes), "; "))
		w.row(cell(h.Name), cell(orDash(h.HTTP)), h.Health, orDash(strings.Join(strings.Fields(details), " ")))
	}
}

// verdict returns the error that the command ends with, nil if all are well.
func (c clusterHealth) verdict() error {
	var unwell []string
	code := rest.ExitError
	for _, h := range c {
		if h.Health != healthy {
			unwell = append(unwell, word(h.Name))
		}
		if h.Health == unavailable || h.cut {
			code = rest.ExitUnavailable
		}
	}
	if len(unwell) == 0 {
		return nil
	}
	return cli.Exit("members that are not healthy: "+joined(unwell), code)
}
