package engine_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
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

// homedAt returns a key of carts whose home is this node, once all nodes agree on that.
func homedAt(t *testing.T, c *enginetest.Cluster, name string) string {
	t.Helper()
	c.Pass(2*time.Second + time.Millisecond) // between two ticks, so that no heartbeat comes in between
	s, err := c.Node(name).Status(t.Context())
	require.NoError(t, err)
	for i := 0; ; i++ {
		if key := "k" + strconv.Itoa(i); engine.HomeOf(c.Node(name).Engine, "carts", key) == s.Actor {
			return key
		}
	}
}

// together runs clients at all nodes in turn, and returns their errors.
func together(c *enginetest.Cluster, clients int, do func(i int, n *enginetest.Node) error) []error {
	var all sync.WaitGroup
	errs := make([]error, clients)
	for i := range clients {
		n := c.Node(c.Names()[i%len(c.Names())])
		all.Go(func() { errs[i] = do(i, n) })
	}
	all.Wait()
	return errs
}

func tryPut(ctx context.Context, n *enginetest.Node, key, value string, opts ...kv.WriteOption) error {
	_, err := n.Put(ctx, "carts", []kv.KV{{Key: key, Value: []byte(value)}}, opts...)
	return err
}

func openWith(t *testing.T, o kv.TableOptions) *enginetest.Cluster {
	t.Helper()
	c := enginetest.NewCluster(t, 1)
	c.StartAll("a", "b", "c")
	_, err := c.Node("a").CreateTable(t.Context(), "carts", o)
	require.NoError(t, err)
	c.Pass(2 * time.Second)
	return c
}

func TestOfConditionalWritesAtAllNodesExactlyOneSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		c.Net().SetFaults(bus.Faults{Delay: time.Millisecond, Jitter: 5 * time.Millisecond})
		for round := range 20 {
			key, condition := strconv.Itoa(round/2), kv.IfAbsent()
			if round%2 == 1 {
				condition = kv.IfUnchanged(token(t, c.Node("b"), "carts", key))
			}
			seen := make([]string, 9)
			errs := together(c, len(seen), func(i int, n *enginetest.Node) error {
				defer func() { seen[i] = n.Value(t.Context(), "carts", key) }()
				return tryPut(t.Context(), n, key, fmt.Sprint(round, i), condition, kv.WithAck(kv.AckLocal))
			})
			winner := slices.Index(errs, nil)
			for i, err := range errs {
				require.Equal(t, i != winner, errors.Is(err, kv.ErrConflict), "%v", errs)
				require.Equal(t, fmt.Sprint(round, winner), seen[i], "who is refused sees why")
			}
		}
		require.Zero(t, c.Count(engine.EventConflict))
	})
}

func TestHomeAsksTheMembersBeforeItDecidesForTheFirstTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		key := homedAt(t, c, "a")
		c.Net().CutLink("b", "a")
		put(t, c.Node("b"), "carts", key, "first", kv.WithAck(kv.AckLocal))
		synctest.Wait()
		c.Net().Heal()
		require.ErrorIs(t, tryPut(t.Context(), c.Node("a"), key, "second", kv.IfAbsent()), kv.ErrConflict)
	})
}

func TestHomeAsksForTheRestOfAnAnswerThatWasCut(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Order: kv.HomeOrder, Ack: kv.AckLocal})
		home := engine.HomeOf(c.Node("a").Engine, "carts", homedAt(t, c, "a"))
		var batch []kv.KV
		for i := 0; len(batch) < 6; i++ {
			if key := strconv.Itoa(i); engine.HomeOf(c.Node("a").Engine, "carts", key) == home {
				batch = append(batch, kv.KV{Key: key, Value: []byte("small")})
			}
		}
		for _, e := range batch {
			require.NoError(t, engine.WriteUnsent(c.Node("b").Engine, "carts", e.Key, make([]byte, kv.MaxValueBytes)))
		}
		done, err := c.Node("a").Put(t.Context(), "carts", batch)
		require.NoError(t, err)
		for i, previous := range done.Previous {
			require.NotEmpty(t, previous.Value, "the home has not seen key %d", i)
		}
	})
}

func TestHomeAsksAgainForWhatAWriterHasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		key := homedAt(t, c, "a")
		incr(t, c.Node("a"), key, 1)
		c.Net().CutLink("b", "a")
		put(t, c.Node("b"), "carts", key, "2", kv.WithAck(kv.AckLocal))
		synctest.Wait()
		c.Net().Heal()
		put(t, c.Node("a"), "carts", key, "3", kv.IfUnchanged(token(t, c.Node("b"), "carts", key)))
	})
}

func TestRequestBringsWhatTheAskingNodeHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		key := homedAt(t, c, "a")
		incr(t, c.Node("b"), key, 1)
		c.Net().CutLink("b", "a")
		put(t, c.Node("b"), "carts", key, "10", kv.WithAck(kv.AckLocal))
		synctest.Wait()
		c.Net().Heal()
		require.EqualValues(t, 11, incr(t, c.Node("b"), key, 1))
	})
}

func TestHomeIsAmongThoseThatConfirmAWrite(t *testing.T) {
	for _, level := range []kv.AckLevel{kv.AckOne, kv.AckQuorum} {
		synctest.Test(t, func(t *testing.T) {
			c := openWith(t, kv.TableOptions{Ack: level})
			key := homedAt(t, c, "a")
			c.Net().Cut([]string{"a"}, []string{"b", "c"})
			time.AfterFunc(300*time.Millisecond, c.Net().Heal)
			put(t, c.Node("b"), "carts", key, "confirmed")
			require.Equal(t, "confirmed", c.Node("a").Value(t.Context(), "carts", key))
		})
	}
}

func TestHomeThatHearsNothingDelaysNobodyForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Ack: kv.AckQuorum})
		key := homedAt(t, c, "a")
		c.Net().CutLink("b", "a")
		c.Net().CutLink("c", "a")
		put(t, c.Node("c"), "carts", key, "0")
		put(t, c.Node("b"), "carts", key, "1")
		require.EqualValues(t, 2, incr(t, c.Node("b"), key, 1))
		require.EqualValues(t, 3, incr(t, c.Node("c"), key, 1))
	})
}

func TestWriteWhoseAnswerIsLostIsRepeatedAtNoOtherHome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Handler: "counter"})
		key := homedAt(t, c, "a")
		incr(t, c.Node("b"), key, 1)
		c.Net().CutLink("a", "b")
		_, err := c.Node("b").Incr(t.Context(), "carts", key, 1)
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
		require.ErrorContains(t, err, "may have been applied")
		c.Converge()
		require.EqualValues(t, 2, incr(t, c.Node("c"), key, 0), "once, however often it was sent")
	})
}

func TestWhatAHomeThatLeavesHasNotDecidedGoesToTheNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		key, b := homedAt(t, c, "a"), c.Node("b")
		c.Net().CutLink("b", "a")
		told := make(chan error)
		go func() {
			_, err := b.Incr(t.Context(), "carts", key, 1, kv.WithAck(kv.AckOne))
			told <- err
		}()
		synctest.Wait()
		c.Net().Heal()
		c.Restart("a")
		require.NoError(t, <-told)
		require.Equal(t, "1", b.Value(t.Context(), "carts", key))
	})
}

func TestConnectedNodesMakeNoConflictInATableWithOrderHome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Order: kv.HomeOrder, Ack: kv.AckLocal})
		c.Net().SetFaults(bus.Faults{Delay: time.Millisecond, Jitter: 5 * time.Millisecond})
		before, replaced := token(t, c.Node("a"), "carts", "0"), make([]string, 30)
		require.NoError(t, errors.Join(together(c, len(replaced), func(i int, n *enginetest.Node) error {
			var batch []kv.KV
			for key := range 8 {
				batch = append(batch, kv.KV{Key: strconv.Itoa(key), Value: []byte(strconv.Itoa(i))})
			}
			done, err := n.Put(t.Context(), "carts", batch)
			if err == nil {
				replaced[i] = string(done.Previous[3].Value)
			}
			return err
		})...))
		require.Len(t, slices.Compact(slices.Sorted(slices.Values(replaced))), len(replaced), "each has replaced another one")
		require.ErrorIs(t, tryPut(t.Context(), c.Node("b"), "0", "late", kv.WithContext(before)), kv.ErrConflict)
		c.Converge()
		require.Zero(t, c.Count(engine.EventConflict))

		isolate(c)
		put(t, c.Node("a"), "carts", "0", "left")
		put(t, c.Node("b"), "carts", "0", "right")
		c.Converge()
		require.Len(t, get(t, c.Node("c"), "0").Siblings, 2)
	})
}

func TestBatchSaysWhichKeysTheirHomeHasRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Order: kv.HomeOrder})
		good, bad := homedAt(t, c, "b"), homedAt(t, c, "c")
		done, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: good, Value: []byte("v")}, {Key: bad, Siblings: make([]kv.Version, 5000)}})
		refused, ok := errors.AsType[*kv.RefusedKeysError](err)
		require.True(t, ok, "%v", err)
		require.Equal(t, []string{bad}, refused.Keys)
		require.ErrorIs(t, err, kv.ErrTooManySiblings)
		require.Empty(t, done.Contexts[1])
		put(t, c.Node("c"), "carts", good, "w", kv.IfUnchanged(done.Contexts[0]))
	})
}

func TestLargestValuesAreDecidedAtTheirHome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Order: kv.HomeOrder, Ack: kv.AckLocal})
		key, value := homedAt(t, c, "a"), strings.Repeat("x", kv.MaxValueBytes)
		put(t, c.Node("b"), "carts", key, value, kv.IfAbsent())
		require.Len(t, get(t, c.Node("b"), key).Value, len(value))
		large := []byte(value)
		_, err := c.Node("b").Put(t.Context(), "carts", []kv.KV{{Key: "1", Value: large}, {Key: "2", Value: large}, {Key: "3", Value: large}})
		require.ErrorContains(t, err, "in a table with order home")
	})
}

func TestWriteWhoseClientHasGivenUpIsNotSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Order: kv.HomeOrder})
		key, b := homedAt(t, c, "a"), c.Node("b")
		c.Net().CutLink("b", "a")
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, tryPut(ctx, b, key, "old"), kv.ErrNotAcknowledged)
		c.Net().Heal()
		put(t, b, "carts", key, "new")
		c.Pass(time.Second)
		everywhere(t, c, key, "new")
	})
}

func TestWriteThatIsNotAnsweredHasAPlaceForEachKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		key, b := homedAt(t, c, "a"), c.Node("b")
		read := token(t, b, "carts", key)
		c.Crash("a")
		w, err := b.Put(t.Context(), "carts", []kv.KV{{Key: key}}, kv.IfUnchanged(read), kv.WithAck(kv.AckLocal))
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
		require.Len(t, w.Contexts, 1)
		require.Zero(t, w.Acked)
	})
}

func TestConditionSucceedsOnceAlsoForTheValueThatIsThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		put(t, c.Node("a"), "carts", "k", "v")
		read := kv.IfUnchanged(token(t, c.Node("a"), "carts", "k"))
		put(t, c.Node("a"), "carts", "k", "v", read)
		require.Error(t, tryPut(t.Context(), c.Node("b"), "k", "w", read))
	})
}
