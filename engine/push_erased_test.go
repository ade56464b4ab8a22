package engine_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

func TestPushedEditOfAnErasedValueIsBlocked(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, b := c.Node("a"), c.Node("b")
		unanswered := s.adds(get(t, a, "k"), -1)
		shown := s.delivers(a, unanswered)
		require.NoError(t, eraseKeys(t, a, "k"))
		s.delivers(b, unanswered)
		old := s.adds(shown, -1)
		s.isBlocked(b, old, push.BlockedErased)
		c.Pass(purgeTime)
		s.isBlocked(b, old, push.BlockedErased)
		requireNowhere(t, c, "k")

		put(t, a, "carts", "k", "50")
		s.isBlocked(b, old, push.BlockedErased)
		recent := s.adds(get(t, a, "k"), -2)
		add(t, a, 100)
		c.Pass(10 * time.Second)
		s.delivers(b, s.adds(s.delivers(b, recent), -3))
		everywhere(t, c, "k", "145")
	})
}

func TestDeviceCanDeleteAndCreateAnErasedKey(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		deletion := s.deletes(get(t, a, "k"))
		require.NoError(t, eraseKeys(t, a, "k"))
		s.delivers(a, s.adds(s.delivers(a, deletion), 3))
		everywhere(t, c, "k", "3")
	})
}

func TestPushWithoutAContextPassesOnlyIfItsBaseIsNewerThanTheErasure(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		require.NoError(t, eraseKeys(t, a, "k"))
		c.Pass(time.Second)
		creation := s.creates("k", 50)
		created := push.CreationOf(s.delivers(a, creation).Context)
		from := func(context string) kv.Entry {
			return kv.Entry{Key: "k", Value: []byte("50"), Context: context}
		}
		add(t, a, 100)
		require.Equal(t, created, push.CreationOf(s.delivers(a, creation).Context), "the answer to a repetition")
		for _, isRebase := range []bool{false, true} {
			s.isBlocked(a, s.adds(from(push.WithoutVersions(0, isRebase)), 1), push.BlockedErased)
			s.delivers(a, s.adds(from(push.WithoutVersions(created, isRebase)), 1))
		}
		everywhere(t, c, "k", "152")

		require.NoError(t, eraseKeys(t, a, "k"))
		put(t, a, "carts", "k", "7")
		s.isBlocked(a, s.adds(from(push.WithoutVersions(created, false)), 1), push.BlockedErased)
		s.delivers(a, s.adds(kv.Entry{Key: "k", Value: []byte("7")}, 1)) // as a device of version 0.2.0 does
		everywhere(t, c, "k", "8")
	})
}

func TestAnswerToARepeatedCreationDoesNotOutlastAnErasure(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a, unanswered := c.Node("a"), s.creates("new", 5)
		s.delivers(a, unanswered)
		require.NoError(t, eraseKeys(t, a, "new"))
		s.isBlocked(a, s.adds(s.delivers(a, unanswered), 1), push.BlockedErased)
		requireNowhere(t, c, "new")
	})
}
