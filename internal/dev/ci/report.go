//go:build unix

package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The report repeats this much of a failed step's output.
const (
	excerptLines = 20
	excerptWidth = 240
	// summaryLines is how many of the lines that name a step's failures are repeated once more at the very end.
	summaryLines = 6
)

var (
	// routine matches the lines about what has passed, which often follow the failure.
	routine = regexp.MustCompile(`^(ok\s|\?\s|caught\s|go: downloading |\s*$)`)
	// headline matches the lines that name a failure, including those of a test binary that dies or leaks goroutines.
	headline = regexp.MustCompile(`^(\s*--- FAIL|FAIL\s|MISSED |panic: |fatal error: |signal: |WARNING: DATA RACE|goleak: |\[? ?Goroutine \d+ in state)`)
)

// String returns the job's line in the report.
func (j *job) String() string {
	verdict := "passed"
	if j.err != nil {
		verdict = fmt.Sprintf("FAILED (%v)", j.err)
	}
	return fmt.Sprintf("%-20s %4.0f s  %s", j.Name, j.took.Seconds(), verdict)
}

// report prints the times, and then the failures, so that the end of a long output explains them.
// It also saves the times beside the logs. stopped is why the run was cut short, or nil.
func (r *runner) report(stopped error) {
	var times strings.Builder
	var failed []string
	for _, j := range r.jobs {
		times.WriteString(j.String() + "\n")
	}
	fmt.Fprintf(&times, "%-20s %4.0f s  with SEED=%s\n", "total", time.Since(r.began).Seconds(), r.seed)
	r.out.printf("\n%s", &times)
	if err := r.repo.write(logDir+"/times.txt", times.String()); err != nil {
		r.out.printf("save the times: %v\n", err)
	}
	if len(r.skipped) > 0 {
		r.out.printf("skipped: %s\n", strings.Join(r.skipped, " "))
	}
	for _, j := range r.jobs {
		if j.err != nil {
			failed = append(failed, j.Name)
			r.out.printf("\n%s failed (%v); from %s:\n%s", j.Name, j.err, j.log, excerpt(r.logOf(j)))
		}
	}
	if len(failed) > 0 {
		r.printHeadlines()
		command := ".ci/run"
		if r.isRelease {
			command += " --release"
		}
		r.out.printf("\nto repeat what failed: SEED=%s %s %s\n", r.seed, command, strings.Join(failed, " "))
	}
	if stopped != nil {
		r.out.printf("stopped: %v\n", stopped)
	}
	r.out.printf("%d passed, %d failed, %d skipped\n", len(r.jobs)-len(failed), len(failed), len(r.skipped))
}

// printHeadlines names the failures of all steps in a few lines, for readers who see only the end of the output.
func (r *runner) printHeadlines() {
	r.out.printf("\n")
	for _, j := range r.jobs {
		if j.err == nil {
			continue
		}
		lines := headlines(strings.Split(r.logOf(j), "\n"), summaryLines)
		if len(lines) == 0 {
			lines = []string{j.err.Error()}
		}
		for _, line := range lines {
			r.out.printf("%s: %.*s\n", j.Name, excerptWidth, strings.TrimSpace(line))
		}
	}
}

// logOf returns a job's output, which is empty or ends with a newline.
func (r *runner) logOf(j *job) string {
	text, err := os.ReadFile(r.repo.path(j.log))
	switch {
	case err != nil:
		return err.Error() + "\n"
	case len(text) == 0:
		return ""
	}
	return strings.TrimSuffix(string(text), "\n") + "\n"
}

// excerpt returns the last lines of a log, after the first few earlier ones that name a failure.
func excerpt(log string) string {
	lines := lastLines(log, len(log))
	start := max(0, len(lines)-excerptLines)
	var out strings.Builder
	for _, line := range slices.Concat(headlines(lines[:start], excerptLines/2), lines[start:]) {
		fmt.Fprintf(&out, "  | %.*s\n", excerptWidth, line)
	}
	return out.String()
}

// headlines returns the first n lines that name a failure.
func headlines(lines []string, n int) []string {
	lines = slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !headline.MatchString(line) })
	return lines[:min(len(lines), n)]
}

// lastLines returns up to n lines from the end of a text, without the routine ones.
func lastLines(text string, n int) []string {
	lines := slices.DeleteFunc(strings.Split(text, "\n"), routine.MatchString)
	return lines[max(0, len(lines)-n):]
}
