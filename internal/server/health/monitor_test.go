package health_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
)

func TestWhatFailsTheStatusCheck(t *testing.T) {
	t.Parallel()
	require.NotEmpty(t, health.FailuresOf(kv.Status{}), "not ready")
	for _, s := range []kv.Status{
		{Disc: "full"},
		{Network: "down"},
		{ReplacedBy: "b"},
		{Unwritable: map[string]string{"t": "no quorum"}},
		{WritesPostponed: []string{"t"}},
		{Members: []kv.Member{{MemoryFull: true}}},
		{Consistent: &kv.ReplicaStatus{Problem: "no majority"}},
		{Consistent: &kv.ReplicaStatus{Shards: &kv.ShardHealth{Unavailable: []string{"t"}}}},
		{Consistent: &kv.ReplicaStatus{}, Members: []kv.Member{{Disc: true}, {Disc: true, DiskFull: true}}},
		{Content: &kv.ContentStatus{Full: true}},
		{Content: &kv.ContentStatus{Missing: 1, Repairing: true}},
		{FailingIssuers: map[string]kv.IssuerKeys{"app": kv.IssuerKeysNone}},
		{UnavailableSpaces: map[string]string{"app": health.SpacesWithoutMembers}},
		{EndUserRoom: []kv.EndUserRoom{{Percent: 90}}},
		{Backups: []kv.BackupStatus{{Behind: 3 * time.Minute}}},
	} {
		s.Ready = true
		require.Len(t, health.FailuresOf(s), 1, "%+v", s)
	}
	require.Empty(t, health.FailuresOf(kv.Status{
		Ready: true, Members: []kv.Member{{Self: true}, {Name: "absent"}}, Unresolved: map[string]int{"t": 1},
		Content: &kv.ContentStatus{Missing: 1, Repairing: true}, FailingIssuers: map[string]kv.IssuerKeys{"app": kv.IssuerKeysOld},
		EndUserRoom: []kv.EndUserRoom{{Percent: 70}}, Backups: []kv.BackupStatus{{Behind: time.Minute, Problem: "timeout"}},
	}))
}

func TestMonitorSharesChecksAndLogsAFailureOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		var numChecks atomic.Int32
		began := time.Now()
		m := health.NewMonitor(func(context.Context) (kv.Status, error) {
			numChecks.Add(1)
			age := time.Since(began)
			return kv.Status{Ready: true, Backups: []kv.BackupStatus{{Destination: "/b", Silence: age, Behind: age}}}, nil
		}, slog.New(slog.NewTextHandler(&log, nil)))
		go m.Run(t.Context())
		var flood sync.WaitGroup
		for range 1000 {
			flood.Go(func() { m.IsOK(t.Context()) })
		}
		flood.Wait()
		require.True(t, m.IsOK(t.Context()))
		require.EqualValues(t, 1, numChecks.Load())

		<-time.After(10 * time.Minute)
		synctest.Wait()
		require.Equal(t, 1, strings.Count(log.String(), "kvnode backup --unfollow /b"))
		require.False(t, m.IsOK(t.Context()))
	})
}

func TestCheckThatHangsFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := health.NewMonitor(func(context.Context) (kv.Status, error) {
			<-t.Context().Done()
			return kv.Status{Ready: true}, nil
		}, slog.New(slog.DiscardHandler))
		go m.Run(t.Context())
		require.False(t, m.IsOK(t.Context()))
	})
}
