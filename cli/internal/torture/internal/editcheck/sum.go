package editcheck

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
)

// The change of a sum between two checkpoints has numGroups digits in the base groupSize. Each counts
// the edits of some acknowledgement levels, of which there must be fewer than groupSize.
const (
	numGroups = 3
	groupSize = 100_000
)

// sum is the history of a number.
type sum struct {
	// strongest is the level that has a group of its own, like the level local.
	strongest kv.AckLevel
	start     int64 // the value at the last checkpoint
	attempts  []*Attempt
	// late counts, for each group, the edits with an unknown outcome that the last checkpoint may
	// have missed, because a node was still about to apply them.
	late [numGroups]int64
}

func sumPlace() ledger.Place { return ledger.Place{Table: Sums, Key: "total"} }

// groupOf returns the group that counts the edits of a level, and the amount that they add.
func (s *sum) groupOf(level kv.AckLevel) (group int, amount int64) {
	switch level { //nolint:exhaustive // the others share a group
	case kv.AckLocal:
		return 0, 1
	case s.strongest:
		return 1, groupSize
	default:
		return 2, groupSize * groupSize
	}
}

func (s *sum) begin(a *Attempt, _ *rand.Rand) bool {
	_, a.Add = s.groupOf(a.Ack)
	s.attempts = append(s.attempts, a)
	return true
}

func (s *sum) checkpoint(value []byte) (violations []string) {
	now, err := parseSum(value)
	if err != nil {
		return []string{err.Error()}
	}
	counted := splitChange(now - s.start)
	groups := [numGroups]string{"local", "all", "one or quorum"}
	if s.strongest == kv.AckRemote {
		groups = [numGroups]string{"local", "remote", "one, quorum or all"}
	}
	for group, levels := range groups {
		attempts := slices.DeleteFunc(slices.Clone(s.attempts), func(a *Attempt) bool {
			its, _ := s.groupOf(a.Ack)
			return its != group
		})
		least, most := count(attempts, (*Attempt).mustCount), count(attempts, (*Attempt).mayCount)+s.late[group]
		if counted[group] < least || counted[group] > most {
			violations = append(violations, withAttempts(fmt.Sprintf(
				"it went from %d to %d, which counts %d edits at level %s, but %d were durable and at most %d were applied",
				s.start, now, counted[group], levels, least, most), attempts))
		}
		unknown := count(attempts, func(a *Attempt) bool { return a.answer.Outcome == Unknown })
		s.late[group] = max(0, min(unknown, most-counted[group]))
	}
	s.start, s.attempts = now, nil
	return violations
}

// splitChange returns the number of edits of each group in a change. A negative change, which no
// edits can make, gives negative numbers.
func splitChange(change int64) [numGroups]int64 {
	return [numGroups]int64{change % groupSize, change / groupSize % groupSize, change / groupSize / groupSize}
}

func count(attempts []*Attempt, matches func(*Attempt) bool) (n int64) {
	for _, a := range attempts {
		if matches(a) {
			n++
		}
	}
	return n
}
