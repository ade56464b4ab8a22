package main

// A base is another commit to compare with: a folder of -base with its programs kvnode and bench.
// Each of kvnode's trials gets a twin for every base that has it, such as kvnode-set@release. The
// twin's worker is the base's own bench, so the JSON of assignment and sample must stay compatible.

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// baseSeparator separates the system of a twin from the name of its base.
const baseSeparator = "@"

// tolerance is the factor by which a trial may cost more than at a base without being reported.
const tolerance = 1.05

// base is the path of a folder of -base.
type base string

func (b base) name() string { return filepath.Base(string(b)) }

func (b base) program(name string) string { return filepath.Join(string(b), name) }

func (o options) bases() (all []base) {
	for dir := range strings.FieldsFuncSeq(o.Base, func(r rune) bool { return r == ',' }) {
		all = append(all, base(dir))
	}
	return all
}

// checkBases refuses a folder that lacks one of its programs, and two folders of the same name.
func checkBases(bases []base) error {
	for i, b := range bases {
		for _, program := range []string{"kvnode", "bench"} {
			if _, err := os.Stat(b.program(program)); err != nil {
				return fmt.Errorf("-base: %w: build kvnode and bench into that folder, as internal/dev/bench/README.md shows", err)
			}
		}
		if slices.ContainsFunc(bases[:i], func(other base) bool { return other.name() == b.name() }) {
			return fmt.Errorf("-base has two folders named %s: rename one, since the report uses their names", b.name())
		}
	}
	return nil
}

// trials asks the base's bench which trials it has, and reads the table of listOf.
func (b base) trials(ctx context.Context) (map[trialID]bool, error) {
	list, err := command(ctx, b.program("bench"), "-list").Output()
	if err != nil {
		return nil, fmt.Errorf("-base: list the rows of %s: %w", b.program("bench"), err)
	}
	has := map[trialID]bool{}
	for line := range strings.Lines(string(list)) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		for system := range strings.SplitSeq(cells[len(cells)-1], ", ") {
			has[trialID{cells[0], system}] = true
		}
	}
	return has, nil
}

// withTwins puts the twins of each trial after it.
func (o options) withTwins(ctx context.Context, trials []trial) (all []trial, err error) {
	bases := o.bases()
	has := make([]map[trialID]bool, len(bases))
	for i, b := range bases {
		if has[i], err = b.trials(ctx); err != nil {
			return nil, err
		}
	}
	for _, t := range trials {
		if twins := o.twinsOf(t, has); len(twins) > 0 || !o.TwinsOnly {
			all = append(append(all, t), twins...)
		}
	}
	return all, nil
}

// twinsOf takes the trials that each base has.
func (o options) twinsOf(t trial, has []map[trialID]bool) (twins []trial) {
	if !t.isOwn() || o.Only == "targets" && !t.isNeededBy(mainTargets()) {
		return nil
	}
	for i, b := range o.bases() {
		if has[i][t.trialID] || t.needsOnlyServer() {
			twins = append(twins, trial{t.at(b.name()), t.row})
		}
	}
	return twins
}

// needsOnlyServer reports whether this bench measures the trial's twins too, with the kvnode of each base.
func (id trialID) needsOnlyServer() bool { return id.Row == "start-large" }

// isOwn reports whether the system is this commit's kvnode.
func (id trialID) isOwn() bool { return strings.HasPrefix(id.System, "kvnode") && !id.isTwin() }

func (id trialID) isTwin() bool { return strings.Contains(id.System, baseSeparator) }

// at returns the twin for a base. All commits share the trials of peers.
func (id trialID) at(base string) trialID {
	if id.isOwn() {
		id.System += baseSeparator + base
	}
	return id
}

// regressions lists the trials that cost more than at the best of the bases, beyond the tolerance.
func (p *page) regressions(r report) {
	var rows [][]string
	compared := 0
	for _, res := range r.Results {
		m, worst := res.cost(), 0.0
		cells := []string{res.Row, res.System, m.heading(), res.Figures[m].String()}
		for _, name := range r.Bases {
			ratio := res.Ratios[baseSeparator+name][m]
			if m.isRate() {
				ratio = ratio.inverse()
			}
			cells, worst = append(cells, ratio.String()), max(worst, ratio.Median)
		}
		if worst > 0 {
			compared++
		}
		if worst > tolerance {
			rows = append(rows, cells)
		}
	}
	headings := []string{"row", "system", "unit", "figure"}
	for _, name := range r.Bases {
		headings = append(headings, "cost / "+name)
	}
	p.sparseTable("More than 5 % worse than the best base", headings, rows)
	p.printf("\n%d of %s with a base cost more than 5 %% above the best one.\n", len(rows), counted(compared, "trial"))
}

// cost is the metric by which commits are compared: processor time, or else the main figure.
func (r *result) cost() metric {
	for _, m := range []metric{totalCPU, keyCPU, serverCPU} {
		if r.has(m) {
			return m
		}
	}
	return r.mainMetric()
}

func (s spread) inverse() (inverted spread) {
	for _, v := range s.Rounds {
		if v > 0 {
			inverted = inverted.with(1 / v)
		}
	}
	return inverted
}
