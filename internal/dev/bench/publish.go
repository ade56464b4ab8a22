package main

// Publishing turns a report into the repository's pages. RESULTS.md is written whole, except for its last
// section, which internal/dev/bench/typing fills. In the other pages, only the text between a pair of markers is
// replaced, so the prose around it is edited by hand and has no figures. The pages show the published
// trials and nothing else: no targets, no bases.

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	resultsPage     = "internal/dev/bench/RESULTS.md"
	performancePage = "docs/reference/performance.md"
	frontPage       = "README.md"
	rulesPage       = "docs/guides/rules.md"

	partialNotice = "**Not a full run.** "
	typingHeading = "\n## Typing together\n"
)

// publication is the part of a report that the pages show.
type publication struct {
	report

	// gaps say how it falls short of a full run.
	gaps []string
	// only is set if just the rows of one table have run. They then replace only that table.
	only *separateTable
}

// separateTable is a table that can be measured and published by itself.
type separateTable struct {
	page, marker, section string
	trials                func(options) []trial
	text                  func(publication) string
	// headline is nil, or the text between the same markers in README.md.
	headline func(publication) string
}

func separateTables() []separateTable {
	return []separateTable{
		{performancePage, "durable", durableSection, durableTrials, func(p publication) string { return p.peerTable(durableSummary()) }, publication.writesHeadline},
		{performancePage, "app", appSection, appTrials, func(p publication) string { return p.peerTable(appSummary()) }, nil},
		{performancePage, "documents", largeDocumentSection, largeDocumentTrials, func(p publication) string { return p.peerTable(largeDocumentSummary()) }, publication.editsHeadline},
		{rulesPage, "shop", shopSection, shopTrials, publication.shopTable, nil},
	}
}

func newPublication(r report) publication {
	p := publication{report: r, only: onlyTableOf(r)}
	p.Bases, p.Targets, p.Results = nil, nil, nil
	if r.Scale != 1 {
		p.gaps = append(p.gaps, fmt.Sprint("the numbers of keys are scaled by ", r.Scale))
	}
	for _, t := range p.trials() {
		res, want := r.result(t.trialID), min(r.Rounds, cmp.Or(t.maxRounds, r.Rounds))
		if res.Rounds < want {
			p.gaps = append(p.gaps, fmt.Sprintf("%s on %s has %d of %s", t.Row, t.System, res.Rounds, counted(want, "round")))
		}
		if res.Rounds > 0 {
			p.Results = append(p.Results, &result{trialID: t.trialID, Section: t.section, Work: t.title, Rounds: res.Rounds, Figures: res.Figures})
		}
	}
	p.pair()
	for _, c := range slices.Concat(durableSummary(), appSummary(), largeDocumentSummary(), mergingSummary(), loadSummary(), costSummary()) {
		for _, id := range append(c.others(), c.trialID) {
			if res := p.result(id); res.Rounds > 0 && !res.has(c.metric) {
				p.gaps = append(p.gaps, fmt.Sprintf("%s on %s lacks the figure %s", id.Row, id.System, c.metric))
			}
		}
	}
	return p
}

func onlyTableOf(r report) *separateTable {
	for _, t := range separateTables() {
		if !slices.ContainsFunc(r.Results, func(res *result) bool { return res.Section != t.section }) {
			return &t
		}
	}
	return nil
}

// trials returns those that a full run has.
func (p publication) trials() []trial {
	if p.only != nil {
		return p.only.trials(options{Scale: p.Scale})
	}
	return publishedTrials(options{Scale: p.Scale})
}

// publish writes the pages into the repository at root. It writes none of them if one cannot be
// made, or if the run has gaps that are not allowed.
func (p publication) publish(root string, allowsGaps bool) error {
	if len(p.gaps) > 0 && !allowsGaps {
		return fmt.Errorf("nothing was published, because this is not a full run (run it again, or add -from FILE -partial): %s", strings.Join(p.gaps, "; "))
	}
	if p.only != nil {
		return p.publishTable(root)
	}
	performance, performanceErr := fillPage(root, performancePage, map[string]string{
		"run":       "\n" + p.notice() + p.provenance(),
		"durable":   p.peerTable(durableSummary()),
		"app":       p.peerTable(appSummary()),
		"merging":   p.peerTable(mergingSummary()),
		"documents": p.peerTable(largeDocumentSummary()),
		"loads":     p.peerTable(loadSummary()),
		"costs":     p.costTable(),
	})
	front, frontErr := fillPage(root, frontPage, map[string]string{"durable": p.notice() + p.writesHeadline(), "documents": p.editsHeadline()})
	rules, rulesErr := fillPage(root, rulesPage, map[string]string{"shop": p.shopTable() + p.notice() + p.provenance()})
	typing, typingErr := typingSection(root)
	if err := errors.Join(performanceErr, frontErr, rulesErr, typingErr); err != nil {
		return err
	}
	return errors.Join(
		writePage(root, resultsPage, p.results()+typing), writePage(root, performancePage, performance),
		writePage(root, frontPage, front), writePage(root, rulesPage, rules),
	)
}

// typingSection returns the end of the present RESULTS.md, from the heading of internal/dev/bench/typing's figures.
func typingSection(root string) (string, error) {
	content, err := os.ReadFile(filepath.Join(root, resultsPage))
	if _, section, found := strings.Cut(string(content), typingHeading); found {
		return typingHeading + section, nil
	}
	return "", err
}

func (p publication) publishTable(root string) error {
	text := p.only.text(p) + p.notice() + "This table is from a separate run. " + p.provenance()
	filled, err := fillPage(root, p.only.page, map[string]string{p.only.marker: text})
	if err != nil {
		return err
	}
	if p.only.headline != nil {
		front, err := fillPage(root, frontPage, map[string]string{p.only.marker: p.notice() + p.only.headline(p)})
		if err != nil {
			return err
		}
		if err := writePage(root, frontPage, front); err != nil {
			return err
		}
	}
	return writePage(root, p.only.page, filled)
}

func writePage(root, name, text string) error {
	return os.WriteFile(filepath.Join(root, name), []byte(text), 0o644)
}

// fillPage returns a page with each text between its markers, <!--NAME--> and <!--/-->.
func fillPage(root, name string, texts map[string]string) (string, error) {
	const end = "<!--/-->"
	content, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		return "", fmt.Errorf("-publish: %w: name the root of the repository", err)
	}
	filled := string(content)
	for marker, text := range texts {
		start := "<!--" + marker + "-->"
		before, rest, _ := strings.Cut(filled, start)
		old, after, found := strings.Cut(rest, end)
		if !found || strings.Contains(old, "<!--") {
			return "", fmt.Errorf("%s lacks the markers %s and %s: put them back around the figures", name, start, end)
		}
		filled = before + start + text + end + after
	}
	return filled, nil
}

func (p publication) notice() string {
	if len(p.gaps) > 0 {
		return partialNotice
	}
	return ""
}

// provenance names the commit, the machine and the versions of the peers.
func (p publication) provenance() string {
	tidy := strings.NewReplacer(" server v=", " ", " Version: ", " ", "nats-server: v", "NATS ", " version ", " ", " v", " ")
	var versions []string
	for _, v := range p.Versions {
		if !strings.HasPrefix(v, "kvnode") {
			versions = append(versions, tidy.Replace(v))
		}
	}
	return fmt.Sprintf("Commit `%s` on %s;\n%s.\n", p.Commit, p.Machine, strings.Join(versions, ", "))
}

func (p publication) results() string {
	var out page
	out.printf("# Benchmark results\n\n`make figures` wrote this page from one run. [Performance](../../../%s) summarises it, and\n", performancePage)
	out.printf("[Benchmarks](README.md#compare-with-other-systems) explains the systems and the rows.\n\n%s\n", p.provenance())
	out.printf("Figures are medians of %s with `-duration %s`, with the lowest and the highest in brackets.\n%s", counted(p.Rounds, "round"), p.Duration, legend)
	if len(p.gaps) > 0 {
		out.printf("\n%sIn it, %s.\n", partialNotice, strings.Join(p.gaps, "; "))
	}
	out.sections(p.report)
	return out.String()
}
