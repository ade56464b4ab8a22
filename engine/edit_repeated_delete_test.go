package engine_test

import (
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

// The handler of these tests counts a delete as 0, as that of the manual does.

func deleteAsRead(t *testing.T, at *enginetest.Node, context string) {
	t.Helper()
	_, err := at.Delete(t.Context(), "carts", []string{"k"}, kv.WithContext(context))
	require.NoError(t, err)
}

// editDeleteAndCreate makes some edits of k at a node, and deletes it. Unless created is 0, it then counts up to that again.
func editDeleteAndCreate(t *testing.T, c *enginetest.Cluster, at *enginetest.Node, numEdits, created int) {
	t.Helper()
	for range numEdits {
		add(t, at, 100)
		c.Pass(time.Second)
	}
	deleteCart(t, at, "k")
	for n := range created {
		c.Pass(time.Second)
		put(t, at, "carts", "k", strconv.Itoa(n+1))
	}
}

func TestValueThatBothSidesDeleteIsSubtractedOnce(t *testing.T) {
	for _, edits := range [][2]int{{0, 0}, {0, 1}, {1, 0}, {1, 1}, {8, 0}, {0, 8}, {8, 8}} {
		for _, created := range [][2]int{{1, 0}, {0, 1}, {1, 2}, {9, 0}, {9, 7}} {
			t.Run(fmt.Sprint("edits", edits, "created", created), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := openSums(t, kv.TableOptions{})
					isolate(c)
					c.Pass(5 * time.Second)
					editDeleteAndCreate(t, c, c.Node("a"), edits[0], created[0])
					editDeleteAndCreate(t, c, c.Node("b"), edits[1], created[1])
					heal(c)
					everywhere(t, c, "k", strconv.Itoa(created[0]+created[1]))
					add(t, c.Node("c"), 1000)
					c.Pass(10 * time.Second)
					everywhere(t, c, "k", strconv.Itoa(1000+created[0]+created[1]))
				})
			})
		}
	}
}

func TestEditBesideTwoDeletesLosesTheValueOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		c.Net().Cut([]string{"a"}, []string{"b", "c"})
		c.Net().Cut([]string{"b"}, []string{"c"})
		c.Pass(5 * time.Second)
		add(t, c.Node("a"), 1)
		deleteCart(t, c.Node("b"), "k")
		deleteCart(t, c.Node("c"), "k")
		heal(c)
		everywhere(t, c, "k", "1")
	})
}

func TestLateDeleteOfADeletedValueSubtractsNothing(t *testing.T) {
	for _, isApart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := openSums(t, kv.TableOptions{})
			read := get(t, c.Node("a"), "k")
			if isApart {
				isolate(c)
			}
			editDeleteAndCreate(t, c, c.Node("b"), 1, 2)
			heal(c)
			requireNoHistory(t, c)
			deleteAsRead(t, c.Node("a"), read.Context)
			everywhere(t, c, "k", "2")
		})
	}
}

func TestLateDeleteSubtractsWhatNobodyElseHasDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		editDeleteAndCreate(t, c, c.Node("b"), 0, 2)
		read := get(t, c.Node("a"), "k")
		add(t, c.Node("b"), 5)
		requireNoHistory(t, c)
		deleteAsRead(t, c.Node("a"), read.Context)
		everywhere(t, c, "k", "5")
	})
}

func TestDeleteCountsAlthoughAnotherWasTakenBack(t *testing.T) {
	afterAPutBack := func(l *lamp) {
		l.put("b", l.first.Value, kv.WithContext(l.delete("b", l.first)))
		l.c.Pass(5 * time.Second)
		l.delete("a", l.first)
		heal(l.c)
		everywhere(l.t, l.c, l.key, "(key not found)")
	}
	playWithLamps(t, afterAPutBack, func(l *lamp) {
		l.split()
		afterAPutBack(l)
	})
}

// The history orders a key's edits by their times. It would otherwise revive the first of two deleted values.
func TestCreationAtANodeWithASlowClockIsNewerThanTheDeleteBeforeIt(t *testing.T) {
	for _, behind := range []time.Duration{30 * time.Second, 7 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			c := openSums(t, kv.TableOptions{})
			slow := c.Start("slow", func(cfg *engine.Config) { cfg.Now = func() time.Time { return time.Now().Add(-behind) } })
			require.NoError(t, slow.AwaitReady(t.Context()))
			deleted := time.Now()
			deleteCart(t, c.Node("a"), "k")
			requireNoHistory(t, c)
			require.Zero(t, engine.NumTombstones(slow.Engine))
			put(t, slow, "carts", "k", "1")
			require.False(t, get(t, slow, "k").Siblings[0].Time.Before(deleted.Truncate(time.Millisecond)), behind)
		})
	}
}
