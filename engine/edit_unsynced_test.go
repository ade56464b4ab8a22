package engine_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

// restartCutOff crashes the node a, which is cut off, and starts it from its disk.
func restartCutOff(c *enginetest.Cluster, disk *enginetest.Disk, isMarked bool) *enginetest.Node {
	c.Crash("a")
	a := c.Start("a", disk.Use, func(cfg *engine.Config) { cfg.DiskIsOutdated = isMarked })
	c.Await("a serves alone", a.Ready)
	return a
}

// freeAfterStart takes the disk back into use, because a node that is alone refuses all writes without one.
func freeAfterStart(c *enginetest.Cluster, disk *enginetest.Disk) *enginetest.Node {
	a := restartCutOff(c, disk, false)
	disk.SetFull(false)
	a.MoveTo(disk.Spare())
	c.Pass(5 * time.Second)
	return a
}

// restartsFromFullDisk returns the ways in which the node a gets back to a disk that was full.
func restartsFromFullDisk() map[string]func(*enginetest.Cluster, *enginetest.Disk) *enginetest.Node {
	return map[string]func(*enginetest.Cluster, *enginetest.Disk) *enginetest.Node{
		"freed after the start": freeAfterStart,
		"freed before the start": func(c *enginetest.Cluster, disk *enginetest.Disk) *enginetest.Node {
			disk.SetFull(false)
			return restartCutOff(c, disk, true)
		},
		"freed between two starts": func(c *enginetest.Cluster, disk *enginetest.Disk) *enginetest.Node {
			return restartCutOff(c, disk, !isSynced(freeAfterStart(c, disk)))
		},
	}
}

func isSynced(n *enginetest.Node) bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return n.AwaitSynced(ctx) == nil
}

// The member has had the write and its receipt only in memory.
func TestCoreThatRestartsAloneFromAFullDiskTakesNoPushBeforeItHasSynced(t *testing.T) {
	for name, restart := range restartsFromFullDisk() {
		for table, want := range map[string]string{"carts": "11", "empty": "1"} {
			t.Run(name+"/"+table, func(t *testing.T) {
				withShopOnDisks(t, kv.TableOptions{Storage: kv.OnDisk}, func(t *testing.T, c *enginetest.Cluster, s *shop, diskA, _ *enginetest.Disk) {
					t.Helper()
					b := c.Node("b")
					createEmptyTable(t, b)
					c.Pass(2 * time.Second)
					w := s.adds(get(t, b, "k"), 1)
					if table == "empty" {
						s.tableID = engine.TableID(b.Engine, info(t, b, "empty"))
						w = s.creates("k", 1)
					}
					w.Table = table

					diskA.SetFull(true)
					s.pushes(b, w)
					c.Pass(time.Minute)
					isolate(c)
					a := restart(c, diskA)
					s.isPutOff(a, w, "has not synced")
					require.False(t, isSynced(a))

					heal(c)
					c.Pass(time.Minute)
					require.True(t, isSynced(a))
					s.delivers(a, w)
					entry, err := a.Get(t.Context(), table, "k")
					require.NoError(t, err)
					require.Equal(t, want, string(entry.Value))
				})
			})
		}
	}
}

func TestCoreThatRestartsAloneFromAFullDiskRefusesARetry(t *testing.T) {
	for name, restart := range restartsFromFullDisk() {
		t.Run(name, func(t *testing.T) {
			withShopOnDisks(t, kv.TableOptions{Storage: kv.OnDisk}, func(t *testing.T, c *enginetest.Cluster, _ *shop, diskA, _ *enginetest.Disk) {
				t.Helper()
				seen := get(t, c.Node("b"), "k")
				attempt := func(at *enginetest.Node, age time.Duration) error {
					ctx := kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: "sale", Retry: age})
					_, err := at.Put(ctx, "carts", []kv.KV{{Key: "k", Value: []byte("11")}}, kv.WithContext(seen.Context))
					return err
				}
				diskA.SetFull(true)
				_ = attempt(c.Node("b"), 0) // the client does not get the answer
				c.Pass(time.Minute)
				isolate(c)
				require.ErrorContains(t, attempt(restart(c, diskA), 2*time.Minute), "can tell whether an earlier attempt was applied")

				heal(c)
				c.Pass(time.Minute)
				everywhere(t, c, "k", "11")
			})
		})
	}
}

func TestCoreIsNotSyncedUntilItsDiskHasWhatItHasFetched(t *testing.T) {
	withShopOnDisks(t, kv.TableOptions{Storage: kv.OnDisk}, func(t *testing.T, c *enginetest.Cluster, _ *shop, diskA, _ *enginetest.Disk) {
		t.Helper()
		require.True(t, isSynced(c.Node("a")))
		diskA.SetFull(true)
		isolate(c)
		a := restartCutOff(c, diskA, true)
		heal(c)
		c.Pass(time.Minute)
		require.False(t, isSynced(a))

		diskA.SetFull(false)
		a.MoveTo(diskA.Spare())
		c.Pass(5 * time.Second)
		require.True(t, isSynced(a))
	})
}
