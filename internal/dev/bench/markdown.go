package main

import (
	"fmt"
	"slices"
	"strings"
)

const legend = `Ratios are between figures of the same round; a column such as */ redis* divides the first figure by that system's.
CPU time, system calls, context switches and allocations are for one operation. *Server* is the sum of the server
processes. *Client* is the process that asks, with any node embedded in it. Resident memory includes garbage.
The systems give different guarantees: etcd, strong tables and tables on disk sync each write, and all others keep data in memory.
`

// page is Markdown that is being written.
type page struct{ strings.Builder }

func (p *page) printf(format string, args ...any) { _, _ = fmt.Fprintf(p, format, args...) }

func (p *page) row(cells ...string) { p.printf("| %s |\n", strings.Join(cells, " | ")) }

func (p *page) table(title string, headings ...string) {
	p.printf("\n## %s\n\n", title)
	p.header(headings...)
}

func (p *page) header(headings ...string) {
	p.row(headings...)
	p.printf("%s|\n", strings.Repeat("|---", len(headings)))
}

func (r report) markdown() string {
	var p page
	p.printf("%s.\n", strings.Join(append([]string{r.Machine}, r.Versions...), "; "))
	p.printf("Medians of %s, with the lowest and the highest in brackets.\n", counted(r.Rounds, "round"))
	p.printf("%s", legend)
	p.targets(r)
	p.sections(r)
	if len(r.Bases) > 0 {
		p.regressions(r)
	}
	if r.failure() != nil {
		p.failures(r.Results)
	}
	return p.String()
}

// sparseTable is a table without the columns that are empty in all rows.
func (p *page) sparseTable(title string, headings []string, rows [][]string) {
	filled := func(cells []string) (kept []string) {
		for i, cell := range cells {
			if slices.ContainsFunc(rows, func(row []string) bool { return row[i] != "" }) {
				kept = append(kept, cell)
			}
		}
		return kept
	}
	if len(rows) > 0 {
		p.table(title, filled(headings)...)
	}
	for _, cells := range rows {
		p.row(filled(cells)...)
	}
}

func (p *page) targets(r report) {
	var rows [][]string
	for _, v := range r.Targets {
		bound, reached := "≤ ", "not measured"
		if v.Metric.isRate() {
			bound = "≥ "
		}
		if v.Reached != nil {
			reached = map[bool]string{true: "yes", false: "no"}[*v.Reached]
		}
		rows = append(rows, []string{
			v.Work, v.Metric.heading(), v.System, v.Figure.median(), r.figure(v.trialID, totalCPU).median(),
			v.Peer.System, v.PeerFigure.median(), r.figure(v.Peer, totalCPU).median(),
			v.BaseRatio.String(), v.Ratio.String(), bound + number(v.Bound), reached,
		})
	}
	p.sparseTable("Targets", []string{
		"work", "unit", "system", "figure", "CPU µs", "peer", "its figure", "its CPU µs",
		"base's ratio", "ratio", "target", "reached",
	}, rows)
}

func (p *page) sections(r report) {
	for _, results := range runsOf(r.Results, func(res *result) string { return res.Section }) {
		p.section(results, r.Rounds)
	}
}

// section shows the main figure with its spread and its ratios, and the medians of the others.
func (p *page) section(results []*result, rounds int) {
	shown := slices.DeleteFunc(columns(), func(c column) bool {
		return !slices.ContainsFunc(results, func(r *result) bool { return r.has(c.metric) })
	})
	if len(shown) == 0 {
		return
	}
	var headings []string
	rows := make([][]string, len(results))
	add := func(heading string, cell func(*result) string) {
		headings = append(headings, heading)
		for i, r := range results {
			rows[i] = append(rows[i], cell(r))
		}
	}
	add("work", func(r *result) string { return r.Work + " (`" + r.Row + "`)" })
	add("system", func(r *result) string { return r.System })
	add(shown[0].heading, func(r *result) string { return r.Figures[shown[0].metric].String() })
	for _, peer := range peersOf(results) {
		name := strings.TrimPrefix(peer, baseSeparator)
		add("/ "+name, func(r *result) string { return r.Ratios[peer][shown[0].metric].String() })
		add("CPU / "+name, func(r *result) string { return r.costRatio(peer, shown[0].metric).String() })
	}
	for _, c := range shown[1:] {
		add(c.heading, func(r *result) string { return r.Figures[c.metric].median() })
	}
	for i, r := range results {
		if i > 0 && results[i-1].Row == r.Row {
			rows[i][0] = ""
		}
		if r.Rounds < rounds {
			rows[i][1] += " (" + counted(r.Rounds, "round") + ")"
		}
	}
	p.sparseTable(results[0].Section, headings, rows)
}

// costRatio is the ratio of processor times to a base, or to a peer that lacks the main figure.
func (r *result) costRatio(peer string, main metric) spread {
	if m := r.cost(); m != main && m != r.mainMetric() && (strings.HasPrefix(peer, baseSeparator) || len(r.Ratios[peer][main].Rounds) == 0) {
		return r.Ratios[peer][m]
	}
	return spread{}
}

// peersOf returns the keys of Ratios that the results can have: the peers, and then the bases.
func peersOf(results []*result) []string {
	var peers, bases []string
	for _, r := range results {
		if _, name, ok := strings.Cut(r.System, baseSeparator); ok && !slices.Contains(bases, baseSeparator+name) {
			bases = append(bases, baseSeparator+name)
		} else if !ok && !slices.Contains(peers, r.System) {
			peers = append(peers, r.System)
		}
	}
	return append(peers, bases...)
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
