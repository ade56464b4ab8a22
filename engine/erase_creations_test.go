package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

func TestErasureCoversACreationTimeFromAFastClockThatNoVersionHas(t *testing.T) {
	fastClock := func(cfg *engine.Config) { cfg.Now = func() time.Time { return time.Now().Add(time.Hour) } }
	for name, isMerged := range map[string]bool{"merged before the split ends": true, "deleted after it": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, diskA, diskB := onTwoDisks(t)
				_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk})
				require.NoError(t, err)
				activateAs(t, c.Node("a"), "sum", "sum")
				c.Pass(10 * time.Second)
				blank, _ := c.Node("a").Get(t.Context(), "carts", "k")
				if isMerged {
					put(t, c.Node("a"), "carts", "k", "10")
				}

				a := restartOnlyA(t, c, diskA.Use, fastClock)
				form := save(t, a, blank, 5)
				if isMerged {
					add(t, a, 1)
				} else {
					require.NoError(t, c.Start("b", diskB.Use).AwaitReady(t.Context()))
					c.Converge()
					_, err = a.Delete(t.Context(), "carts", []string{"k"})
					require.NoError(t, err)
				}
				c.Pass(30 * time.Second)

				for _, name := range c.Names() {
					c.Crash(name)
				}
				c.Start("a", diskA.Use)
				require.NoError(t, c.Start("b", diskB.Use).AwaitReady(t.Context()))
				c.Converge()
				require.NoError(t, eraseKeys(t, c.Node("b"), "k"))
				requireErased(t, c.Node("a"), form)

				absent, _ := c.Node("b").Get(t.Context(), "carts", "k")
				save(t, c.Node("a"), save(t, c.Node("b"), absent, 1), 1)
				everywhere(t, c, "k", "2")
			})
		})
	}
}
