package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
)

func TestDeleteRemovesOnlyTheIncrementsThatItHasSeen(t *testing.T) {
	for name, run := range map[string]struct {
		options                       engine.TableOptions
		isPut, hasContext, bothDelete bool
	}{
		"counted up to 100": {},
		"put to 100":        {isPut: true},
		"with a context":    {hasContext: true},
		"on both sides":     {bothDelete: true},
		"visible deletes":   {options: engine.TableOptions{Deletes: engine.VisibleDeletes}},
		"a time to live":    {options: engine.TableOptions{TTL: "1h"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openWith(t, run.options)
				a, b := c.Node("a"), c.Node("b")
				if run.isPut {
					put(t, a, "carts", "k", "100")
				} else {
					incr(t, a, "k", 100)
				}
				for range 2 { // the second round deletes counts that have a delete behind them
					isolate(c)
					var opts []engine.WriteOption
					if run.hasContext {
						opts = append(opts, engine.WithContext(token(t, a, "carts", "k")))
					}
					remove(t, a, "k", opts...)
					if run.bothDelete {
						remove(t, b, "k")
					}
					c.Pass(time.Minute)
					require.EqualValues(t, 3, incr(t, a, "k", 3))
					incr(t, b, "k", 5)
					heal(c)
					everywhere(t, c, "k", "8")
					require.EqualValues(t, 100, incr(t, c.Node("c"), "k", 92))
				}
			})
		})
	}
}

func TestDeletedCounterStartsANewPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, engine.TableOptions{TTL: "20s"})
		incr(t, c.Node("a"), "k", 100)
		isolate(c)
		incr(t, c.Node("b"), "k", 5)
		remove(t, c.Node("a"), "k")
		c.Pass(19 * time.Second)
		incr(t, c.Node("a"), "k", 3)
		heal(c)
		everywhere(t, c, "k", "3")
	})
}

func TestDeleteOfOneSiblingLeavesTheOtherAsItIs(t *testing.T) {
	for _, deleted := range []string{"a", "b"} {
		synctest.Test(t, func(t *testing.T) {
			c := openWith(t, engine.TableOptions{})
			isolate(c)
			put(t, c.Node("a"), "carts", "k", "a")
			put(t, c.Node("b"), "carts", "k", "b")
			read := token(t, c.Node(deleted), "carts", "k")
			heal(c)
			remove(t, c.Node("c"), "k", engine.WithContext(read))
			c.Converge()
			everywhere(t, c, "k", map[string]string{"a": "b", "b": "a"}[deleted])
		})
	}
}
