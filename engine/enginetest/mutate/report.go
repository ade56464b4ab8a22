package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
)

// report prints and counts the outcomes, in table order.
type report struct {
	out     io.Writer
	verbose bool
	caught  int
	missed  []string
}

// add prints the outcome of one mutant, with one line per test.
func (r *report) add(o outcome) {
	name, took := o.mutant.name, o.took.Round(100*time.Millisecond).String()
	verdict := "caught"
	if o.caught {
		r.caught++
	} else {
		r.missed = append(r.missed, o.mutant.name)
		verdict = "MISSED"
	}
	if o.err != nil {
		r.printf("%-7s %-58s %v\n", verdict, name, o.err)
		return
	}
	for _, f := range o.findings {
		r.printf("%-7s %-58s %-8s %-14s %s\n", verdict, name, took, f.how(), f.test)
		if r.verbose {
			r.printf("%s\n", f.output)
		}
		verdict, name, took = "", "", ""
	}
	if !o.caught {
		r.printf("        the rule was: %s\n", o.mutant.rule)
	}
}

// how describes how the test detected the mutant.
func (f finding) how() string {
	switch {
	case !f.detected:
		return "NOT NOTICED BY"
	case strings.Contains(f.output, "panic: test timed out"):
		return "never ends"
	case f.history > 0:
		return "history " + strconv.Itoa(f.history)
	}
	return "at once"
}

// total prints the surviving mutants again, so that they are visible at the end of a long run, and
// the score. It reports whether all were caught.
func (r *report) total(took time.Duration) bool {
	for _, name := range r.missed {
		r.printf("MISSED  %s\n", name)
	}
	r.printf("%d of %d mutants caught in %v\n", r.caught, r.caught+len(r.missed), took.Round(time.Second))
	return len(r.missed) == 0
}

// printf ignores write errors, since there would be nowhere to report them.
func (r *report) printf(format string, args ...any) { _, _ = fmt.Fprintf(r.out, format, args...) }
