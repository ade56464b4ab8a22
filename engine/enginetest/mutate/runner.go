package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// errBaseline means that a test fails without any mutant, so its failure would prove nothing.
var errBaseline = errors.New("fails on the unmodified source")

// runner runs each mutant against the tests that it names.
type runner struct {
	workspace *workspace
	workers   int
	// all runs every test that a mutant names. Otherwise the first failure is enough.
	all    bool
	report report
	// usual has the time that each test takes on the unmodified source, by test.id.
	usual map[string]time.Duration
}

// outcome is the result for one mutant.
type outcome struct {
	mutant   mutant
	findings []finding
	caught   bool
	err      error
	took     time.Duration
}

// isCaught reports whether the mutant was detected: by every test with -all, and otherwise by any.
func (h *runner) isCaught(o outcome) bool {
	detected := 0
	for _, f := range o.findings {
		if f.detected {
			detected++
		}
	}
	return o.err == nil && detected > 0 && (!h.all || detected == len(o.mutant.tests))
}

// run runs the tests on the unmodified source and then on every mutant. It returns errBaseline, or
// an error that prevented it from continuing.
func (h *runner) run(ctx context.Context, mutants []mutant) error {
	if err := h.workspace.build(ctx, mutants); err != nil {
		return err
	}
	if err := h.checkTests(ctx, mutants); err != nil {
		return err
	}
	results := make([]chan outcome, len(mutants))
	for i := range results {
		results[i] = make(chan outcome, 1)
	}
	var running sync.WaitGroup
	running.Go(func() {
		h.parallel(len(mutants), func(i int) { results[i] <- h.runMutant(ctx, i+1, mutants[i]) })
	})
	for _, r := range results {
		h.report.add(<-r)
	}
	running.Wait()
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("run mutants: %w", err)
	}
	return nil
}

// checkTests runs every test that any mutant names, with no mutant active.
func (h *runner) checkTests(ctx context.Context, mutants []mutant) error {
	tests := testsOf(mutants)
	failures, took := make([]error, len(tests)), make([]time.Duration, len(tests))
	h.parallel(len(tests), func(i int) {
		began := time.Now()
		failures[i] = h.checkTest(ctx, tests[i])
		took[i] = time.Since(began)
	})
	h.usual = map[string]time.Duration{}
	for i, t := range tests {
		h.usual[t.id()] = took[i]
	}
	return errors.Join(failures...)
}

// limit returns the timeout of a test on a mutant.
func (h *runner) limit(t test) time.Duration { return max(leastLimit, slowdownLimit*h.usual[t.id()]) }

func (h *runner) checkTest(ctx context.Context, t test) error {
	t.likely = 0
	f, err := h.workspace.try(ctx, noMutant, t, checkLimit)
	if err == nil && f.detected {
		err = fmt.Errorf("%s %s %w:\n%s", t.pkg, t, errBaseline, f.output)
	}
	return err
}

// parallel calls do for 0 to n-1, on as many goroutines as there are workers.
func (h *runner) parallel(n int, do func(i int)) {
	todo := make(chan int)
	var workers sync.WaitGroup
	for range max(h.workers, 1) {
		workers.Go(func() {
			for i := range todo {
				do(i)
			}
		})
	}
	for i := range n {
		todo <- i
	}
	close(todo)
	workers.Wait()
}

// testsOf returns the distinct tests of all mutants, each with its greatest number of histories.
func testsOf(mutants []mutant) []test {
	var out []test
	for _, m := range mutants {
		for _, t := range m.tests {
			i := slices.IndexFunc(out, func(u test) bool { return u.id() == t.id() })
			if i < 0 {
				out = append(out, t)
				continue
			}
			out[i].histories = max(out[i].histories, t.histories)
		}
	}
	return out
}

// runMutant runs the tests of the mutant that was built under the given number.
func (h *runner) runMutant(ctx context.Context, number int, m mutant) outcome {
	began := time.Now()
	o := outcome{mutant: m}
	o.findings, o.err = h.runTests(ctx, number, m.tests)
	o.caught = h.isCaught(o)
	o.took = time.Since(began)
	return o
}

// runTests runs the tests on a mutant until one fails or, with -all, to the end.
func (h *runner) runTests(ctx context.Context, number int, tests []test) ([]finding, error) {
	var out []finding
	for _, t := range tests {
		f, err := h.workspace.try(ctx, number, t, h.limit(t))
		if err != nil {
			return out, err
		}
		out = append(out, f)
		if f.detected && !h.all {
			break
		}
	}
	return out, nil
}
