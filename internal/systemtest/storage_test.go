package systemtest_test

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

// onDisc is a node that keeps its tables in a directory.
func onDisc(name, dir string) kvnode.Config {
	cfg := local(name)
	cfg.DataDir, cfg.Storage = dir, kvnode.OnDisk
	return cfg
}

func closed(t *testing.T, n *kvnode.Node) {
	t.Helper()
	require.NoError(t, n.Close(patient(t)))
}

func TestTableOnDiscIsThereWhenTheNodeStartsAgain(t *testing.T) {
	dir := t.TempDir()
	n := open(t, onDisc("a", dir))
	_, err := n.CreateTable(t.Context(), "t", kvnode.TableOptions{})
	require.NoError(t, err)
	_, err = n.Put(t.Context(), "t", []kvnode.KV{{Key: "k", Value: []byte("v")}})
	require.NoError(t, err)
	_, err = n.CreateTable(t.Context(), "memory", kvnode.TableOptions{Storage: kvnode.InMemory})
	require.NoError(t, err)
	_, err = n.Put(t.Context(), "memory", []kvnode.KV{{Key: "k", Value: []byte("v")}})
	require.NoError(t, err)
	closed(t, n)

	cfg := onDisc("a", dir)
	cfg.Storage = "" // what is on disc is there all the same
	n = open(t, cfg)
	e, err := n.Get(t.Context(), "t", "k")
	require.NoError(t, err)
	require.Equal(t, "v", string(e.Value))
	_, err = n.Get(t.Context(), "memory", "k")
	require.ErrorIs(t, err, kvnode.ErrNotFound)
}

func TestNewDataDirectoryIsSaid(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "mistyped")
	for _, isNew := range []bool{true, false} {
		cfg := onDisc("a", dir)
		logger, said := captureLog()
		cfg.Logger = logger
		closed(t, open(t, cfg))
		if isNew {
			require.Contains(t, said(), `level=INFO msg="data directory has no store yet: creating a new one" node=a directory=`+dir)
		} else {
			require.NotContains(t, said(), "no store yet")
		}
	}
}

func TestSecondNodeInADirectoryIsRefused(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, open(t, onDisc("a", dir)).AwaitReady(patient(t)))
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := kvnode.Open(ctx, onDisc("b", dir))
	require.ErrorIs(t, err, kvnode.ErrStore)
	require.ErrorContains(t, err, "belongs to another node that is running")
}

func TestSecondNodeInADirectoryWaitsForTheFirstAndThenDoesWithoutADisc(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first, err := kvnode.Open(t.Context(), onDisc("a", dir))
	require.NoError(t, err)
	_, err = first.CreateTable(patient(t), "t", kvnode.TableOptions{})
	require.NoError(t, err)
	left := make(chan error)
	time.AfterFunc(time.Second, func() { left <- first.Close(t.Context()) })
	_, err = open(t, onDisc("a", dir)).Table(patient(t), "t")
	require.NoError(t, errors.Join(err, <-left), "it has taken over")

	cfg := local("b")
	logger, log := captureLog()
	cfg.DataDir, cfg.Logger = dir, logger
	_, err = open(t, cfg).CreateTable(patient(t), "u", kvnode.TableOptions{})
	require.NoError(t, err)
	require.Contains(t, log(), "this node runs without a store on disk")
}

func TestDataOfAnotherClusterAreRefused(t *testing.T) {
	dir := t.TempDir()
	closed(t, open(t, onDisc("a", dir)))
	cfg := onDisc("a", dir)
	cfg.Cluster = "other"
	_, err := kvnode.Open(t.Context(), cfg)
	require.ErrorIs(t, err, kvnode.ErrStore)
	require.ErrorContains(t, err, `but this node is configured for cluster "other"`)
}

// damage overwrites the middle of every table and log of a store.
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
	first, second := t.TempDir(), t.TempDir()
	a := open(t, onDisc("a", first))
	cfg := onDisc("b", second)
	cfg.Join = []string{a.RouteAddr()}
	b := open(t, cfg)
	_, err := a.CreateTable(t.Context(), "t", kvnode.TableOptions{})
	require.NoError(t, err)
	for i := range 200 {
		_, err = a.Put(t.Context(), "t", []kvnode.KV{{Key: string(rune('a' + i)), Value: make([]byte, 1000)}})
		require.NoError(t, err)
	}
	closed(t, b)
	damage(t, second)
	b = open(t, cfg)
	require.NoError(t, b.AwaitReady(patient(t)))
	info, err := b.Table(t.Context(), "t")
	require.NoError(t, err)
	require.Equal(t, 200, info.Keys)
	aside, err := filepath.Glob(filepath.Join(second, "store.aside-*"))
	require.NoError(t, err)
	require.Len(t, aside, 1)
	status, err := b.Status(t.Context())
	require.NoError(t, err)
	require.Empty(t, status.Disc, "the other member had everything")
	closed(t, b)
	closed(t, a)

	damage(t, first)
	require.NoError(t, os.RemoveAll(filepath.Join(first, "members.json")))
	_, err = kvnode.Open(t.Context(), onDisc("a", first))
	require.ErrorIs(t, err, kvnode.ErrStore)
	require.ErrorContains(t, err, "no other member is known that may have the data")
}

// scratch overwrites some bytes in the middle of the largest table of a store.
func scratch(t *testing.T, dir string) {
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

func TestLossOfANodeThatIsAloneIsToldUntilSomebodyHasLookedAfterIt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := open(t, onDisc("a", dir))
	_, err := n.CreateTable(t.Context(), "t", kvnode.TableOptions{})
	require.NoError(t, err)
	const keys = 500
	for i := range keys {
		_, err = n.Put(t.Context(), "t", []kvnode.KV{{Key: strconv.Itoa(i), Value: []byte(rand.Text() + strings.Repeat("-", 1000))}})
		require.NoError(t, err)
	}
	disc := func() string {
		s, err := n.Status(patient(t))
		require.NoError(t, err)
		return s.Disc
	}
	require.Empty(t, disc())
	closed(t, n)
	n = open(t, onDisc("a", dir)) // it moves what was logged into tables
	closed(t, n)
	scratch(t, dir)

	n = open(t, onDisc("a", dir))
	info, err := n.Table(patient(t), "t")
	require.NoError(t, err)
	require.Positive(t, info.Keys)
	require.Less(t, info.Keys, keys)
	require.Contains(t, disc(), "could not be read")
	aside := filepath.Join(dir, "store.aside-1")
	onlyLoss := "some of the data could not be read when the node started alone, and may be lost: restore a backup with --merge if you have one, then remove " + aside
	require.Eventually(t, func() bool { return disc() == onlyLoss }, patience, 50*time.Millisecond)
	closed(t, n)
	n = open(t, onDisc("a", dir))
	require.Equal(t, onlyLoss, disc(), "the next start knows it too")
	require.NoError(t, os.RemoveAll(aside))
	require.Empty(t, disc())
}
