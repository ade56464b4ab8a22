package systemtest_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func createBank(ctx context.Context, n *kvnode.Node) error {
	return errOf(n.CreateTable(ctx, "bank", kvnode.TableOptions{Consistency: kvnode.Strong}))
}

func TestStrongTablesReachALaterNodeAndSurviveATrap(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), configWithDir(t, "a", t.TempDir())
	a := open(t, cfg)
	require.NoError(t, createBank(ctx, a))
	changes := a.Watch(ctx, "bank", kvnode.Pattern{})
	require.NoError(t, a.Transact(ctx, func(tx *kvnode.Tx) error {
		require.NoError(t, tx.Lock("bank", "k"))
		trapOn(t, a)
		await(t, func() bool {
			s, err := a.Status(ctx)
			return err == nil && s.Restarts == 1
		})
		return tx.Put("bank", "k", []byte("1"))
	}, kvnode.Attempts(1)))
	for c, err := range changes {
		require.NoError(t, err)
		require.Equal(t, "k", c.Entry.Key)
		break
	}

	b := open(t, configWithDir(t, "b", "", a.RouteAddr()))
	require.NoError(t, createBank(ctx, b))
	require.EqualValues(t, 2, must(b.Incr(ctx, "bank", "k", 1)).Number)
	require.Equal(t, []string{"a"}, must(b.Table(ctx, "bank")).Voters)
}

func TestStrongTablesHaveTheVerbsOfTheLibrary(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir(t, "a", ""))
	require.NoError(t, createBank(ctx, n))
	w := must(n.Put(ctx, "bank", []kv.KV{{Key: "k"}, {Key: "k", Value: []byte("1")}, {Key: "ended", Expires: time.Unix(1, 0)}}, kv.WithTTL(time.Hour)))
	require.Equal(t, "k=1", pairsOf(n.Match(ctx, "bank", kv.Pattern{})))
	_, version, err := n.Value(ctx, "bank", "k")
	require.NoError(t, err)
	require.Equal(t, w.Contexts[1], strconv.FormatUint(version.Counter, 10))

	update := func(value string, decision error) error {
		return errOf(n.Update(ctx, "bank", "k", func(kv.Entry) ([]byte, error) { return []byte(value), decision }))
	}
	require.NoError(t, errors.Join(update("2", nil), update("3", kv.ErrLeaveKey)))
	require.ErrorIs(t, update("4", errAbort), errAbort)
	e := must(n.Get(ctx, "bank", "k"))
	require.Equal(t, "2", string(e.Value))
	require.Positive(t, e.TTL)
	require.NoError(t, update("", kv.ErrDeleteKey))
	require.ErrorIs(t, errOf(n.Get(ctx, "bank", "k")), kv.ErrNotFound)
	must(n.Put(ctx, "bank", []kv.KV{{Key: "a"}, {Key: "b"}, {Key: "c"}}))
	require.Equal(t, 2, must(n.UpdateAll(ctx, "bank", func(e kv.Entry) ([]byte, error) {
		require.NotEqual(t, "b", e.Key)
		return nil, cmp.Or(errOf(n.Delete(ctx, "bank", []string{"b"})), kv.ErrDeleteKey)
	})))

	many := make([]kv.KV, kv.MaxBatch+1)
	for i := range many {
		many[i].Key = strconv.Itoa(i)
	}
	require.ErrorIs(t, errOf(n.Put(ctx, "bank", many)), kv.ErrTxnTooLarge)
	must(n.Put(ctx, "bank", many[:5002]))
	page := must(n.ScanPage(ctx, "bank", kv.Query{Reverse: true, Limit: 2}))
	require.Equal(t, "997=", pairsOf(n.Scan(ctx, "bank", kv.Query{Reverse: true, Limit: 1, After: page.Next})))
	require.Equal(t, 5001, must(n.DeleteMatching(ctx, "bank", kv.Pattern{Key: "[1-9]*"})))
	require.NoError(t, n.Set(ctx, "bank", "large", make([]byte, kv.MaxValueBytes)))
	require.Equal(t, 2, must(n.Count(ctx, "bank", kv.Query{})))
}

func TestPutOverHTTPReturnsThePreviousValueOnlyIfAsked(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir(t, "a", ""))
	require.NoError(t, createBank(ctx, n))
	client := must(rest.NewClient(n.HTTPAddr()))
	defer client.Close()
	blind := must(client.Put(ctx, "bank", []kv.KV{{Key: "k", Value: []byte("1")}}, rest.WithTTL(time.Hour)))
	require.Equal(t, 1, blind.Acked)
	was := must(client.Put(ctx, "bank", []kv.KV{{Key: "k"}}, rest.WithPrevious())).Previous[0]
	require.Equal(t, []string{"1", blind.Contexts[0]}, []string{string(was.Value), was.Context})
	require.False(t, was.Expires.IsZero())
}

func TestLargeValueIsReplacedAndDeletedUnderIdempotencyKeys(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	parallelIfShort(t)
	ctx, n := testContext(t), open(t, configWithDir(t, "a", ""))
	require.NoError(t, createBank(ctx, n))
	client := must(rest.NewClient(n.HTTPAddr()))
	defer client.Close()
	once := func(key string) context.Context { return kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: key}) }
	large := []kv.KV{{Key: "k", Value: make([]byte, kv.MaxValueBytes)}}
	must(client.Put(once("1"), "bank", large))
	require.NoError(t, n.Set(once("2"), "bank", "k", large[0].Value))
	first := must(client.Put(once("3"), "bank", large))
	require.Equal(t, first, must(client.Put(once("3"), "bank", large)))
	must(client.Delete(once("4"), "bank", []string{"k"}))
	require.ErrorIs(t, errOf(client.Delete(once("4"), "bank", []string{"k"}, rest.WithPrevious())), kv.ErrBadTxn, "its answer was not kept")
}

func TestCallOptionsApplyOverHTTPAlsoWhenForwarded(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir(t, "a", ""))
	require.NoError(t, createBank(ctx, n))
	front := httptest.NewServer(must(httpserver.NewServer(httpserver.Config{Store: neverReady{nodetest.Parts(n), n.HTTPAddr()}})))
	t.Cleanup(front.Close)
	for _, addr := range []string{n.HTTPAddr(), front.URL} {
		client := must(rest.NewClient(addr))
		t.Cleanup(client.Close)
		for range 3 {
			var info kv.VersionInfo
			counted := must(client.Incr(kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: "x", Report: func(b kv.VersionInfo) { info = b }}), "bank", "n", 1))
			require.EqualValues(t, 1, counted.Number)
			require.Equal(t, strconv.FormatUint(info.Version, 10), kv.Tag(counted.Contexts[0]))
			require.Equal(t, "1", string(must(client.Value(kv.WithCallOptions(ctx, kv.CallOptions{Local: true, AtLeast: info.Version}), "bank", "n"))))
		}
	}
}

func TestSessionOverHTTPIsOneTransaction(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir(t, "a", ""))
	require.NoError(t, createBank(ctx, n))
	client := must(rest.NewClient(n.HTTPAddr()))
	t.Cleanup(client.Close)
	count := kv.Step{Op: kv.OpIncr, Table: "bank", Key: "n", By: 1}
	countTwice := func(meanwhile func() error) error {
		return errOf(client.Converse(ctx, func(part kv.TxnPart) error {
			must(part(kv.Txn{Then: []kv.Step{count}}))
			must(part(kv.Txn{Then: []kv.Step{count}}))
			return meanwhile()
		}))
	}
	require.NoError(t, countTwice(func() error {
		require.Empty(t, pairsOf(n.Scan(ctx, "bank", kv.Query{})))
		return nil
	}))
	require.ErrorIs(t, countTwice(func() error { return errAbort }), errAbort)
	require.Equal(t, "n=2", pairsOf(n.Scan(ctx, "bank", kv.Query{})))
	require.ErrorIs(t, countTwice(func() error { return n.Set(ctx, "bank", "n", []byte("7")) }), kv.ErrConflict)
	require.ErrorIs(t, errOf(client.Converse(ctx, func(part kv.TxnPart) error {
		must(part(kv.Txn{Then: []kv.Step{count}}))
		require.ErrorIs(t, errOf(part(kv.Txn{Then: []kv.Step{count, {Op: kv.OpPut, Table: "bank", Key: "text", Value: []byte("x")}, {Op: kv.OpIncr, Table: "bank", Key: "text"}}})), kv.ErrNotNumber)
		require.ErrorContains(t, errOf(part(kv.Txn{Then: []kv.Step{{Op: kv.OpGet, Table: "lost", Key: "k"}}})), `"lost"`)
		return nil
	})), kv.ErrConflict, "parts have failed")
	require.Equal(t, "n=7", pairsOf(n.Scan(ctx, "bank", kv.Query{})))
}

func TestKindOfATableIsNotAlteredOverHTTP(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir(t, "a", ""))
	require.NoError(t, createBank(ctx, n))
	client, eventual := clientOf(t, n), kvnode.TableOptions{Consistency: kvnode.Eventual}
	require.ErrorIs(t, errOf(client.AlterTable(ctx, "bank", eventual)), kvnode.ErrBadOption)
	must(client.CreateTable(ctx, "carts", eventual))
	must(client.AlterTable(ctx, "carts", eventual))
}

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
	ctx, a := testContext(t), open(t, configWithDir(t, "a", t.TempDir()))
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

	b := open(t, configWithDir(t, "b", ""))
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
	ctx, a, b := testContext(t), open(t, configWithDir(t, "a", "")), open(t, configWithDir(t, "b", ""))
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
	ctx, n := testContext(t), open(t, configWithDir(t, "a", ""))
	var file bytes.Buffer
	w := must(archive.NewWriter(&file, archive.Head{}))
	require.NoError(t, w.Write(archive.Record{Consistent: &archive.Table{Name: "seats", Options: kv.TableOptions{Handler: "counter"}}}))
	require.NoError(t, w.Close())
	require.ErrorIs(t, errOf(n.Restore(ctx, bytes.NewReader(file.Bytes()))), kv.ErrBadBackup)
	require.NoError(t, createBank(ctx, n))
	require.ErrorIs(t, errOf(n.Restore(ctx, bytes.NewReader(file.Bytes()))), kv.ErrBadBackup)
}
