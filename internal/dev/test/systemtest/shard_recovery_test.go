package systemtest_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func TestRecoveryReportsALostRangeWhichABackupRefills(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	ctx, p := testContext(t), startShardProcesses(t, shortShardDelays(), "a", "b", "c", "d", "e")
	s := p.table("t")
	s.create(kv.ShardPolicy{Min: 2, Max: 2, Keys: 5})
	lower, all := s.fill(5, "v"), s.fill(10, "v")
	var lost []string
	for _, c := range s.await(func(all []kv.Shard) bool { return len(copiesByNode(all)) == 5 })[1].Copies {
		lost = append(lost, c.Node)
	}
	var backup bytes.Buffer
	require.NoError(t, s.client.Backup(ctx, &backup))
	p.kill(lost...)

	s = p.table("t")
	s.await(func(all []kv.Shard) bool { return all[1].ID == "" })
	require.NotEmpty(t, must(s.client.Status(ctx)).Consistent.Shards.Unavailable)
	s.fill(5, "v") // the other shard serves, although the main shard has no majority
	var plan kv.Recovery
	retryUntil(t, nil, func() (err error) {
		plan, err = s.client.Recover(ctx, lost)
		return err
	})
	require.Equal(t, []kv.RecoveredRange{{Table: "t", From: "k005"}}, plan.Ranges)
	s.requireContents(lower)

	p.start(lost[0]) // its copy of the lost range must not come back
	await(t, func() bool { return len(must(filepath.Glob(filepath.Join(p.dir, lost[0], "shards.until-*")))) == 1 })
	s.at(p.running[lost[0]].Client).requireContents(lower)
	s.retry(func(ctx context.Context) error {
		return errOf(s.client.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreMerge)))
	})
	s.requireContents(all)
}

func TestAdoptionCopiesAShardedTable(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	ctx, a := testContext(t), open(t, configWithDir(t, "a", t.TempDir()))
	larger := shardedTable{t, clientOf(t, a), "t"}
	larger.create(kv.ShardPolicy{Max: 2})
	open(t, configWithDir(t, "b", t.TempDir(), a.RouteAddr()))
	retryUntil(t, nil, func() error { return a.SetVoters(ctx, []string{"a", "b"}) })

	cfg := configWithDir(t, "x", t.TempDir())
	x := open(t, cfg)
	smaller := larger.at(clientOf(t, x))
	smaller.create(kv.ShardPolicy{Min: 2, Max: 2})
	smaller.splitAt("k005")
	wantLarger, wantSmaller := larger.fill(10, "larger"), smaller.fill(10, "smaller")
	closeNode(t, x)

	cfg.Join = []string{a.RouteAddr()}
	x = open(t, cfg)
	retryUntil(t, kv.ErrTwoGroups, func() error { return errOf(x.Get(ctx, "t", "k000")) })
	adopted := adopt(t, x)
	require.Len(t, adopted, 1)
	for _, s := range []shardedTable{larger, larger.at(clientOf(t, x))} {
		s.requireContents(wantLarger)
		s.named(adopted[0].Name).requireContents(wantSmaller)
	}
}

func TestABrokenStoreOfShardsDoesNotPreventTheRecoveryOfOtherTables(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	ctx, p := testContext(t), startShardProcesses(t, shortShardDelays(), "a", "b")
	p.table("t", "b").create(kv.ShardPolicy{Max: 1})
	want, store := p.table("bank").fill(1, "v"), filepath.Join(p.dir, "a", "shards")
	p.stop("a")
	p.kill("b")
	require.NoError(t, errors.Join(os.RemoveAll(store), os.WriteFile(store, nil, 0o600)))
	p.start("a")
	retryUntil(t, kv.ErrOutcomeUnknown, func() error { return errOf(p.running["a"].Recover(ctx, []string{"b"})) })
	p.table("bank").requireContents(want)
}

// The survivor's copy of the main shard is behind its copies of the other shards.
func TestShardsFollowTheTablesThatARecoveryLeaves(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	ctx, p := testContext(t), startShardProcesses(t, shortShardDelays(), "a", "b")
	p.table("altered", "b").create(kv.ShardPolicy{Max: 1})
	p.stop("a")
	store, old := filepath.Join(p.dir, "a", "consistent"), filepath.Join(p.dir, "old")
	require.NoError(t, os.CopyFS(old, os.DirFS(store)))
	p.start("a")
	retryUntil(t, nil, func() error { return errOf(p.running["a"].AlterTable(ctx, "altered", kv.TableOptions{TTL: "1h"})) })
	p.table("lost").create(kv.ShardPolicy{Max: 1})
	for _, name := range []string{"altered", "lost"} {
		p.table(name).await(func(all []kv.Shard) bool {
			copies := all[0].Copies
			return len(copies) == 2 && copies[0].Votes && copies[1].Votes && all[0].Activity == ""
		})
	}
	// A copy without keys does not count as an orphan, and one that restarts without a majority applies
	// only what it knows to be committed. Both voters store that with the next entry, hence two writes.
	for range 2 {
		p.table("lost").fill(1, "v")
	}
	p.kill("a", "b")
	require.NoError(t, errors.Join(os.RemoveAll(store), os.Rename(old, store)))
	p.start("a")
	a := p.running["a"]
	retryUntil(t, nil, func() error { return errOf(a.Recover(ctx, []string{"b"})) })

	await(t, func() bool {
		p.table("altered").fill(1, "v")
		return must(a.Get(ctx, "altered", shardKey(0))).TTL == 0
	})
	awaitOrphans := func(n int) {
		await(t, func() bool { return len(must(a.Status(ctx)).Consistent.Shards.Orphaned) == n })
	}
	awaitOrphans(1)
	p.table("lost").create(kv.ShardPolicy{Max: 1})
	p.table("lost").requireContents("")
	p.table("lost").drop()
	awaitOrphans(0)
}
