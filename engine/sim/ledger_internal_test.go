package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNodeWithoutMemoryKnowsOfItsRestartOnlyWhatOthersWereSureToHear(t *testing.T) {
	w := &world{now: time.Time{}.Add(time.Hour)}
	n := &node{w: w, name: "a"}
	w.nodes = []*node{n, {w: w, name: "b"}}
	restart, l := trapRestart{node: "a", island: []holder{{name: "a"}, {name: "b"}}}, &ledger{}

	w.weather.slows = time.Second
	require.True(t, l.knewOf(n, restart), "it remembers")
	n.memory++
	require.False(t, l.knewOf(n, restart), "a slow node loses frames")
	w.weather.slows = 0
	require.True(t, l.knewOf(n, restart), "b has heard of it")
}
