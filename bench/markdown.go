package main

import (
	"fmt"
	"slices"
	"strings"
)

const legend = `etcd, kvnode-strong and kvnode-disc sync each write to disk before they acknowledge it, the first two on a majority; all others keep
data in memory only. CPU time, system calls (all kinds, all threads), context switches and allocations are for one
operation. *Server* is the sum of the server processes. *Client* is the process that asks, with any node embedded in it:
one for kvnode-set (Value, Set), kvnode-put (Get, Put) and those that end in -lib, all three for kvnode-together (Value, Set; Get after a split).
kvnode-http calls Value and Put; so does kvnode-http-1, whose servers have GOMAXPROCS=1. etcd's clients share one gRPC
connection. Resident memory includes garbage.
`

// page is Markdown that is being written.
type page struct{ strings.Builder }

func (p *page) printf(format string, args ...any) { _, _ = fmt.Fprintf(p, format, args...) }

func (p *page) row(cells ...string) { p.printf("| %s |\n", strings.Join(cells, " | ")) }

func (p *page) table(title string, headings ...string) {
	p.printf("\n### %s\n\n", title)
	p.row(headings...)
	p.printf("%s|\n", strings.Repeat("|---", len(headings)))
}

func (r report) markdown() string {
	var p page
	p.printf("%s.\n", strings.Join(append([]string{r.Machine}, r.Versions...), "; "))
	p.printf("Medians of %s, with the lowest and the highest in brackets.\n%s", counted(r.Rounds, "round"), legend)
	if len(r.Targets) > 0 {
		p.table("Targets", "work", "unit", "kvnode", "peer", "kvnode / peer", "target", "kvnode / target", "reached")
	}
	for _, v := range r.Targets {
		p.verdict(v)
	}
	from := 0
	for i, res := range r.Results {
		if i+1 == len(r.Results) || r.Results[i+1].Section != res.Section {
			p.section(r.Results[from:i+1], r.Rounds)
			from = i + 1
		}
	}
	if r.failure() != nil {
		p.failures(r.Results)
	}
	return p.String()
}

func (p *page) verdict(v verdict) {
	peer, ofPeer, bound, ofTarget, reached := "", "", "≤ "+number(v.Bound), "", "not measured"
	if v.OfPeer != 0 {
		peer, ofPeer = v.Peer+" "+v.PeerFigure.String(), number(v.OfPeer)
	}
	if v.Metric.isRate() {
		bound = "≥ " + number(v.Bound)
	}
	if v.Relative {
		bound += " × " + v.Peer
	}
	if v.Reached != nil {
		ofTarget, reached = number(v.OfTarget), "no"
		if *v.Reached {
			reached = "yes"
		}
	}
	p.row(v.Work, v.Metric.heading(), v.Figure.String(), peer, ofPeer, bound, ofTarget, reached)
}

// section is a table with the columns that its results have.
func (p *page) section(results []*result, rounds int) {
	headings := []string{"work", "system"}
	var metrics []metric
	for _, c := range columns() {
		if slices.ContainsFunc(results, func(r *result) bool { return r.Figures[c.metric].Rounds != nil }) {
			headings, metrics = append(headings, c.heading), append(metrics, c.metric)
		}
	}
	p.table(results[0].Section, headings...)
	for i, r := range results {
		cells := []string{r.Work, r.System}
		if i > 0 && results[i-1].Work == r.Work {
			cells[0] = ""
		}
		if r.Rounds < rounds {
			cells[1] += " (" + counted(r.Rounds, "round") + ")"
		}
		show := spread.String
		for _, m := range metrics {
			cells, show = append(cells, show(r.Figures[m])), spread.median
		}
		p.row(cells...)
	}
}

func (p *page) failures(results []*result) {
	p.table("Failures", "row", "system", "error")
	oneCell := strings.NewReplacer("\n", "; ", "|", `\|`)
	for _, r := range results {
		for _, text := range r.Errors {
			p.row(r.Row, r.System, oneCell.Replace(text))
		}
	}
}

// listOf is a table of the rows and their systems.
func listOf(trials []trial) string {
	var (
		p       page
		systems []string
	)
	p.table("Rows", "row", "section", "work", "systems")
	for i, t := range trials {
		systems = append(systems, t.System)
		if i+1 == len(trials) || trials[i+1].Row != t.Row {
			p.row(t.Row, t.section, t.title, strings.Join(systems, ", "))
			systems = nil
		}
	}
	return p.String()
}
