package follower_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed"
)

func TestDeviceIsRefusedOnlyIfNoCoreIsLeftToTry(t *testing.T) {
	s := startDevice(t, newDevice(t, entry("k", "v")).disk, 0, "a", "b")
	foreign := firstFrame("a", "abc", 0)
	foreign.Cluster.Name = "other"
	s.cores = map[string]feed.Frame{"a": foreign, "b": ofCluster(1, firstFrame("b", "b", 0))}
	s.machine.AddWaiters(s.now, 1)
	for s.drain(); s.conn.Addr != "b"; s.tick() {
		require.NoError(t, s.snapshot.Refusal())
		require.Less(t, s.now, time.Minute)
	}
	require.NotEmpty(t, s.events, "it has tried a first")

	for delete(s.cores, "b"); s.snapshot.Refusal() == nil; s.tick() {
		require.Less(t, s.now, 5*time.Minute)
	}
	status := s.snapshot.Status(s.now)
	require.True(t, status.Ready && status.ReadReplica.NeedsOperator)
	require.Contains(t, status.ReadReplica.Problem, `the cluster "other"`)

	for clear(s.cores); s.snapshot.Refusal() != nil; s.tick() { // it is only offline again
		require.Less(t, s.now, 6*time.Minute)
	}
}

func TestDeviceKnowsBeforeItsFirstCopyWhetherATableCanBeWrittenOffline(t *testing.T) {
	s := startDevice(t, newDisk(), 0, "a")
	s.reach(firstFrame("a", "abc", 0))
	s.begin(1)
	table, _ := s.snapshot.Table("t")
	require.True(t, table.Access.AllowsOfflineWrites)
	require.ErrorContains(t, s.snapshot.CheckCopy("t"), "first copy")
}

func TestDeviceSoonReportsThatItHasCaughtUp(t *testing.T) {
	s := newDevice(t, entry("k", "v"))
	s.pass(2 * time.Second)
	require.True(t, s.sync.Request.Report.IsCaughtUp)
	s.answer()
	last := s.sync.Request.ID
	s.pass(10 * time.Second)
	require.Equal(t, last, s.sync.Request.ID)
}
