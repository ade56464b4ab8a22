package systemtest_test

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

func (d *shopDevice) lostKeys() (keys []string) {
	for _, w := range must(d.client.Pending(testContext(d.t))) {
		if w.Reason == "lost" {
			keys = append(keys, w.Key)
		}
	}
	return keys
}

func TestDevicesKeepWhatARestoreHasLost(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea", "rice", "salt")
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	devices := []*shopDevice{openDevice(t, n, kvnode.ReplicaConfig{}), openDevice(t, n, kvnode.ReplicaConfig{})}
	first, second := devices[0], devices[1]
	first.sell("tea", 3)
	first.sell("rice", 1)
	require.NoError(t, first.Move(ctx, "stock", "salt", "sea salt"))
	for _, d := range devices {
		require.NoError(t, d.deliverTo(n))
		d.disconnect()
	}

	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace)))
	for _, d := range devices {
		require.NoError(t, d.deliverTo(n))
	}
	first.restart()
	require.Zero(t, must(first.client.RetryPending(ctx, kv.PendingKeys{All: true})))
	require.Zero(t, must(first.client.DiscardPending(ctx, kv.PendingKeys{All: true})))
	require.ElementsMatch(t, []string{"tea", "rice", "sea salt"}, first.lostKeys())
	require.NoError(t, first.deliverTo(n))
	awaitStock(t, "tea", 10, n, first)

	must(n.Modify(ctx, "stock", "rice", addStock(100)))
	for _, d := range devices {
		_, err := d.client.RecoverLost(ctx, kv.PendingKeys{All: true})
		require.ErrorIs(t, err, kv.ErrConflict)
		require.Equal(t, []string{"rice"}, d.lostKeys())
	}
	awaitStock(t, "tea", 7, n, second)
	awaitStock(t, "sea salt", 10, n, second)

	first.disconnect()
	first.sell("rice", 1)
	require.Equal(t, 1, must(first.client.DiscardLost(ctx, kv.PendingKeys{Table: "stock", Key: "rice"})))
	require.NoError(t, first.deliverTo(n))
	require.Empty(t, first.lostKeys())
	awaitStock(t, "rice", 109, n, first)
}

func TestALostSaleIsCorrectedByHandAfterAPendingOne(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea")
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	d, tea := openDevice(t, n, kvnode.ReplicaConfig{}), kv.PendingKeys{Table: "stock", Key: "tea"}
	d.sell("tea", 3)
	require.NoError(t, d.deliverTo(n))
	d.disconnect()
	d.sell("tea", 1)
	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace)))
	require.NoError(t, d.deliverTo(n))
	awaitStock(t, "tea", 9, n, d)

	_, err := d.client.RecoverLost(ctx, tea)
	require.ErrorIs(t, err, kv.ErrConflict)
	require.Regexp(t, "pending write.*save the value.*discard the lost entry", err.Error())
	d.sell("tea", 3)
	require.Equal(t, 1, must(d.client.DiscardLost(ctx, tea)))
	require.NoError(t, d.deliverTo(n))
	require.Empty(t, d.lostKeys())
	awaitStock(t, "tea", 6, n, d)
}

func TestAHistoryLetsLostAndPendingSalesCountOnce(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.DataDir = t.TempDir()
	ctx, n := testContext(t), open(t, cfg)
	options := stockOptions()
	options.Storage, options.History = kv.OnDisk, "30d"
	options.Deletes = kv.VisibleDeletes
	must(n.CreateTable(ctx, "stock", options))
	must(n.Modify(ctx, "stock", "tea", addStock(100)))
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	devices := []*shopDevice{openDevice(t, n, kvnode.ReplicaConfig{}), openDevice(t, n, kvnode.ReplicaConfig{})}
	for _, d := range devices {
		d.sell("tea", 10)
		require.NoError(t, d.deliverTo(n))
		d.disconnect()
		d.sell("tea", 1)
	}
	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace)))
	for _, d := range devices {
		require.NoError(t, d.deliverTo(n))
	}
	for _, d := range devices {
		require.Equal(t, 1, must(d.client.RecoverLost(ctx, kv.PendingKeys{All: true})))
	}
	awaitStock(t, "tea", 78, n, devices[0])
}

func TestLostAndPendingEditsCountOnceInATableWithACheck(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		backup, lost string
		pending      []string
		want         string
	}{
		"sales":                        {`{"n":100}`, `{"n":90}`, []string{`{"n":89}`, `{"n":87}`}, `{"n":87}`},
		"a sale of a lost article":     {`{"a":1}`, `{"a":1,"n":5}`, []string{`{"a":1,"n":4}`, `{"a":1,"n":3}`}, `{"a":1,"n":3}`},
		"a lost field is changed":      {`{"n":9,"a":1}`, `{"n":8,"a":2}`, []string{`{"n":8,"a":3}`}, `{"n":8,"a":3}`},
		"a lost field is then removed": {`{"n":9}`, `{"n":8,"a":2}`, []string{`{"n":7,"a":2}`, `{"n":7}`}, `{"n":7}`},
		"a lost field is removed":      {`{"n":9}`, `{"n":8,"a":2}`, []string{`{"n":8}`, `{"n":7}`}, `{"n":7}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
			createChecked(t, n, withHistory(), "tea", c.backup)
			var backup bytes.Buffer
			require.NoError(t, n.Backup(ctx, &backup))
			must(n.Put(ctx, "stock", oneKey("tea", c.lost)))
			reader, writer := openDevice(t, n, kvnode.ReplicaConfig{}), openDevice(t, n, kvnode.ReplicaConfig{})
			reader.disconnect()
			writer.disconnect()
			for _, value := range c.pending {
				must(writer.client.Modify(ctx, "stock", "tea", func(kv.Entry) ([]byte, error) { return []byte(value), nil }))
			}
			must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace)))
			require.NoError(t, writer.deliverTo(n))
			require.NoError(t, reader.deliverTo(n))
			await(t, func() bool { return len(reader.lostKeys()) == 1 })
			require.Equal(t, 1, must(reader.client.RecoverLost(ctx, kv.PendingKeys{All: true})))
			require.JSONEq(t, c.want, stockValue(t, n, "tea"))
		})
	}
}

func TestADeviceKeepsWhatADiskSnapshotLacks(t *testing.T) {
	t.Parallel()
	cfg, snapshot := local(t, "a"), t.TempDir()
	cfg.DataDir = t.TempDir()
	ctx, n := testContext(t), open(t, cfg)
	options := stockOptions()
	options.Storage = kv.OnDisk
	must(n.CreateTable(ctx, "stock", options))
	for _, key := range []string{"tea", "rice"} {
		must(n.Modify(ctx, "stock", key, addStock(10)))
	}
	require.NoError(t, n.Close(ctx))
	require.NoError(t, os.CopyFS(snapshot, os.DirFS(cfg.DataDir)))
	n = open(t, cfg)
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	d.sell("tea", 3)
	require.NoError(t, d.deliverTo(n))
	d.disconnect()
	require.NoError(t, n.Close(ctx))

	cfg.DataDir = snapshot
	n = open(t, cfg)
	must(n.Modify(ctx, "stock", "rice", addStock(100)))
	require.NoError(t, d.deliverTo(n))
	require.Equal(t, []string{"tea"}, d.lostKeys())
	require.Equal(t, 1, must(d.client.RecoverLost(ctx, kv.PendingKeys{All: true})))
	awaitStock(t, "tea", 7, n, d)
}

func TestAMoveDoesNotCopyAnErasedValue(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea")
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	d.disconnect()
	require.NoError(t, d.Move(ctx, "stock", "tea", "chai"))
	must(n.Erase(ctx, "stock", []string{"tea"}))
	require.ErrorIs(t, d.deliverTo(n), kv.ErrBlocked)
	_, err := n.Get(ctx, "stock", "chai")
	require.ErrorIs(t, err, kv.ErrNotFound)
}
