package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRestartIsKnownAsLongAsSomebodyRemembersIt(t *testing.T) {
	w := newWorld(Options{Seed: 1})
	w.profile = faultProfile{}
	n, other := w.node("n0"), w.node("n1")
	alone := trapRestart{node: "n0", island: []holder{{name: "n0"}}}
	both := trapRestart{node: "n0", island: []holder{{name: "n0"}, {name: "n1"}}}
	require.True(t, w.ledger.knewOf(n, alone))
	n.memory++
	require.False(t, w.ledger.knewOf(n, alone))
	require.True(t, w.ledger.knewOf(n, both))
	w.profile.slows = time.Second
	require.False(t, w.ledger.knewOf(n, both), "a slow node loses frames")
	w.profile.slows = 0
	other.memory++
	require.False(t, w.ledger.knewOf(n, both))
}
