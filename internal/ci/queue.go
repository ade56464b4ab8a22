//go:build unix

package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// queueFile has a line "STEP COMMIT SECONDS" for each long step that has ever passed.
const queueFile = ".ci/passed"

const queueHeader = `# The last pass of each long step: STEP COMMIT SECONDS. "make long" starts at the top.
# A step that passes moves to the bottom, and one that fails moves to the top.
`

// queue is the order in which the long steps are due. The order is that of the lines, and does not
// follow from the commits, so it also holds in a shallow clone and after a rebase.
type queue []pass

// pass is the last successful run of a step.
type pass struct {
	step, commit string
	took         time.Duration
}

func parseQueue(text string) (queue, error) {
	var q queue
	for i, line := range strings.Split(text, "\n") {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		seconds, err := strconv.ParseUint(fields[len(fields)-1], 10, 32)
		if len(fields) != 3 || err != nil {
			return nil, fmt.Errorf("%s:%d: %q is not STEP COMMIT SECONDS: correct or delete the line", queueFile, i+1, line)
		}
		// A merge can leave two lines for one step. The later one is the more recent.
		q = q.passed(pass{step: fields[0], commit: fields[1], took: time.Duration(seconds) * time.Second})
	}
	return q, nil
}

// String returns the text of the file.
func (q queue) String() string {
	var text strings.Builder
	text.WriteString(queueHeader)
	for _, p := range q {
		fmt.Fprintf(&text, "%s %s %.0f\n", p.step, p.commit, p.took.Seconds())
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

// passed returns the queue with the step at its end.
func (q queue) passed(p pass) queue { return append(q.without(p.step), p) }

// failed returns the queue with the step at its front. The line still describes the last pass.
func (q queue) failed(name string) queue {
	i := q.index(name)
	if i < 0 {
		return q
	}
	return append(queue{q[i]}, q.without(name)...)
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
