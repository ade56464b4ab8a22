package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// errBaseline says that a test fails without any mutant, so that it proves nothing.
var errBaseline = errors.New("fails on the source as it is")

// runner looks for every mutant with the tests that it names.
type runner struct {
	workspace *workspace
	workers   int
	// all asks every test that a mutant names. Otherwise the first one that notices is enough, and stands first in the table because it is the
	// cheapest.
	all    bool
	report report
	// shared has the mutants asleep that need no build of their own, each under its number.
	shared  *variant
	numbers map[string]int
}

// outcome is what came of one mutant.
type outcome struct {
	mutant   mutant
	findings []finding
	caught   bool
	err      error
	took     time.Duration
}

// isCaught reports whether the mutant was noticed: by every test if all were asked, else by one.
func (h *runner) isCaught(o outcome) bool {
	detected := 0
	for _, f := range o.findings {
		if f.detected {
			detected++
		}
	}
	return o.err == nil && detected > 0 && (!h.all || detected == len(o.mutant.tests))
}

// run tries the tests on the source as it is, then on every mutant. The error is errBaseline, or says why the hunt could not go on.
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
		return fmt.Errorf("hunt: %w", err)
	}
	return nil
}

// buildShared builds the tests of all mutants once, with as many mutants asleep in the source as it can
// hold. One whose code the compiler refuses there is left out, and built alone in its turn.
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

// checkTests runs every test that some mutant names while all mutants sleep.
func (h *runner) checkTests(ctx context.Context, mutants []mutant) error {
	tests := testsOf(mutants)
	failures := make([]error, len(tests))
	h.parallel(len(tests), func(i int) { failures[i] = checkTest(ctx, h.shared, tests[i]) })
	return errors.Join(failures...)
}

func checkTest(ctx context.Context, v *variant, t test) error {
	relaxed := *v
	relaxed.limit = checkLimit
	f, err := relaxed.try(ctx, t)
	if err == nil && f.detected {
		err = fmt.Errorf("%s %s %w:\n%s", t.pkg, t, errBaseline, f.output)
	}
	return err
}

// parallel does n things, as many at a time as there are workers.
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

// testsOf lists the tests of all mutants once, each with the greatest number of histories.
func testsOf(mutants []mutant) []test {
	var out []test
	for _, m := range mutants {
		for _, t := range m.tests {
			i := slices.IndexFunc(out, func(u test) bool { return u.pkg == t.pkg && u.name == t.name })
			if i < 0 {
				out = append(out, t)
				continue
			}
			out[i].histories = max(out[i].histories, t.histories)
		}
	}
	return out
}

// runMutant tries all tests of one mutant.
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

// runTests tries the tests on a variant until one notices, or all of them.
func (h *runner) runTests(ctx context.Context, v *variant, tests []test) ([]finding, error) {
	var out []finding
	for _, t := range tests {
		f, err := v.try(ctx, t)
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
