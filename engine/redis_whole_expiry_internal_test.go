package engine

// Keys that expire during a network split, in a table whose handler gets whole values.

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// window writes a counter and a set that expire, as a rate limiter does.
func (n *simNode) window(ttl time.Duration, member string) {
	expire := fmt.Sprint(" ", ttl.Milliseconds())
	n.do("INCR n", "SADD s "+member, "PEXPIRE n"+expire, "PEXPIRE s"+expire)
}

func TestExpiredEditsDoNotComeBackWhenBothSidesCreateAKeyAgain(t *testing.T) {
	for _, numWindows := range []int{1, 4} {
		runWholeScenario(t, func(w *simWorld, home, other *simNode) {
			home.do("INCRBY n 50", "SADD s old")
			w.cutOff(func(n *simNode) bool { return n == other })
			for range numWindows {
				for range 3 {
					home.window(time.Second, "expired1")
					other.window(time.Second, "expired2")
				}
				w.run(1500 * time.Millisecond)
			}
			for range 2 {
				home.window(time.Hour, "a")
				other.window(time.Hour, "b")
			}
			w.heal()
			require.Equal(w.t, "4 a b", home.do("GET n", "SMEMBERS s"), "%d windows", numWindows)
		})
	}
}

func TestExpiredSiblingDoesNotComeBackThroughTheWriteThatReplacedIt(t *testing.T) {
	runWholeScenario(t, func(w *simWorld, home, other *simNode) {
		late := w.nodes[1]
		w.cutOff(func(n *simNode) bool { return n == late })
		w.cutOff(func(n *simNode) bool { return n == other })
		other.window(time.Second, "expired")
		other.window(time.Second, "expired")
		w.run(2 * time.Second)
		home.window(time.Hour, "a")
		clear(w.cutUntil)
		w.cutOff(func(n *simNode) bool { return n == late })
		home.window(time.Hour, "b")
		late.window(time.Hour, "c")
		late.window(time.Hour, "d") // so the plan begins here
		w.heal()
		require.Equal(w.t, "4 a b c d", late.do("GET n", "SMEMBERS s"))
	})
}

func TestExpiryHidesNoDeleteOfAThirdSide(t *testing.T) {
	runWholeScenario(t, func(w *simWorld, home, other *simNode) {
		w.handler = func(_, older, newer, base string) Verdict { return valueVerdict(older + "|" + newer + "|" + base) }
		home.do("SET n old")
		w.cutOff(func(n *simNode) bool { return n == other })
		w.cutOff(func(n *simNode) bool { return n == home })
		other.do("DEL n")
		w.nodes[1].do("SET n new")
		home.do("SET n expired", "PEXPIRE n 100")
		w.await("the expired key is removed", func() bool { return home.storedBytes("n") == 0 })
		w.heal()
		require.Equal(w.t, "|new|old", other.do("GET n"))
	})
}
