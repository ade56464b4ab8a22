package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"
)

// sample is the outcome of a trial in one round.
type sample struct {
	trialID

	Figures figures
	Error   string
}

// schedule plays turns one at a time, round after round.
type schedule struct {
	options

	talk io.Writer
	// play takes a turn and yields its samples in order. It may end after any of them; its error is
	// that of the first trial without a sample.
	play func(ctx context.Context, t turn, yield func(sample)) error

	began   time.Time
	samples []sample
}

// run has all rounds of the rows with a target first: what is compared then lies seconds apart, and
// the limit takes rounds from the other rows.
func (s *schedule) run(ctx context.Context, trials []trial) []sample {
	s.began = time.Now()
	for _, targeted := range []bool{true, false} {
		s.rounds(ctx, turnsOf(slices.DeleteFunc(slices.Clone(trials), func(t trial) bool { return hasTarget(t.Row) != targeted })))
	}
	return s.samples
}

// rounds go forwards and backwards by turns, so that a drift of the machine favours nobody.
func (s *schedule) rounds(ctx context.Context, turns [][]trialID) {
	took := map[trialID]time.Duration{}
	for round := range s.Rounds {
		for _, ids := range turns {
			if round > 0 && time.Since(s.began)+took[ids[0]] > s.Limit {
				continue
			}
			began := time.Now()
			s.finish(ctx, round, ids)
			took[ids[0]] = time.Since(began)
		}
		slices.Reverse(turns)
	}
}

// finish plays until each trial has a sample: after a failure the rest get a new cluster.
func (s *schedule) finish(ctx context.Context, round int, ids []trialID) {
	failures := map[trialID]int{}
	record := func(got sample) {
		if ctx.Err() != nil {
			return
		}
		if got.Error != "" {
			failures[got.trialID]++
		}
		if got.Error == "" || failures[got.trialID] >= s.Tries {
			s.samples, ids = append(s.samples, got), ids[1:]
		}
		_, _ = fmt.Fprintf(s.talk, "%4.0f s  round %d  %-18s %-16s %s%s\n",
			time.Since(s.began).Seconds(), round+1, got.Row, got.System, got.Figures.headline(), got.Error)
	}
	for len(ids) > 0 && ctx.Err() == nil {
		if err := s.play(ctx, turn{Options: s.options, Trials: ids}, record); err != nil && len(ids) > 0 {
			record(sample{trialID: ids[0], Error: err.Error()})
		}
	}
}

// turnsOf groups the trials that share a cluster.
func turnsOf(trials []trial) (turns [][]trialID) {
	places := map[[2]string]int{}
	for _, t := range trials {
		cluster := [2]string{t.shares, t.System}
		if _, ok := places[cluster]; !ok || t.shares == "" {
			places[cluster], turns = len(turns), append(turns, nil)
		}
		turns[places[cluster]] = append(turns[places[cluster]], t.trialID)
	}
	return turns
}
