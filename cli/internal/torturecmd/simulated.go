package torturecmd

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/engine/sim"
	strongsim "github.com/kvnode/kvnode/internal/strong/sim"
	"github.com/kvnode/kvnode/kv"
)

const (
	// defaultSeeds is the default number of histories.
	defaultSeeds = 1000
	// maxViolations is the number of failed histories after which no new ones start.
	maxViolations = 5
)

// simulation runs histories, one per core at a time, and sums their results. Its methods are safe
// for concurrent use.
type simulation struct {
	o        sim.Options
	run      func(context.Context, sim.Options) (sim.Report, error)
	began    time.Time
	count    int           // number of histories; 0 for no limit
	duration time.Duration // 0 for no limit

	mu         sync.Mutex // guards what follows
	next, done int
	counts     sim.Counts
	virtual    time.Duration
	violations []*sim.Violation
	err        error
}

func (sh *commands) tortureSimulated(c *cli.Context) error {
	faults, err := sim.ParseFaults(faultNames(c))
	if err != nil {
		return badFaults(err)
	}
	s := &simulation{o: sim.Options{Faults: faults, Discs: isOnDisk(c), Sites: c.IsSet("sites"), NumSites: c.Int("sites")}, run: sim.Run}
	if c.Bool("fault-model") {
		s.run = runInModel
	}
	return sh.simulate(c, s)
}

// runInModel plays a history of edits inside the fault model. One in three has devices.
func runInModel(ctx context.Context, o sim.Options) (sim.Report, error) {
	o.Edits, o.Devices = true, o.Seed%3 == 0
	o.LimitToModel(kv.AckAll)
	return sim.Run(ctx, o)
}

// simulate runs the histories that the flags select.
func (sh *commands) simulate(c *cli.Context, s *simulation) error {
	s.o.Seed, s.o.Nodes = seedOf(c), c.Int("nodes")
	s.began, s.count, s.duration, s.counts = time.Now(), c.Int("seeds"), minutesOf(c), sim.Counts{}
	switch {
	case s.duration > 0:
	case s.count == 0 && c.IsSet("seed"):
		s.count = 1
	case s.count == 0:
		s.count = defaultSeeds
	}
	if c.Bool("trace") {
		if s.count != 1 {
			return shell.Usagef("--trace applies to a single history: choose one with --seed")
		}
		if c.String("output") == "json" {
			return shell.Usagef("--trace prints text: use --output table")
		}
		s.o.Trace = sh.Stdout
	}
	return sh.runAll(c, s)
}

// runAll runs histories on all cores and prints the result.
func (sh *commands) runAll(c *cli.Context, s *simulation) error {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // the heap is small, and GC would take a fifth of the time
	bar := sh.NewProgress("histories")
	var cores sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		cores.Go(func() { s.work(c.Context, bar) })
	}
	cores.Wait()
	bar.Stop()
	v := runResult{Kind: "simulated", Seed: s.o.Seed, Seconds: time.Since(s.began).Seconds(), Counts: map[string]int{}, Violations: []violationJSON{}}
	v.add("histories", s.done)
	v.add("simulated minutes", int(s.virtual/time.Minute))
	v.addAll(s.counts)
	for _, b := range s.violations {
		v.Violations = append(v.Violations, violationJSON{Text: b.Error(), Replay: replayCommand(c, b.Options.Seed)})
	}
	if err := s.counts.CheckUnfinished(s.done); err != nil {
		v.Violations = append(v.Violations, violationJSON{Text: err.Error(), Replay: replayCommand(c, s.o.Seed, "--seeds", strconv.Itoa(s.done))})
	}
	return errors.Join(sh.showResult(c, v), s.err, interrupted(c.Context))
}

// work runs histories until there are none left.
func (s *simulation) work(ctx context.Context, bar *shell.Progress) {
	for {
		o, ok := s.begin()
		if !ok {
			return
		}
		report, err := s.run(ctx, o)
		if ctx.Err() != nil {
			return
		}
		s.end(report, err)
		s.reportProgress(bar)
	}
}

// begin claims the next seed, if there is one.
func (s *simulation) begin() (sim.Options, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isOver := s.count > 0 && s.next >= s.count || s.duration > 0 && time.Since(s.began) >= s.duration
	if isOver || s.err != nil || len(s.violations) >= maxViolations {
		return s.o, false
	}
	o := s.o
	o.Seed += uint64(s.next)
	s.next++
	return o, true
}

func (s *simulation) end(report sim.Report, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.done++
	s.counts.Add(report.Counts)
	s.virtual += report.Virtual
	violation, isBroken := errors.AsType[*sim.Violation](err)
	switch {
	case isBroken:
		s.violations = append(s.violations, violation)
	case err != nil:
		s.err = errors.Join(s.err, err)
	}
}

func (s *simulation) reportProgress(bar *shell.Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	part := float64(s.done) / float64(max(1, s.count))
	if s.duration > 0 {
		part = float64(time.Since(s.began)) / float64(s.duration)
	}
	bar.Update(part, fmt.Sprintf("%d histories, %d writes, %d crashes, %d violations", s.done, s.counts["write"], s.counts["crash"], len(s.violations)))
}

func isStrong(c *cli.Context) bool { return c.String("consistency") == "strong" }

// tortureStrong runs the torture on strong tables.
func (sh *commands) tortureStrong(c *cli.Context) error {
	faults, err := strongsim.ParseFaults(faultNames(c))
	switch {
	case c.String("storage") == "memory":
		return shell.Usagef("--consistency strong keeps its tables on disk: omit --storage")
	case c.Bool("real") && c.Int("nodes") == 2:
		return shell.Usagef("--nodes 2: strong tables need 3 or more nodes to survive the loss of one")
	case c.Bool("real"):
		return sh.tortureReal(c)
	case err != nil:
		return badFaults(err)
	}
	s := &simulation{run: func(ctx context.Context, o sim.Options) (sim.Report, error) {
		report, err := strongsim.Run(ctx, strongsim.Options{Seed: o.Seed, Nodes: o.Nodes, Faults: faults, Trace: o.Trace})
		if v, ok := errors.AsType[*strongsim.Violation](err); ok {
			err = &sim.Violation{Options: o, At: v.At, Err: v.Err}
		}
		return sim.Report{Virtual: report.Virtual, Counts: report.Counts}, err
	}}
	if err := sh.simulate(c, s); err != nil {
		return err
	}
	if rare := strongsim.Rare(faults, s.counts, s.done); len(rare) > 0 {
		return fmt.Errorf("these faults occurred too rarely to be tested: %s; use more --nodes, or other --faults", withDiskSpelling(strongsim.FormatFaults(rare)))
	}
	return nil
}
