//go:build unix

package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// queueFile has a line "STEP COMMIT SECONDS [FINGERPRINT]" for each long step that has ever passed.
const queueFile = ".ci/passed"

const queueHeader = `# The last pass of each long step: STEP COMMIT SECONDS [FINGERPRINT]. "make long" starts at the top.
# A step that passes moves to the bottom, and one that fails moves to the top.
# "make release" skips a step whose fingerprint matches its inputs and its command.
`

// queue is the order in which the long steps are due. The order is that of the lines, and does not
// follow from the commits, so it also holds in a shallow clone and after a rebase.
type queue []pass

// pass is the last successful run of a step.
type pass struct {
	step, commit string
	took         time.Duration
	// fingerprint is that of the last pass that counts for a release. It is empty if the step has failed since.
	fingerprint string
}

func parseQueue(text string) (queue, error) {
	var q queue
	for i, line := range strings.Split(text, "\n") {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		p, ok := parsePass(fields)
		if !ok {
			return nil, fmt.Errorf("%s:%d: %q is not STEP COMMIT SECONDS [FINGERPRINT]: correct or delete the line", queueFile, i+1, line)
		}
		// A merge can leave two lines for one step. The later one is the more recent.
		q = q.passed(p)
	}
	return q, nil
}

func parsePass(fields []string) (pass, bool) {
	if len(fields) != 3 && len(fields) != 4 {
		return pass{}, false
	}
	seconds, err := strconv.ParseUint(fields[2], 10, 32)
	p := pass{step: fields[0], commit: fields[1], took: time.Duration(seconds) * time.Second}
	if len(fields) == 4 {
		p.fingerprint = fields[3]
	}
	return p, err == nil
}

// String returns the text of the file.
func (q queue) String() string {
	var text strings.Builder
	text.WriteString(queueHeader)
	for _, p := range q {
		line := fmt.Sprintf("%s %s %.0f %s", p.step, p.commit, p.took.Seconds(), p.fingerprint)
		text.WriteString(strings.TrimSpace(line) + "\n")
	}
	return text.String()
}

// order returns the steps in the order in which they are due. Those that have never passed come first.
func (q queue) order(steps []step) []step {
	return slices.SortedStableFunc(slices.Values(steps), func(a, b step) int { return q.index(a.Name) - q.index(b.Name) })
}

// estimate returns how long the steps took when they last passed. One that has never passed counts
// with its limit, which the steps of the gate do not have.
func (q queue) estimate(steps []step) time.Duration {
	var total time.Duration
	for _, s := range steps {
		if i := q.index(s.Name); i >= 0 {
			total += q[i].took
		} else {
			total += s.Limit
		}
	}
	return total
}

// lastTime describes how long a step's last pass took.
func (q queue) lastTime(name string) string {
	if i := q.index(name); i >= 0 {
		return fmt.Sprintf("%4.0f s", q[i].took.Seconds())
	}
	return "has never passed"
}

// fingerprint returns the one in a step's line, or "".
func (q queue) fingerprint(name string) string {
	if i := q.index(name); i >= 0 {
		return q[i].fingerprint
	}
	return ""
}

// passed returns the queue with the step at its end.
func (q queue) passed(p pass) queue { return append(q.without(p.step), p) }

// failed returns the queue with the step at its front. The line still describes the last pass,
// which no longer counts for a release.
func (q queue) failed(name string) queue {
	i := q.index(name)
	if i < 0 {
		return q
	}
	last := q[i]
	last.fingerprint = ""
	return append(queue{last}, q.without(name)...)
}

// only returns the queue without the lines of other steps, such as one that has been deleted.
func (q queue) only(steps []step) queue {
	return slices.DeleteFunc(slices.Clone(q), func(p pass) bool { return indexOf(steps, p.step) < 0 })
}

func (q queue) without(name string) queue {
	return slices.DeleteFunc(slices.Clone(q), func(p pass) bool { return p.step == name })
}

func (q queue) index(name string) int {
	return slices.IndexFunc(q, func(p pass) bool { return p.step == name })
}
