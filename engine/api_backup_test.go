package engine_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

// backUp returns a backup.
func backUp(t *testing.T, n *enginetest.Node, opts ...kv.BackupOption) *bytes.Reader {
	t.Helper()
	var to bytes.Buffer
	require.NoError(t, n.Backup(t.Context(), &to, opts...))
	return bytes.NewReader(to.Bytes())
}

// keysIn lists the keys of a backup as "table/key", in order.
func keysIn(t *testing.T, backup *bytes.Reader) (keys []string) {
	t.Helper()
	_, err := backup.Seek(0, io.SeekStart)
	require.NoError(t, err)
	table := ""
	for r, err := range archive.Read(backup) {
		require.NoError(t, err)
		if r.Table != nil {
			table = r.Table.Name
		}
		if r.Entry != nil {
			keys = append(keys, table+"/"+string(r.Entry.Key))
		}
	}
	slices.Sort(keys)
	return keys
}

// held describes everything that readers can observe in a table: each key's siblings in order, with
// their timestamps and base.
func held(t *testing.T, n *enginetest.Node, table string) map[string]string {
	t.Helper()
	out := map[string]string{}
	for e, err := range n.Match(t.Context(), table, kv.Pattern{Deleted: true}) {
		require.NoError(t, err)
		var text strings.Builder
		for _, v := range e.Siblings {
			fmt.Fprintf(&text, "%x %t %s;", v.Value, v.Deleted, v.Time)
		}
		if fmt.Fprintf(&text, "new %t", e.New); e.Base != nil {
			fmt.Fprintf(&text, " base %x", e.Base.Value)
		}
		out[e.Key] = text.String()
	}
	return out
}

// restore restores a backup, and requires success.
func restore(t *testing.T, n *enginetest.Node, backup *bytes.Reader, opts ...kv.RestoreOption) kv.Restored {
	t.Helper()
	out, err := n.Restore(t.Context(), backup, opts...)
	require.NoError(t, err)
	return out
}

// fresh returns a ready node of a cluster of its own.
func fresh(t *testing.T, seed uint64) *enginetest.Node {
	t.Helper()
	c := enginetest.NewCluster(t, seed)
	c.StartAll("x")
	return c.Node("x")
}

func TestBackupHasWhatAnyReadyMemberHasConfirmed(t *testing.T) {
	testsize.SkipUnderRace(t)
	for name, faults := range map[string]bus.Faults{
		"slow":     {Delay: 150 * time.Millisecond},
		"lossy":    {Delay: 20 * time.Millisecond, Jitter: 30 * time.Millisecond, Drop: 0.3, Duplicate: 0.1},
		"shuffled": {Delay: 20 * time.Millisecond, Reorder: 0.3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openWithoutSuspicion(t, "a", "b", "c")
				c.Net().SetFaults(faults)
				var want []string
				for i := range 20 {
					for _, node := range []string{"b", "c"} {
						key := fmt.Sprintf("%s%02d", node, i)
						put(t, c.Node(node), "carts", key, "v", kv.WithAck(kv.AckLocal))
						want = append(want, "carts/"+key)
					}
					slices.Sort(want)
					require.Subset(t, keysIn(t, backUp(t, c.Node("a"), kv.BackupWait(time.Hour))), want)
				}
			})
		})
	}
}

// TestBackupDoesNotTakeEarlierAnswersForItsOwn starts backups while the answers to earlier ones,
// which lack the last write, are in flight.
func TestBackupDoesNotTakeEarlierAnswersForItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b")
		c.Net().SetFaults(bus.Faults{Delay: 300 * time.Millisecond})
		var all sync.WaitGroup
		var backups [40]bytes.Buffer
		var errs [40]error
		for i := range backups {
			put(t, c.Node("b"), "carts", fmt.Sprint("k", i), "v", kv.WithAck(kv.AckLocal))
			all.Go(func() { errs[i] = c.Node("a").Backup(t.Context(), &backups[i]) })
			c.Pass(50 * time.Millisecond)
		}
		all.Wait()
		for i := range backups {
			require.NoError(t, errs[i])
			require.Contains(t, keysIn(t, bytes.NewReader(backups[i].Bytes())), fmt.Sprint("carts/k", i))
		}
	})
}

func TestBackupHasTablesThatAnotherMemberHasJustMade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b")
		c.Net().Cut([]string{"a"}, []string{"b"})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Node("b").CreateTable(ctx, "late", kv.TableOptions{})
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
		put(t, c.Node("b"), "late", "k", "v", kv.WithAck(kv.AckLocal))
		c.Net().Heal()
		require.Equal(t, []string{"late/k"}, keysIn(t, backUp(t, c.Node("a"))))
	})
}

func TestBackupNamesTheMemberThatItCannotCatchUpWith(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		c.Net().Cut([]string{"b"}, []string{"a"})
		var to bytes.Buffer
		err := c.Node("a").Backup(t.Context(), &to, kv.BackupWait(3*time.Second))
		require.ErrorIs(t, err, kv.ErrNotReady)
		require.ErrorContains(t, err, "has not caught up with b")
		require.Zero(t, to.Len())
		c.Pass(time.Second) // it has disconnected by now, and is not waited for
		require.NoError(t, c.Node("a").Backup(t.Context(), &to))

		c.Converge()
		c.Net().Cut([]string{"b"}, []string{"a"})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err = c.Node("a").Backup(ctx, &to)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "has not caught up with b")
	})
}

func TestBackupContinuesWithoutAMemberThatHasJustDied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b", "c")
		c.Net().CutLink("b", "a")
		put(t, c.Node("b"), "carts", "k", "v", kv.WithAck(kv.AckLocal))
		synctest.Wait()
		c.Crash("b")
		require.Equal(t, []string{"carts/k"}, keysIn(t, backUp(t, c.Node("a"), kv.BackupWait(6*time.Second))))
		alarms := eventsOf(c, "a", engine.EventAlarm)
		require.Len(t, alarms, 1)
		require.Equal(t, "b", alarms[0].Peer)
	})
}

func TestBackupWaitsForAMemberThatRestartsInPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		c.Net().Cut([]string{"a"}, []string{"b"})
		put(t, c.Node("b"), "carts", "k", "v", kv.WithAck(kv.AckLocal))
		done := make(chan error, 1)
		var to bytes.Buffer
		go func() { done <- c.Node("a").Backup(t.Context(), &to) }()
		c.Pass(100 * time.Millisecond)
		c.Restart("b")
		c.Net().Heal()
		require.NoError(t, <-done)
		require.Equal(t, []string{"carts/k"}, keysIn(t, bytes.NewReader(to.Bytes())))
	})
}

// populate gives a cluster tables of all kinds, with siblings, deletes, binary keys, and handlers.
func populate(t *testing.T, c *enginetest.Cluster) {
	t.Helper()
	a := c.Node("a")
	for name, o := range map[string]kv.TableOptions{
		"carts": {}, "9.odd-Name_": {Type: kv.OrderedSet, Ack: kv.AckOne, Unresolved: kv.LWW}, "deletes": {Deletes: kv.VisibleDeletes, Handler: "other"}, "empty": {},
	} {
		_, err := a.CreateTable(t.Context(), name, o)
		require.NoError(t, err)
	}
	for i, module := range []string{"union", "base", "latest"} {
		_, err := a.InstallPlugin(t.Context(), "carts", []byte(module), kv.Limits{Fuel: uint64(i)})
		require.NoError(t, err)
	}
	_, err := a.InstallPlugin(t.Context(), "other", []byte("remove"), kv.Limits{})
	require.NoError(t, err)
	_, err = a.Activate(t.Context(), "carts", "carts@3")
	require.NoError(t, err)
	_, err = a.Activate(t.Context(), "carts", "carts@2")
	require.NoError(t, err)
	_, err = a.Disable(t.Context(), "deletes")
	require.NoError(t, err)
	require.NoError(t, a.RemovePlugin(t.Context(), "carts@1"))
	for _, key := range []string{"\x00", "\xff\xfe/../%2f", "žluťoučký", " "} {
		put(t, a, "carts", key, "binary \x00\xff of "+key)
		put(t, a, "9.odd-Name_", key, "")
	}
	put(t, a, "carts", "based", "before")
	put(t, a, "deletes", "k", "before")
	isolate(c)
	for _, node := range []string{"a", "b"} {
		put(t, c.Node(node), "carts", "based", "of "+node)
		put(t, c.Node(node), "carts", "new", "of "+node)
		put(t, c.Node(node), "9.odd-Name_", "twins", "alike", kv.WithAck(kv.AckLocal))
	}
	put(t, a, "deletes", "k", "after")
	_, err = c.Node("b").Delete(t.Context(), "deletes", []string{"k"})
	require.NoError(t, err)
	c.Converge()
}

func TestRestoreIntoAnEmptyClusterGivesTheSame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		populate(t, c)
		backup := backUp(t, c.Node("b"))
		other := enginetest.NewCluster(t, 2)
		other.StartAll("x", "y")
		out := restore(t, other.Node("x"), backup)
		require.Equal(t, []string{"carts@2", "carts@3", "other@1"}, out.Plugins)
		tables, err := c.Node("a").Tables(t.Context())
		require.NoError(t, err)
		for _, was := range tables {
			is := info(t, other.Node("y"), was.Name)
			require.Equal(t, was.Options, is.Options)
			require.Equal(t, was.Keys, is.Keys)
			require.Equal(t, held(t, c.Node("a"), was.Name), held(t, other.Node("y"), was.Name), was.Name)
			requireSameHandler(t, was.Active, is.Active)
			require.Len(t, is.Earlier, len(was.Earlier))
		}
		plugins, err := other.Node("y").Plugin(t.Context(), "carts")
		require.NoError(t, err)
		require.EqualValues(t, 1, plugins[0].Limits.Fuel)
		require.Contains(t, held(t, other.Node("y"), "carts")["based"], "base ")
		require.Contains(t, held(t, other.Node("y"), "carts")["new"], "new true")
	})
}

func requireSameHandler(t *testing.T, was, is *kv.Handler) {
	t.Helper()
	if was == nil {
		require.Nil(t, is)
		return
	}
	require.Equal(t, []any{was.Plugin, was.SHA256, was.Number, was.Limits, was.Disabled, was.Reason}, []any{is.Plugin, is.SHA256, is.Number, is.Limits, is.Disabled, is.Reason})
}

func TestBackupOfAnEmptyCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backup := backUp(t, fresh(t, 1))
		require.Empty(t, keysIn(t, backup))
		out := restore(t, fresh(t, 2), backup)
		require.Empty(t, out.Tables)
	})
}

// versionsOfAllTables lists all versions with their dots. Unlike a digest, it leaves out the catalogue, in which
// every restore records itself.
func versionsOfAllTables(t *testing.T, n *enginetest.Node) map[string][]kv.Version {
	t.Helper()
	tables, err := n.Tables(t.Context())
	require.NoError(t, err)
	out := map[string][]kv.Version{}
	for _, table := range tables {
		for e, err := range n.Match(t.Context(), table.Name, kv.Pattern{Deleted: true}) {
			require.NoError(t, err)
			out[table.Name+"/"+e.Key] = e.Siblings
		}
	}
	return out
}

func TestSecondMergeChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		populate(t, c)
		a, backup := c.Node("a"), backUp(t, c.Node("a"))
		before := versionsOfAllTables(t, a)
		require.Equal(t, 0, restore(t, a, backup, kv.RestoreAs(kv.RestoreMerge)).Tables[1].Written)
		require.Equal(t, before, versionsOfAllTables(t, a), "what is equal stays untouched")

		_, err := a.Delete(t.Context(), "carts", []string{"\x00", "new"})
		require.NoError(t, err)
		put(t, a, "carts", " ", "younger")
		put(t, a, "carts", "only here", "x")
		out := restore(t, a, backup, kv.RestoreAs(kv.RestoreMerge))
		require.Equal(t, kv.RestoredTable{Name: "carts", Written: 3, Beside: 1, Equal: 3, Conflicts: 2}, out.Tables[1])
		e := get(t, a, " ")
		require.Len(t, e.Siblings, 2)
		require.Equal(t, "younger", string(e.Siblings[1].Value), "what is restored keeps its date")
		require.Len(t, get(t, a, "new").Siblings, 2)
		everywhere(t, c, "only here", "x")
		before = versionsOfAllTables(t, a)
		restore(t, c.Node("b"), backup, kv.RestoreAs(kv.RestoreMerge))
		require.Equal(t, before, versionsOfAllTables(t, a))
		c.Converge()
	})
}

func TestRestoreRefusesTablesThatHaveData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		a := c.Node("a")
		put(t, a, "carts", "k", "1")
		backup := backUp(t, a)
		before := digest(t, a)
		_, err := a.Restore(t.Context(), backup)
		require.ErrorIs(t, err, kv.ErrNotEmpty)
		require.ErrorContains(t, err, "carts")
		_, err = a.Restore(t.Context(), backup, kv.RestoreTables("carts", "wagons"))
		require.ErrorIs(t, err, kv.ErrNoTable)
		require.ErrorContains(t, err, "wagons")
		_, err = a.Restore(t.Context(), backup, kv.RestoreAs("overwrite"))
		require.ErrorIs(t, err, kv.ErrBadOption)
		require.Equal(t, before, digest(t, a))

		require.NoError(t, a.ClearTable(t.Context(), "carts"))
		restore(t, a, backup)
		require.Equal(t, "1", a.Value(t.Context(), "carts", "k"))

		require.NoError(t, a.DropTable(t.Context(), "carts"))
		_, err = a.CreateTable(t.Context(), "carts", kv.TableOptions{Type: kv.OrderedSet})
		require.NoError(t, err)
		_, err = a.Restore(t.Context(), backup)
		require.ErrorIs(t, err, kv.ErrTableExists)
	})
}

func TestReplaceLeavesTablesAsInTheBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		populate(t, c)
		a, backup := c.Node("a"), backUp(t, c.Node("a"))
		want, was := held(t, a, "carts"), info(t, a, "carts")
		put(t, a, "carts", "more", "x")
		put(t, a, "carts", "new", "x")
		put(t, a, "deletes", "stays", "x")
		_, err := a.Activate(t.Context(), "carts", "carts@3")
		require.NoError(t, err)
		out := restore(t, c.Node("b"), backup, kv.RestoreTables("carts"), kv.RestoreAs(kv.RestoreReplace))
		require.Len(t, out.Tables, 1)
		require.Equal(t, want, held(t, a, "carts"))
		requireSameHandler(t, was.Active, info(t, a, "carts").Active)
		require.Equal(t, "x", a.Value(t.Context(), "deletes", "stays"))
	})
}

func TestDamagedBackupWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "union", "a")
		put(t, c.Node("a"), "carts", "k", "1")
		var file bytes.Buffer
		require.NoError(t, c.Node("a").Backup(t.Context(), &file))
		x := fresh(t, 2)
		before := digest(t, x)
		for i := 0; i < file.Len(); i += 3 {
			damaged := bytes.Clone(file.Bytes())
			damaged[i] ^= 4
			for _, bad := range [][]byte{damaged, file.Bytes()[:i]} {
				_, err := x.Restore(t.Context(), bytes.NewReader(bad), kv.RestoreAs(kv.RestoreReplace))
				require.ErrorIs(t, err, kv.ErrBadBackup)
			}
		}
		require.Equal(t, before, digest(t, x))
	})
}

// TestBackupContinuesWhileClientsWrite expects each key to have a value from after the backup
// began, and no writer to block.
func TestBackupContinuesWhileClientsWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		var keys []kv.KV
		for i := range 2000 {
			keys = append(keys, kv.KV{Key: fmt.Sprintf("k%04d", i), Value: []byte("00000")})
		}
		_, err := c.Node("a").Put(t.Context(), "carts", keys)
		require.NoError(t, err)
		var mu sync.Mutex
		last := map[string]string{}
		write := func(i int) {
			key, value := fmt.Sprintf("k%04d", i*37%2000), fmt.Sprintf("%05d", i)
			put(t, c.Node([]string{"a", "b"}[i%2]), "carts", key, value, kv.WithAck(kv.AckLocal))
			mu.Lock()
			defer mu.Unlock()
			last[key] = value
		}
		for i := 1; i < 200; i++ {
			write(i)
		}
		mu.Lock()
		before := maps.Clone(last)
		mu.Unlock()
		stop, stopped := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(stopped)
			for i := 200; ; i++ {
				select {
				case <-stop:
					return
				case <-time.After(time.Millisecond):
					write(i)
				}
			}
		}()
		backup := backUp(t, c.Node("a"))
		close(stop)
		<-stopped
		require.Len(t, keysIn(t, backup), 2000)
		x := fresh(t, 2)
		restore(t, x, backup)
		for key, value := range before {
			require.GreaterOrEqual(t, x.Value(t.Context(), "carts", key), value, key)
		}
	})
}

func TestRestoreInBatchesOfATableThatIsLargerThanOne(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		a := c.Node("a")
		for i := range 3 {
			batch := make([]kv.KV, 1000)
			for j := range batch {
				batch[j] = kv.KV{Key: fmt.Sprintf("%d/%d", i, j), Value: bytes.Repeat([]byte{byte(i), byte(j)}, 600)}
			}
			_, err := a.Put(t.Context(), "carts", batch)
			require.NoError(t, err)
		}
		x := enginetest.NewCluster(t, 2)
		x.StartAll("x", "y")
		out := restore(t, x.Node("x"), backUp(t, a))
		require.Equal(t, 3000, out.Tables[0].Written)
		require.Equal(t, held(t, a, "carts"), held(t, x.Node("y"), "carts"))
	})
}

func TestBackupOfSomeTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		populate(t, c)
		var to bytes.Buffer
		require.ErrorIs(t, c.Node("a").Backup(t.Context(), &to, kv.BackupTables("carts", "wagons")), kv.ErrNoTable)
		require.Zero(t, to.Len())
		contents, err := archive.Check(backUp(t, c.Node("a"), kv.BackupTables("deletes")))
		require.NoError(t, err)
		require.Len(t, contents.Tables, 1)
		require.Len(t, contents.Plugins, 1)
		require.Equal(t, "other", contents.Plugins[0].Name)
	})
}

// pausing is a backup that is read slowly. Before each pass, pause is called with the number of
// earlier passes.
type pausing struct {
	*bytes.Reader

	pause func(times int)
	times int
}

func (p *pausing) Seek(offset int64, whence int) (int64, error) {
	p.pause(p.times)
	p.times++
	return p.Reader.Seek(offset, whence)
}

// TestConflictsAreNotResolvedBeforeAllIsRestored restores siblings on which the handler traps, or
// for which the policy would restart nodes without one.
func TestConflictsAreNotResolvedBeforeAllIsRestored(t *testing.T) {
	for _, tt := range []struct {
		handler  string
		policy   kv.Policy
		restarts int
	}{{"trap", kv.Keep, 1}, {"union", kv.RestartNode, 0}} {
		t.Run(tt.handler, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := enginetest.NewCluster(t, 1)
				c.StartAll("a")
				_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Unresolved: tt.policy})
				require.NoError(t, err)
				_, err = c.Node("a").InstallPlugin(t.Context(), "carts", []byte(tt.handler), kv.Limits{})
				require.NoError(t, err)
				fork(t, c.Node("a"), "k", "1", "2")
				backup := backUp(t, c.Node("a"))

				x := enginetest.NewCluster(t, 2)
				x.StartAll("x", "y")
				_, err = x.Node("x").Restore(t.Context(), &pausing{Reader: backup, pause: func(int) {
					x.Pass(3 * time.Second)
					require.Zero(t, x.Count(engine.EventRestart))
				}})
				require.NoError(t, err)
				x.Pass(3 * time.Second)
				require.Equal(t, tt.restarts, x.Count(engine.EventRestart))
			})
		})
	}
}

func TestExportGivesInstalledBytesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "union", "a", "b")
		_, err := c.Node("a").InstallPlugin(t.Context(), "carts", []byte("latest  \x00\xff"), kv.Limits{})
		require.NoError(t, err)
		for ref, want := range map[string]string{"carts": "latest  \x00\xff", "carts@1": "union"} {
			module, err := c.Node("b").ExportPlugin(t.Context(), ref)
			require.NoError(t, err)
			require.Equal(t, want, string(module))
		}
		_, err = c.Node("b").ExportPlugin(t.Context(), "wagons")
		require.ErrorIs(t, err, kv.ErrNoPlugin)
	})
}

func TestBackupEndsWithItsWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		full := errors.New("the disk is full")
		err := open(t, "", "a").Node("a").Backup(t.Context(), failing{full})
		require.ErrorIs(t, err, full)
	})
}

type failing struct{ err error }

func (f failing) Write([]byte) (int, error) { return 0, f.err }

func TestEmptyValueIsRestoredAsAValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		create(t, c.Node("a"), "t", "")
		put(t, c.Node("a"), "t", "empty", "")
		var file bytes.Buffer
		require.NoError(t, c.Node("a").Backup(t.Context(), &file))
		_, err := c.Node("a").Restore(t.Context(), bytes.NewReader(file.Bytes()), kv.RestoreAs(kv.RestoreReplace))
		require.NoError(t, err)
		for _, name := range []string{"a", "b"} {
			e, err := c.Node(name).Get(t.Context(), "t", "empty")
			require.NoError(t, err)
			require.NotNil(t, e.Value, "at %s", name)
		}
	})
}
