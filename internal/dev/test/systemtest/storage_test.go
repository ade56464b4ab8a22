package systemtest_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

func TestTableOnDiskSurvivesARestart(t *testing.T) {
	dir := t.TempDir()
	n := open(t, onDisk(t, "a", dir))
	_, err := n.CreateTable(t.Context(), "t", kvnode.TableOptions{})
	require.NoError(t, err)
	_, err = n.Put(t.Context(), "t", []kvnode.KV{{Key: "k", Value: []byte("v")}})
	require.NoError(t, err)
	_, err = n.CreateTable(t.Context(), "memory", kvnode.TableOptions{Storage: kvnode.InMemory})
	require.NoError(t, err)
	_, err = n.Put(t.Context(), "memory", []kvnode.KV{{Key: "k", Value: []byte("v")}})
	require.NoError(t, err)
	closeNode(t, n)

	cfg := onDisk(t, "a", dir)
	cfg.Storage = "" // tables that are on disk are loaded regardless
	n = open(t, cfg)
	e, err := n.Get(t.Context(), "t", "k")
	require.NoError(t, err)
	require.Equal(t, "v", string(e.Value))
	_, err = n.Get(t.Context(), "memory", "k")
	require.ErrorIs(t, err, kvnode.ErrNotFound)
}

func TestNewDataDirectoryIsLogged(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "mistyped")
	for _, isNew := range []bool{true, false} {
		cfg := onDisk(t, "a", dir)
		logger, logged := captureLog()
		cfg.Logger = logger
		closeNode(t, open(t, cfg))
		if isNew {
			require.Contains(t, logged(), `level=INFO msg="data directory has no store yet: creating a new one" node=a directory=`+dir)
		} else {
			require.NotContains(t, logged(), "no store yet")
		}
	}
}

func TestSecondNodeInADirectoryIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, open(t, onDisk(t, "a", dir)).AwaitReady(testContext(t)))
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := kvnode.Open(ctx, onDisk(t, "b", dir))
	require.ErrorIs(t, err, kvnode.ErrStore)
	require.ErrorContains(t, err, "belongs to another node that is running")
}

func TestSecondNodeInADirectoryWaitsForTheFirstAndTakesOver(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first, err := kvnode.Open(t.Context(), onDisk(t, "a", dir))
	require.NoError(t, err)
	_, err = first.CreateTable(testContext(t), "t", kvnode.TableOptions{})
	require.NoError(t, err)
	left := make(chan error)
	time.AfterFunc(time.Second, func() { left <- first.Close(t.Context()) })
	_, err = open(t, onDisk(t, "a", dir)).Table(testContext(t), "t")
	require.NoError(t, errors.Join(err, <-left), "it has taken over")
}

func TestSecondNodeInADirectoryWaitsForTheFirstAndThenRunsWithoutADisk(t *testing.T) {
	cfg := configWithDir(t, "b", t.TempDir())
	cfg.Storage = kvnode.InMemory
	open(t, onDisk(t, "a", cfg.DataDir))
	logger, log := captureLog()
	cfg.Logger = logger
	var second *kvnode.Node
	opened := make(chan error, 1)
	go func() {
		var err error
		second, err = kvnode.Open(t.Context(), cfg)
		opened <- err
	}()
	t.Parallel() // only now, so that the node's 15 seconds of waiting overlap with the other tests
	require.NoError(t, <-opened)
	defer closeNode(t, second)
	_, err := second.CreateTable(testContext(t), "u", kvnode.TableOptions{})
	require.NoError(t, err)
	require.Contains(t, log(), "this node runs without a store on disk")
}

func TestDataOfAnotherClusterIsRefused(t *testing.T) {
	dir := t.TempDir()
	closeNode(t, open(t, onDisk(t, "a", dir)))
	cfg := onDisk(t, "a", dir)
	cfg.Cluster = "other"
	_, err := kvnode.Open(t.Context(), cfg)
	require.ErrorIs(t, err, kvnode.ErrStore)
	require.ErrorContains(t, err, `but this node is configured for cluster "other"`)
}

// damage corrupts the middle of every sstable and write-ahead log of a store.
func damage(t *testing.T, dir string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "store", "pebble", "*"))
	require.NoError(t, err)
	for _, file := range files {
		if ext := filepath.Ext(file); ext != ".sst" && ext != ".log" {
			continue
		}
		b, err := os.ReadFile(file)
		require.NoError(t, err)
		for i := len(b) / 4; i < len(b)/2; i++ {
			b[i] ^= 0x55
		}
		require.NoError(t, os.WriteFile(file, b, 0o600))
	}
}

func TestDamagedStoreIsRepairedFromAnotherMemberOrNamed(t *testing.T) {
	t.Parallel()
	first, second := t.TempDir(), t.TempDir()
	a := open(t, onDisk(t, "a", first))
	cfg := onDisk(t, "b", second)
	cfg.Join = []string{a.RouteAddr()}
	b := open(t, cfg)
	_, err := a.CreateTable(t.Context(), "t", kvnode.TableOptions{})
	require.NoError(t, err)
	for i := range 200 {
		_, err = a.Put(t.Context(), "t", []kvnode.KV{{Key: string(rune('a' + i)), Value: make([]byte, 1000)}})
		require.NoError(t, err)
	}
	// The writes did not wait for b if it was still joining, and then the damage might hit no data.
	await(t, func() bool {
		info, err := b.Table(t.Context(), "t")
		return err == nil && info.Keys == 200
	})
	closeNode(t, b)
	damage(t, second)
	b = open(t, cfg)
	require.NoError(t, b.AwaitReady(testContext(t)))
	info, err := b.Table(t.Context(), "t")
	require.NoError(t, err)
	require.Equal(t, 200, info.Keys)
	aside, err := filepath.Glob(filepath.Join(second, "store.aside-*"))
	require.NoError(t, err)
	require.Len(t, aside, 1)
	status, err := b.Status(t.Context())
	require.NoError(t, err)
	require.Empty(t, status.Disc, "the other member had everything")
	closeNode(t, b)
	closeNode(t, a)

	damage(t, first)
	require.NoError(t, os.RemoveAll(filepath.Join(first, "members.json")))
	_, err = kvnode.Open(t.Context(), onDisk(t, "a", first))
	require.ErrorIs(t, err, kvnode.ErrStore)
	require.ErrorContains(t, err, "no other member is known that may have the data")
}

// damageOneBlock corrupts a few bytes in the middle of the largest sstable of a store.
func damageOneBlock(t *testing.T, dir string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "store", "pebble", "*.sst"))
	require.NoError(t, err)
	var largest []byte
	name := ""
	for _, file := range files {
		b, err := os.ReadFile(file)
		require.NoError(t, err)
		if len(b) > len(largest) {
			largest, name = b, file
		}
	}
	for i := range 64 {
		largest[len(largest)/2+i] ^= 0x55
	}
	require.NoError(t, os.WriteFile(name, largest, 0o600))
}

func TestMemberWithADamagedStoreDoesNotServeAlone(t *testing.T) {
	t.Parallel()
	const keys = 500
	for name, c := range map[string]struct {
		harm        func(*testing.T, string)
		peerReturns bool
	}{
		"every file":       {damage, true},
		"one block":        {damageOneBlock, true},
		"the peer is lost": {damageOneBlock, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first, second := onDisk(t, "a", t.TempDir()), onDisk(t, "b", t.TempDir())
			first.ReadyWait = time.Millisecond
			a := open(t, first)
			_, err := a.CreateTable(t.Context(), "t", kvnode.TableOptions{})
			require.NoError(t, err)
			var all []kvnode.KV
			for i := range keys {
				all = append(all, kvnode.KV{Key: strconv.Itoa(i), Value: []byte(rand.Text() + strings.Repeat("-", 1000))})
			}
			_, err = a.Put(t.Context(), "t", all)
			require.NoError(t, err)
			second.Join = []string{a.RouteAddr()}
			b := open(t, second)
			require.NoError(t, b.AwaitReady(testContext(t)))
			closeNode(t, b)
			closeNode(t, a)
			first.AwaitOthers = true
			closeNode(t, open(t, first)) // a start flushes the write-ahead log into sstables
			c.harm(t, first.DataDir)

			startUnready := func() *kvnode.Node {
				n, err := kvnode.Open(t.Context(), first)
				require.NoError(t, err)
				t.Cleanup(func() { _ = n.Close(context.WithoutCancel(t.Context())) })
				require.Never(t, n.Ready, 300*time.Millisecond, 10*time.Millisecond)
				return n
			}
			diskProblems := func() string {
				s, err := a.Status(testContext(t))
				require.NoError(t, err)
				return s.Disc
			}
			a = startUnready()
			await(t, func() bool {
				_, err := os.Stat(filepath.Join(first.DataDir, "store.aside-1"))
				return err == nil
			})
			closeNode(t, a)
			a = startUnready() // its new store is not damaged
			marker := filepath.Join(first.DataDir, "store.incomplete")
			require.Contains(t, diskProblems(), "start the other members, or remove "+marker)

			if !c.peerReturns {
				require.NoError(t, os.Remove(marker))
				require.NoError(t, a.AwaitReady(testContext(t)))
				require.Contains(t, diskProblems(), "may be lost")
				return
			}
			second.Join, second.ReadyWait = []string{a.RouteAddr()}, time.Minute
			open(t, second)
			require.NoError(t, a.AwaitReady(testContext(t)))
			info, err := a.Table(t.Context(), "t")
			require.NoError(t, err)
			require.Equal(t, keys, info.Keys)
			await(t, func() bool { return diskProblems() == "" })
			require.NoFileExists(t, marker)
		})
	}
}

func TestDataLossOfAStandaloneNodeIsReportedUntilTheOperatorClearsIt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := open(t, onDisk(t, "a", dir))
	_, err := n.CreateTable(t.Context(), "t", kvnode.TableOptions{})
	require.NoError(t, err)
	const keys = 500
	for i := range keys {
		_, err = n.Put(t.Context(), "t", []kvnode.KV{{Key: strconv.Itoa(i), Value: []byte(rand.Text() + strings.Repeat("-", 1000))}})
		require.NoError(t, err)
	}
	diskProblems := func() string {
		s, err := n.Status(testContext(t))
		require.NoError(t, err)
		return s.Disc
	}
	require.Empty(t, diskProblems())
	closeNode(t, n)
	n = open(t, onDisk(t, "a", dir)) // a start flushes the write-ahead log into sstables
	closeNode(t, n)
	damageOneBlock(t, dir)

	n = must(kvnode.Open(t.Context(), onDisk(t, "a", dir)))
	brief, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	require.ErrorContains(t, n.AwaitReady(brief), "damaged", "it must not serve the lost keys as absent")
	marker := filepath.Join(dir, "store.incomplete")
	require.ErrorContains(t, n.Backup(testContext(t), io.Discard), marker)
	require.NoError(t, os.Remove(marker))
	require.NoError(t, n.AwaitReady(testContext(t)))
	info, err := n.Table(testContext(t), "t")
	require.NoError(t, err)
	require.Positive(t, info.Keys)
	require.Less(t, info.Keys, keys)
	require.Contains(t, diskProblems(), "could not be read")
	aside := filepath.Join(dir, "store.aside-1")
	onlyLoss := "some of the data could not be read when the node started alone, and may be lost: restore a backup with --merge if you have one, then remove " + aside
	await(t, func() bool { return diskProblems() == onlyLoss })
	closeNode(t, n)
	n = open(t, onDisk(t, "a", dir))
	require.Equal(t, onlyLoss, diskProblems(), "the next start knows it too")
	require.ErrorContains(t, n.Backup(testContext(t), io.Discard), onlyLoss)
	require.NoError(t, os.RemoveAll(aside))
	require.NoError(t, n.Backup(testContext(t), io.Discard))
	require.Empty(t, diskProblems())
}

func TestStartWarnsOfTablesInMemoryThatCameBackEmpty(t *testing.T) {
	t.Parallel()
	cfg := onDisk(t, "a", t.TempDir())
	cfg.Storage = ""
	ctx, n := testContext(t), open(t, cfg)
	for name, options := range map[string]kvnode.TableOptions{
		"orders": {}, "chosen": {Storage: kvnode.InMemory}, "pages": {Evict: "lru"}, "cache": {Evict: "lru"},
	} {
		must(n.CreateTable(ctx, name, options))
	}
	must(n.AlterTable(ctx, "cache", kvnode.TableOptions{Evict: "none"})) // now nobody has chosen its storage
	closeNode(t, n)

	var logged func() string
	cfg.Logger, logged = captureLog()
	open(t, cfg)
	await(t, func() bool { return strings.Contains(logged(), "came back empty") })
	require.Regexp(t, `level=WARN msg="tables came back empty.* tables=\[cache\] .*table alter`, logged())
}

func TestListOfMembersMayBeEmptyOrSavedAgainByAnEditor(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "\ufeff[]\r\n", "\xff\xfe[\x00]\x00"} {
		cfg := local(t, "a")
		cfg.DataDir = t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(cfg.DataDir, "members.json"), []byte(text), 0o600))
		require.NoError(t, open(t, cfg).AwaitReady(testContext(t)), "%q", text)
	}
}

func TestReportMayHaveBeenSavedAgainByAnEditor(t *testing.T) {
	sha := strings.Repeat("ab", 32)
	report := fmt.Sprintf("\ufeff{\"sha256\":%q,\r\n%s}\r\n", sha, `"laws":[{"needed":true,"state":"held"}]`)
	summary, err := kvnode.ReadCheck([]byte(report), sha)
	require.NoError(t, err)
	require.Equal(t, 1, summary.NeededHeld)
}
