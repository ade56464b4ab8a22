package longsplit_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// crash crashes nodes, and waits until the others have noticed.
func (c *cluster) crash(names ...string) {
	c.Pass(time.Second)
	for _, name := range names {
		c.Crash(name)
	}
	c.Pass(sweep)
}

func TestDisposableMembersAreForgottenAfterADayWithoutAMajority(t *testing.T) {
	play(t, func(t *testing.T, c *cluster) {
		t.Helper()
		c.start("a stopped crashed")
		c.start("leaver", c.withData, disposable)
		require.NoError(t, c.Node("stopped").MarkDisposable(t.Context()))
		c.crash("stopped", "crashed", "leaver")
		c.skip(day - time.Minute)
		c.requireKnown("a", "a crashed leaver stopped")
		c.skip(time.Minute)
		c.requireKnown("a", "a crashed")
	})
}

func TestMemberThatStartsAgainIsNoLongerDisposable(t *testing.T) {
	play(t, func(t *testing.T, c *cluster) {
		t.Helper()
		c.start("a b")
		require.NoError(t, c.Node("b").MarkDisposable(t.Context()))
		c.crash("b")
		c.start("b")
		c.crash("b")
		c.skip(sixWeeks)
		c.requireKnown("a", "a b")
	})
}

func TestMemberWithDataIsForgottenOnlyByTheOperator(t *testing.T) {
	play(t, func(t *testing.T, c *cluster) {
		t.Helper()
		c.start("a b c", c.withData)
		c.crash("c")
		c.skipSixWeeks()
		c.requireKnown("a", "a b c")
		require.NoError(t, c.Node("a").Forget(t.Context(), "c"))
		c.requireKnown("b", "a b")
	})
}

func TestMemberHasDataWhileItsDiskFailsButNotAfterAStartWithoutIt(t *testing.T) {
	play(t, func(_ *testing.T, c *cluster) {
		c.start("a b c")
		c.start("failed moved", c.withData)
		c.crash("failed", "moved")
		c.disks["failed"].SetFull(true)
		c.start("failed", c.withData)
		c.start("moved")
		c.crash("failed", "moved")
		c.skip(sixWeeks)
		c.requireKnown("a", "a b c failed")
	})
}

func TestMajorityForgetsAMinorityWithoutDataAndDoesNotRestartWhenItReturns(t *testing.T) {
	play(t, func(t *testing.T, c *cluster) {
		t.Helper()
		c.start("a b c d e")
		c.create("t", kv.TableOptions{})
		for _, name := range c.Names() {
			c.put(name, "t", "replaced-"+name, "old")
		}
		c.cut("a b", "c d e")
		c.put("a", "t", "minority", "kept")
		for _, name := range c.Names() {
			c.put("c", "t", "replaced-"+name, "new")
		}
		c.Restart("b")
		c.Restart("d")
		c.Pass(sweep)
		c.skipSixWeeks()
		c.requireKnown("a", "a b c d e")
		c.requireKnown("c", "c d e")
		require.Positive(t, c.Count(engine.EventRetired))

		require.Equal(t, []string{"a", "b"}, c.heal())
		for _, name := range c.Names() {
			c.requireKnown(name, "a b c d e")
			require.Equal(t, "kept", c.Node(name).Value(t.Context(), "t", "minority"))
			require.Equal(t, "new", c.Node(name).Value(t.Context(), "t", "replaced-a"))
		}
	})
}

func TestHalvesForgetNobodyEvenIfTheyMeetOneMemberAtATime(t *testing.T) {
	play(t, func(t *testing.T, c *cluster) {
		t.Helper()
		c.start("a b c d")
		c.cut("a b", "c d")
		c.skipSixWeeks()
		c.crash("d")
		c.Net().Heal()
		c.Pass(3 * sweep)
		require.Zero(t, c.Count(engine.EventForgotten))
		c.skip(time.Minute)
		c.requireKnown("a", "a b c")
	})
}

func TestAbsentDisposableMembersDoNotCountForTheMajority(t *testing.T) {
	play(t, func(_ *testing.T, c *cluster) {
		c.start("a b c")
		c.start("x y", disposable)
		c.crash("c")
		c.skip(day / 2)
		c.crash("x", "y")
		c.skip(day / 2)
		c.requireKnown("a", "a b x y")
	})
}

func TestOnlyItsOwnSiteForgetsAMember(t *testing.T) {
	play(t, func(_ *testing.T, c *cluster) {
		c.start("a b c", inSite("eu"))
		c.start("d e f", inSite("us"))
		c.start("g", inSite("asia"), disposable)
		c.crash("c", "e", "f", "g")
		c.skip(sixWeeks)
		c.requireKnown("a", "a b d e f g")
	})
}

func TestMemberThatAPeerHearsIsNotForgotten(t *testing.T) {
	for _, hears := range []string{"a", "b"} { // one of them has the smallest actor
		play(t, func(t *testing.T, c *cluster) {
			t.Helper()
			c.start("a b")
			c.start("c", disposable)
			c.cut(map[string]string{"a": "b", "b": "a"}[hears], "c")
			c.Pass(sweep)
			c.skip(sixWeeks)
			c.crash("c")
			require.Zero(t, c.Count(engine.EventForgotten), "the delay begins when nobody hears it")
			c.skip(day)
			c.requireKnown("a", "a b")
		})
	}
}

func TestForgetAfterThatIsSetAppliesToEveryMember(t *testing.T) {
	for after, set := range map[time.Duration]option{
		time.Hour: func(cfg *engine.Config) { cfg.ForgetAfter = time.Hour },
		day:       func(cfg *engine.Config) { cfg.ForgetAll = true },
	} {
		play(t, func(_ *testing.T, c *cluster) {
			c.start("a", c.withData, set)
			c.start("b c", c.withData, set, inSite("us"))
			c.crash("b", "c")
			c.skip(after - time.Minute)
			c.requireKnown("a", "a b c")
			c.skip(time.Minute)
			c.requireKnown("a", "a")
		})
	}
}

// crashContainers starts and crashes a container repeatedly, each time under a new name.
func (c *cluster) crashContainers(times int, every time.Duration, options ...option) {
	for i := range times {
		name := "pod" + strconv.Itoa(i)
		c.start(name, options...)
		c.Pass(100 * time.Millisecond)
		c.Crash(name)
		c.Pass(2 * time.Second)
		c.skipped.Add(int64(every))
	}
	c.Pass(sweep)
}

func TestContainerThatCrashesFiftyTimes(t *testing.T) {
	setAfter := func(cfg *engine.Config) { cfg.ForgetAll = true }
	for name, tc := range map[string]struct {
		options []option
		every   time.Duration
		isUsual bool
		blocks  bool
	}{
		"forget on leave":         {options: []option{disposable}, isUsual: true},
		"forget after":            {options: []option{setAfter}},
		"neither, every 2 days":   {every: 2 * day},
		"neither, within minutes": {blocks: true},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(t *testing.T, c *cluster) {
				t.Helper()
				c.start("a b c", tc.options...)
				c.create("t", kv.TableOptions{Ack: kv.AckQuorum})
				times := testsize.Pick(5, 50)
				if tc.isUsual {
					times = 50
				}
				c.crashContainers(times, tc.every, tc.options...)
				c.skip(day)
				_, err := c.Node("a").Put(t.Context(), "t", []kv.KV{{Key: "k"}})
				if !tc.blocks {
					require.NoError(t, err)
					c.requireKnown("b", "a b c")
					return
				}
				require.ErrorIs(t, err, kv.ErrNoQuorum)
				for _, m := range c.members("a") {
					require.Equal(t, !m.Connected, m.Overdue, m.Name)
				}
			})
		})
	}
}

func TestLastHeardSurvivesRestartsAndEndsWithTheAbsence(t *testing.T) {
	play(t, func(t *testing.T, c *cluster) {
		t.Helper()
		c.start("a b", c.withData)
		c.Pass(time.Second)
		cutAt := c.now()
		c.cut("a", "b")
		b := c.members("a")[1]
		require.WithinDuration(t, cutAt, b.LastHeard, time.Second)
		require.False(t, b.Overdue)

		c.skip(day)
		c.Crash("a")
		c.start("a", c.withData)
		b = c.members("a")[1]
		require.WithinDuration(t, cutAt, b.LastHeard, time.Second)
		require.True(t, b.Overdue)

		require.Empty(t, c.heal())
		require.Zero(t, c.members("a")[1].LastHeard)
		c.crash("a", "b")
		c.start("a", c.withData)
		b = c.members("a")[1]
		require.Zero(t, b.LastHeard, "nobody has seen it go")
		require.False(t, b.Overdue)
	})
}

// TestMinorityFreesExpiredValuesDuringALongSplit writes three times as much as the node's memory can hold.
func TestMinorityFreesExpiredValuesDuringALongSplit(t *testing.T) {
	play(t, func(t *testing.T, c *cluster) {
		t.Helper()
		c.start("a", c.withData, func(cfg *engine.Config) { cfg.Memory = memlimit.New(8 << 20) })
		c.start("b c d", c.withData)
		c.create("t", kv.TableOptions{})
		c.cut("a", "b c d")
		value := strings.Repeat("v", 10_000)
		for week := range 6 {
			for i := range 200 {
				c.put("a", "t", fmt.Sprint(week, "/", i), value, kv.WithTTL(time.Hour))
			}
			c.skip(7 * day)
		}
		require.Empty(t, c.heal())
		info, err := c.Node("b").Table(t.Context(), "t")
		require.NoError(t, err)
		require.Zero(t, info.Keys)
	})
}
