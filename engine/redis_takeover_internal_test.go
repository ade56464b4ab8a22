package engine

// Deletes at a home node that lacks acknowledged writes, on the cluster of redis_sim_internal_test.go.

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func (n *simNode) delete(keys ...string) {
	n.w.asClient(n, func(c *simClient) {
		_, err := n.engine.Delete(c.newCall(), simTable, keys)
		require.NoError(n.w.t, err)
	})
}

func TestDeleteAtANewHomeOverridesASetThatOnlyThePreviousHomeHas(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		home.do("SET again x", "DEL again")
		w.cutOff(func(n *simNode) bool { return n == home })
		home.do("MSET text x number 5 again y taken z verb x later x", "HSET cart tea 1", "INCR visits")
		w.run(time.Second)
		require.Equal(w.t, "0", other.do("DEL text number again later cart visits"))
		other.do("GETDEL taken", "INCR visits")
		other.delete("verb")
		w.run(time.Second)
		home.do("SET later y")
		w.heal()
		const want = "0 y tea 1 2"
		reads := []string{"EXISTS text number again taken verb", "GET later", "HGETALL cart", "GET visits"}
		require.Equal(w.t, want, home.do(reads...))
		w.awaitCleanup()
		require.Equal(w.t, want, other.do(reads...))

		other.do("DEL absent")
		require.Empty(w.t, home.core.shared.store.tables[simTable].siblings("absent"), "a home that has all writes stores nothing")
	})
}

func TestDeleteAtAHomeThatHasNotCaughtUpOverridesWhatItLacks(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		home.do("HSET renewed user bob", "HSET renewed2 user bob")
		w.cutOff(func(n *simNode) bool { return n == home })
		other.do("SET text x", "HSET session user ann", "HSET verb user ann", "INCR n",
			"DEL renewed renewed2", "HSET renewed user ann", "HSET renewed2 user ann")
		w.run(time.Second)
		w.dropped = frameChunk // the repair makes no progress
		clear(w.cutUntil)
		w.run(3 * time.Second)
		other.timeUntilAccepted("SET first x")
		require.True(w.t, home.grant().isForced)
		require.Zero(w.t, home.storedBytes("session"))

		other.do("DEL text session n renewed")
		other.delete("verb", "renewed2")
		w.dropped = 0
		w.heal()
		require.Equal(w.t, "0", other.do("EXISTS text session n verb renewed renewed2"))
	})
}

func TestDeletesOfAbsentKeysAreBoundedWhileAMemberIsUnreachable(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		padding := strings.Repeat("k", 900)
		for round, remove := range [...]func(keys []string){
			func(keys []string) { home.do("DEL " + strings.Join(keys, " ")) },
			func(keys []string) { home.delete(keys...) },
		} {
			w.cutOff(func(n *simNode) bool { return n == other })
			home.do("SET present x")
			stored := 0
			for batch := range 30 {
				keys := make([]string, 200)
				for i := range keys {
					keys[i] = padding + strconv.Itoa(batch*len(keys)+i)
				}
				remove(keys)
				for _, key := range keys {
					if size := home.storedBytes(key); size > 0 {
						stored += absentDeleteOverhead + len(key) + size
					}
				}
			}
			require.InDelta(w.t, maxAbsentDeleteBytes, stored, 300<<10, "only the last batch may exceed the bound in round %d", round)
			require.Equal(w.t, "1 0", home.do("DEL present", "EXISTS present"))
			w.heal()
			w.awaitCleanup()
		}
	})
}
