package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestPeerLetsAHomeStopOnlyOnceItHasItsAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Handler: "counter", Ack: kv.AckLocal})
		key, b := homedAt(t, c, "a"), c.Node("b")
		incr(t, b, key, 1)
		c.Net().CutLink("a", "b")
		told := make(chan error)
		go func() {
			_, err := b.Incr(t.Context(), "carts", key, 1)
			told <- err
		}()
		c.Pass(time.Millisecond) // the answer is lost
		c.Net().Heal()
		require.NoError(t, c.Node("a").FinishRequests(t.Context()))
		c.Restart("a")
		require.NoError(t, <-told)
		require.EqualValues(t, 3, incr(t, c.Node("c"), key, 1))
	})
}

func TestPeersThatCannotAnswerDoNotHoldUpAGracefulStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		c.Crash("b")
		c.Net().CutLink("a", "c")
		require.NoError(t, c.Node("a").FinishRequests(t.Context()))
		_, err := c.Node("a").Incr(t.Context(), "carts", "k", 1)
		require.ErrorIs(t, err, kv.ErrClosed)
		require.NotErrorIs(t, err, kv.ErrNotAcknowledged)
	})
}

func TestStoppingNodeRepeatsItsByeUntilThePeersHaveIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const outage = 200 * time.Millisecond
		c := openWith(t, kv.TableOptions{})
		require.NoError(t, c.Node("a").FinishRequests(t.Context()))
		c.Net().CutLink("a", "b")
		healed := time.Now().Add(outage)
		time.AfterFunc(outage, c.Net().Heal)
		c.Restart("a")
		require.WithinRange(t, time.Now(), healed, healed.Add(outage))
	})
}
