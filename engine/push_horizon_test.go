package engine_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/steady"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

const devicePeriod = 20 * time.Second

func forgetsDevices(cfg *engine.Config) { cfg.ForgetDevicesAfter = devicePeriod }

// openForgetfulShop starts the node a with the table carts.
func openForgetfulShop(t *testing.T, adjust func(*engine.Config)) (*enginetest.Cluster, *shop) {
	t.Helper()
	c := openSums(t, kv.TableOptions{})
	require.NoError(t, c.Start("forgetful", adjust).AwaitReady(t.Context()))
	c.Converge()
	return c, openShop(t, c.Node("a"))
}

func (s *shop) dated(at *enginetest.Node, w push.Write) push.Write {
	w.SendTime = engine.SendTime(at.Engine, "carts")
	require.Positive(s.t, w.SendTime)
	return w
}

func TestBackupHasTheHorizonAndTheSendTimes(t *testing.T) {
	for _, mode := range []kv.RestoreMode{kv.RestoreReplace, kv.RestoreMerge} {
		synctest.Test(t, func(t *testing.T) {
			c, s := openForgetfulShop(t, forgetsDevices)
			n := c.Node("forgetful")
			forgotten := s.dated(n, s.adds(get(t, n, "k"), -3))
			s.delivers(n, forgotten)
			require.True(t, c.Node("a").KnowsDevice(s.user, &forgotten))
			require.False(t, c.Node("a").KnowsDevice("other", &forgotten))
			c.Pass(devicePeriod + 6*time.Second)
			requireReceipts(t, c, 0)
			require.False(t, c.Node("a").KnowsDevice(s.user, &forgotten))

			s.id = push.DeviceID{2}
			recent := s.dated(n, s.creates("recent", 1))
			s.delivers(n, recent)
			backup := backUp(t, n)
			require.NoError(t, n.DropTable(t.Context(), "carts"))
			create(t, n, "carts", "")
			require.Equal(t, kv.RestoredTable{Name: "carts", Written: 2}, restoreFile(t, n, backup, kv.RestoreAs(mode)))
			s.isBlocked(c.Node("b"), forgotten, kv.BlockedDiverged)
			s.repeats(c.Node("b"), recent)
			everywhere(t, c, "k", "7")
			everywhere(t, c, "recent", "1")
			c.Pass(2*devicePeriod + 6*time.Second)
			requireReceipts(t, c, 0)
		})
	}
}

// settableSystem implements steady.System in a bubble.
type settableSystem struct {
	start time.Time
	ahead atomic.Int64
}

func (s *settableSystem) Now() time.Time { return time.Now().Add(time.Duration(s.ahead.Load())) }

func (s *settableSystem) Uptime() (awake, asleep time.Duration) { return time.Since(s.start), 0 }

func TestDeviceGetsItsWholePeriodAlthoughTheClockIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, system := enginetest.NewCluster(t, 1), &settableSystem{start: time.Now()}
		rightTime := time.Now().Add(time.Hour)
		a := c.Start("a", func(cfg *engine.Config) {
			forgetsDevices(cfg)
			cfg.SetClock(steady.Start(system, steady.State{Time: rightTime.UnixMilli()}))
		})
		require.NoError(t, a.AwaitReady(t.Context()))
		create(t, a, "carts", "")
		activateAs(t, a, "sum", "sum")
		s := openShop(t, a)
		s.delivers(a, s.dated(a, s.creates("k", 1)))
		system.ahead.Store(int64(time.Hour))
		c.Pass(devicePeriod * 3 / 4)
		requireReceipts(t, c, 1)
		c.Pass(devicePeriod)
		requireReceipts(t, c, 0)
	})
}

func TestReceiptTotalsFollowWritesAndDrops(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		for i, key := range []string{"w", "x", "y", "z"} {
			s.id = push.DeviceID{byte(min(i, 2))}
			w := s.creates(key, 1)
			w.Mark = 1
			s.delivers(a, w)
			c.Pass(time.Second)
		}
		sum := engine.SummarizeReceipts(a.Engine)
		require.Len(t, sum, 1)
		require.Equal(t, 3, sum[0].Devices)
		require.Equal(t, s.id.String(), sum[0].LargestDevice)
		require.InEpsilon(t, sum[0].Bytes/2, sum[0].LargestBytes, 0.3)
		engine.ViewWriters(a.Engine, func(all push.Writers) {
			require.Equal(t, 2, all.CountBefore(a.Time().Add(-1500*time.Millisecond)))
			last, _ := all.Find(s.user, s.id)
			require.Equal(t, 2, last.Receipts)
		})

		require.NoError(t, a.DropTable(t.Context(), "carts"))
		create(t, a, "carts", "")
		require.Empty(t, engine.SummarizeReceipts(a.Engine))
		engine.ViewWriters(a.Engine, func(all push.Writers) { require.Zero(t, all.Len()) })
	})
}

// unlimitedUser is an end user without limits of the gateway.
type unlimitedUser struct{}

func (unlimitedUser) Refusal(string, string) error       { return nil }
func (unlimitedUser) MaxSiblingBytes(string, string) int { return 1 << 20 }
func (unlimitedUser) Charge(time.Duration)               {}

func TestAnEndUserWithTooManyReceiptsDeliversOnlyInOrder(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		n := c.Start("a")
		create(t, n, "carts", "sum")
		s := openShop(t, n)
		outcomeOf := func(number, watermark uint64) push.Outcome {
			w := s.creates(fmt.Sprintf("%01000d", s.number), 1)
			w.Number, w.Mark = number, watermark
			answers, err := n.Push(caller.WithEndUser(t.Context(), s.user, unlimitedUser{}), s.user, []push.Write{w})
			require.NoError(t, err)
			return answers[0].Outcome
		}
		for range 3600 {
			require.Equal(t, push.Delivered, outcomeOf(1, 1))
		}
		c.Pass(2 * time.Second)
		require.Equal(t, push.Later, outcomeOf(1, 1))
		require.Equal(t, push.Later, outcomeOf(2, 1))
		require.Equal(t, push.Later, outcomeOf(3, 2))
		require.Equal(t, push.Delivered, outcomeOf(2, 2))
		c.Pass(3 * time.Second)
		require.Equal(t, push.Delivered, outcomeOf(4, 3))
	})
}
