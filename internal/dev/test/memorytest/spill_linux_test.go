package memorytest_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/porttest"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
	"github.com/kvnode/kvnode/rest"
)

//nolint:gochecknoglobals // a flag
var sizePercent = flag.Int("size", 0, "the size of the tables that are larger than memory, in percent of the full one; 0 skips those tests")

func startDocuments(t *testing.T, size int, configure func(*cluster)) *documents {
	t.Helper()
	if *sizePercent == 0 {
		t.Skip("run `.ci/run larger-than-memory`")
	}
	d := &documents{cluster: startWith(t, configure), size: size}
	d.nodes[0].run(t, "table", "create", "notes", "--documents")
	return d
}

func TestLargerThanMemoryWithLargeDocuments(t *testing.T) { outgrowMemory(t, 20_000, 10) }

func TestLargerThanMemoryWithSmallDocuments(t *testing.T) { outgrowMemory(t, 2_000, 3) }

// outgrowMemory gives nodes a multiple of their limit in documents of a size.
func outgrowMemory(t *testing.T, size, multiple int) {
	t.Helper()
	d := startDocuments(t, size, func(c *cluster) { c.names = []string{"a", "b"} })
	numBatches := max(multiple**sizePercent, 60)**limitMiB*mib/100/(size*d.batchSize()) + 1
	clients := []*rest.Client{d.nodes[0].client(t), d.nodes[1].client(t)}
	require.NoError(t, inParallel(numBatches, func(i int) error { return d.putBatch(t.Context(), clients[i%2], i*d.batchSize()) }))
	d.count = numBatches * d.batchSize()
	d.check(t, fmt.Sprint(d.count, " documents"))

	require.NoError(t, d.editConcurrently(t.Context(), clients, 300))
	d.trap(t)
	d.check(t, "edits and a trap")

	d.restart(t, d.nodes[1])
	d.verify(t, d.nodes[1])
	d.check(t, "a kill")

	d.join(t, clients)
	d.verify(t, d.nodes[2])
	d.check(t, "a join")

	d.backUpAndRestore(t)
	d.verify(t, d.nodes[1])
	d.check(t, "a restore")

	d.follow(t)
	d.undo(t)
	d.erase(t)
	d.check(t, "a feed, an undo and an erasure")
}

// editConcurrently has two clients read each of the next n documents, and then change different fields.
func (d *documents) editConcurrently(ctx context.Context, clients []*rest.Client, n int) error {
	first := d.numEdited
	d.numEdited += n
	return inParallel(n, func(i int) error {
		i += first
		one, errOfOne := clients[0].Get(ctx, "notes", documentKey(i))
		other, errOfOther := clients[1].Get(ctx, "notes", documentKey(i))
		if err := errors.Join(errOfOne, errOfOther); err != nil {
			return err
		}
		_, errOfOne = clients[0].Save(ctx, "notes", one, d.value(i, 1, 0))
		_, errOfOther = clients[1].Save(ctx, "notes", other, d.value(i, 0, 1))
		return errors.Join(errOfOne, errOfOther)
	})
}

// trap makes a node restart in place.
func (d *documents) trap(t *testing.T) {
	t.Helper()
	a, client := d.nodes[0], d.nodes[0].client(t)
	a.run(t, "plugin", "install", "traps", "../../../../testdata/modules/verdicts.wasm")
	a.run(t, "table", "create", "traps", "--handler", "traps")
	absent, _ := client.Get(t.Context(), "traps", "U")
	for _, value := range []string{"1", "2"} { // the restart may interrupt the answer
		_, _ = client.Put(t.Context(), "traps", []kv.KV{{Key: "U", Value: []byte(value)}}, rest.WithContext(absent.Context))
	}
	await(t, 10*time.Second, "a restart", func() error {
		for _, n := range d.nodes {
			if status, err := n.client(t).Status(t.Context()); err == nil && status.Restarts > 0 && status.Ready {
				d.verify(t, n)
				return nil
			}
		}
		return errors.New("no node has restarted")
	})
	a.run(t, "table", "drop", "traps")
}

// restart kills a node, and starts it again.
func (d *documents) restart(t *testing.T, n *node) {
	t.Helper()
	n.kill(t)
	d.start(t, n)
	n.awaitReady(t)
	took, gigabytes := n.processorTime(t), float64(d.count*d.size)/1e9
	t.Logf("a start with %.2f GB takes %v of processor time", gigabytes, took)
	if took.Seconds() > max(20*gigabytes, 5) {
		t.Error("that is more than 20 s for each GB")
	}
	if log, _ := os.ReadFile(filepath.Join(n.dir, "log")); took > 3*time.Second*time.Duration(runtime.NumCPU()) {
		require.Contains(t, string(log), "loading the tables")
	}
}

// join adds a node while clients edit, and kills it once on the way.
func (d *documents) join(t *testing.T, clients []*rest.Client) {
	t.Helper()
	n := &node{name: "c", http: porttest.Reserve(t), resp: porttest.Reserve(t), dir: t.TempDir()}
	d.nodes = append(d.nodes, n)
	d.start(t, n)
	require.NoError(t, d.editConcurrently(t.Context(), clients, 20))
	await(t, time.Minute, "c has a part", func() error {
		if n.scratchBytes() < int64(d.count*d.size/8) {
			return errors.New("it has too little")
		}
		return nil
	})
	d.checkPeaks(t)
	n.kill(t)
	d.start(t, n)
	require.NoError(t, d.editConcurrently(t.Context(), clients, 200))
	n.awaitReady(t)
}

// scratchBytes returns the disk space of the node's scratch files.
func (n *node) scratchBytes() (sum int64) {
	files, _ := filepath.Glob(filepath.Join(n.dir, "data", "scratch", "*"))
	for _, name := range files {
		var info syscall.Stat_t
		if syscall.Stat(name, &info) == nil {
			sum += info.Blocks * 512
		}
	}
	return sum
}

func (d *documents) backUpAndRestore(t *testing.T) {
	t.Helper()
	a, file := d.nodes[0], filepath.Join(t.TempDir(), "backup")
	a.run(t, "backup", file)
	d.check(t, "a backup")
	a.run(t, "table", "drop", "notes")
	for _, n := range d.nodes {
		await(t, 15*time.Second, "the space comes back", func() error {
			if left := n.scratchBytes(); left > 0 {
				return fmt.Errorf("%s has %d bytes in scratch files", n.name, left)
			}
			return nil
		})
	}
	a.run(t, "restore", file)
}

// follow copies the documents of one user to a read replica.
func (d *documents) follow(t *testing.T) {
	t.Helper()
	r, err := readreplica.Open(readreplica.Config{Cores: []string{d.nodes[2].http}, Tables: []string{"notes:user0020/"}})
	require.NoError(t, err)
	defer r.Close()
	require.NoError(t, r.AwaitReady(t.Context()))
	for i := 2000; i < 2100; i++ {
		e, err := r.Get(t.Context(), "notes", documentKey(i))
		require.NoError(t, err)
		require.Equal(t, d.current(i), e.Value)
	}
}

// undo edits some documents and deletes others, and takes that back.
func (d *documents) undo(t *testing.T) {
	t.Helper()
	d.nodes[0].run(t, "table", "alter", "notes", "--history", "1d")
	client := d.nodes[0].client(t)
	for i := 3000; i < 3020; i++ {
		var err error
		if i%2 == 0 {
			_, err = client.Put(t.Context(), "notes", []kv.KV{{Key: documentKey(i), Value: d.value(i, 2, 2)}})
		} else {
			_, err = client.Delete(t.Context(), "notes", []string{documentKey(i)})
		}
		require.NoError(t, err)
		page, err := client.History(t.Context(), "notes", documentKey(i), kv.HistoryQuery{})
		require.NoError(t, err)
		_, err = client.Undo(t.Context(), "notes", documentKey(i), page.Edits[0].ID)
		require.NoError(t, err)
		e, err := client.Get(t.Context(), "notes", documentKey(i))
		require.NoError(t, err)
		require.Equal(t, d.current(i), e.Value)
	}
}

// erase erases the first thousand documents, and searches a node's scratch files for some of them.
func (d *documents) erase(t *testing.T) {
	t.Helper()
	args := []string{"-rqF", filepath.Join(d.nodes[1].dir, "data", "scratch")}
	for i := 0; i < 1000; i += 50 {
		args = append(args, "-e", d.text(i)[:200])
	}
	isFound := func() bool { return exec.CommandContext(t.Context(), "grep", args...).Run() == nil }
	require.True(t, isFound())
	var err error
	d.numErased, err = d.nodes[0].client(t).ErasePrefix(t.Context(), "notes", "user000")
	require.NoError(t, err)
	require.Equal(t, 1000, d.numErased)
	await(t, 10*time.Second, "the values are gone", func() error {
		if isFound() {
			return errors.New("a scratch file has one")
		}
		return nil
	})
}

func TestLargerThanMemoryOnAFullDisk(t *testing.T) {
	d := startDocuments(t, 20_000, func(c *cluster) {
		c.names = []string{"a", "b"}
		c.diskMiB = 256 + 3**limitMiB/2
	})
	a, client := d.nodes[0], d.nodes[0].client(t)
	err := d.putBatch(t.Context(), client, 0)
	for ; err == nil; err = d.putBatch(t.Context(), client, d.count) {
		d.count += d.batchSize()
	}
	require.ErrorIs(t, err, kv.ErrDiskFull)
	require.Greater(t, d.count*d.size, *limitMiB*mib)
	d.check(t, "a full disk")
	d.restart(t, a)
	d.verify(t, a)

	d.numErased, err = client.DeleteMatching(t.Context(), "notes", kv.Pattern{Key: "user00*"})
	require.NoError(t, err)
	await(t, 30*time.Second, "writes are accepted again", func() error { return d.putBatch(t.Context(), client, d.count) })
	d.count += d.batchSize()
	d.verify(t, d.nodes[1])
	d.check(t, "deletes")
}

// mountDisk gives a node a small file system of its own. That needs root.
func (n *node) mountDisk(t *testing.T, sizeMiB int) {
	t.Helper()
	require.NoError(t, syscall.Mount("kvnode", n.dir, "tmpfs", 0, fmt.Sprintf("size=%dm,mode=700", sizeMiB)))
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(n.dir, syscall.MNT_DETACH)) })
}
