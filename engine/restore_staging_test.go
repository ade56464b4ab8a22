package engine_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

// largeValueBytes is the size of the values of savedTable.
const largeValueBytes = 64 << 10

// savedTable is a table of a backup, with keys "saved0" and so on whose values cannot be compressed.
type savedTable struct {
	name    string
	storage kv.Storage
	numKeys int
}

func backupOf(t *testing.T, tables ...savedTable) *bytes.Reader {
	t.Helper()
	var file bytes.Buffer
	to, err := archive.NewWriter(&file, archive.Head{Release: engine.LatestRelease})
	require.NoError(t, err)
	random := rand.NewChaCha8([32]byte{})
	for _, table := range tables {
		options := kv.TableOptions{Handler: table.name, Storage: table.storage}
		require.NoError(t, to.Write(archive.Record{Table: &archive.Table{Name: table.name, Options: options}}))
		for i := range table.numKeys {
			v := archive.Version{Value: make([]byte, largeValueBytes), Stamp: 1 << 20}
			_, _ = random.Read(v.Value)
			require.NoError(t, to.Write(archive.Record{Entry: &archive.Entry{Key: fmt.Append(nil, "saved", i), Versions: []archive.Version{v}}}))
		}
	}
	require.NoError(t, to.Close())
	return bytes.NewReader(file.Bytes())
}

// interrupted is a backup that calls midway once, when the pass that writes has read three quarters of it.
type interrupted struct {
	*bytes.Reader

	isVerified bool
	midway     func() error
}

func (r *interrupted) Read(p []byte) (int, error) {
	if midway := r.midway; r.isVerified && midway != nil && int64(r.Len()) < r.Size()/4 {
		if r.midway = nil; midway() != nil {
			return 0, io.ErrClosedPipe
		}
	}
	return r.Reader.Read(p[:min(len(p), largeValueBytes)]) //nolint:wrapcheck // io.EOF
}

func (r *interrupted) Seek(offset int64, whence int) (int64, error) {
	r.isVerified = r.isVerified || r.Len() == 0
	return r.Reader.Seek(offset, whence) //nolint:wrapcheck // it cannot fail
}

func replaceWith(t *testing.T, n *enginetest.Node, backup *bytes.Reader, midway func() error) (kv.Restored, error) {
	t.Helper()
	return n.Restore(t.Context(), &interrupted{Reader: backup, midway: midway}, kv.RestoreAs(kv.RestoreReplace)) //nolint:wrapcheck // for the test
}

func requireKeys(t *testing.T, c *enginetest.Cluster, table string, want int) {
	t.Helper()
	for _, name := range c.Names() {
		require.Equal(t, want, info(t, c.Node(name), table).Keys, "%s at %s", table, name)
	}
}

// openOnDisks starts nodes with disks, and creates the table carts there with the key k.
func openOnDisks(t *testing.T, change func(name string, cfg *engine.Config), names ...string) (*enginetest.Cluster, map[string]*enginetest.Disk) {
	t.Helper()
	c, disks := enginetest.NewCluster(t, 1), map[string]*enginetest.Disk{}
	for _, name := range names {
		disks[name] = &enginetest.Disk{}
		require.NoError(t, c.Start(name, disks[name].Use, func(cfg *engine.Config) { change(name, cfg) }).AwaitReady(t.Context()))
	}
	_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk})
	require.NoError(t, err)
	put(t, c.Node("a"), "carts", "k", "old")
	return c, disks
}

func asUsual(string, *engine.Config) {}

func TestClientsUseTheOldTableUntilTheRestoredOneIsWhole(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, wasMidway := open(t, "", "a", "b"), false
		_, err := replaceWith(t, c.Node("a"), backupOf(t, savedTable{name: "added", numKeys: 2}, savedTable{name: "carts", numKeys: 200}), func() error {
			put(t, c.Node("b"), "carts", "k", "meanwhile")
			requireKeys(t, c, "carts", 1)
			tables, err := c.Node("b").Tables(t.Context())
			require.NoError(t, err)
			require.Len(t, tables, 1)
			wasMidway = true
			return nil
		})
		require.NoError(t, err)
		require.True(t, wasMidway)
		requireKeys(t, c, "carts", 200)
		requireKeys(t, c, "added", 2)
	})
}

func TestRestoreThatFailsChangesNoTableAndLeavesNothingOnDisk(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, disks := openOnDisks(t, asUsual, "a", "b")
		c.Pass(time.Second)
		before := disks["b"].Len()
		backup := backupOf(t, savedTable{"added", kv.OnDisk, 100}, savedTable{"carts", kv.OnDisk, 100})
		_, err := replaceWith(t, c.Node("a"), backup, func() error {
			require.Greater(t, disks["b"].Len(), before+100)
			return io.ErrClosedPipe
		})
		require.ErrorContains(t, err, "changed no table")
		c.Pass(time.Second)
		everywhere(t, c, "k", "old")
		_, err = c.Node("b").Table(t.Context(), "added")
		require.ErrorIs(t, err, kv.ErrNoTable)
		require.Equal(t, before, disks["b"].Len())
	})
}

func TestMembersDiscardTheRestoreOfANodeThatDied(t *testing.T) {
	testsize.SkipUnderRace(t)
	for name, comesBack := range map[string]bool{"it restarts": true, "it stays down": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, disks := openOnDisks(t, asUsual, "a", "b")
				c.Pass(time.Second)
				_, err := replaceWith(t, c.Node("a"), backupOf(t, savedTable{"carts", kv.OnDisk, 200}), func() error {
					c.Crash("a")
					return nil
				})
				require.ErrorIs(t, err, kv.ErrClosed)
				require.Greater(t, disks["b"].Len(), 100)
				if comesBack {
					c.Start("a", disks["a"].Use)
					c.Pass(10 * time.Second)
					require.Less(t, disks["a"].Len(), 50)
				} else {
					c.Pass(70 * time.Second)
				}
				require.Less(t, disks["b"].Len(), 50)
				everywhere(t, c, "k", "old")
			})
		})
	}
}

// TestMemberThatDiscardedARestoreGetsAllOfItLater cuts a member off for so long that it discards its part of the
// staged table. The other one still believes that it has that part.
func TestMemberThatDiscardedARestoreGetsAllOfItLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		_, err := replaceWith(t, c.Node("a"), backupOf(t, savedTable{name: "carts", numKeys: 200}), func() error {
			isolate(c)
			c.Pass(70 * time.Second)
			return nil
		})
		require.NoError(t, err)
		c.Net().Heal()
		c.Restarted("b")
		c.Converge()
		requireKeys(t, c, "carts", 200)
		require.Equal(t, digest(t, c.Node("a")), digest(t, c.Node("b")))
	})
}

func TestMemberThatMissedARestoreShowsNoPartOfIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := openOnDisks(t, asUsual, "a", "b")
		isolate(c)
		restore(t, c.Node("a"), backupOf(t, savedTable{"carts", kv.OnDisk, 200}), kv.RestoreAs(kv.RestoreReplace))
		c.Net().SetFaults(bus.Faults{Delay: 100 * time.Millisecond})
		c.Net().Heal()
		c.Await("b has some of the keys", func() bool { return disks["b"].Len() > 60 })
		isolate(c)
		require.Less(t, disks["b"].Len(), 200)
		_, err := c.Node("b").Count(t.Context(), "carts", kv.Query{})
		require.ErrorIs(t, err, kv.ErrNotReady)
		require.ErrorIs(t, c.Node("b").Backup(t.Context(), io.Discard), kv.ErrNotReady)

		c.Crash("b")
		c.Start("b", disks["b"].Use)
		c.Await("b is ready alone", c.Node("b").Ready)
		_, err = c.Node("b").Count(t.Context(), "carts", kv.Query{})
		require.ErrorContains(t, err, "has yet to fetch the keys")

		c.Net().Heal()
		c.Converge()
		requireKeys(t, c, "carts", 200)
	})
}

// TestRestoredTableInMemoryServesAfterItsKeysAreLost has a member down, which might still have them.
func TestRestoredTableInMemoryServesAfterItsKeysAreLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := openOnDisks(t, asUsual, "a", "b")
		restore(t, c.Node("a"), backupOf(t, savedTable{"cache", kv.InMemory, 3}))
		c.Crash("a")
		c.Crash("b")
		c.Start("a", disks["a"].Use)
		c.Await("a is ready alone", c.Node("a").Ready)
		requireKeys(t, c, "cache", 0)
	})
}

func TestRestoreIntoAnEmptyTableKeepsWhatClientsWriteMeanwhile(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		c.Net().Cut([]string{"a", "b"}, []string{"c"})
		c.Pass(2 * time.Second)
		put(t, c.Node("c"), "carts", "beyond the split", "v")
		backup := &interrupted{Reader: backupOf(t, savedTable{name: "carts", numKeys: 200}), midway: func() error {
			put(t, c.Node("b"), "carts", "k", "meanwhile")
			requireKeys(t, c, "carts", 1)
			return nil
		}}
		_, err := c.Node("a").Restore(t.Context(), backup)
		require.NoError(t, err)
		require.Equal(t, 201, info(t, c.Node("b"), "carts").Keys)
		c.Net().Heal()
		c.Converge()
		requireKeys(t, c, "carts", 202)
		everywhere(t, c, "k", "meanwhile")
		require.Zero(t, c.Count(engine.EventAlarm))
	})
}

// smallDisk is a disk with room for some number of large values.
type smallDisk struct {
	*enginetest.Disk

	capacity int
}

func (d smallDisk) Room() (bytes int64, isKnown bool) {
	numValues := 0
	_ = d.Scan(nil, []byte{0xff}, func(_, value []byte) bool {
		numValues += len(value) / largeValueBytes
		return true
	})
	return int64(d.capacity-numValues) * largeValueBytes, true
}

func TestRestoreDropsFirstOnlyWithoutRoomForBothTables(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	limits := map[string]struct {
		limit   func(*engine.Config)
		refusal error
	}{
		"disk":   {func(cfg *engine.Config) { cfg.Disk = smallDisk{cfg.Disk.(*enginetest.Disk), 100} }, kv.ErrDiskFull},
		"memory": {func(cfg *engine.Config) { cfg.Memory = memlimit.New(200 * largeValueBytes) }, kv.ErrMemoryFull},
	}
	for what, l := range limits {
		for _, small := range []string{"a", "b"} {
			t.Run(what+" of "+small, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c, _ := openOnDisks(t, func(name string, cfg *engine.Config) {
						if name == small {
							l.limit(cfg)
						}
					}, "a", "b")
					replace := func(tables ...savedTable) (kv.Restored, error) {
						c.Pass(time.Second)
						return replaceWith(t, c.Node("a"), backupOf(t, tables...), nil)
					}
					for _, step := range []struct {
						numKeys    int
						dropsFirst bool
					}{{30, false}, {40, false}, {70, true}} {
						out, err := replace(savedTable{"carts", kv.OnDisk, step.numKeys})
						require.NoError(t, err)
						require.Equal(t, step.dropsFirst, out.Tables[0].DroppedFirst, step.numKeys)
						requireKeys(t, c, "carts", step.numKeys)
					}
					_, err := replace(savedTable{"added", kv.OnDisk, 1}, savedTable{"carts", kv.OnDisk, 150})
					require.ErrorIs(t, err, l.refusal)
					requireKeys(t, c, "carts", 70)

					_, err = replace(savedTable{"added", kv.OnDisk, 70}, savedTable{"carts", kv.OnDisk, 5})
					require.NoError(t, err, "the first table fits once the second has shrunk")
					requireKeys(t, c, "added", 70)
					requireKeys(t, c, "carts", 5)
				})
			})
		}
	}
}

func TestRestoreDoesNotDropFirstIfThatFreesNothing(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, _ := openOnDisks(t, func(_ string, cfg *engine.Config) { cfg.Disk = smallDisk{cfg.Disk.(*enginetest.Disk), 100} }, "a")
		require.False(t, restore(t, c.Node("a"), backupOf(t, savedTable{"carts", kv.OnDisk, 90}), replacing).Tables[0].DroppedFirst)
	})
}

func TestRestoreDropsNothingFromADiskThatWouldStayFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := openOnDisks(t, asUsual, "a")
		backup := backupOf(t, savedTable{"carts", kv.OnDisk, 20})
		restore(t, c.Node("a"), backup, replacing)
		c.Crash("a")
		c.Start("a", disks["a"].Use, func(cfg *engine.Config) { cfg.Disk = smallDisk{disks["a"], -50} })
		_, err := c.Node("a").Restore(t.Context(), backup, replacing)
		require.ErrorIs(t, err, kv.ErrDiskFull)
		requireKeys(t, c, "carts", 20)
	})
}

func TestRestoreNamesTheMembersThatItHasNotReached(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		backup := backupOf(t, savedTable{name: "carts", numKeys: 200})
		require.Empty(t, restore(t, c.Node("a"), backup, replacing).Unreached)
		out, err := replaceWith(t, c.Node("a"), backupOf(t, savedTable{name: "carts", numKeys: 200}), func() error {
			isolate(c)
			return nil
		})
		require.NoError(t, err)
		require.Equal(t, []string{"b", "c"}, out.Unreached)
	})
}

func TestOneOfTwoConcurrentRestoresWinsAndTheOtherEndsSoon(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	for i := 0; i < 10; i += testsize.UnderRace(5, 1) {
		synctest.Test(t, func(t *testing.T) {
			c := open(t, "", "a", "b")
			c.Net().SetFaults(bus.Faults{Delay: 10 * time.Millisecond})
			began := time.Now()
			var both sync.WaitGroup
			var errs [2]error
			for j, name := range c.Names() {
				backup := backupOf(t, savedTable{name: "carts", numKeys: 1 + j*100})
				both.Go(func() { _, errs[j] = c.Node(name).Restore(t.Context(), backup, replacing) })
				c.Pass(time.Duration(i) * time.Millisecond)
			}
			both.Wait()
			require.Less(t, time.Since(began), 10*time.Second)
			require.True(t, errs[0] == nil || errs[1] == nil, errs)
			c.Converge()
			require.Contains(t, []int{1, 101}, info(t, c.Node("a"), "carts").Keys)
		})
	}
}

func TestRestoreSurvivesAnotherOneBeyondABriefNetworkSplit(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		_, err := replaceWith(t, c.Node("a"), backupOf(t, savedTable{name: "carts", numKeys: 200}), func() error {
			isolate(c)
			restore(t, c.Node("b"), backupOf(t, savedTable{name: "added", numKeys: 1}))
			c.Converge()
			return nil
		})
		require.NoError(t, err)
		requireKeys(t, c, "carts", 200)
	})
}

func TestCancelledRestoreChangesNoTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		put(t, c.Node("a"), "carts", "k", "old")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		backup := &interrupted{Reader: backupOf(t, savedTable{name: "carts", numKeys: 200}), midway: func() error {
			cancel()
			return nil
		}}
		_, err := c.Node("a").Restore(ctx, backup, kv.RestoreAs(kv.RestoreReplace))
		require.ErrorIs(t, err, context.Canceled)
		everywhere(t, c, "k", "old")
	})
}

// TestWriteWaitsForAMemberThatStillHasTheTableStaged loses the frame with the swap on its way to b, which would
// take the next write into its staged table.
func TestWriteWaitsForAMemberThatStillHasTheTableStaged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b")
		c.Net().SetFaults(bus.Faults{Delay: 100 * time.Millisecond})
		var restoring sync.WaitGroup
		defer restoring.Wait()
		restoring.Go(func() {
			_, _ = c.Node("a").Restore(t.Context(), backupOf(t, savedTable{name: "carts"}), kv.RestoreAs(kv.RestoreReplace))
		})
		c.Pass(150 * time.Millisecond) // b has opened the staged table, and its answer is on the way
		c.Net().SetFaults(bus.Faults{Drop: 1})
		c.Pass(60 * time.Millisecond)
		require.Greater(t, info(t, c.Node("a"), "carts").Epoch, info(t, c.Node("b"), "carts").Epoch)
		c.Net().SetFaults(bus.Faults{Delay: 100 * time.Millisecond})
		put(t, c.Node("a"), "carts", "k", "new")
		require.Equal(t, "new", string(get(t, c.Node("b"), "k").Value))
	})
}
