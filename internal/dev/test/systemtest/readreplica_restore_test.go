package systemtest_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
)

func TestReadReplicaFollowsAStrongTableAcrossRestores(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	require.NoError(t, createBank(ctx, n))
	require.NoError(t, n.Set(ctx, "bank", "k", []byte("saved")))
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	r := openReplica(t, readreplica.Config{Cores: []string{n.HTTPAddr()}, Tables: []string{"bank"}})
	fromCopy := kv.WithCallOptions(ctx, kv.CallOptions{Local: true})
	restore := func(mode kv.RestoreMode) {
		must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(mode)))
		r.awaitValue(t, "bank", "k", "saved")
		require.Equal(t, "k=saved", pairsOf(r.Match(fromCopy, "bank", kv.Pattern{})))
		require.NoError(t, n.Set(ctx, "bank", "k", []byte("later")))
		r.awaitValue(t, "bank", "k", "later")
	}

	must(n.Put(ctx, "bank", []kv.KV{{Key: "k", Value: []byte("lost")}, {Key: "added", Value: []byte("lost")}}))
	r.awaitValue(t, "bank", "k", "lost")
	restore(kv.RestoreReplace)

	must(n.Delete(ctx, "bank", []string{"k"}))
	retryUntil(t, kv.ErrNotFound, func() error { return errOf(r.Value(fromCopy, "bank", "k")) })
	restore(kv.RestoreEmpty)
}
