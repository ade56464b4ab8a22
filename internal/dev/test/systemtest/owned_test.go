package systemtest_test

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/features/owned"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const services = "services"

func service(key, value string) []kv.KV { return []kv.KV{{Key: key, Value: []byte(value)}} }

// awaitServices waits until each store has exactly these entries in the table services.
func awaitServices(t *testing.T, want string, stores ...kv.Scanner) {
	t.Helper()
	retryUntil(t, nil, func() error {
		for i, s := range stores {
			if got := pairsOf(s.Scan(t.Context(), services, kv.Query{})); got != want {
				return fmt.Errorf("store %d has %q, not %q", i, got, want)
			}
		}
		return nil
	})
}

func TestOwnedTableSurvivesANetworkSplit(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, nil, "a", "b", "c")
	a, b, c := l.Node("a"), l.Node("b"), l.Node("c")
	for table, grace := range map[string]kv.Grace{services: "1s", "kept": kv.GraceForever} {
		must(a.CreateTable(ctx, table, kv.TableOptions{Owned: grace}))
		for _, name := range []string{"a", "b", "c"} {
			must(l.Node(name).Put(ctx, table, service(name+"/k", "1")))
		}
	}
	require.ErrorIs(t, errOf(clientOf(t, a).Delete(ctx, services, []string{"b/k"})), kv.ErrNotOwner)

	l.Cut([]string{"a"}, []string{"b", "c"})
	must(a.Put(ctx, services, service("a/new", "2"), kv.WithAck(kv.AckLocal)))
	must(b.Put(ctx, services, service("b/k", "2"), kv.WithAck(kv.AckLocal)))
	awaitServices(t, "b/k=2 c/k=1", b, c)
	awaitServices(t, "a/k=1 a/new=2 b/k=1 c/k=1", a)
	l.Heal()
	require.NoError(t, l.AwaitWhole(ctx))
	awaitServices(t, "a/k=1 a/new=2 b/k=2 c/k=1", a, b, c)
	require.Empty(t, must(a.Conflicts(ctx)))

	closeNode(t, c)
	require.ErrorIs(t, errOf(b.Get(ctx, services, "c/k")), kv.ErrNotFound)
	require.Equal(t, "a/k=1 b/k=1 c/k=1", pairsOf(b.Scan(ctx, "kept", kv.Query{})))
}

func TestRowsOfAnAbsentOwnerCanBeDeleted(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, services, kv.TableOptions{Owned: kv.GraceForever}))
	must(n.Put(ctx, services, service("a/k", "1")))
	client, r := clientOf(t, n), serveReplica(t, kvnode.ReplicaConfig{Name: "r", Follow: []string{n.HTTPAddr()}})
	for _, key := range []string{"r/db", "r/web1", "r/web2"} {
		must(r.Put(ctx, services, service(key, "1")))
	}
	require.ErrorIs(t, errOf(client.Delete(ctx, services, []string{"gone/k", "r/db"})), kv.ErrNotOwner)
	require.ErrorIs(t, errOf(client.DeleteMatching(ctx, services, kv.Pattern{Key: "r/*"})), kv.ErrNotOwner)

	require.NoError(t, r.Close(ctx))
	await(t, func() bool { return len(must(n.ReadReplicas(ctx))) == 0 })
	require.ErrorIs(t, errOf(client.Put(ctx, services, service("r/db", "2"))), kv.ErrNotOwner)
	require.ErrorIs(t, errOf(n.Delete(ctx, services, []string{"r/db"}, kv.IfPresent())), kv.ErrUnsupported)
	require.ErrorIs(t, errOf(client.DeleteMatching(ctx, services, kv.Pattern{Key: "*/*"})), kv.ErrUnsupported)
	require.ErrorIs(t, errOf(client.DeleteMatching(ctx, services, kv.Pattern{Key: "a/*"})), kv.ErrNotOwner)
	require.Equal(t, 2, must(client.DeleteMatching(ctx, services, kv.Pattern{Key: "r/web*"})))
	require.Equal(t, "a/k=1 r/db=1", pairsOf(n.Scan(ctx, services, kv.Query{})))
	must(client.Delete(ctx, services, []string{"r/db"}))
	require.Equal(t, "a/k=1", pairsOf(n.Scan(ctx, services, kv.Query{})))
}

func TestOwnedTableRefusesOtherWrites(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, services, kv.TableOptions{Owned: "1h"}))
	seen := must(n.Put(ctx, services, service("a/k", "1"))).Contexts[0]
	update := func(kv.Entry) ([]byte, error) { return nil, kv.ErrDeleteKey }
	for verb, err := range map[string]error{
		"context":         n.Set(ctx, services, "a/k", nil, kv.WithContext(seen)),
		"if unchanged":    errOf(n.Delete(ctx, services, []string{"a/k"}, kv.IfUnchanged(seen))),
		"if present":      n.Set(ctx, services, "a/k", nil, kv.IfPresent()),
		"ttl":             n.Set(ctx, services, "a/k", nil, kv.WithTTL(time.Hour)),
		"expires":         errOf(n.Put(ctx, services, []kv.KV{{Key: "a/k", Expires: time.Now()}})),
		"siblings":        errOf(n.Put(ctx, services, []kv.KV{{Key: "a/k", Siblings: make([]kv.Version, 2)}})),
		"incr":            errOf(n.Incr(ctx, services, "a/k", 1)),
		"expire":          errOf(n.Expire(ctx, services, "a/k", time.Hour)),
		"persist":         errOf(n.Persist(ctx, services, "a/k")),
		"update":          errOf(n.Update(ctx, services, "a/k", update)),
		"update all":      errOf(n.UpdateAll(ctx, services, update)),
		"delete matching": errOf(n.DeleteMatching(ctx, services, kv.Pattern{Key: "none*"})),
		"remove":          errOf(n.Remove(ctx, services, "a/k", []byte("1"))),
		"command":         errOf(n.CallCommand(ctx, services, kv.FunctionCall{Plugin: "calc", Keys: []string{"a/k"}})),
		"settle":          errOf(n.Settle(ctx, services)),
	} {
		require.ErrorIs(t, err, kv.ErrUnsupported, verb)
	}
	require.ErrorIs(t, errOf(n.Put(ctx, services, []kv.KV{{Key: "a/k"}, {Key: "ab/k"}})), kv.ErrNotOwner)
	large, batch := make([]byte, owned.MaxBytes/64-10), make([]kv.KV, 64)
	for i := range batch {
		batch[i] = kv.KV{Key: "a/" + strconv.Itoa(i), Value: large}
	}
	require.ErrorIs(t, errOf(n.Put(ctx, services, batch)), kv.ErrValueTooLarge)
	require.Equal(t, "a/k=1", pairsOf(n.Scan(ctx, services, kv.Query{})))

	must(n.CreateTable(ctx, "ordinary", kv.TableOptions{}))
	client, claimed := clientOf(t, n), asOwner("r")
	require.ErrorIs(t, errOf(client.Delete(ctx, "ordinary", []string{"r/k"}, claimed)), kv.ErrNotOwner)
	require.ErrorIs(t, errOf(client.Delete(ctx, services, []string{"a/k"}, claimed)), kv.ErrNotOwner)
	require.ErrorContains(t, errOf(client.Persist(ctx, "ordinary", "r/k", claimed)), "Kvnode-Owner")
	require.ErrorContains(t, errOf(client.Put(ctx, services, service("/k", ""), asOwner(""))), "Kvnode-Owner")
}

func TestOwnedRowsSurviveATrapAndARestore(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, services, kv.TableOptions{Owned: kv.GraceForever}))
	require.NoError(t, n.Set(ctx, services, "a/old", []byte("1")))
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	must(n.Delete(ctx, services, []string{"a/old"}))
	require.NoError(t, n.Set(ctx, services, "a/new", []byte("2")))
	trapOn(t, n)
	awaitStatus(t, n, func(s kvnode.Status) bool { return s.Restarts == 1 && s.Ready })
	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), func(o *kv.RestoreOptions) { o.Mode = kv.RestoreReplace }))
	awaitServices(t, "a/new=2", n)

	other := open(t, local(t, "b"))
	must(other.Restore(ctx, bytes.NewReader(backup.Bytes())))
	require.Equal(t, kv.GraceForever, must(other.Table(ctx, services)).Options.Owned)
	awaitServices(t, "a/old=1", other)
}

//nolint:gochecknoglobals // a flag of the test binary.
var writeOwned = flag.String("write-owned", "", "write a data directory with an owned table there, for testdata/owned")

func TestOwnedTableOnDiskOpensWithoutTheRowsOfThePreviousProcess(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), t.TempDir()
	if *writeOwned != "" {
		n := open(t, asSample(onDisk(t, "a", *writeOwned)))
		must(n.CreateTable(ctx, services, kv.TableOptions{Owned: kv.GraceForever}))
		must(n.Put(ctx, services, service("a/k", "1")))
		must(n.Put(ctx, services, service("r/k", "1"), func(o *kv.WriteOptions) { o.Internal.Claim = &caller.Claim{Name: "r"} }))
		closeNode(t, n)
		require.NoError(t, os.RemoveAll(filepath.Join(*writeOwned, "cache")))
		require.NoError(t, os.RemoveAll(filepath.Join(*writeOwned, "members.json")))
	}
	require.NoError(t, os.CopyFS(dir, os.DirFS(inRepo("testdata/owned"))))
	awaitServices(t, "r/k=1", open(t, asSample(onDisk(t, "a", dir))))
}

func asOwner(name string) rest.WriteOption {
	return rest.WithInternal(caller.WriteOptions{Claim: &caller.Claim{Name: name}})
}
