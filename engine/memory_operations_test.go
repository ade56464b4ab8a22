package engine_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func replacing(o *kv.RestoreOptions) { o.Mode = kv.RestoreReplace }

func TestDroppedTableIsReleasedAtOnce(t *testing.T) {
	for name, limits := range map[string][]int64{"alone": {0}, "while a member is too small to join": {0, smallLimit}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openLimited(t, kv.TableOptions{}, limits[0])
				c.write("k", 1000)
				if len(limits) > 1 {
					c.start("b", limits[1])
					c.awaitExhausted("a", "b")
				}
				c.Pass(5 * time.Second) // the audit is scrubbing the table
				isReleased := map[string]func() bool{}
				for _, node := range c.Names() {
					isReleased[node] = engine.WatchRelease(c.Node(node).Engine, "t")
					require.False(t, isReleased[node]())
				}

				require.NoError(t, c.Node("a").DropTable(t.Context(), "t"))
				c.Pass(engine.TickInterval)
				for node, is := range isReleased {
					require.True(t, is(), node)
				}
			})
		})
	}
}

func TestOverwritesContinueWhileAMemberIsDown(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	const limit, valueBytes = 64 << 20, 100_000 // room for about 315 values
	start := func(t *testing.T, numKeys int) (c *limited, putAll func(prefix string, n int) error) {
		t.Helper()
		c = openLimited(t, kv.TableOptions{}, limit, limit, limit)
		size := valueBytes
		putAll = func(prefix string, n int) (err error) {
			size-- // an equal value would not be written
			for i := 0; i < n && err == nil; i++ {
				err = c.put("a", fmt.Sprint(prefix, i), size)
				c.Pass(10 * time.Millisecond)
			}
			return err
		}
		require.NoError(t, putAll("k", numKeys))
		c.Crash("c")
		c.Pass(3 * time.Second)
		return c, putAll
	}
	t.Run("nearly full", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			_, putAll := start(t, 305)
			require.NoError(t, putAll("k", 305))
			require.NoError(t, putAll("new", 3))
		})
	})
	t.Run("old values make room for new keys", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			_, putAll := start(t, 110)
			require.NoError(t, putAll("k", 110))
			require.NoError(t, putAll("new", 170))
		})
	})
	t.Run("a handler keeps its bases", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c, putAll := start(t, 200)
			_, err := c.Node("a").InstallPlugin(t.Context(), "t", []byte("latest"), kv.Limits{})
			require.NoError(t, err)
			err = putAll("k", 200)
			require.ErrorIs(t, err, kv.ErrMemoryFull)
			require.ErrorContains(t, err, "down (c): start them, or 'kvnode cluster forget'")
		})
	})
}

func TestEmptyTablesCountAsData(t *testing.T) {
	for _, node := range []string{"a", "b"} {
		synctest.Test(t, func(t *testing.T) {
			c := openLimited(t, kv.TableOptions{}, smallLimit, 0)
			c.fill("a")
			n, err := 0, error(nil)
			for ; err == nil; n++ {
				require.Less(t, n, 100, "no table is refused")
				_, err = c.Node(node).CreateTable(t.Context(), fmt.Sprint("t", n), kv.TableOptions{})
			}
			require.ErrorIs(t, err, kv.ErrMemoryFull)
			require.ErrorContains(t, err, "(at a)")
			require.Greater(t, n, 64)
			require.False(t, c.member(node, "a").MemoryExhausted)
			_, err = c.Node(node).CreateTable(t.Context(), "t0", kv.TableOptions{})
			require.NoError(t, err, "it exists")

			require.NoError(t, c.Node(node).DropTable(t.Context(), "t0"))
			_, err = c.Node(node).CreateTable(t.Context(), "other", kv.TableOptions{})
			require.NoError(t, err)
		})
	}
}

// rereadBackup calls onReread when a restore has checked the backup, and begins to write its entries.
type rereadBackup struct {
	*bytes.Reader

	onReread func()
	numSeeks int
}

func (r *rereadBackup) Seek(offset int64, whence int) (int64, error) {
	if r.numSeeks++; r.numSeeks == 2 {
		r.onReread()
	}
	return r.Reader.Seek(offset, whence)
}

func TestRestoreConsidersTheSmallestMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := openLimited(t, kv.TableOptions{}, 0, 4*smallLimit), t.Context()
		a, keys := c.Node("a"), c.write("k", 1000)
		var large, full bytes.Buffer
		require.NoError(t, a.Backup(ctx, &large))
		c.remove("a", keys[410:])
		require.NoError(t, a.Backup(ctx, &full))
		c.remove("a", keys[10:410])
		c.limits["b"].Set(smallLimit)
		c.Pass(2 * time.Second)

		_, err := a.Restore(ctx, bytes.NewReader(large.Bytes()), replacing)
		require.ErrorIs(t, err, kv.ErrMemoryFull)
		require.ErrorContains(t, err, "and b has 4 MiB left")
		require.Equal(t, 10, info(t, a, "t").Keys)

		_, err = a.Restore(ctx, bytes.NewReader(full.Bytes()), replacing)
		require.NoError(t, err, "it just fills b")

		c.limits["b"].Set(4 * smallLimit)
		c.Pass(2 * time.Second)
		_, err = a.Restore(ctx, &rereadBackup{Reader: bytes.NewReader(large.Bytes()), onReread: func() { c.limits["a"].Set(smallLimit) }}, replacing)
		require.ErrorContains(t, err, "changed no table")
		require.ErrorIs(t, err, kv.ErrMemoryFull)
		require.Equal(t, 410, info(t, a, "t").Keys)

		c.limits["a"].Set(4 * smallLimit)
		c.Pass(2 * time.Second)
		again := &rereadBackup{Reader: bytes.NewReader(large.Bytes()), onReread: func() { c.limits["a"].Set(smallLimit) }}
		_, err = a.Restore(ctx, again, kv.RestoreAs(kv.RestoreMerge))
		require.ErrorContains(t, err, "memory full")
		require.NotContains(t, err.Error(), "nothing was written")
		require.Equal(t, info(t, a, "t").Keys == 410, errors.Is(err, kv.ErrMemoryFull), "which promises that nothing was written")
	})
}

func TestJoinerRaisesAnAlarmIfItServesAnIncompleteCopy(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, losesDonor := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := openLimited(t, kv.TableOptions{}, 0)
			c.write("k", 1000)
			b := c.start("b", smallLimit)
			c.awaitExhausted("a", "b")
			if losesDonor {
				c.Crash("a")
			}
			c.limits["b"].Set(4 * smallLimit)
			c.Await("b is ready", b.Ready)
			c.Pass(time.Second)
			require.Equal(t, losesDonor, info(t, b, "t").Keys < 1000)
			require.Equal(t, losesDonor, c.Count(engine.EventAlarm) == 1)
		})
	}
}
