package systemtest_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/dev/test/restorecheck"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// smallDiskVariable names the directory on which a test that runs in its own namespaces mounts a disk.
const smallDiskVariable = "KVNODE_TEST_SMALL_DISK"

// smallDisk is a file system in memory whose free space a test chooses.
type smallDisk string

// mountSmallDisk returns a disk in a child process, whose mounts no other process sees. In the parent, it
// runs the test in such a child and returns "".
func mountSmallDisk(t *testing.T) smallDisk {
	t.Helper()
	if dir := os.Getenv(smallDiskVariable); dir != "" {
		if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=1g"); err != nil {
			t.Skip("this system allows no private mounts:", err)
		}
		return smallDisk(dir)
	}
	var out bytes.Buffer
	child := exec.CommandContext(t.Context(), must(os.Executable()), "-test.v", "-test.run=^"+t.Name()+"$")
	child.Env, child.Stdout, child.Stderr = append(os.Environ(), smallDiskVariable+"="+t.TempDir()), &out, &out
	child.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWUSER, Unshareflags: syscall.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}, GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	if err := child.Start(); err != nil {
		t.Skip("this system allows no user namespaces:", err)
	}
	require.NoError(t, child.Wait(), "%s", &out)
	if bytes.Contains(out.Bytes(), []byte("--- SKIP")) {
		t.Skip(out.String())
	}
	return ""
}

// leave resizes the disk so that this many bytes are free.
func (d smallDisk) leave(t *testing.T, free uint64) {
	t.Helper()
	var s syscall.Statfs_t
	require.NoError(t, syscall.Statfs(string(d), &s))
	used := (s.Blocks - s.Bfree) * uint64(s.Bsize)
	require.NoError(t, syscall.Mount("tmpfs", string(d), "tmpfs", syscall.MS_REMOUNT, fmt.Sprint("size=", used+free)))
}

func TestRestoreOntoAFullDiskLeavesTheTableAsItWas(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t) // the short size has a restore fail halfway for other reasons
	t.Parallel()
	d := mountSmallDisk(t)
	if d == "" {
		return
	}
	ctx, n := t.Context(), open(t, onDisk(t, "a", string(d))) // each wait has its own timeout
	var tables []*restoredTable
	for _, k := range kindsOnDisk() {
		tables = append(tables, newRestoredTable(t, k, func() *kvnode.Node { return n }))
		tables[len(tables)-1].succeed(t)
	}
	// Each store notices a resize at its own time.
	must(n.CreateTable(ctx, "eventual-probe", kv.TableOptions{}))
	must(n.CreateTable(ctx, "strong-probe", kv.TableOptions{Consistency: kv.Strong}))
	must(n.CreateTable(ctx, "sharded-probe", sharded(kv.ShardPolicy{Max: 1})))
	numProbes := 0
	probe := func(table string) error {
		numProbes++
		return errOf(n.Put(ctx, table, []kv.KV{{Key: fmt.Sprint("k", numProbes), Value: []byte("v")}}))
	}
	resize := func(free uint64, want error) {
		d.leave(t, free)
		for _, table := range []string{"eventual-probe", "strong-probe", "sharded-probe"} {
			retryUntil(t, want, func() error { return probe(table) })
		}
	}
	fill := func() {
		resize(disk.DefaultReserve/4, kv.ErrDiskFull)
		// The shards also go by a periodic report of the full nodes, which must not arrive after free.
		await(t, func() bool {
			return strings.Contains(fmt.Sprint(probe("sharded-probe")), "add a node for each full one")
		})
	}
	free := func() { resize(4*disk.DefaultReserve, nil) }
	isRefusal := func(err error) bool {
		return errors.Is(err, kv.ErrDiskFull) || err != nil && strings.Contains(err.Error(), "free space can take a shard")
	}

	for _, r := range tables {
		fill() // again, because the stores give space back
		round := r.Begin(ctx, false)
		_, err := n.Restore(ctx, bytes.NewReader(round.Backup), kv.RestoreAs(round.Mode))
		outcome, violation := round.End(testContext(t), err)
		require.NoError(t, violation)
		require.True(t, isRefusal(err), "%s: %v", r.Name, err)
		require.Equal(t, restorecheck.Unchanged, outcome, r.Name)
	}
	free()

	for _, r := range tables {
		if sharesStore(r.Kind) {
			continue // a node takes seconds to notice a resize
		}
		r.succeed(t)
		if testsize.Pick(true, false) { // only the full size also fills the disk during a restore
			continue
		}
		_, err := r.interrupt(t, 0.3, func(func()) error {
			fill()
			return nil
		}, nil)
		require.True(t, err == nil || isRefusal(err), "%s: %v", r.Name, err)
		free()
		r.succeed(t)
	}
}
