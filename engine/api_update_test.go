package engine_test

import (
	"bytes"
	"context"
	"errors"
	"math"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

func addOne(there kv.Entry) ([]byte, error) {
	n, err := there.Number()
	return strconv.AppendInt(nil, n+1, 10), err
}

func incr(t *testing.T, n *enginetest.Node, key string, by int64, opts ...kv.WriteOption) int64 {
	t.Helper()
	counted, err := n.Incr(t.Context(), "carts", key, by, opts...)
	require.NoError(t, err)
	return counted.Number
}

func TestClientsWhoUpdateAtAllNodesTakeTurnsAndComeToExactSums(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		c.Net().SetFaults(bus.Faults{Delay: time.Millisecond, Jitter: time.Millisecond})
		var calls atomic.Int64
		require.NoError(t, errors.Join(together(c, 64, func(_ int, n *enginetest.Node) (err error) {
			for key := 0; key < 10 && err == nil; key++ {
				_, err = n.Update(t.Context(), "carts", strconv.Itoa(key), func(there kv.Entry) ([]byte, error) {
					calls.Add(1)
					return addOne(there)
				})
			}
			return err
		})...))
		for key := range 10 {
			everywhere(t, c, strconv.Itoa(key), "64")
		}
		require.EqualValues(t, 640, calls.Load(), "nobody has to try twice")
	})
}

func TestUpdateThatWritesNothingLetsTheNextOneContinueAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		key, b := homedAt(t, c, "a"), c.Node("b")
		began := time.Now()
		for given, want := range map[error]error{kv.ErrLeaveKey: nil, kv.ErrConflict: kv.ErrConflict} {
			_, err := b.Update(t.Context(), "carts", key, func(kv.Entry) ([]byte, error) { return []byte("9"), given })
			require.Equal(t, want, err)
		}
		require.Panics(t, func() {
			_, _ = b.Update(t.Context(), "carts", key, func(kv.Entry) ([]byte, error) { panic("of the user") })
		})
		c.Net().SetFaults(bus.Faults{Delay: 10 * time.Millisecond})
		hasty, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := b.Update(hasty, "carts", key, addOne)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NotErrorIs(t, err, kv.ErrNotAcknowledged)
		require.EqualValues(t, 1, incr(t, c.Node("c"), key, 1))
		require.Less(t, time.Since(began), 500*time.Millisecond)
	})
}

func TestUpdatesThatAreTooSlowForTheirTurnLoseNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		require.NoError(t, errors.Join(together(c, 6, func(_ int, n *enginetest.Node) error {
			_, err := n.Update(t.Context(), "carts", "k", func(there kv.Entry) ([]byte, error) {
				<-time.After(1500 * time.Millisecond)
				return addOne(there)
			})
			return err
		})...))
		everywhere(t, c, "k", "6")
	})
}

func TestUpdateAllTakesEachKeyByItself(t *testing.T) {
	for _, local := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			a := openWith(t, kv.TableOptions{Type: kv.OrderedSet, Local: local}).Node("a")
			for _, key := range []string{"add", "delete", "leave", "refuse", "unseen"} {
				incr(t, a, key, 1)
			}
			n, err := a.UpdateAll(t.Context(), "carts", func(there kv.Entry) ([]byte, error) {
				return []byte("2"), map[string]error{"delete": kv.ErrDeleteKey, "leave": kv.ErrLeaveKey, "refuse": errors.ErrUnsupported}[there.Key]
			})
			require.ErrorIs(t, err, errors.ErrUnsupported)
			require.Equal(t, 2, n)
			for key, want := range map[string]string{"add": "2", "delete": "(key not found)", "leave": "1", "refuse": "1", "unseen": "1"} {
				require.Equal(t, want, a.Value(t.Context(), "carts", key))
			}
		})
	}
}

func TestCounterIsExactAfterBothSidesOfASplitHaveCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Handler: "counter"})
		part(t, c, "100")
		_, err := c.Node("a").Expire(t.Context(), "carts", "k", time.Hour) // it discards no increments
		require.NoError(t, err)
		require.EqualValues(t, 105, incr(t, c.Node("a"), "k", 5))
		require.EqualValues(t, 98, incr(t, c.Node("b"), "k", -2))
		require.EqualValues(t, 99, incr(t, c.Node("c"), "k", 1))
		c.Converge()
		before := digest(t, c.Node("b"))
		require.EqualValues(t, 104, incr(t, c.Node("b"), "k", 0))
		require.Equal(t, before, digest(t, c.Node("b")))
		require.EqualValues(t, 105, incr(t, c.Node("c"), "k", 1))
		require.Len(t, get(t, c.Node("a"), "k").Siblings, 1)
	})
}

func TestLinesOfIncarnationsThatAreOverAreFolded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		_, err := c.Start("a", func(cfg *engine.Config) { cfg.CloseAfter = time.Second }).CreateTable(t.Context(), "carts", kv.TableOptions{Handler: "counter"})
		require.NoError(t, err)
		for i := range 60 {
			require.EqualValues(t, i+1, incr(t, c.Restart("a"), "k", 1))
			c.Pass(2 * time.Second)
		}
		require.LessOrEqual(t, bytes.Count(get(t, c.Node("a"), "k").Value, []byte("\n")), 33)
	})
}

func TestIncrementAndPutAreSiblingsAfterASplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		part(t, c, "10\n")
		incr(t, c.Node("a"), "k", 1)
		c.Pass(time.Second)
		put(t, c.Node("b"), "carts", "k", "12")
		c.Converge()
		_, err := c.Node("a").Incr(t.Context(), "carts", "k", 1)
		require.ErrorIs(t, err, kv.ErrConflict)
		require.Len(t, get(t, c.Node("c"), "k").Siblings, 2)
		_, err = c.Node("a").AlterTable(t.Context(), "carts", kv.TableOptions{Unresolved: kv.LWW})
		require.NoError(t, err)
		require.EqualValues(t, 12, incr(t, c.Node("a"), "k", 0))
		require.EqualValues(t, 13, incr(t, c.Node("a"), "k", 1))
		everywhere(t, c, "k", "13")
	})
}

func TestCountingRefusesWhatIsNotANumber(t *testing.T) {
	for _, handler := range []string{"", "counter"} {
		synctest.Test(t, func(t *testing.T) {
			c := openWith(t, kv.TableOptions{Handler: handler})
			key := homedAt(t, c, "a")
			for value, by := range map[string]int64{"pears": 1, "1.5": 1, "9223372036854775807": 1, "-2": math.MinInt64} {
				put(t, c.Node("a"), "carts", key, value)
				_, err := c.Node("b").Incr(t.Context(), "carts", key, by)
				require.ErrorIs(t, err, kv.ErrNotNumber, value)
				everywhere(t, c, key, value)
			}
		})
	}
}

func TestUpdateWaitsUntilTheHandlerCanResolve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "base", "a", "b")
		told, _ := forkedDeltas(t)
		for _, name := range c.Names() {
			require.NoError(t, engine.Give(c.Node(name).Engine, "carts", "k", told...))
		}
		_, err := c.Node("a").Update(t.Context(), "carts", "k", func(e kv.Entry) ([]byte, error) {
			return []byte(string(e.Value) + "+"), nil
		})
		require.NoError(t, err)
		everywhere(t, c, "k", "?>left,right+")
	})
}

func TestUpdateWhoseContextHasEndedWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		ctx, cancel := context.WithCancel(t.Context())
		_, err := c.Node("a").Update(ctx, "carts", "k", func(kv.Entry) ([]byte, error) { cancel(); return []byte("v"), nil })
		require.ErrorIs(t, err, context.Canceled)
		c.Pass(time.Second)
		everywhere(t, c, "k", gone)
	})
}
