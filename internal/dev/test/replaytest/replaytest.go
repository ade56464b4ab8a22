// Package replaytest checks that a simulation depends only on its seed, so that a history which has
// failed once can be replayed. The usual culprits are the order of a map, the real clock, and
// goroutines that wake at the same time.
package replaytest

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

//nolint:gochecknoglobals // flags of the test binary.
var (
	firstSeed = flag.Uint64("replay.first", 1, "the first seed that is played twice")
	numSeeds  = flag.Uint64("replay.seeds", testsize.Pick[uint64](1, 50), "the number of seeds that are played twice")
)

// Check plays each seed twice, and fails at the first seed whose traces differ. play writes a line,
// or adds to a digest that it writes at the end, for everything that happens in the history.
func Check(t *testing.T, play func(seed uint64, trace io.Writer)) {
	t.Helper()
	for seed := *firstSeed; seed < *firstSeed+*numSeeds; seed++ {
		var first, second strings.Builder
		play(seed, &first)
		play(seed, &second)
		if err := compare(first.String(), second.String()); err != nil {
			t.Fatalf("seed %d: %v\nrepeat with: -run '^%s$' -replay.first %d -replay.seeds 1 -count 20", seed, err, t.Name(), seed)
		}
	}
}

// contextLines is the number of common lines that are shown before a difference.
const contextLines = 10

// compare describes where two traces part. It refuses empty traces, which would always be equal.
func compare(first, second string) error {
	if first == second {
		if first == "" {
			return errors.New("the trace is empty")
		}
		return nil
	}
	const end = "(end of the trace)"
	a, b := append(strings.Split(first, "\n"), end), append(strings.Split(second, "\n"), end)
	i := 0
	for i < min(len(a), len(b))-1 && a[i] == b[i] {
		i++
	}
	common := strings.Join(a[max(0, i-contextLines):i], "\n")
	return fmt.Errorf("two runs differ at line %d:\n%s\nfirst run:  %s\nsecond run: %s", i+1, common, a[i], b[i])
}
