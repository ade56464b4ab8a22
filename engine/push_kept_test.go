package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// verdictOf asks about a write of the key y.
func (s *shop) verdictOf(at *enginetest.Node, a push.Answer) lost.Verdict {
	s.t.Helper()
	question := lost.Entry{Table: "carts", TableID: a.TableID, Key: []byte("y"), Context: a.Context, IsDelivered: true}
	answer, err := at.CheckLost(s.t.Context(), &question)
	require.NoError(s.t, err)
	return answer.Verdict
}

func withChecks(w push.Write, checks push.Checks) push.Write {
	w.Context += checks.Suffix()
	return w
}

func TestPushSaysWhenAMajorityHasTheWrite(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, b := c.Node("a"), c.Node("b")
		require.Empty(t, s.pushes(a, s.creates("x", 1)).Reason)
		isolate(c)
		answer := s.pushes(a, s.creates("y", 1))
		require.Equal(t, push.NoMajority, answer.Reason)
		require.Equal(t, lost.Undecided, s.verdictOf(a, answer))
		require.Equal(t, lost.Undecided, s.verdictOf(b, answer))

		heal(c)
		c.Pass(5 * time.Second)
		require.Equal(t, lost.Present, s.verdictOf(a, answer))
		require.Equal(t, lost.Present, s.verdictOf(b, answer))
		require.NoError(t, a.DropTable(t.Context(), "carts"))
		require.Equal(t, lost.Gone, s.verdictOf(a, answer))
	})
}

func TestNoNodeConfirmsAKeptWriteThatIsLost(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		isolate(c)
		answer := s.pushes(c.Node("a"), s.creates("y", 1))
		plain := kv.Entry{Key: "y", Context: answer.Context}
		kept := kv.Entry{Key: "y", Context: answer.Context + push.Needs{Kept: []string{answer.Context}}.Suffix()}
		require.True(t, s.isConfirmed(c.Node("a"), kept))
		require.False(t, s.isConfirmed(c.Node("b"), kept))

		c.Crash("a")
		c.Net().Heal()
		c.StartAll("a")
		c.Pass(3 * time.Minute)
		require.Equal(t, lost.Lost, s.verdictOf(c.Node("b"), answer))
		require.True(t, s.isConfirmed(c.Node("b"), plain), "waiting for it cannot help")
		require.False(t, s.isConfirmed(c.Node("b"), kept))
	})
}

func TestNoDeviceKeepsAWriteWhileAMemberIsOlder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		require.NoError(t, c.Start("b", func(cfg *engine.Config) { cfg.Release = 16 }).AwaitReady(t.Context()))
		a := c.Start("a")
		require.NoError(t, a.AwaitReady(t.Context()))
		c.Converge()
		create(t, a, "carts", "")
		activateAs(t, a, "sum", "sum")
		s := openShop(t, a)
		isolate(c)
		answer := s.pushes(a, s.creates("k", 1))
		require.Equal(t, push.Delivered, answer.Outcome, answer.Message)
		require.Empty(t, answer.Reason)
	})
}

func TestResentWriteNeedsAQuorumAndCountsOnceBehindLaterOnes(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		shown := get(t, a, "k")
		kept, uncertain := s.adds(shown, 100), s.adds(shown, 1000)
		for range 60 {
			later := s.adds(shown, 1)
			later.Mark = kept.Number
			shown = s.delivers(a, later)
			c.Pass(250 * time.Millisecond)
		}
		resent := withChecks(kept, push.Checks{IsResent: true})
		isolate(c)
		s.isPutOff(a, resent, "no quorum")
		heal(c)
		for _, name := range c.Names() {
			s.delivers(c.Node(name), resent)
		}
		// Another attempt at this one may have been applied, and its receipt compacted.
		s.isBlocked(a, withChecks(uncertain, push.Checks{IsResent: true, IsRepeated: true}), kv.BlockedDiverged)
		everywhere(t, c, "k", "170")
	})
}
