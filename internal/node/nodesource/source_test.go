package nodesource_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/node/nodesource"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

func TestCatchUpRaisesNoAlarmForAMemberThatHasJustDied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b", "c")
		c.Net().CutLink("b", "a")
		c.Crash("b")
		require.NoError(t, nodesource.Source{Engine: c.Node("a").Engine}.CatchUp(t.Context()))
		require.Zero(t, c.Count(engine.EventAlarm))
	})
}

// trafficOf returns the bytes that all nodes send during some work.
func trafficOf(c *enginetest.Cluster, work func()) uint64 {
	sent := func() (bytes uint64) {
		synctest.Wait()
		for _, name := range c.Names() {
			bytes += c.Node(name).SentBytes()
		}
		return bytes
	}
	before := sent()
	work()
	return sent() - before
}

// resumeAfterRestart returns the traffic between the nodes when a device resumes at one that has lost its change log.
func resumeAfterRestart(t *testing.T, strangersKeys int) (bytes uint64) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		b := c.Start("b")
		require.NoError(t, b.AwaitReady(t.Context()))
		require.NoError(t, c.Start("a").AwaitReady(t.Context()))
		create(t, b, kv.TableOptions{})
		put(t, b, "anna/gone", "1")
		c.Converge()
		table := onlyTable(t, sourceOf(b))
		live, err := sourceOf(c.Node("a")).Follow(table)
		require.NoError(t, err)
		token := live.Token()
		live.Close()
		fill(t, b, strangersKeys)
		put(t, b, "team/card", "1")
		_, err = b.Delete(t.Context(), "t", []string{"anna/gone"})
		require.NoError(t, err)
		c.Pass(5 * time.Second)
		c.Crash("a")
		require.NoError(t, c.Start("a").AwaitReady(t.Context()))
		c.Converge()

		var log feed.Log
		bytes = trafficOf(c, func() {
			log, err = sourceOf(c.Node("a")).ResumeKeys(t.Context(), table, token, feed.KeysWith("anna/", "team/"))
		})
		require.NoError(t, err)
		defer log.Close()
		exists := map[string]bool{}
		_, err = log.Read(t.Context(), func(e *kv.Entry) bool {
			exists[e.Key] = e.Exists()
			return true
		})
		require.NoError(t, err)
		require.Equal(t, map[string]bool{"anna/gone": false, "team/card": true}, exists)
	})
	return bytes
}

func TestResumingAfterARestartFetchesNoKeysOfAStranger(t *testing.T) {
	alone, beside := resumeAfterRestart(t, 0), resumeAfterRestart(t, 5000)
	t.Logf("%d bytes alone, and %d beside a stranger", alone, beside)
	require.LessOrEqual(t, beside, 2*alone)
}

func TestConcurrentCatchUpsShareTheirMessagesAndWaitForNoTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = time.Millisecond
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b", "c")
		create(t, c.Node("a"), kv.TableOptions{})
		c.Converge()
		c.Net().SetFaults(bus.Faults{Delay: delay})
		source, began := sourceOf(c.Node("a")), time.Now()
		one := trafficOf(c, func() { require.NoError(t, source.CatchUp(t.Context())) })
		require.LessOrEqual(t, time.Since(began), 8*delay, "it takes three round trips of virtual time")
		many := trafficOf(c, func() {
			var devices sync.WaitGroup
			failures := make([]error, 100)
			for i := range failures {
				devices.Go(func() { failures[i] = source.CatchUp(t.Context()) })
			}
			devices.Wait()
			require.NoError(t, errors.Join(failures...))
		})
		t.Logf("%d bytes for one, and %d for 100", one, many)
		require.Less(t, many, 3*one)
	})
}

func TestCatchUpHasTheWritesSinceAnUnfinishedOneBegan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		a, b := c.Node("a"), c.Node("b")
		create(t, a, kv.TableOptions{})
		c.Net().SetFaults(bus.Faults{Delay: 10 * time.Millisecond})
		var devices sync.WaitGroup
		failures := make([]error, 50)
		for i := range failures {
			key := fmt.Sprint("k", i)
			put(t, b, key, "1", kv.WithAck(kv.AckLocal))
			devices.Go(func() {
				unsynced := sourceOf(a).CatchUp(t.Context())
				_, err := a.Get(t.Context(), "t", key)
				failures[i] = errors.Join(unsynced, err)
			})
			c.Pass(3 * time.Millisecond)
		}
		devices.Wait()
		require.NoError(t, errors.Join(failures...))
	})
}
