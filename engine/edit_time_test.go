package engine_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

const aYear = 365 * 24 * time.Hour

// openNewestWins returns three nodes with the three-way table carts, in which the newest value wins, and a shop
// that has read its key k. The tests let seconds stand for days.
func openNewestWins(t *testing.T) (*enginetest.Cluster, *shop, kv.Entry) {
	t.Helper()
	c := openWith(t, kv.TableOptions{})
	a := c.Node("a")
	activateAs(t, a, "lww", "latest")
	alterCarts(t, a, kv.TableOptions{Merge: kv.MergeThreeWay})
	put(t, a, "carts", "k", "base")
	c.Pass(time.Second)
	return c, openShop(t, a), get(t, a, "k")
}

// sets returns a write of a value that was made at a time.
func (s *shop) sets(read kv.Entry, value string, at time.Time) push.Write {
	w := s.adds(read, 0)
	w.Value, w.EditTime, w.Mark = []byte(value), at, 1
	return w
}

func TestOfflineEditCountsAsOfWhenItWasMade(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, s, _ := openNewestWins(t)
		a, b := c.Node("a"), c.Node("b")
		for key, tc := range map[string]struct {
			made time.Duration // after the online edit
			want string
		}{
			"before":        {-500 * time.Millisecond, "online"},
			"after":         {500 * time.Millisecond, "offline"},
			"a year behind": {-aYear, "online"},
			"a year ahead":  {aYear, "offline"},
		} {
			put(t, a, "carts", key, "base")
			read := get(t, a, key)
			c.Pass(time.Second)
			put(t, a, "carts", key, "online", kv.WithTTL(time.Hour))
			w := s.sets(read, "offline", time.Now().Add(tc.made))
			c.Pass(5 * time.Second) // the online edit loses its record
			s.delivers(b, w)
			everywhere(t, c, key, tc.want)
			merged := get(t, a, key)
			require.Equal(t, tc.want, string(merged.Siblings[1].Value), key)
			require.Equal(t, tc.want == "offline", merged.Expires.IsZero(), key)

			c.Pass(time.Second)
			put(t, a, "carts", key, "later", kv.WithContext(read.Context), kv.WithBase(read.Value))
			everywhere(t, c, key, "later")
		}
	})
}

func TestOfflineEditThatArrivedFirstLosesToALaterOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s, read := openNewestWins(t)
		older, oldest, newest := s.sets(read, "older", time.Now()), s.sets(read, "oldest", time.Now().Add(-time.Millisecond)), s.sets(read, "newest", time.Now().Add(time.Second))
		c.Pass(2 * time.Second)
		s.delivers(c.Node("a"), older)
		requireNoHistory(t, c)
		s.delivers(c.Node("b"), oldest)
		everywhere(t, c, "k", "older")
		s.delivers(c.Node("c"), newest)
		everywhere(t, c, "k", "newest")
	})
}

func TestSettlingMakesNoValueNewer(t *testing.T) {
	testsize.SkipUnderRace(t)
	for name, settle := range map[string]func(*testing.T, *enginetest.Cluster, *shop, kv.Entry, time.Time){
		"by an operator": func(t *testing.T, c *enginetest.Cluster, _ *shop, _ kv.Entry, _ time.Time) {
			t.Helper()
			done, err := c.Node("c").Settle(t.Context(), "carts")
			require.NoError(t, err)
			require.Equal(t, 1, done.Settled)
		},
		"for too many siblings": func(t *testing.T, c *enginetest.Cluster, s *shop, read kv.Entry, made time.Time) {
			t.Helper()
			for i := range 64 {
				s.delivers(c.Node("a"), s.sets(read, strconv.Itoa(i), made))
			}
			require.Less(t, len(get(t, c.Node("a"), "k").Siblings), 64)
		},
		"in a backup": func(t *testing.T, c *enginetest.Cluster, s *shop, _ kv.Entry, _ time.Time) {
			t.Helper()
			restore(t, c.Node("a"), backUp(t, c.Node("a")), func(o *kv.RestoreOptions) { o.Mode = kv.RestoreReplace })
			s.tableID = idOfCarts(t, c.Node("a"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, s, read := openNewestWins(t)
				began := time.Now()
				on := func(day int) time.Time { return began.Add(time.Duration(day) * time.Second) }
				tooOld, newer := s.sets(read, "day 2", on(2)), s.sets(read, "day 4", on(4))
				tooOld.Device, newer.Device = push.DeviceID{2}, push.DeviceID{3}
				c.Pass(7 * time.Second)
				s.delivers(c.Node("a"), s.sets(read, "day 3", on(3)))
				s.delivers(c.Node("a"), s.sets(read, "day 1", on(1)))
				settle(t, c, s, read, on(1))
				c.Pass(5 * time.Second)
				s.delivers(c.Node("b"), tooOld)
				everywhere(t, c, "k", "day 3")
				s.delivers(c.Node("b"), newer)
				everywhere(t, c, "k", "day 4")
			})
		})
	}
}

func TestDuplicatesWithDifferentEditTimesGiveOneResult(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, first := range []string{"a", "b"} {
		synctest.Test(t, func(t *testing.T) {
			c, s, read := openNewestWins(t)
			isolate(c)
			w := s.sets(read, "offline", time.Now().Add(aYear)) // each core lowers it to its own present
			s.delivers(c.Node(first), w)
			c.Pass(time.Second)
			put(t, c.Node("c"), "carts", "k", "between", kv.WithContext(read.Context))
			c.Pass(time.Second)
			s.delivers(c.Node(map[string]string{"a": "b", "b": "a"}[first]), w)
			heal(c)
			merged := get(t, c.Node("a"), "k")
			require.Equal(t, kv.Resolved, merged.State)
			require.Len(t, merged.Siblings, 3)
			everywhere(t, c, "k", string(merged.Value))
		})
	}
}

func TestLosingDeleteDoesNotDateTheValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		require.NoError(t, c.Start("b", ofProtocolLevel(releasedLevel)).AwaitReady(t.Context()))
		a := c.Start("a")
		require.NoError(t, a.AwaitReady(t.Context()))
		c.Converge()
		_, err := a.CreateTable(t.Context(), "carts", kv.TableOptions{Deletes: kv.VisibleDeletes})
		require.NoError(t, err)
		activateAs(t, a, "fields", "fields")
		put(t, a, "carts", "k", `{"x":0}`)
		read, began := get(t, a, "k"), a.Time()
		c.Pass(5 * time.Second)
		deleteCart(t, a, "k")
		c.Pass(time.Minute) // the tombstone is removed, so the first edit writes a new one

		s := openShop(t, a)
		for i, value := range []string{`{"x":1}`, `{"x":2}`} {
			s.id = push.DeviceID{byte(1 + i)}
			s.delivers(a, s.sets(read, value, began.Add(time.Duration(1+i)*time.Second)))
		}
		everywhere(t, c, "k", `{"x":2}`)
	})
}

func TestOfflineEditMeetsADeleteWhoseTombstoneIsGone(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, restart := openSumsOnDisks(t)
		a, keys := c.Node("a"), []string{"older", "newer", "newer, after a restart"}
		activateAs(t, a, "lww", "latest")
		alterCarts(t, a, kv.TableOptions{Merge: kv.MergeThreeWay})
		s, writes := openShop(t, a), map[string]push.Write{}
		for _, key := range keys {
			put(t, a, "carts", key, "base")
			made := map[bool]time.Duration{true: time.Second, false: 3 * time.Second}[key == "older"]
			writes[key] = s.sets(get(t, a, key), "offline", time.Now().Add(made))
			c.Pass(2 * time.Second)
			deleteCart(t, a, key)
		}
		requireNoHistory(t, c)
		c.Pass(time.Minute)
		s.delivers(c.Node("b"), writes["older"])
		requireNowhere(t, c, "older")
		s.delivers(c.Node("b"), writes["newer"])
		everywhere(t, c, "newer", "offline")
		restart()
		s.delivers(c.Node("b"), writes[keys[2]])
		everywhere(t, c, keys[2], "offline")
	})
}
