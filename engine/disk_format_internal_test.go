package engine

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

func TestPartitionThatIsReadIsNotWrittenAgain(t *testing.T) {
	self := clock.ActorFrom([clock.ActorSize]byte{1})
	s, disk := newDirtySet(), Records{}
	was := &partition{rep: replica.New(self, replica.Options{})}
	was.persistTo(s)
	was.update(func(r *replica.Replica) {
		_, err := r.Write(replica.Write{Key: "k", Value: []byte("v"), Now: 1})
		require.NoError(t, err)
	})
	require.NoError(t, disk.Write(was.appendChangesLocked(nil, nil, false)))

	again := &partition{rep: replica.New(self, replica.Options{})}
	again.persistTo(s) // as its table is opened
	require.NoError(t, loadPartitions(volume{Disk: disk}, self, s, partitionToLoad{partition: again}))
	require.Equal(t, 1, again.numKeys())
	require.Empty(t, again.appendChangesLocked(nil, nil, false))
	again.update(func(r *replica.Replica) {
		_, err := r.Write(replica.Write{Key: "other", Value: []byte("v"), Now: 2})
		require.NoError(t, err)
	})
	require.Len(t, again.appendChangesLocked(nil, nil, false), 2, "a key and the clock")
}

// withReplaySet returns a standalone node that has joined others but not synced yet, so its own
// writes exist nowhere else.
func withReplaySet(t *testing.T) (f *testCluster, slow *bool) {
	t.Helper()
	f, slow = newTestCluster(t, "b", "c"), new(bool)
	f.run(6 * time.Second)
	f.create("b", "theirs", kv.TableOptions{Storage: kv.OnDisk})
	f.put("b", "theirs", "other", "x")
	isCut := true
	f.deliver = func(from, to string, e Transmit) bool {
		return (!isCut || from != "a" && to != "a") && (!*slow || e.Lane != LaneBulk)
	}
	f.start("a")
	f.run(6 * time.Second)
	f.create("a", "ours", kv.TableOptions{Storage: kv.OnDisk})
	f.put("a", "ours", "k", "v")
	f.run(time.Second)
	isCut, *slow = false, true
	f.run(4 * time.Second)
	require.True(t, f.nodes["a"].d.HasLuggage())
	require.NotContains(t, f.ready(), "a")
	return f, slow
}

func TestWritesToReplaySurviveACrashBeforeTheirReplay(t *testing.T) {
	f, slow := withReplaySet(t)
	for range 2 { // it may crash again
		f.kill("a")
		f.start("a")
		f.run(time.Second)
		require.NotContains(t, f.ready(), "a")
	}
	*slow = false
	f.run(10 * time.Second)
	require.Len(t, f.ready(), 3)
	for _, name := range f.ready() {
		require.Equal(t, "v", f.values(name, "ours", "k"), "at %s", name)
		require.Equal(t, "x", f.values(name, "theirs", "other"), "at %s", name)
	}
	f.run(time.Second)
	var volumes []string
	for key := range f.disks["a"] {
		volumes = append(volumes, key[:1])
	}
	require.NotContains(t, strings.Join(volumes, ""), "p", "replayed writes are not kept twice")
	f.kill("a", "b", "c")
	f.start("a")
	require.Equal(t, "v", f.values("a", "ours", "k"))
	require.False(t, f.nodes["a"].d.HasLuggage())
}

func TestReplayedWritesAreNotReplayedAgainAfterACrash(t *testing.T) {
	f, slow := withReplaySet(t)
	l := f.core("a").boot.toReplay[0]
	l.Written, l.Opened = 1, true
	f.run(time.Second)
	f.kill("a")
	*slow = false
	f.start("a")
	f.run(10 * time.Second)
	require.Len(t, f.ready(), 3)
	_, err := f.core("a").shared.store.table("ours")
	require.ErrorIs(t, err, kv.ErrNoTable, "another process had created it, and somebody has dropped it since")
}

func TestReplayedKeysAreCountedAndLeftOutAfterACrash(t *testing.T) {
	f, slow := withReplaySet(t)
	l := f.core("a").boot.toReplay[0]
	*slow = false
	f.run(10 * time.Second)
	require.Equal(t, 1, l.Written)

	f, slow = withReplaySet(t)
	f.core("a").boot.toReplay[0].Written = 1 // and somebody has deleted that key since
	f.run(time.Second)
	f.kill("a")
	*slow = false
	f.start("a")
	f.run(10 * time.Second)
	require.Empty(t, f.values("b", "ours", "k"))
}
