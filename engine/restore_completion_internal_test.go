package engine

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

// The last hello that b has got from a lists the staged table while that was empty, as it still is at b.
func TestAHelloFromBeforeARestoreDoesNotCompleteItsTable(t *testing.T) {
	var backup bytes.Buffer
	to, err := archive.NewWriter(&backup, archive.Head{Release: LatestRelease})
	require.NoError(t, err)
	require.NoError(t, to.Write(archive.Record{Table: &archive.Table{Name: "carts", Options: kv.TableOptions{Handler: "carts"}}}))
	require.NoError(t, to.Write(archive.Record{Entry: &archive.Entry{Key: []byte("saved"), Versions: []archive.Version{{Value: []byte("1"), Stamp: 1 << 20}}}}))
	require.NoError(t, to.Close())

	f := newTestCluster(t, "a", "b")
	f.run(6 * time.Second)
	hearsB := false
	f.deliver = func(from, _ string, e Transmit) bool {
		if from == "b" {
			return hearsB
		}
		_, isSwapped := f.core("a").shared.store.tableFact("carts")
		return !bytes.Contains(e.Payload, []byte("saved")) && (!isSwapped || frameKind(e.Payload[1]) != frameHello)
	}
	next, stop := f.nodes["a"].d.Restore(bytes.NewReader(backup.Bytes()), kv.RestoreReplace, func(err error) { require.NoError(t, err) })
	defer stop()
	for next() {
		f.run(TickInterval / 2)
	}
	hearsB = true
	f.call("b", func(ctx context.Context, e *Engine) error { // the catalogues now differ, so b fetches a's
		_, err := e.CreateTable(ctx, "other", kv.TableOptions{})
		return err
	})
	f.run(3 * time.Second)
	restored, err := f.core("b").shared.store.table("carts")
	require.NoError(t, err)
	require.Empty(t, restored.partition("saved").versions("saved"))
	require.True(t, restored.isIncomplete())

	f.deliver = nil
	f.run(5 * time.Second)
	require.False(t, restored.isIncomplete())
	require.Len(t, restored.partition("saved").versions("saved"), 1)
}
