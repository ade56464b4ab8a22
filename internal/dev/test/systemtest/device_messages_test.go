package systemtest_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

func TestADeviceWithHiddenWritesIsNotDrained(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openTill(t, kvnode.ReplicaConfig{})
	s.reloadWith(s.bob.token)
	brief, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
	defer cancel()
	require.ErrorContains(t, errOf(s.Get(brief, "stock", "bob/tea")), "no copy for its new login")

	s.sync()
	require.ErrorIs(t, s.AwaitPending(ctx), kv.ErrBlocked)
	require.ErrorContains(t, s.client.AwaitPending(ctx), "hidden writes")
	must(s.client.DiscardHidden(ctx, "ann"))
	require.NoError(t, s.client.AwaitPending(ctx))
}

func TestADeviceSaysThatTheClusterNeedsALogin(t *testing.T) {
	t.Parallel()
	s := openTill(t, kvnode.ReplicaConfig{})
	s.sync()
	_, err := s.client.Erase(testContext(t), "stock", []string{"ann/rice"})
	require.ErrorIs(t, err, access.ErrUnauthenticated)
	require.ErrorContains(t, err, "forwarded to the cluster")
}
