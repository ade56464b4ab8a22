package merge_test

import (
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/replaytest"
)

func TestSeedReplays(t *testing.T) {
	replaytest.Check(t, func(seed uint64, trace io.Writer) {
		require.Empty(t, playTraced(randomScenario(seed), seed, trace).fault, "seed %d", seed)
	})
}

// playTraced is play, but describes the world after each millisecond in which something happens.
func playTraced(s scenario, seed uint64, trace io.Writer) outcome {
	w := newWorld(s, seed)
	for w.events[0].at <= s.duration+8*second && w.fault == "" {
		w.runUntil(w.events[0].at)
		_, _ = fmt.Fprint(trace, w.now, w.posted, w.edits, w.calls)
		for _, n := range w.members {
			_, _ = fmt.Fprint(trace, " ", n.rep.Edits().Bytes())
		}
		_, _ = fmt.Fprintln(trace)
	}
	w.checkEnd()
	_, _ = fmt.Fprintf(trace, "%+v\n%v", w.outcome, w.results)
	return w.outcome
}
