package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// sample is the outcome of a trial in one round.
type sample struct {
	trialID

	Figures figures
	Error   string
}

// sampler measures the rounds of one trial, and keeps its cluster running until it is closed.
type sampler interface {
	sample() sample
	close()
}

// schedule measures one row after another, and alternates between the systems of each.
type schedule struct {
	options

	talk  io.Writer
	start func(context.Context, options, trialID) (sampler, error)

	began   time.Time
	running map[trialID]sampler
	samples []sample
}

// run returns the samples. A trial ends at its first failure, so the nth samples of two trials are
// always of the same round.
func (s *schedule) run(ctx context.Context, trials []trial) []sample {
	s.began, s.running = time.Now(), map[trialID]sampler{}
	for _, group := range runsOf(trials, func(t trial) string { return cmp.Or(t.pairedWith, t.Row) }) {
		s.alternate(ctx, group)
		for id := range s.running {
			s.stop(id)
		}
	}
	return s.samples
}

// alternate reverses the order after each round, so that a drift of the machine favours nobody.
func (s *schedule) alternate(ctx context.Context, trials []trial) {
	for round := range min(s.Rounds, cmp.Or(trials[0].maxRounds, s.Rounds)) {
		var next []trial
		for _, t := range trials {
			got := s.measure(ctx, round, t)
			if ctx.Err() != nil {
				return
			}
			if s.samples = append(s.samples, got); got.Error == "" {
				next = slices.Insert(next, 0, t)
			}
		}
		if trials = next; time.Since(s.began) > s.Limit {
			return
		}
	}
}

// wrongResult starts the errors of failed checks. It is text because samples come from another process.
const wrongResult = "wrong result: "

// wrongResultf returns an error that a further try must not hide.
func wrongResultf(format string, args ...any) error {
	return errors.New(wrongResult + fmt.Sprintf(format, args...))
}

// measure gives each further try a new cluster.
func (s *schedule) measure(ctx context.Context, round int, t trial) (got sample) {
	for try := 0; try < s.Tries && got.Figures == nil && !strings.Contains(got.Error, wrongResult) && ctx.Err() == nil; try++ {
		got = s.ask(ctx, t.trialID)
		if got.trialID = t.trialID; got.Error != "" || !t.keepsCluster {
			s.stop(t.trialID)
		}
		_, _ = fmt.Fprintf(s.talk, "%4.0f s  round %d  %-18s %-23s %s%s\n",
			time.Since(s.began).Seconds(), round+1, t.Row, t.System, got.Figures.headline(), got.Error)
	}
	return got
}

func (s *schedule) ask(ctx context.Context, id trialID) sample {
	if s.running[id] == nil {
		started, err := s.start(ctx, s.options, id)
		if err != nil {
			return sample{Error: err.Error()}
		}
		s.running[id] = started
	}
	return s.running[id].sample()
}

func (s *schedule) stop(id trialID) {
	if running, ok := s.running[id]; ok {
		running.close()
		delete(s.running, id)
	}
}

// runsOf groups the consecutive elements that have the same key.
func runsOf[T any](all []T, key func(T) string) (runs [][]T) {
	for i, e := range all {
		if i == 0 || key(all[i-1]) != key(e) {
			runs = append(runs, nil)
		}
		runs[len(runs)-1] = append(runs[len(runs)-1], e)
	}
	return runs
}
