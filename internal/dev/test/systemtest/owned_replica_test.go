package systemtest_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/porttest"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
)

func TestOwnedRowsOfReplicasThatShareAName(t *testing.T) {
	t.Parallel()
	root, reader := newTokenUser("root", "admin"), newTokenUser("reader", "read")
	cfg := local(t, "a")
	cfg.UsersFile = fileWith(t, usersText(root, reader))
	ctx, n := testContext(t), open(t, cfg)
	must(n.CreateTable(ctx, services, kv.TableOptions{Owned: "1h"}))
	start := func(name string, u tokenUser, tables ...string) *observedReplica {
		return openReplica(t, readreplica.Config{Name: name, Cores: []string{n.HTTPAddr()}, Tables: tables, Token: u.token})
	}
	first := start("r", root, services)
	readOnly, unselected, nameless, likeCore := start("r", reader, services), start("r", root), start("", root, services), start("a", root, services)
	require.ErrorIs(t, errOf(readOnly.Put(ctx, services, service("r/k", "0"))), access.ErrForbidden)
	require.ErrorIs(t, errOf(unselected.Put(ctx, services, service("r/k", "0"))), kv.ErrNotOwner)
	require.ErrorIs(t, errOf(unselected.Put(ctx, services, service("a/k", "0"))), kv.ErrNotOwner)
	require.ErrorIs(t, errOf(nameless.Put(ctx, services, service("/k", "0"))), kv.ErrNotOwner)
	require.ErrorIs(t, errOf(likeCore.Put(ctx, services, service("a/k", "0"))), kv.ErrNameTaken)
	require.ErrorIs(t, errOf(first.Put(ctx, services, service("a/k", "0"))), kv.ErrNotOwner)
	first.syncIfLate(t, must(first.Put(ctx, services, service("r/first", "1"))))
	require.Equal(t, "1", string(must(first.Value(ctx, services, "r/first"))))

	second := start("r", root, services)
	must(second.Put(ctx, services, service("r/second", "2")))
	require.ErrorIs(t, errOf(first.Put(ctx, services, service("r/refused", "1"))), kv.ErrNameTaken)
	awaitServices(t, "r/second=2", n, first)
	first.awaitEvents(t, readreplica.RepairFailed, "", 1)
	require.Contains(t, must(first.Status(ctx)).ReadReplica.Problem, "also named r")
	first.Close()
	must(n.Get(ctx, services, "r/second"))
	second.Close()
	require.Empty(t, pairsOf(n.Scan(ctx, services, kv.Query{})))
}

func TestOwnedRowsOfAReplicaAreDeliveredLaterAndOutliveTheCleanup(t *testing.T) {
	t.Parallel()
	cfg := onDisk(t, "a", t.TempDir())
	cfg.HTTP = porttest.Reserve(t)
	ctx, n := testContext(t), open(t, cfg)
	must(n.CreateTable(ctx, services, kv.TableOptions{Owned: "1s"}))
	r := openReplica(t, readreplica.Config{Name: "r", Cores: []string{cfg.HTTP}, Tables: []string{services}})
	must(r.Put(ctx, services, service("r/old", "1")))
	closeNode(t, n)
	require.ErrorIs(t, errOf(r.Put(ctx, services, service("r/new", "2"))), kv.ErrNotAcknowledged)
	require.ErrorIs(t, errOf(r.Delete(ctx, services, []string{"r/old"})), kv.ErrNotAcknowledged)
	require.ErrorIs(t, errOf(r.Put(ctx, services, service("r/"+strings.Repeat("k", kv.MaxKeyBytes), ""))), kv.ErrBadKey)

	n = open(t, cfg)
	awaitServices(t, "r/new=2", n, r)
	before := must(n.Get(ctx, services, "r/new")).Siblings
	must(clientOf(t, n).Put(ctx, services, service("stopped/a/b", "3"), asOwner("stopped")))
	awaitServices(t, "r/new=2", n)
	require.Equal(t, before, must(n.Get(ctx, services, "r/new")).Siblings, "the row of a live replica was never deleted")
}

func TestOwnedRowsReturnWithTheirTable(t *testing.T) {
	t.Parallel()
	ctx, n, o := testContext(t), open(t, local(t, "a")), kv.TableOptions{Owned: "1h"}
	must(n.CreateTable(ctx, services, o))
	r := serveReplica(t, kvnode.ReplicaConfig{Name: "r", Follow: []string{n.HTTPAddr()}})
	must(n.Put(ctx, services, service("a/k", "v")))
	must(r.client.Put(kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: "import"}), services, service("r/k", "v")))
	require.NoError(t, n.DropTable(ctx, services))
	r.observed.awaitEvents(t, readreplica.NoCopy, services, 1)
	must(n.CreateTable(ctx, services, o))
	awaitServices(t, "a/k=v r/k=v", n)
}
