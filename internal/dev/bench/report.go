package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"
)

// report is the outcome of a run.
type report struct {
	Commit   string        `json:"commit"`
	Machine  string        `json:"machine"`
	Versions []string      `json:"versions"`
	Bases    []string      `json:"bases,omitempty"`
	Rounds   int           `json:"rounds"`
	Duration time.Duration `json:"duration_ns"`
	Scale    float64       `json:"scale"`
	Targets  []verdict     `json:"targets"`
	Results  []*result     `json:"results"`
}

// result is a trial over all rounds.
type result struct {
	trialID

	Section string `json:"section"`
	Work    string `json:"work"`
	// Rounds counts those that gave figures; Errors are of the others.
	Rounds  int               `json:"rounds"`
	Figures map[metric]spread `json:"figures"`
	// Ratios has kvnode's paired ratios to each peer in the row, and to each base as "@" and its name.
	Ratios map[string]map[metric]spread `json:"ratios,omitempty"`
	Errors []string                     `json:"errors,omitempty"`
}

func newReport(o options, trials []trial, samples []sample) report {
	r := report{Rounds: o.Rounds, Duration: o.Duration, Scale: o.Scale}
	for _, b := range o.bases() {
		r.Bases = append(r.Bases, b.name())
	}
	results := map[trialID]*result{}
	for _, t := range trials {
		results[t.trialID] = &result{trialID: t.trialID, Section: t.section, Work: t.title, Figures: map[metric]spread{}}
		r.Results = append(r.Results, results[t.trialID])
	}
	for _, s := range samples {
		results[s.trialID].add(s)
	}
	r.pair()
	for _, t := range targets(o) {
		if results[t.trialID] != nil && o.Scale == 1 {
			r.Targets = append(r.Targets, t.check(r))
		}
	}
	return r
}

// loadReport reads what save has written.
func loadReport(path string) (r report, err error) {
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err == nil && (r.Commit == "" || len(r.Results) == 0) {
		err = errors.New("it has no commit or no results")
	}
	if err != nil {
		return r, fmt.Errorf("-from %s: %w: name a file that -json has written", path, err)
	}
	return r, nil
}

// result is empty if the trial was not part of the run.
func (r report) result(id trialID) *result {
	for _, res := range r.Results {
		if res.trialID == id {
			return res
		}
	}
	return new(result)
}

// figure is empty if it was not measured.
func (r report) figure(id trialID, m metric) spread { return r.result(id).Figures[m] }

// pair gives each of kvnode's results its ratios.
func (r report) pair() {
	for _, own := range r.Results {
		if own.isOwn() {
			own.pair(r.Results)
		}
	}
}

func (r *result) pair(all []*result) {
	r.Ratios = map[string]map[metric]spread{}
	for _, peer := range all {
		name := peer.System
		if base, ok := strings.CutPrefix(name, r.System+baseSeparator); ok {
			name = baseSeparator + base
		}
		if peer.Row != r.Row || strings.HasPrefix(name, "kvnode") {
			continue
		}
		r.Ratios[name] = map[metric]spread{}
		for m, own := range r.Figures {
			r.Ratios[name][m] = own.over(peer.Figures[m])
		}
	}
}

func (r *result) has(m metric) bool { return len(r.Figures[m].Rounds) > 0 }

// mainMetric is the first column that the result has, or the very first if it has none.
func (r *result) mainMetric() metric {
	all := columns()
	return all[max(0, slices.IndexFunc(all, func(c column) bool { return r.has(c.metric) }))].metric
}

func (r *result) add(s sample) {
	if s.Error != "" {
		r.Errors = append(r.Errors, s.Error)
		return
	}
	r.Rounds++
	for m, v := range s.Figures {
		r.Figures[m] = r.Figures[m].with(v)
	}
}

// failure is an error if a trial has failed. A target that is missed is none.
func (r report) failure() error {
	failed := 0
	for _, res := range r.Results {
		failed += len(res.Errors)
	}
	if failed > 0 {
		return fmt.Errorf("%s failed", counted(failed, "trial"))
	}
	return nil
}

// save writes the report as JSON, if there is a path.
func (r report) save(path string) error {
	if path == "" {
		return nil
	}
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}

func machine() string {
	model, memory := runtime.GOARCH, ""
	if fs, err := procfs.NewDefaultFS(); err == nil {
		if cpus, err := fs.CPUInfo(); err == nil && len(cpus) > 0 && cpus[0].ModelName != "" {
			model = cpus[0].ModelName
		}
		if info, err := fs.Meminfo(); err == nil && info.MemTotal != nil {
			memory = fmt.Sprintf(", %.0f GiB", float64(*info.MemTotal)/(1<<20))
		}
	}
	return fmt.Sprintf("%s (%s%s), %s", counted(runtime.NumCPU(), "core"), model, memory, runtime.Version())
}

// commit names the code in the tree. Changed pages do not count, since a run itself changes them.
func commit(ctx context.Context) string {
	hash, err := exec.CommandContext(ctx, "git", "rev-parse", "--short=8", "HEAD").Output()
	changes, statusErr := exec.CommandContext(ctx, "git", "-C", "../../..", "status", "--porcelain", "--", ".", ":!*.md").Output()
	switch {
	case err != nil || statusErr != nil:
		return "unknown"
	case len(changes) > 0:
		return strings.TrimSpace(string(hash)) + "-dirty"
	}
	return strings.TrimSpace(string(hash))
}
