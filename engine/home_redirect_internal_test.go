package engine

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// Node a cannot reach c, the home of a key, and asks b. That must name c first, and decide only when a insists.
func TestNodeThatIsNotTheHomeDecidesOnlyAFinalRequest(t *testing.T) {
	f := newTestCluster(t, "a", "b", "c")
	f.run(4 * time.Second)
	f.create("a", "t", kv.TableOptions{Order: kv.HomeOrder})
	f.run(time.Second)
	f.deliver = func(from, to string, _ Transmit) bool { return from == "b" || to == "b" }
	f.run(5 * time.Second)
	b, key := f.core("b"), ""
	for i := 0; key == ""; i++ {
		require.Less(t, i, 1000)
		if k := fmt.Sprint("k", i); f.nodes["a"].d.Home("t", k) == b.shared.cfg.Actor && f.nodes["b"].d.Home("t", k) == f.core("c").shared.cfg.Actor {
			key = k
		}
	}
	var areFinal []bool
	b.home.observe = func(r *request) Observer {
		areFinal = append(areFinal, r.isFinal)
		return noObserver{}
	}
	_, err := f.nodes["a"].d.Call(func(ctx context.Context, e *Engine) error {
		_, err := e.Put(ctx, "t", []kv.KV{{Key: key, Value: []byte("v")}})
		return err
	}, func(int, error) {})
	require.NoError(t, err)
	f.run(2 * time.Second)
	require.Equal(t, []bool{true}, areFinal)
}
