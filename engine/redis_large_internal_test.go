package engine

// Large values on the cluster of redis_sim_internal_test.go.

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

const largeSetMembers, largeSetBytes = 300, largeSetMembers << 10

// With this threshold, every batch that writes goes through the queue and may share its commit.
const everyWriteIsLarge = math.MinInt32

func TestRedisHistoriesInGroups(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisHistories(t, 10, simProfile{
		promise: promiseExclusive, largeBytes: everyWriteIsLarge,
		faults:   []func(*simWorld){(*simWorld).join, (*simWorld).resign, (*simWorld).pauseBriefly},
		expected: []string{"join", "resignation", "lost frame", "shared commit"},
	})
}

func TestRedisHistoriesInGroupsWithGracefulStops(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisHistories(t, 5, simProfile{
		promise: promiseCertain, isLossless: true, largeBytes: everyWriteIsLarge,
		faults:   []func(*simWorld){(*simWorld).finishAndRestart},
		expected: []string{"graceful stop", "shared commit"},
	})
}

func TestRedisHistoriesInGroupsWithNetworkSplits(t *testing.T) {
	testsize.SkipUnlessFull(t)
	p := splitProfile()
	p.largeBytes = everyWriteIsLarge
	runRedisHistories(t, 5, p)
}

func (n *simNode) createLargeSet(level kv.AckLevel) {
	w := n.w
	_, err := n.Call(func(ctx context.Context, e *Engine) error {
		_, err := e.AlterTable(ctx, simTable, kv.TableOptions{Ack: level})
		return err
	}, func(int, error) {})
	require.NoError(w.t, err)
	w.await("all have the level", w.isConverged)
	var command strings.Builder
	for i := range largeSetMembers {
		fmt.Fprintf(&command, " %01024d", i)
	}
	require.NoError(w.t, n.submit("SADD large"+command.String()))
	w.await("all have the set", w.isConverged)
}

// addToLargeSet starts writers that each add some members, and returns the number of finished commands.
func (w *simWorld) addToLargeSet(nodes []*simNode, writers, rounds int) (done *int) {
	done = new(int)
	for i := range writers {
		n := nodes[i%len(nodes)]
		n.spawn(func(task *simTask) {
			c := &simClient{simTask: task}
			for range rounds {
				member := w.unique("member")
				err := c.submit("SADD large " + member)
				w.check(promiseMerged, err == nil && string(c.result.Replies) == ":1\r\n", "SADD returns %q, %v", c.result.Replies, err)
				isThere := err == nil && sumOfFlags(c, "SISMEMBER large "+member) == 1
				w.check(promiseMerged, isThere, "%s does not read its own %s", n.name, member)
				*done++
			}
		})
	}
	return done
}

func sumOfFlags(c *simClient, command string) int {
	c.read(command)
	return strings.Count(string(c.result.Replies), ":1\r\n")
}

func TestWritersOfALargeSetShareVersionsAndLetOthersPass(t *testing.T) {
	const writers, rounds = 30, 3
	for _, level := range []kv.AckLevel{kv.AckAll, kv.AckLocal} {
		runRedisScenario(t, func(w *simWorld, home, other *simNode) {
			home.createLargeSet(level)
			before, done := w.sentBytes, w.addToLargeSet(w.nodes, writers, rounds)
			small := 0
			w.asClient(other, func(c *simClient) {
				for ; *done < writers*rounds && c.submit("INCR n") == nil; c.sleep(time.Millisecond) {
					small++
				}
			})
			require.Equal(w.t, writers*rounds, *done)
			versions := (w.sentBytes - before) / largeSetBytes
			require.LessOrEqual(w.t, versions, 2*rounds, "copies of the set that were sent at level %s", level)
			require.Greater(w.t, small, versions, "small writes must not take turns with large ones")
			w.asClient(other, func(c *simClient) {
				c.read("SCARD large")
				require.Equal(w.t, fmt.Sprintf(":%d\r\n", largeSetMembers+writers*rounds), string(c.result.Replies))
			})
		})
	}
}

func TestOneLargeVersionIsInFlightAndAPauseFollowsIt(t *testing.T) {
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		home.createLargeSet(kv.AckLocal)
		require.NoError(w.t, other.submit("INCR n"))
		versions := func() uint64 {
			held, err := home.Held(simTable, "large")
			require.NoError(w.t, err)
			return held.Versions[0].Dot.Counter
		}
		before, slow := versions(), w.nodes[1]
		slow.isPaused = true
		done := w.addToLargeSet([]*simNode{home}, 1, 2)
		requireAfter := func(d time.Duration, made uint64, answered int) {
			w.run(d)
			require.Equal(w.t, made, versions()-before)
			require.Equal(w.t, answered, *done)
		}
		requireAfter(maxGroupFlight-TickInterval, 1, 0)
		requireAfter(4*TickInterval, 1, 1) // the slow member is no longer awaited
		slow.resume()
		requireAfter(redis.MaxPacedWait, 2, 2)
	})
}
