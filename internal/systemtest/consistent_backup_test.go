package systemtest_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/archive"
)

// interrupted calls a function before each write.
type interrupted struct {
	io.Writer

	by func()
}

func (w interrupted) Write(p []byte) (int, error) {
	w.by()
	return w.Writer.Write(p)
}

func TestBackupHasOneVersionOfAllStrongTablesAndRestoreBootstrapsThem(t *testing.T) {
	t.Parallel()
	ctx, a := testContext(t), open(t, configWithDir("a", t.TempDir()))
	require.NoError(t, createBank(ctx, a))
	must(a.CreateTable(ctx, "vault", kvnode.TableOptions{Consistency: kvnode.Strong, TTL: "1h"}))
	filler := []kv.KV{{Key: "large", Value: make([]byte, kv.MaxValueBytes)}}
	must(a.Put(ctx, "bank", filler))
	filler = nil
	for i := range 2500 {
		filler = append(filler, kv.KV{Key: fmt.Sprintf("\xff%d", i)})
	}
	must(a.Put(ctx, "bank", filler))
	must(a.Put(ctx, "vault", []kv.KV{{Key: "ends"}, {Key: "stays", Persistent: true}}))
	transfer := func() {
		require.NoError(t, a.Transact(ctx, func(tx *kvnode.Tx) error {
			return errors.Join(errOf(tx.Incr("bank", "sum", -1)), errOf(tx.Incr("vault", "sum", 1)))
		}))
	}
	transfer()
	var file bytes.Buffer
	require.NoError(t, a.Backup(ctx, interrupted{&file, transfer}))

	b := open(t, configWithDir("b", ""))
	require.ErrorIs(t, errOf(b.Restore(ctx, bytes.NewReader(file.Bytes()[:file.Len()-1]))), kv.ErrBadBackup)
	require.Empty(t, must(b.Tables(ctx)))
	restored := must(b.Restore(ctx, bytes.NewReader(file.Bytes())))
	require.Equal(t, []kv.RestoredTable{{Name: "bank", Written: 2502}, {Name: "vault", Written: 3}}, restored.Tables)
	require.Equal(t, "-1 1", fmt.Sprintf("%s %s", must(b.Get(ctx, "bank", "sum")).Value, must(b.Get(ctx, "vault", "sum")).Value))
	require.Len(t, must(b.Get(ctx, "bank", "large")).Value, kv.MaxValueBytes)
	require.WithinDuration(t, must(a.Get(ctx, "vault", "ends")).Expires, must(b.Get(ctx, "vault", "ends")).Expires, time.Minute)
	require.True(t, must(b.Get(ctx, "vault", "stays")).Persistent)
	require.Equal(t, kv.InMemory, must(b.Table(ctx, "vault")).Options.Storage)

	again := must(b.Restore(ctx, bytes.NewReader(file.Bytes()), kvnode.RestoreAs(kvnode.RestoreMerge), kvnode.RestoreTables("vault")))
	require.Equal(t, []kv.RestoredTable{{Name: "vault", Equal: 3}}, again.Tables)
}

func TestRefusedRestoreBootstrapsNoGroup(t *testing.T) {
	t.Parallel()
	ctx, a, b := testContext(t), open(t, configWithDir("a", "")), open(t, configWithDir("b", ""))
	require.NoError(t, createBank(ctx, a))
	for _, n := range []*kvnode.Node{a, b} {
		must(n.CreateTable(ctx, "carts", kvnode.TableOptions{}))
		require.NoError(t, n.Set(ctx, "carts", "k", nil))
	}
	var file bytes.Buffer
	require.NoError(t, a.Backup(ctx, &file))
	require.ErrorIs(t, errOf(b.Restore(ctx, bytes.NewReader(file.Bytes()))), kv.ErrNotEmpty)
	require.Empty(t, must(b.Voters(ctx)).Seats)
}

func TestBackupWithBadOptionsIsRefusedBeforeAndAfterTheFirstStrongTable(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir("a", ""))
	var file bytes.Buffer
	w := must(archive.NewWriter(&file, archive.Head{}))
	require.NoError(t, w.Write(archive.Record{Consistent: &archive.Table{Name: "seats", Options: kv.TableOptions{Handler: "counter"}}}))
	require.NoError(t, w.Close())
	require.ErrorIs(t, errOf(n.Restore(ctx, bytes.NewReader(file.Bytes()))), kv.ErrBadBackup)
	require.NoError(t, createBank(ctx, n))
	require.ErrorIs(t, errOf(n.Restore(ctx, bytes.NewReader(file.Bytes()))), kv.ErrBadBackup)
}
