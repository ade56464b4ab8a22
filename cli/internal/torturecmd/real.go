package torturecmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/formoptions"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/cli/internal/torture"
	"github.com/kvnode/kvnode/kv"
)

func (sh *commands) tortureReal(c *cli.Context) error {
	faults, err := faultsOf(c)
	if err != nil {
		return err
	}
	if c.Bool("trace") {
		return shell.Usagef("--trace only applies to a simulated history: omit --real; the logs of real nodes are kept after a violation")
	}
	forms, err := formOptionsOf(c)
	if err != nil {
		return err
	}
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	logs, err := os.MkdirTemp("", "kvnode-torture-")
	if err != nil {
		return fmt.Errorf("create a directory for logs: %w", err)
	}
	bar := sh.NewProgress("time")
	o := torture.Options{
		Program: program, Logs: logs, Nodes: c.Int("nodes"), Sites: c.Int("sites"), Seed: seedOf(c), Faults: faults, Duration: realDuration(c),
		Episodes: c.Int("episodes"), OnDisc: isOnDisk(c), Consistent: isStrong(c), Replicas: c.Int("replicas"), Devices: c.Int("devices"),
		Content: c.Bool("content"), Clients: c.Int("clients"), Editors: c.StringSlice("editor"), Merge: kv.MergeMode(c.String("merge")),
		Saves: c.Bool("saves"), Forms: c.Bool("forms"),
		Progress: func(p torture.Progress) {
			part := float64(p.Elapsed) / float64(p.Of)
			if episodes := c.Int("episodes"); episodes > 0 {
				part = float64(p.Episodes) / float64(episodes)
			}
			done := fmt.Sprintf("%d writes, %d checkpoints", p.Counts.Writes, p.Counts.Checkpoints)
			if isStrong(c) || c.Bool("forms") || c.Bool("fault-model") {
				done = fmt.Sprintf("%d episodes", p.Episodes)
			}
			bar.Update(part, fmt.Sprintf("%s, %d violations; %s", done, p.Violations, p.Doing))
		},
	}
	if c.Bool("fault-model") {
		o.LimitToModel()
	}
	report, err := torture.Run(formoptions.With(c.Context, forms), o)
	bar.Stop()
	return sh.showRealResult(c, report, logs, err)
}

// formOptionsOf returns the options in --shop and --browser.
func formOptionsOf(c *cli.Context) (o formoptions.Options, err error) {
	o = formoptions.Options{Orders: c.IsSet("shop"), Browser: c.String("browser")}
	if !o.Orders || c.String("shop") == "json-merge" {
		return o, nil
	}
	if o.Plugin, err = os.ReadFile(c.String("shop")); err != nil {
		return o, shell.Usagef("--shop: %v: name a file that kvnode plugin build has made", err)
	}
	return o, nil
}

// isOnDisk reports whether the nodes should keep their tables on disk.
func isOnDisk(c *cli.Context) bool { return shell.StorageFlagValue(c) == kv.OnDisk }

// faultsOf returns the faults in --faults, by default all that apply.
func faultsOf(c *cli.Context) ([]torture.Fault, error) {
	parse := torture.ParseFaults
	switch {
	case c.IsSet("sites"):
		parse = func(text string) ([]torture.Fault, error) { return torture.ParseSiteFaults(text, isStrong(c)) }
	case isStrong(c):
		parse = torture.ParseStrongTableFaults
	case c.Bool("content"):
		parse = torture.ParseContentTableFaults
	}
	faults, err := parse(faultNames(c))
	switch {
	case err != nil:
		return nil, badFaults(err)
	case isStrong(c), c.Bool("content"), faults == nil:
	case isOnDisk(c) && c.String("faults") == "":
		return torture.FaultsOnDisk(), nil
	case !isOnDisk(c) && slices.Contains(faults, torture.Power):
		return nil, shell.Usagef("--faults %s: tables in memory cannot survive this fault: add --storage disk", torture.Power)
	}
	return faults, nil
}

// showRealResult prints the result of a run. It deletes the logs unless there was a violation or an
// error.
func (sh *commands) showRealResult(c *cli.Context, r torture.Report, logs string, failed error) error {
	v := runResult{Kind: "real", Seed: r.Seed, Seconds: r.Elapsed.Seconds(), Counts: map[string]int{}, Violations: []violationJSON{}, Logs: logs}
	flags := []string{"--real", "--minutes", strconv.FormatFloat(realDuration(c).Minutes(), 'f', -1, 64)}
	if c.Int("episodes") > 0 {
		flags = []string{"--real", "--episodes", strconv.Itoa(c.Int("episodes"))}
	}
	for _, text := range r.Violations {
		v.Violations = append(v.Violations, violationJSON{Text: text, Replay: replayCommand(c, r.Seed, flags...)})
	}
	if len(r.Violations) == 0 && (failed == nil || errors.Is(failed, context.Canceled)) {
		v.Logs = ""
		failed = errors.Join(failed, os.RemoveAll(logs))
	}
	v.add("episodes", r.Episodes)
	switch {
	case isStrong(c):
		v.addStrong(r)
	case c.Bool("forms"):
		v.addAll(r.Forms)
	case c.Bool("fault-model"):
		v.addAll(r.Edits)
	default:
		v.addEventual(r, isOnDisk(c))
	}
	if c.IsSet("sites") {
		v.addSites(r, isStrong(c))
	}
	for _, what := range slices.Sorted(maps.Keys(r.Replicas)) {
		v.add("replicas: "+what, r.Replicas[what])
	}
	for _, what := range slices.Sorted(maps.Keys(r.Devices)) {
		v.add("devices: "+what, r.Devices[what])
	}
	for _, what := range slices.Sorted(maps.Keys(r.Restores)) {
		v.add("restores: "+what, r.Restores[what])
	}
	if c.Bool("content") {
		v.addContent(r)
	}
	return errors.Join(sh.showResult(c, v), failed)
}

// addEventual adds the counts of a run on eventual tables.
func (rr *runResult) addEventual(r torture.Report, onDisk bool) {
	for _, f := range torture.FaultsOnDisk() {
		if f != torture.Power || onDisk {
			rr.add(string(f), r.Faults[f])
		}
	}
	rr.add("restarts after traps", r.Restarts)
	rr.add("writes", r.Writes)
	rr.add("writes acknowledged by others", r.Acknowledged)
	rr.add("writes refused", r.Refused)
	for _, reason := range slices.Sorted(maps.Keys(r.Refusals)) {
		rr.add("refused: "+reason, r.Refusals[reason])
	}
	rr.add("writes without an answer", r.Unknown)
	rr.add("reads", r.Reads)
	rr.add("reads that saw siblings", r.Conflicts)
	rr.add("checkpoints", r.Checkpoints)
	rr.add("keys compared", r.Keys)
	rr.add("watches compared", r.Watches)
	for _, what := range slices.Sorted(maps.Keys(r.Edits)) {
		rr.add("edits: "+what, r.Edits[what])
	}
}

// addSites adds the counts of a run with sites.
func (rr *runResult) addSites(r torture.Report, isStrong bool) {
	for _, f := range torture.SiteFaults(isStrong) {
		rr.add(string(f), r.Faults[f])
	}
	for _, what := range slices.Sorted(maps.Keys(r.Counters)) {
		rr.add("counters: "+what, r.Counters[what])
	}
}

// addContent adds the counts of the content table.
func (rr *runResult) addContent(r torture.Report) {
	for _, f := range []torture.Fault{torture.LostDisk, torture.BitFlip} {
		rr.add(string(f), r.Faults[f])
	}
	for _, what := range slices.Sorted(maps.Keys(r.Content)) {
		rr.add("content: "+what, r.Content[what])
	}
}

// addStrong adds the counts of a run on strong tables.
func (rr *runResult) addStrong(r torture.Report) {
	for _, f := range torture.StrongTableFaults() {
		if rr.add(string(f), r.Faults[f]); f != torture.Power {
			rr.add(string(f)+", aimed at the leader", r.AtLeader[f])
		}
	}
	rr.addAll(r.Operations)
	for _, what := range slices.Sorted(maps.Keys(r.Shards)) {
		rr.add("shards: "+what, r.Shards[what])
	}
	rr.addTakeovers("takeovers", r.Takeovers)
	rr.addTakeovers("takeovers without other faults", r.LoneTakeovers)
}

func (rr *runResult) addTakeovers(what string, t torture.Takeovers) {
	if rr.add(what, t.Count); t.Count > 0 {
		rr.add(what+", longest in ms", int(t.Longest.Milliseconds()))
	}
}

// realDuration returns the duration of a run with --real.
func realDuration(c *cli.Context) time.Duration {
	if !c.IsSet("minutes") {
		return time.Minute
	}
	return minutesOf(c)
}
