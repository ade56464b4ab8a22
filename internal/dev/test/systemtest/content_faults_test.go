package systemtest_test

import (
	"bytes"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// quietContent configures a node under root that neither scrubs nor scans during a test.
func quietContent(t *testing.T, root, name string, join ...string) kvnode.Config {
	t.Helper()
	cfg := configWithDir(t, name, filepath.Join(root, name), join...)
	cfg.Content.ScrubPeriod, cfg.ReadyWait = 100*365*24*time.Hour, 50*time.Millisecond
	return cfg
}

// pairWithValue returns two nodes that each have a copy of the key k of the table media, and the file of a's.
func pairWithValue(t *testing.T, root string, value []byte) (a, b *kvnode.Node, file string) {
	t.Helper()
	a = open(t, quietContent(t, root, "a"))
	b = open(t, quietContent(t, root, "b", a.RouteAddr()))
	awaitConverged(t, a, b)
	createContent(t, a, "media", 2)
	setKey(t, a, "media", "k", string(value))
	awaitChunks(t, a, 2)
	return a, b, chunkFiles(root, value)[0]
}

func TestMemberWithTheLastUsableCopyIsForgottenOnlyByForce(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	a, b, file := pairWithValue(t, t.TempDir(), noise("k", 200))
	closeNode(t, b)
	awaitGone(t, a, "b")
	require.NoError(t, os.Truncate(file, 0))
	require.Equal(t, []kv.KeyCopies{{Key: "k", Wanted: 2}}, must(a.CheckContent(ctx, "media")).Lacking)
	require.ErrorIs(t, a.Forget(ctx, "b"), kv.ErrContentUnavailable)
	require.ErrorContains(t, clientOf(t, a).Forget(ctx, "b"), "kvnode content check media")
	require.Contains(t, sendRaw(t, a, "DELETE /v1/cluster/members/b", "User-Agent: curl").body, "delete the keys")
	require.Len(t, must(a.Members(ctx)), 2)
	require.NoError(t, clientOf(t, a).ForceForget(ctx, "b"))
	require.ErrorIs(t, a.Forget(ctx, "b"), kv.ErrNoMember)
}

func TestMemberWithoutADiskIsForgottenWhileTheLastHolderIsDown(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	a, b, file := pairWithValue(t, t.TempDir(), noise("k", 200))
	c := open(t, configWithDir(t, "c", "", a.RouteAddr()))
	awaitConverged(t, a, b, c)
	closeNode(t, b)
	closeNode(t, c)
	awaitGone(t, a, "b")
	awaitGone(t, a, "c")
	require.NoError(t, os.Remove(file))
	require.True(t, nodetest.Content(a).MayForget("c"))
	require.NoError(t, a.Forget(ctx, "c"))
	require.ErrorIs(t, a.Forget(ctx, "b"), kv.ErrContentUnavailable)
}

func TestMemberWithALastCopyOutlastsForgetAfter(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	root, ctx := t.TempDir(), testContext(t)
	logger, log := captureLog()
	cfg := quietContent(t, root, "a")
	cfg.Content, cfg.Logger, cfg.ForgetAfter = eagerContent(), logger, 100*time.Millisecond
	cfg.Content.Slots = "none"
	a := open(t, cfg)
	other := quietContent(t, root, "b", a.RouteAddr())
	b := open(t, other)
	awaitConverged(t, a, b)
	createContent(t, a, "media", 1)
	setKey(t, a, "media", "k", string(noise("k", 200)))
	closeNode(t, b)
	await(t, func() bool { return strings.Contains(log(), "are not forgotten") })
	require.Len(t, must(a.Members(ctx)), 2)
	must(a.Delete(ctx, "media", []string{"k"}))
	await(t, func() bool { return nodetest.Content(a).MayForget("b") })
}

func TestShortChunkIsRepairedAfterARestart(t *testing.T) {
	t.Parallel()
	root, value := t.TempDir(), noise("k", 200)
	a, b, file := pairWithValue(t, root, value)
	closeNode(t, a)
	require.NoError(t, os.Truncate(file, 100))
	open(t, quietContent(t, root, "a", b.RouteAddr()))
	await(t, func() bool { return slices.Equal(must(os.ReadFile(file)), value) })
}

func TestVerificationFindsWrongBytesAndHasThemRepaired(t *testing.T) {
	t.Parallel()
	ctx, value := testContext(t), noise("k", 200)
	_, b, file := pairWithValue(t, t.TempDir(), value)
	require.Zero(t, must(clientOf(t, b).VerifyContent(ctx, "media")).NumLacking)
	require.NoError(t, os.WriteFile(file, noise("other", 200), 0o600))
	require.Zero(t, must(clientOf(t, b).CheckContent(ctx, "media")).NumLacking)
	require.Equal(t, []kv.KeyCopies{{Key: "k", Copies: 1, Wanted: 2}}, must(clientOf(t, b).VerifyContent(ctx, "media")).Lacking)
	await(t, func() bool { return slices.Equal(must(os.ReadFile(file)), value) })
}

func TestRepairReplacesAHolderThatIsFull(t *testing.T) {
	t.Parallel()
	l := lab(t, func(c *kvnode.Config) {
		if c.Content = eagerContent(); c.Name == "c" {
			c.Content.MaxBytes, c.Content.Weight = 1, 1000
		}
	}, "a", "b", "c")
	a, c, ctx := l.Node("a"), l.Node("c"), testContext(t)
	awaitConverged(t, a, l.Node("b"), c)
	createContent(t, a, "media", 1)
	for i := range 8 {
		setKey(t, a, "media", strconv.Itoa(i), string(noise("k", 200+i)))
	}
	must(a.AlterTable(ctx, "media", kv.TableOptions{Copies: 2}))
	awaitChunks(t, a, 16)
	require.Zero(t, must(a.CheckContent(ctx, "media")).NumLacking)
	require.True(t, must(c.Status(ctx)).Content.Full)
}

func TestNodeWhoseChunkDiskIsNotMountedStoresNothingThere(t *testing.T) {
	t.Parallel()
	root, ctx, value := t.TempDir(), testContext(t), noise("k", 200)
	cfg, dir := quietContent(t, root, "a"), filepath.Join(root, "a", "content")
	a := open(t, cfg)
	createContent(t, a, "media", 1)
	setKey(t, a, "media", "k", string(value))
	closeNode(t, a)
	require.NoError(t, os.Rename(dir, filepath.Join(root, "disk")))
	require.NoError(t, os.Mkdir(dir, 0o700))

	a = open(t, cfg)
	awaitStatus(t, a, isReady)
	require.ErrorContains(t, errOf(a.Put(ctx, "media", []kv.KV{{Key: "new", Value: noise("new", 200)}})), "not to be mounted")
	require.ErrorIs(t, errOf(a.Get(ctx, "media", "k")), kv.ErrContentUnavailable)
	awaitHealth(t, a, http.StatusServiceUnavailable, "content.used")

	require.Empty(t, must(os.ReadDir(dir)))
	folder := filepath.Base(filepath.Dir(must(filepath.Glob(filepath.Join(root, "disk", "*", "*")))[0]))
	require.NoError(t, os.Rename(filepath.Join(root, "disk", folder), filepath.Join(dir, folder)))
	id := must(filepath.Glob(filepath.Join(root, "disk", "id-*")))[0]
	require.NoError(t, os.Rename(id, filepath.Join(dir, filepath.Base(id)))) // which completes the mount
	awaitChunks(t, a, 1)
	requireContent(t, a, "media", "k", value)
}

func TestRoomOfADroppedTableIsFreedForARestoreAtOnce(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	ctx, origin := testContext(t), open(t, local(t, "origin"))
	createContent(t, origin, "media", 2)
	setKey(t, origin, "media", "k", string(noise("saved", 2*chunkBytes)))
	var backup bytes.Buffer
	require.NoError(t, origin.Backup(ctx, &backup))

	root := t.TempDir()
	a, cfg := open(t, quietContent(t, root, "a")), quietContent(t, root, "b")
	cfg.Join, cfg.Content.MaxBytes = []string{a.RouteAddr()}, 3*chunkBytes
	awaitConverged(t, a, open(t, cfg))
	restore := func(mode kv.RestoreMode) (kv.Restored, error) {
		return a.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(mode))
	}
	createContent(t, a, "media", 2)
	setKey(t, a, "media", "k", string(noise("live", 2*chunkBytes)))
	require.ErrorIs(t, errOf(restore(kv.RestoreMerge)), kv.ErrDiskFull)
	requireContent(t, a, "media", "k", noise("live", 2*chunkBytes))
	must(restore(kv.RestoreReplace))
	requireContent(t, a, "media", "k", noise("saved", 2*chunkBytes))
	require.Zero(t, must(a.CheckContent(ctx, "media")).NumLacking)
}

func TestPlanOfARestoreAsksMembersThatHaveNeverHadContent(t *testing.T) {
	t.Parallel()
	ctx, origin := testContext(t), open(t, local(t, "origin"))
	createContent(t, origin, "media", 2)
	setKey(t, origin, "media", "k", string(noise("saved", 200)))
	var backup bytes.Buffer
	require.NoError(t, origin.Backup(ctx, &backup))

	a := open(t, local(t, "a"))
	cfg := configWithDir(t, "b", "", a.RouteAddr())
	cfg.Content.MaxBytes = 1
	awaitConverged(t, a, open(t, cfg))
	require.ErrorContains(t, errOf(a.Restore(ctx, bytes.NewReader(backup.Bytes()))), "do not fit at node b")
	require.Empty(t, must(a.Tables(ctx)))
}

// watchedBackup calls onSeek whenever a restore is about to read it again.
type watchedBackup struct {
	*bytes.Reader

	onSeek func()
}

func (b watchedBackup) Seek(offset int64, whence int) (int64, error) {
	b.onSeek()
	return b.Reader.Seek(offset, whence)
}

func TestContentTableIsNotDroppedIfItsRoomWasTakenSinceThePlan(t *testing.T) {
	t.Parallel()
	ctx, origin := testContext(t), open(t, local(t, "origin"))
	must(origin.CreateTable(ctx, "earlier", kv.TableOptions{}))
	createContent(t, origin, "media", 1)
	setKey(t, origin, "media", "k", string(noise("saved", 3*chunkBytes)))
	var backup bytes.Buffer
	require.NoError(t, origin.Backup(ctx, &backup))

	cfg := quietContent(t, t.TempDir(), "a")
	cfg.Content.MaxBytes = 4 * chunkBytes
	a := open(t, cfg)
	createContent(t, a, "media", 1)
	createContent(t, a, "other", 1)
	setKey(t, a, "media", "k", string(noise("live", 2*chunkBytes)))
	takeRoom := func() {
		if _, err := a.Table(ctx, "earlier"); err == nil {
			setKey(t, a, "other", "k", string(noise("other", 2*chunkBytes)))
		}
	}
	_, err := a.Restore(ctx, watchedBackup{bytes.NewReader(backup.Bytes()), takeRoom}, kv.RestoreAs(kv.RestoreReplace))
	require.ErrorContains(t, err, "(restored whole: earlier; no other table")
	require.ErrorContains(t, err, "do not fit at node a")
	requireContent(t, a, "media", "k", noise("live", 2*chunkBytes))
}
