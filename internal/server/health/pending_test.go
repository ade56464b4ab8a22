package health_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
)

func TestDeviceFailsOnlyIfItNeedsAPerson(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		queue       kv.PendingSummary
		disk, fault string
	}{
		"waiting":     {queue: kv.PendingSummary{Writes: 9, Bytes: 799, MaxBytes: 1000}},
		"nearly full": {queue: kv.PendingSummary{Writes: 9, Bytes: 800, MaxBytes: 1000}, fault: "80% of --pending-bytes"},
		"blocked":     {queue: kv.PendingSummary{Writes: 9, Blocked: 1, Bytes: 9, MaxBytes: 1000}, fault: "kvnode pending ls"},
		"full disk":   {disk: "disk is full", fault: "disk is full"},
	} {
		replica := &kv.ReadReplicaStatus{Problem: "no core answers", Pending: &c.queue}
		all := health.Check(health.Report{Status: kv.Status{Name: "shop", Ready: true, Disc: c.disk, ReadReplica: replica}}, nil)
		require.Equal(t, c.fault != "", all.Err() != nil, name)
		require.Contains(t, strings.Join(all[0].Problems, "; "), c.fault, name)
		require.False(t, all.MayPass(), name)
		require.True(t, all[0].HasWarning(), name)
		require.Equal(t, "offline: no core answers", all[0].Notes[0], name)
	}
}
