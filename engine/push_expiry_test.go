package engine_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// editsExpiring creates a key with the value 5 that expires in two seconds, and returns a write that
// subtracts 1 and keeps the expiry time.
func (s *shop) editsExpiring(at *enginetest.Node, key string) push.Write {
	s.t.Helper()
	_, err := at.Put(s.t.Context(), "carts", []kv.KV{{Key: key, Value: []byte("5")}}, kv.WithTTL(2*time.Second))
	require.NoError(s.t, err)
	read := get(s.t, at, key)
	w := s.adds(read, -1)
	w.Expires = read.Expires
	return w
}

func TestPushKeepsItsExpiryTime(t *testing.T) {
	withShop(t, kv.TableOptions{TTL: "1h"}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		w := s.editsExpiring(a, "offer")
		c.Pass(time.Second)
		s.delivers(a, w)
		require.Equal(t, "4", string(get(t, a, "offer").Value))
		require.Equal(t, w.Expires, get(t, a, "offer").Expires)
	})
}

func TestExpiredPushIsDeliveredAndRevivesNothing(t *testing.T) {
	for name, o := range map[string]kv.TableOptions{"hidden deletes": {}, "visible deletes": {Deletes: kv.VisibleDeletes}} {
		t.Run(name, func(t *testing.T) {
			withShop(t, o, func(t *testing.T, c *enginetest.Cluster, s *shop) {
				t.Helper()
				a, b := c.Node("a"), c.Node("b")
				for key, delay := range map[string]time.Duration{"just expired": 2*time.Second + time.Millisecond, "removed": 8 * time.Second} {
					w := s.editsExpiring(a, key)
					c.Pass(delay)
					shown := s.delivers(a, w)
					requireNowhere(t, c, key)
					c.Pass(2 * time.Second)
					require.Equal(t, shown, s.delivers(b, w))
					require.True(t, s.isConfirmed(b, shown))
					requireNowhere(t, c, key)

					shown.Value = nil // the device hides its write, and creates the key again
					s.delivers(a, s.adds(shown, 1))
					everywhere(t, c, key, "1")
				}
			})
		})
	}
}

func TestExpiredPushCountsInAKeyThatWasMadePersistent(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		w := s.editsExpiring(a, "offer")
		put(t, a, "carts", "offer", "105")
		c.Pass(3 * time.Second)
		s.delivers(a, w)
		everywhere(t, c, "offer", "104")
		require.Zero(t, get(t, a, "offer").Expires)
	})
}

// editsKeepingExpiry is adds for a client that leaves the expiry time as it is.
func (s *shop) editsKeepingExpiry(read kv.Entry, n int) push.Write {
	w := s.adds(read, n)
	w.Expires, w.KeepsExpiry = read.Expires, true
	return w
}

func expireCart(t *testing.T, at *enginetest.Node, key string, ttl time.Duration) {
	t.Helper()
	_, err := at.Expire(t.Context(), "carts", key, ttl)
	require.NoError(t, err)
}

func TestPushedEditDoesNotUndoAShortenedExpiry(t *testing.T) {
	for _, o := range []kv.TableOptions{{}, {TTL: "1h"}, {Deletes: kv.VisibleDeletes}} {
		for _, delay := range []time.Duration{2*time.Second + time.Millisecond, 20 * time.Second} { // before and after its removal
			withShop(t, o, func(t *testing.T, c *enginetest.Cluster, s *shop) {
				t.Helper()
				a, b, other := c.Node("a"), c.Node("b"), *s
				other.id = push.DeviceID{2}
				first, second := s.editsKeepingExpiry(get(t, a, "k"), -1), other.editsKeepingExpiry(get(t, a, "k"), -2)
				expireCart(t, a, "k", 2*time.Second)
				c.Pass(delay)
				s.delivers(b, first)
				requireNowhere(t, c, "k")
				other.delivers(c.Node("c"), second)
				requireNowhere(t, c, "k")

				creation := s.creates("k", 5)
				creation.KeepsExpiry = true // as a save has
				s.delivers(b, creation)
				everywhere(t, c, "k", "5")
			})
		}
	}
}

func TestShortenedExpiryEndsWhenTheKeyIsCreatedAgain(t *testing.T) {
	byDeletes{byDefault: "-1", hidden: "19"}.run(t, func(t *testing.T, o kv.TableOptions, want string) {
		t.Helper()
		withShop(t, o, func(t *testing.T, c *enginetest.Cluster, s *shop) {
			t.Helper()
			a := c.Node("a")
			expireCart(t, a, "k", time.Second)
			c.Pass(3 * time.Second)
			put(t, a, "carts", "k", "20")
			w := s.editsKeepingExpiry(get(t, a, "k"), -1)
			deleteCart(t, a, "k")
			s.delivers(a, w)
			everywhere(t, c, "k", want)
		})
	})
}

func TestChangeOfTheExpiryDoesNotUndoAPushedDelete(t *testing.T) {
	for _, deletes := range []kv.Deletes{kv.HiddenDeletes, kv.VisibleDeletes} {
		for _, editsFirst := range []bool{false, true} {
			withShop(t, kv.TableOptions{Deletes: deletes}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
				t.Helper()
				a := c.Node("a")
				shown := get(t, a, "k")
				expireCart(t, a, "k", time.Hour)
				if editsFirst {
					shown = s.delivers(a, s.editsKeepingExpiry(shown, -1))
				}
				s.delivers(a, s.deletes(shown))
				requireNowhere(t, c, "k")
			})
		}
	}
}
