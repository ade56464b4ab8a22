package engine_test

import (
	"encoding/base64"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// Each test here checks a rule that no other test would miss.

func TestSecondActivationOfASideWinsOverALaterFirstOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "keep", "a", "b", "c")
		for name, module := range map[string]string{"first": "union", "second": "latest", "third": "delete"} {
			_, err := c.Node("a").InstallPlugin(t.Context(), name, []byte(module), kv.Limits{})
			require.NoError(t, err)
		}
		isolate(c)
		for _, step := range []struct{ node, plugin string }{{"a", "first"}, {"a", "second"}, {"b", "third"}} {
			_, err := c.Node(step.node).Activate(t.Context(), "carts", step.plugin)
			require.NoError(t, err)
			c.Pass(time.Second)
		}
		c.Converge()
		for _, name := range c.Names() {
			require.Equal(t, "second", info(t, c.Node(name), "carts").Active.Plugin, name)
		}
	})
}

func TestOneMemberResolvesAConflictThatNobodyReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "union", "a", "b", "c")
		c.Pass(time.Second) // all know that all are ready
		fork(t, c.Node("a"), "k", "1", "2")
		merger := journal(t, c.Node("a"))[0].Merger
		c.Pass(10 * time.Second)
		hasHandler := eventsOf(c, "", engine.EventResolved)
		require.Len(t, hasHandler, 1)
		require.Equal(t, merger, hasHandler[0].Node)
	})
}

func TestMergerOnASlowNetworkGoesDownWhenItsQuarantineHasArrived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a", "b", "c")
		c.Net().SetFaults(bus.Faults{Delay: 300 * time.Millisecond})
		fork(t, c.Node("a"), "k", "1", "2")
		<-c.Node(whoRestarts(t, c, 1)).Ended()
		for _, name := range c.Names() {
			require.Equal(t, 1, engine.NumQuarantines(c.Node(name).Engine), name)
		}
	})
}

func TestMemberThatWasForgottenAndCameBackIsWaitedForAgain(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		for _, name := range []string{"a", "b", "c"} {
			c.Start(name, func(cfg *engine.Config) { cfg.ForgetAfter = time.Minute })
			require.NoError(t, c.Node(name).AwaitReady(t.Context()))
		}
		create(t, c.Node("a"), "carts", "")
		isolate(c)
		c.Pass(90 * time.Second)
		c.Converge()
		c.Pass(10 * time.Second)
		isolate(c)
		put(t, c.Node("b"), "carts", "k", "v")
		c.Pass(10 * time.Second)
		require.Equal(t, 1, info(t, c.Node("b"), "carts").Unstable)
	})
}

func TestTokenWhoseCodeIsWrongIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		text := token(t, c.Node("a"), "carts", "k")
		b, err := base64.RawURLEncoding.DecodeString(text)
		require.NoError(t, err)
		b[len(b)-1] ^= 1
		forged := base64.RawURLEncoding.EncodeToString(b)
		_, err = c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "k"}}, kv.WithContext(forged))
		require.ErrorIs(t, err, kv.ErrBadContext)
	})
}
