package engine

// Scenarios on the cluster of redis_sim_internal_test.go, without its random clients and faults.

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

func runRedisScenario(t *testing.T, scenario func(w *simWorld, home, other *simNode)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newSimWorld(t, 1, simProfile{}, map[string]int{})
		defer w.close()
		w.startCluster()
		scenario(w, w.nodes[2], w.nodes[0])
	})
}

func (c *simClient) submit(commands ...string) error {
	c.await(func() bool { return !c.n.isInScript || c.n.grant() == nil }) // a coroutine cannot wait for the mutex
	return RedisTables(c.n.engine).Run(c.newCall(), simTable, &redis.Batch{Commands: encodeCommands(commands...), Writes: true}, &c.result)
}

func (n *simNode) submit(commands ...string) (err error) {
	n.w.asClient(n, func(c *simClient) { err = c.submit(commands...) })
	return err
}

// counter reads the key n.
func (n *simNode) counter() (text string) {
	n.w.asClient(n, func(c *simClient) { text = c.read("GET n")[0] })
	return text
}

func (n *simNode) isClean() bool {
	_, garbage := n.survey()
	return garbage == 0
}

// stallHandoffs makes the home need a handoff, to which it gets no answers.
func (w *simWorld) stallHandoffs(home *simNode) {
	w.dropped = frameTableHandoffReply
	home.core.home.handoff.newRound()
}

// timeUntilAccepted repeats a command for as long as it is refused.
func (n *simNode) timeUntilAccepted(command string) time.Duration {
	began := n.w.now
	n.w.await("a write is accepted", func() bool { return !errors.Is(n.submit(command), kv.ErrOverloaded) })
	return n.w.now - began
}

func TestWritesWaitTenSecondsForTheHandoffAndThenRaiseAnAlarm(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		for round := 1; round <= 2; round++ { // a complete handoff in between restores the full wait
			w.stallHandoffs(home)
			require.InDelta(w.t, 10.5, other.timeUntilAccepted("INCR n").Seconds(), 0.5)
			require.Equal(w.t, round, w.counts["forced grant"])
			require.Equal(w.t, strconv.Itoa(round), home.counter(), "a refused write was applied")
			w.stallHandoffs(home)
			require.NoError(w.t, other.submit("INCR m"), "the table must stay writable during the same repair")
			w.dropped = 0
			w.run(time.Second)
		}
	})
}

func TestPauseDoesNotCountAsWaitingForTheHandoff(t *testing.T) {
	runRedisScenario(t, func(w *simWorld, home, _ *simNode) {
		w.stallHandoffs(home)
		require.ErrorIs(w.t, home.submit("INCR n"), kv.ErrOverloaded)
		home.isPaused, w.dropped = true, 0
		w.run(tableHandoffTimeout)
		home.resume()
		require.NoError(w.t, home.submit("INCR n"))
		require.Zero(w.t, w.counts["forced grant"])
	})
}

// A client empties a set, and the home then loses its grant. Another node may be acting as the home, and adding a member
// to the set that this one would remove.
func TestCleanupWaitsForTheGrant(t *testing.T) {
	runRedisScenario(t, func(w *simWorld, home, _ *simNode) {
		require.NoError(w.t, home.submit("SADD s x", "SREM s x"))
		w.stallHandoffs(home)
		w.run(3 * shortCleanupPause)
		require.Nil(w.t, home.grant())
		require.False(w.t, home.isClean())
		w.dropped = 0
		w.await("the empty set is gone", home.isClean)
	})
}

func TestCleanupWaitsUntilAForcedHandoffIsComplete(t *testing.T) {
	runRedisScenario(t, func(w *simWorld, home, _ *simNode) {
		w.stallHandoffs(home)
		home.timeUntilAccepted("SADD s x")
		require.NoError(w.t, home.submit("SREM s x"))
		w.run(3 * shortCleanupPause)
		require.False(w.t, home.isClean())
		w.dropped = 0
		w.await("the empty set is gone", home.isClean)
	})
}

func TestCleanupWaitsForAMemberThatDoesNotHearTheHome(t *testing.T) {
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		require.NoError(w.t, home.submit("SADD s x", "SREM s x"))
		w.cutUntil[simLink{home.name, other.name}] = w.now + 4*shortCleanupPause
		home.core.home.handoff.newRound()
		w.run(4 * shortCleanupPause)
		require.False(w.t, home.isClean(), "the handoff has left that member out")
		w.await("the empty set is gone", home.isClean)
	})
}

// A client empties a set, and then a slow member's window fills up. The cleanup cannot be blocked as a client is, so its
// removals would pile up in the outboxes.
func TestCleanupWaitsWhileNothingCanBeSent(t *testing.T) {
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		const stall, unconfirmed = 3 * shortCleanupPause, 1 << 60
		require.NoError(w.t, home.submit("SADD s x", "SREM s x"))
		slow := &home.core.members.peers[other.core.shared.cfg.Actor].window
		slow.add(unconfirmed, windowBytes, home.core.now.Add(stall)) // dated so that the member is not skipped as behind
		w.run(stall)
		require.False(w.t, home.isClean())
		slow.confirm(unconfirmed)
		w.await("the empty set is gone", home.isClean)
	})
}

func TestHomeThatStopsSendsItsLastWritesBeforeItsBye(t *testing.T) {
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		require.NoError(w.t, home.submit("INCR n"))
		home.spawn(func(task *simTask) { _ = (&simClient{simTask: task}).submit("INCR n") })
		home.continueTasks()
		home.stop()
		w.run(time.Second)
		require.Equal(w.t, "2", other.counter())
	})
}

func TestResultThatTheHomeCannotRetainIsInDoubtIfItsFrameIsLost(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		const room = 4 << 10
		retained, long := &home.core.shared.retainedBytes, strings.Repeat("k", 1000)
		retained.Store(maxRetainedResultBytes - room)
		loseFirstAnswer := func(command string) error {
			w.dropped = frameBatchAnswer
			w.after(2*resendAfter, func() { w.dropped = 0 })
			return other.submit("INCR n", command)
		}
		require.NoError(w.t, other.submit("SET large "+strings.Repeat("v", room), "GET large"))
		require.NoError(w.t, loseFirstAnswer("GET n"))
		require.ErrorIs(w.t, loseFirstAnswer("GET large"), kv.ErrNotAcknowledged)
		require.ErrorIs(w.t, loseFirstAnswer(fmt.Sprintf("EXISTS %[1]s1 %[1]s2 %[1]s3 %[1]s4 %[1]s5", long)), kv.ErrNotAcknowledged)
		require.NoError(w.t, loseFirstAnswer("GET n"))
		require.Equal(w.t, "4", home.counter())
		w.run(answerRetention + time.Second)
		require.EqualValues(w.t, maxRetainedResultBytes-room, retained.Load())
	})
}

func TestHomeRefusesBatchesWhileTooManyResultsAwaitAcknowledgements(t *testing.T) {
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		home.core.shared.unsentBytes.Store(maxUnsentBytes - 1)
		w.nodes[1].isPaused = true
		other.spawn(func(task *simTask) { _ = (&simClient{simTask: task}).submit("INCR n") })
		w.after(resendAfter, w.nodes[1].resume) // then both run at once
		require.ErrorIs(w.t, other.submit("INCR n"), kv.ErrOverloaded)
		w.run(time.Second)
		require.NoError(w.t, other.submit("INCR n"))
		require.Equal(w.t, "2", other.counter())
	})
}

func TestHandoffSoonRepeatsARepairWhoseFrameIsLost(t *testing.T) {
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		w.cutBothWays(home, other, 3*time.Second)
		w.cutBothWays(home, w.nodes[1], 3*time.Second)
		w.run(2 * time.Second)
		require.NoError(w.t, other.submit("INCR n"))
		w.dropped = frameChunk
		w.await("the repair has begun", func() bool { return len(home.Transfers()) > 0 })
		w.run(resendAfter)
		w.dropped = 0
		require.NoError(w.t, home.submit("INCR n"))
		require.Equal(w.t, "2", home.counter())
	})
}

func TestHomeGivesUpItsGrantWhenAMemberThatHearsNobodyWrites(t *testing.T) {
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		w.run(2 * shortCleanupPause)
		for _, n := range w.nodes {
			w.cutUntil[simLink{n.name, other.name}] = w.now + time.Minute
		}
		w.run(2 * time.Second)
		require.True(w.t, home.hasValidGrant())
		require.NoError(w.t, other.submit("INCR n"))
		w.run(2 * home.core.shared.cfg.HelloInterval)
		require.False(w.t, home.hasValidGrant())
	})
}

func TestNodeThatIsAboutToRestartConfirmsOnlyWritesThatItCanRead(t *testing.T) {
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		_, err := home.Call(func(ctx context.Context, e *Engine) error {
			_, err := e.AlterTable(ctx, simTable, kv.TableOptions{Ack: kv.AckLocal})
			return err
		}, func(int, error) {})
		require.NoError(w.t, err)
		w.await("all have the new level", w.isConverged)
		home.isPaused = true
		w.after(resendAfter, func() {
			other.core.shared.frozen.Store(true)
			home.resume()
		})
		require.ErrorIs(w.t, other.submit("INCR n"), kv.ErrNotAcknowledged)
		require.Equal(w.t, "1", home.counter())
	})
}
