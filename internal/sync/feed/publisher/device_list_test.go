package publisher_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

func TestLastReportOfADeviceOutlivesItsFeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		ctx, disconnect := context.WithCancel(r.ctx)
		r.ctx = ctx
		f, _ := r.shop().follow()
		pending := &kv.PendingSummary{Writes: 5, Blocked: 2}
		f.SyncWith(feed.Sync{Report: feed.Report{IsCaughtUp: true, DeviceID: "17", Pending: pending}})
		heardAt := time.Now()
		pause(feed.DeviceSyncInterval + time.Second)
		require.Empty(t, r.publisher.Replicas())
		require.Equal(t, kv.ReadReplicaFollowing, r.publisher.Devices()[0].State)

		disconnect()
		pause(time.Second)
		departed := r.publisher.Devices()
		require.Len(t, departed, 1)
		require.Equal(t, kv.ReadReplicaOffline, departed[0].State)
		require.Equal(t, "17", departed[0].Device.ID)
		require.Equal(t, pending, departed[0].Device.Pending)
		require.WithinDuration(t, heardAt, departed[0].Device.LastHeard, time.Second)
		require.Empty(t, r.publisher.Devices())
	})
}
