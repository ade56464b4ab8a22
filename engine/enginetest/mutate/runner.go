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
	// shared is one build that contains all the mutants that need no build of their own. numbers
	// has the number that activates each.
	shared  *variant
	numbers map[string]int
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
	if err := h.buildShared(ctx, mutants); err != nil {
		return err
	}
	defer h.shared.close()
	if err := h.checkTests(ctx, mutants); err != nil {
		return err
	}
	results := make([]chan outcome, len(mutants))
	for i := range results {
		results[i] = make(chan outcome, 1)
	}
	var running sync.WaitGroup
	running.Go(func() {
		h.parallel(len(mutants), func(i int) { results[i] <- h.runMutant(ctx, mutants[i]) })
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

// buildShared builds the tests once, with as many mutants as possible compiled in but inactive. A
// mutant that does not compile in that form is left out and built separately later.
func (h *runner) buildShared(ctx context.Context, mutants []mutant) error {
	refused := map[int]bool{}
	for {
		s, numbers := newSchema(h.workspace.root), map[string]int{}
		for i, m := range mutants {
			if number := i + 1; !refused[number] && s.add(number, m) {
				numbers[m.name] = number
			}
		}
		v, err := h.workspace.variant(s.files())
		if err != nil {
			return err
		}
		err = v.buildAll(ctx, testsOf(mutants))
		if err == nil {
			h.shared, h.numbers = v, numbers
			return nil
		}
		v.close()
		culprits := blamed(err.Error())
		if len(culprits) == 0 {
			return err
		}
		for _, number := range culprits {
			refused[number] = true
		}
	}
}

// checkTests runs every test that any mutant names, with no mutant active.
func (h *runner) checkTests(ctx context.Context, mutants []mutant) error {
	tests := testsOf(mutants)
	failures, took := make([]error, len(tests)), make([]time.Duration, len(tests))
	h.parallel(len(tests), func(i int) {
		began := time.Now()
		failures[i] = checkTest(ctx, h.shared, tests[i])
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

func checkTest(ctx context.Context, v *variant, t test) error {
	t.likely = 0
	f, err := v.try(ctx, t, checkLimit)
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

// runMutant runs the tests of one mutant.
func (h *runner) runMutant(ctx context.Context, m mutant) outcome {
	began := time.Now()
	o := outcome{mutant: m}
	o.findings, o.err = h.findings(ctx, m)
	o.caught = h.isCaught(o)
	o.took = time.Since(began)
	return o
}

func (h *runner) findings(ctx context.Context, m mutant) ([]finding, error) {
	if number, ok := h.numbers[m.name]; ok {
		return h.runTests(ctx, h.shared.activate(number), m.tests)
	}
	files, err := m.mutate(h.workspace.root)
	if err != nil {
		return nil, err
	}
	v, err := h.workspace.variant(files)
	if err != nil {
		return nil, err
	}
	defer v.close()
	return h.runTests(ctx, v, m.tests)
}

// runTests runs the tests on a variant until one fails or, with -all, to the end.
func (h *runner) runTests(ctx context.Context, v *variant, tests []test) ([]finding, error) {
	var out []finding
	for _, t := range tests {
		f, err := v.try(ctx, t, h.limit(t))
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
