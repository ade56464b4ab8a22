package sim

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/bag"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/restoring"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// forPlainAndSharded runs a scenario once for each kind of restoredTable, in a cluster that has no table.
func forPlainAndSharded(t *testing.T, script func(context.Context, *shardScenario, kv.TableOptions)) {
	t.Helper()
	for name, o := range map[string]kv.TableOptions{"plain": {}, "sharded": {Shards: kv.ShardPolicy{Max: 4}}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withShards(t, 3, func(ctx context.Context, s *shardScenario) {
				require.NoError(t, s.store().DropTable(ctx, shardedTable))
				script(ctx, s, o)
			})
		})
	}
}

func (s *shardScenario) backupOf(generation int, o kv.TableOptions) *bytes.Buffer {
	s.t.Helper()
	file, err := backupOf(generation, o)
	require.NoError(s.t, err)
	return file
}

func (s *shardScenario) restore(ctx context.Context, file io.Reader, mode kv.RestoreMode) error {
	return errOf(s.store().Restore(ctx, file, kv.RestoreOptions{Mode: mode}))
}

// generation returns that of restoredTable, or 0 if it has none of the rows.
func (s *shardScenario) generation(ctx context.Context) (generation int) {
	s.t.Helper()
	var err error
	s.within(convergeTimeout, func() bool {
		generation, _, err = scanGeneration(ctx, s.cluster.all[2])
		return !errors.Is(err, kv.ErrNotReady) && !errors.Is(err, kv.ErrNoQuorum)
	})
	if !errors.Is(err, kv.ErrNoTable) {
		require.NoError(s.t, err)
	}
	return generation
}

func (s *shardScenario) requireNoRowsAfterADrop(ctx context.Context) {
	s.t.Helper()
	require.NoError(s.t, s.cluster.all[2].tables().DropTable(ctx, restoredTable))
	s.within(time.Minute, func() bool { return s.cluster.checkNoRows(ctx) == nil })
	require.NoError(s.t, s.cluster.checkNoRows(ctx))
}

// restoreUntilKilled kills the node before the n-th call of a restore, and starts it again. It reports
// whether the restore got that far.
func (s *shardScenario) restoreUntilKilled(ctx context.Context, n int, file io.Reader, mode kv.RestoreMode) (isKilled bool, err error) {
	err = s.restore(killedAt(ctx, n, func() {
		isKilled = true
		s.via.crash()
	}), file, mode)
	s.via.start()
	require.True(s.t, s.within(convergeTimeout, func() bool { return s.isConverged() && s.cluster.isGreen() }))
	return isKilled, err
}

// interrupting is a backup that runs a function just before its end, when the first batch is written.
type interrupting struct {
	*bytes.Buffer

	do func()
}

func (r *interrupting) Read(p []byte) (int, error) {
	if r.Len() == 0 && r.do != nil {
		r.do()
		r.do = nil
	}
	return r.Buffer.Read(p)
}

func TestRestoreThatIsKilledAtAnyCallIsWholeOrUndone(t *testing.T) {
	t.Parallel()
	forPlainAndSharded(t, func(ctx context.Context, s *shardScenario, o kv.TableOptions) {
		require.NoError(t, s.restore(ctx, s.backupOf(1, o), kv.RestoreEmpty))
		for n, isKilled := 2, true; isKilled; n += testsize.Pick(7, 1) {
			before := s.generation(ctx)
			var err error
			isKilled, err = s.restoreUntilKilled(ctx, n, s.backupOf(n, o), kv.RestoreReplace)
			switch after := s.generation(ctx); {
			case err == nil:
				require.Equal(t, n, after)
			case errors.Is(err, kv.ErrOutcomeUnknown):
				require.Contains(t, []int{before, n}, after)
				require.NoError(t, s.restore(ctx, s.backupOf(1, o), kv.RestoreReplace))
			default:
				require.True(t, isKilled, "%v", err)
				require.Equal(t, before, after, "killed at call %d", n)
			}
		}
		s.requireNoRowsAfterADrop(ctx)
	})
}

func TestRowsOfARestoreThatDiedAreDeleted(t *testing.T) {
	t.Parallel()
	forPlainAndSharded(t, func(ctx context.Context, s *shardScenario, o kv.TableOptions) {
		require.Error(t, s.restore(ctx, &interrupting{s.backupOf(1, o), s.via.crash}, kv.RestoreEmpty))
		s.via.start()
		s.sleep(10 * time.Second)
		require.ErrorIs(t, errOf(s.store().Table(ctx, restoredTable)), kv.ErrNoTable)
		require.Error(t, s.cluster.checkNoRows(ctx))
		require.True(t, s.within(time.Minute, func() bool { return s.cluster.checkNoRows(ctx) == nil }))
	})
}

func TestWriteToAnEmptyTableSurvivesTheRestoreIntoIt(t *testing.T) {
	t.Parallel()
	forPlainAndSharded(t, func(ctx context.Context, s *shardScenario, o kv.TableOptions) {
		other := s.cluster.all[1].tables()
		write := func() { require.NoError(t, other.Set(ctx, restoredTable, "written", nil, kv.WriteOptions{})) }
		file := &interrupting{s.backupOf(1, o), func() {
			require.NoError(t, other.CreateTable(ctx, restoredTable, o))
			write()
		}}
		require.ErrorIs(t, s.restore(ctx, file, kv.RestoreEmpty), kv.ErrNotEmpty)
		require.Zero(t, s.generation(ctx))
		for n, isReached := 1, true; isReached; n += testsize.Pick(3, 1) { // the write begins at each call of the restore in turn
			require.NoError(t, errOf(other.DeleteMatching(ctx, restoredTable, kv.Pattern{Key: "*"})))
			small, err := archiveOf(archive.Table{Name: restoredTable, Options: o}, []kv.KV{{Key: "k"}})
			require.NoError(t, err)
			var writer *actor
			err = s.restore(killedAt(ctx, n, func() {
				writer = s.spawn(write)
				s.within(200*ms, func() bool { return writer.isDone })
			}), small, kv.RestoreEmpty)
			require.True(t, err == nil || errors.Is(err, kv.ErrNotEmpty), "%v", err)
			require.Equal(t, err == nil, errOf(other.Get(ctx, restoredTable, "k")) == nil)
			if isReached = writer != nil; isReached {
				s.join(writer)
				require.NoError(t, errOf(other.Get(ctx, restoredTable, "written")), "written at call %d", n)
			}
		}
	})
}

func TestEmptyTableIsWritableAgainAfterItsRestoreHasDied(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		o := kv.TableOptions{Shards: kv.ShardPolicy{Max: 4}}
		require.NoError(t, s.store().CreateTable(ctx, restoredTable, o))
		isFrozen := false
		file := &interrupting{s.backupOf(1, o), func() {
			s.cluster.beforeCall = func(_ context.Context, h *shardHost, call *strong.Call) {
				if h == s.via && isFrozen {
					h.crash()
				}
				isFrozen = isFrozen || isControl(call)
			}
		}}
		require.Error(t, s.restore(ctx, file, kv.RestoreEmpty))
		write := func() error { return s.cluster.all[1].tables().Set(ctx, restoredTable, "k", nil, kv.WriteOptions{}) }
		s.sleep(3 * time.Second) // for the elections
		require.ErrorIs(t, write(), kv.ErrNotReady)
		require.True(t, s.within(20*time.Second, func() bool { return write() == nil }))
		require.Zero(t, s.generation(ctx))
	})
}

func TestLaterOfTwoRestoresWins(t *testing.T) {
	t.Parallel()
	forPlainAndSharded(t, func(ctx context.Context, s *shardScenario, o kv.TableOptions) {
		file := &interrupting{s.backupOf(1, o), func() { require.NoError(t, s.restore(ctx, s.backupOf(2, o), kv.RestoreReplace)) }}
		require.ErrorIs(t, s.restore(ctx, file, kv.RestoreReplace), kv.ErrLocked)
		require.Equal(t, 2, s.generation(ctx))
		s.requireNoRowsAfterADrop(ctx)
	})
}

// beforeDecision is a node that runs a function before its first write to the meta group.
type beforeDecision struct {
	strong.Caller

	do func()
}

func (b *beforeDecision) Call(ctx context.Context, call strong.Call) strong.Reply {
	if do := b.do; do != nil && call.Shard == strong.Meta && call.Request != nil {
		b.do = nil
		do()
	}
	return b.Caller.Call(ctx, call)
}

func TestDecisionOfARestoreThatHasStalledIsWithdrawn(t *testing.T) {
	t.Parallel()
	withShards(t, 3, func(ctx context.Context, s *shardScenario) {
		require.NoError(t, s.restore(ctx, s.backupOf(1, kv.TableOptions{}), kv.RestoreEmpty))
		stalled := tables.New(&beforeDecision{s.via.process, func() { s.sleep(40 * time.Second) }})
		require.ErrorIs(t, errOf(stalled.Restore(ctx, s.backupOf(2, kv.TableOptions{}), kv.RestoreOptions{Mode: kv.RestoreReplace})), kv.ErrLocked)
		require.NoError(t, s.store().AlterTable(ctx, restoredTable, kv.TableOptions{TTL: "1h"}))
		info, err := s.store().Table(ctx, restoredTable)
		require.NoError(t, err)
		require.Equal(t, []any{1, kv.TTL("1h")}, []any{s.generation(ctx), info.Options.TTL})
	})
}

func TestVersionsRiseAndWatchesEndAcrossARestore(t *testing.T) {
	t.Parallel()
	forPlainAndSharded(t, func(ctx context.Context, s *shardScenario, o kv.TableOptions) {
		version := func() uint64 {
			e, err := s.store().Get(ctx, restoredTable, fencedKey)
			require.NoError(t, err)
			v, err := strconv.ParseUint(e.Context, 10, 64)
			require.NoError(t, err)
			return v
		}
		watch := func(end *error) *actor {
			changes, err := s.store().WatchSince(ctx, restoredTable, kv.Pattern{Key: "row*"}, kv.SinceNow)
			require.NoError(t, err)
			return s.spawn(func() {
				for c, err := range changes {
					if *end = err; err == nil && c.Mark == "" {
						return
					}
				}
			})
		}
		require.NoError(t, s.store().CreateTable(ctx, restoredTable, o))
		var filled, replaced error
		watcher := watch(&filled)
		require.NoError(t, s.restore(ctx, s.backupOf(1, o), kv.RestoreEmpty))
		s.join(watcher)
		require.True(t, errors.Is(filled, kv.ErrCompacted) || !o.Shards.IsZero() && errors.Is(filled, kv.ErrNoTable), "%v", filled)

		var before uint64
		watcher = watch(&replaced)
		require.NoError(t, s.restore(ctx, &interrupting{s.backupOf(2, o), func() {
			require.NoError(t, s.store().Set(ctx, restoredTable, fencedKey, nil, kv.WriteOptions{}))
			before = version()
		}}, kv.RestoreReplace))
		s.join(watcher)
		require.ErrorIs(t, replaced, kv.ErrNoTable)
		after := version()
		require.Greater(t, after, before)
		require.NoError(t, s.store().Set(ctx, restoredTable, fencedKey, nil, kv.WriteOptions{Context: strconv.FormatUint(after, 10)}))
		require.Greater(t, version(), after)
	})
}

func TestShardsSplitWhileARestoreFillsThem(t *testing.T) {
	t.Parallel()
	withNodes(t, make([]strong.Config, 3), func(base *scenario) {
		ctx := t.Context()
		base.bootstrap(ctx, shard.Rules{}, base.nodes[0])
		base.converge()
		c := startShardCluster(ctx, base.world, restoreShardConfig())
		s := &shardScenario{base, c, c.all[0]}
		file := &interrupting{s.backupOf(1, kv.TableOptions{Shards: kv.ShardPolicy{Max: 2, Keys: 100}}), func() {
			require.True(t, s.within(20*time.Second, func() bool { return s.counts[shardCounts+": split"] > 0 }))
		}}
		require.NoError(t, s.restore(ctx, file, kv.RestoreEmpty))
		require.Equal(t, 1, s.generation(ctx))
	})
}

func TestEmptyTableKeepsItsOptionsAndIndexes(t *testing.T) {
	t.Parallel()
	alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
		require.NoError(t, at.AlterTable(ctx, "t", kv.TableOptions{Ack: kv.AckAll}))
		require.NoError(t, errOf(at.AddIndex(ctx, "t", kv.Index{Field: "x", Unique: true}))) // it is not built yet
		restore := func(second string) error {
			table := archive.Table{Name: "t", Indexes: []kv.Index{{Field: "y"}}}
			file, err := archiveOf(table, []kv.KV{{Key: "a", Value: []byte(`{"x":1,"y":2}`)}, {Key: "b", Value: []byte(second)}})
			require.NoError(t, err)
			return errOf(at.Restore(ctx, file, kv.RestoreOptions{}))
		}
		require.ErrorIs(t, restore(`{"x":1}`), kv.ErrDuplicate)
		require.Equal(t, []int{0, 1}, []int{s.info(at).Keys, len(s.info(at).Indexes)})
		require.NoError(t, restore(`{"x":0,"y":3}`))
		require.Equal(t, []string{"b", "a"}, s.keysBy(at, kv.IndexQuery{Field: "x", From: kv.Null{}}))
		require.Equal(t, []string{"a", "b"}, s.keysBy(at, kv.IndexQuery{Field: "y", From: kv.Null{}}))
		require.Equal(t, []any{kv.AckAll, kv.JobDone}, []any{s.info(at).Options.Ack, s.info(at).Jobs[0].State})
	})
}

// smallNode is a node with little memory, and a disk with a given amount of room.
type smallNode struct {
	strong.Caller

	memory *memlimit.Limit
	spare  int64
}

func (n smallNode) MemoryLimit() (*memlimit.Limit, bool) { return n.memory, false }

func (n smallNode) SpareDiskBytes() (int64, bool) { return n.spare, true }

func (n smallNode) Call(ctx context.Context, call strong.Call) strong.Reply {
	if n.spare <= 0 && call.Request != nil && tables.AddsValues(call.Request) {
		return strong.Reply{Err: kv.ErrDiskFull}
	}
	return n.Caller.Call(ctx, call)
}

func TestLimitsOnClientsDoNotApplyToARestore(t *testing.T) {
	t.Parallel()
	alone(t, kv.Bag, func(ctx context.Context, s *scenario, at *tables.Store) {
		// A key can get its index rows from a build, although no transaction has room for both.
		values := append(numbered(0, kv.MaxIndexRows), make([]byte, kv.MaxValueBytes-20<<10))
		item := kv.KV{Key: strings.Repeat("k", kv.MaxKeyBytes), Value: bag.Add(nil, values...)}
		file, err := archiveOf(archive.Table{Name: "t", Options: kv.TableOptions{Type: kv.Bag}, Indexes: []kv.Index{{Field: "x"}}}, []kv.KV{item})
		require.NoError(t, err)
		small := tables.New(smallNode{s.nodes[0].process, memlimit.New(64 << 20), 1 << 40})
		require.Error(t, errOf(small.Put(ctx, "t", []kv.KV{{Key: "k", Values: values}}, kv.WriteOptions{})))
		require.NoError(t, errOf(at.AddIndex(ctx, "t", kv.Index{Field: "x"})))
		require.NoError(t, errOf(small.Restore(ctx, file, kv.RestoreOptions{})))
		require.Equal(t, kv.MaxIndexRows, s.info(at).Indexes[0].Rows)
	})
}

// filledWith returns a value that starts with a letter, and of which only the first noisy bytes do not compress.
func filledWith(letter byte, size, noisy int) []byte {
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{letter}).Read(value[:noisy])
	value[0] = letter
	return value
}

func TestReplaceDropsFirstOnlyIfThatMakesRoom(t *testing.T) {
	t.Parallel()
	const size = 100_000
	staged, dropped := []kv.RestoredTable{{Name: "t", Written: 1}}, []kv.RestoredTable{{Name: "t", Written: 1, DroppedFirst: true}}
	for name, c := range map[string]struct {
		// The old value has 8*size bytes, and the new one size.
		oldNoise, newNoise int
		spare              int64
		want               []kv.RestoredTable
	}{
		"both fit":                          {8 * size, size, 4 * size, staged},
		"both might fit":                    {8 * size, size, 2 * size, staged},
		"both fit when compressed":          {8 * size, 0, size / 2, staged},
		"only the new one fits":             {8 * size, size, size / 2, dropped},
		"the old one is small on disk":      {0, size, size / 2, nil},
		"the new one does not compress":     {0, size, size / 4, nil},
		"the disk is full beyond the table": {8 * size, size, -20 * size, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
				require.NoError(t, setText(ctx, at, "k", string(filledWith('o', 8*size, c.oldNoise))))
				file, err := archiveOf(archive.Table{Name: "t"}, []kv.KV{{Key: "k", Value: filledWith('n', size, c.newNoise)}})
				require.NoError(t, err)
				small := tables.New(smallNode{s.nodes[0].process, nil, c.spare})
				restored, err := small.Restore(ctx, bytes.NewReader(file.Bytes()), kv.RestoreOptions{Mode: kv.RestoreReplace})
				require.Equal(t, c.want, restored)
				want, wantErr := "n", error(nil)
				if c.want == nil {
					want, wantErr = "o", kv.ErrDiskFull
				}
				require.ErrorIs(t, err, wantErr)
				value, _, err := at.Value(ctx, "t", "k")
				require.NoError(t, err)
				require.Equal(t, want, string(value[:1]))
			})
		})
	}
}

func TestDroppedTableCountsAsWhatItTakesOnDisk(t *testing.T) {
	t.Parallel()
	alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
		require.NoError(t, setText(ctx, at, "k", string(filledWith('o', 800_000, 0))))
		require.NoError(t, at.DropTable(ctx, "t"))
		file, err := archiveOf(archive.Table{Name: "t"}, []kv.KV{{Key: "k", Value: filledWith('n', 100_000, 100_000)}})
		require.NoError(t, err)
		small := tables.New(smallNode{s.nodes[0].process, nil, 1000})
		require.ErrorIs(t, errOf(small.Restore(ctx, bytes.NewReader(file.Bytes()), kv.RestoreOptions{Mode: kv.RestoreReplace})), kv.ErrDiskFull)
	})
}

func TestErrorOfARestoreNamesOnlyAnIncompleteTable(t *testing.T) {
	t.Parallel()
	for level, isInPlace := range map[uint64]bool{shard.LatestRelease: false, shard.LatestRelease - 1: true} {
		withNodes(t, []strong.Config{{}, {}, {Release: level}}, func(s *scenario) {
			ctx := t.Context()
			s.bootstrap(ctx, shard.Rules{}, s.nodes[0])
			file, err := archiveOf(archive.Table{Name: "t"}, []kv.KV{{Key: "k", Value: filledWith('k', 2<<20, 2<<20)}, {Key: "l"}})
			require.NoError(t, err)
			file.Truncate(file.Len() - 1)
			_, err = s.at(0).Restore(ctx, file, kv.RestoreOptions{})
			require.ErrorContains(t, err, "table t")
			stopped, isIncomplete := errors.AsType[*restoring.IncompleteError](err)
			require.Equal(t, isInPlace, isIncomplete && stopped.Table == "t")
		})
	}
}

func TestRestoreWritesInPlaceWhileAMemberIsOlder(t *testing.T) {
	t.Parallel()
	withNodes(t, []strong.Config{{}, {}, {Release: shard.LatestRelease - 1}}, func(s *scenario) {
		ctx := t.Context()
		s.bootstrap(ctx, shard.Rules{}, s.nodes[0])
		require.NoError(t, s.at(0).CreateTable(ctx, "t", kv.TableOptions{}))
		s.fill("t", "old")
		file, err := archiveOf(archive.Table{Name: "t"}, []kv.KV{{Key: "new"}})
		require.NoError(t, err)
		restored, err := s.at(0).Restore(ctx, file, kv.RestoreOptions{Mode: kv.RestoreReplace})
		require.NoError(t, err)
		require.Equal(t, []kv.RestoredTable{{Name: "t", Written: 1, DroppedFirst: true}}, restored)
		require.NoError(t, errOf(s.at(2).Get(ctx, "t", "new")))
	})
}
