package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

// sendEdit adds 5 to what was read, with the base. age is 0 unless the request is marked as a repetition.
func sendEdit(t *testing.T, at *enginetest.Node, read kv.Entry, id string, age time.Duration) error {
	t.Helper()
	return tryPut(identified(t.Context(), id, age), at, read.Key, plus(read, 5), kv.WithContext(read.Context), kv.WithBase(read.Value))
}

func TestTableOnDiskRecognizesARepetitionAfterRestartsForADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, restart := openSumsOnDisks(t)
		read := get(t, c.Node("a"), "k")
		require.NoError(t, sendEdit(t, c.Node("a"), read, "sale", 0))
		add(t, c.Node("b"), 100)
		requireNoHistory(t, c)
		for range 2 {
			restart()
			isolate(c) // each node must know it by itself
			for _, name := range c.Names() {
				require.NoError(t, sendEdit(t, c.Node(name), read, "sale", 0))
				require.NoError(t, sendEdit(t, c.Node(name), read, "sale", time.Hour))
			}
			heal(c)
			c.Pass(11 * time.Minute)
		}
		everywhere(t, c, "k", "115")

		restart()
		isolate(c)
		require.NoError(t, sendEdit(t, c.Node("a"), read, "never arrived", time.Minute), "a restart is no gap")
		require.NoError(t, sendEdit(t, c.Node("a"), read, "new", 0))
		heal(c)
		everywhere(t, c, "k", "125")
	})
}

func TestNodeThatHasRestartedEmptyAsksTheMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		read := get(t, c.Node("a"), "k")
		require.NoError(t, sendEdit(t, c.Node("b"), read, "sale", 0))
		requireNoHistory(t, c)
		c.Crash("a")
		require.NoError(t, c.Start("a").AwaitReady(t.Context()))
		c.Converge()
		a := c.Node("a")

		isolate(c)
		err := sendEdit(t, a, read, "sale", 0)
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
		require.NoError(t, sendEdit(t, a, get(t, a, "k"), "current", 0), "an attempt would have replaced what it has read")
		save(t, a, read, 1000) // its first attempt needs no log
		heal(c)
		require.NoError(t, sendEdit(t, a, read, "sale", 0))
		require.NoError(t, sendEdit(t, a, read, "another sale", 0))
		everywhere(t, c, "k", "1025")
	})
}

func TestNodeThatServesAloneRefusesARetryFromBeforeItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		send := func(key string, age time.Duration) error {
			return tryPut(identified(t.Context(), "delivery", age), c.Node("a"), key, "5")
		}
		firstSent := time.Now()
		require.NoError(t, send("stock", 0))
		c.Crash("a")
		c.Net().Cut([]string{"a"}, c.Names())
		create(t, c.Start("a"), "carts", "sum") // as a program does at its start
		require.ErrorIs(t, send("stock", time.Since(firstSent)), kv.ErrNotAcknowledged)
		require.NoError(t, send("early", 0))
		require.NoError(t, send("early", time.Second), "it knows this attempt, although the age is rounded up")

		c.Pass(time.Minute)
		require.NoError(t, send("other", time.Second), "its own clients can still retry")
		heal(c)
		require.NoError(t, send("stock", time.Since(firstSent)))
		everywhere(t, c, "stock", "5")
	})
}

func TestMembersThatAllHaveAGapStillKnowTheirOwnWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := openSumsOnDisks(t)
		a, b := c.Node("a"), c.Node("b")
		old := get(t, a, "k")
		isolate(c)
		var inRun kv.Entry
		for i := range 20 {
			if i == 10 {
				inRun = get(t, a, "k")
				require.NoError(t, sendEdit(t, a, inRun, "sale", 0))
			}
			add(t, a, 100)
			add(t, b, 10000)
			c.Pass(time.Second)
		}
		heal(c)
		require.NoError(t, sendEdit(t, b, inRun, "sale", 0))
		require.NoError(t, sendEdit(t, b, old, "never arrived", time.Minute))
		everywhere(t, c, "k", "202020")
	})
}

func TestModifySendsItsBaseToANodeWithoutRoomForBases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		a := c.Start("a", func(cfg *engine.Config) { cfg.LateBytes = 1 })
		require.NoError(t, a.AwaitReady(t.Context()))
		_, err := a.CreateTable(t.Context(), "carts", kv.TableOptions{})
		require.NoError(t, err)
		activateAs(t, a, "sum", "sum")
		put(t, a, "carts", "k", "10")
		_, err = kv.Modify(t.Context(), a, "carts", "k", func(e kv.Entry) ([]byte, error) {
			save(t, a, e, 100)
			c.Pass(2 * time.Second)
			return []byte(plus(e, 1)), nil
		})
		require.NoError(t, err)
		everywhere(t, c, "k", "111")
	})
}

func TestRefusalOfARepetitionDoesNotClaimThatNothingWasWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{Ack: kv.AckQuorum})
		a := c.Node("a")
		read := get(t, a, "k")
		require.NoError(t, sendEdit(t, a, read, "sale", 0))
		isolate(c)
		require.NoError(t, sendEdit(t, c.Node("b"), read, "elsewhere", 0))

		known, unknown := sendEdit(t, a, read, "sale", 0), sendEdit(t, a, read, "elsewhere", 0)
		require.ErrorIs(t, known, kv.ErrNotAcknowledged)
		require.NotErrorIs(t, known, kv.ErrNoQuorum)
		require.ErrorIs(t, unknown, kv.ErrNoQuorum)
		require.NotContains(t, known.Error()+unknown.Error(), "nothing was written")
	})
}
