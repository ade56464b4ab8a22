package systemtest_test

// The steps of docs/operations/recovery.md, beside a read replica with default settings.

import (
	"bytes"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/porttest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// startReplicaWithTables creates an eventual, a strong and an owned table, and returns a replica that has
// the value "old" in the first two, and a row in the third.
func startReplicaWithTables(t *testing.T, n *kvnode.Node) *servedReplica {
	t.Helper()
	ctx := testContext(t)
	retryUntil(t, nil, func() error { return createBank(ctx, n) })
	must(n.CreateTable(ctx, "carts", kv.TableOptions{}))
	must(n.CreateTable(ctx, services, kv.TableOptions{Owned: "1s"}))
	r := serveReplica(t, kvnode.ReplicaConfig{Name: "r", Follow: []string{n.HTTPAddr()}})
	setAndAwait(t, n, r, "old")
	must(r.Put(ctx, services, service("r/web", "1")))
	return r
}

func setAndAwait(t *testing.T, n *kvnode.Node, r *servedReplica, value string) {
	t.Helper()
	for _, table := range []string{"bank", "carts"} {
		setEventually(t, n, table, value)
		r.observed.awaitValue(t, table, "k", value)
	}
}

// awaitNotReady waits until a replica admits that it cannot follow, and checks that it keeps its copy.
func awaitNotReady(t *testing.T, r *servedReplica, kept string) {
	t.Helper()
	await(t, func() bool { return sendRaw(t, r, "GET /readyz").status == http.StatusServiceUnavailable })
	require.Contains(t, must(r.client.Status(t.Context())).ReadReplica.Problem, "cannot follow")
	require.Equal(t, kept, string(must(r.client.Value(t.Context(), "carts", "k"))))
}

// requireFollows waits until a replica is back at the value "old", and then uses it.
func requireFollows(t *testing.T, r *servedReplica, n *kvnode.Node) {
	t.Helper()
	for _, table := range []string{"bank", "carts"} {
		r.observed.awaitValue(t, table, "k", "old")
		retryUntil(t, nil, func() error { return errOf(r.client.Put(t.Context(), table, oneKey("k", "new"))) })
		awaitValue(t, n, table, "new")
		r.observed.awaitValue(t, table, "k", "new")
	}
	await(t, func() bool { return sendRaw(t, r, "GET /readyz").status == http.StatusOK }) // once it has all three tables
	awaitServices(t, "r/web=1", n, r)
}

func TestReadReplicaFollowsARecoveryFromALostMajority(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	for name, losesWrites := range map[string]bool{"the survivor has all writes": false, "writes are lost": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cfg := testContext(t), onDisk(t, "a", t.TempDir())
			cfg.HTTP = porttest.Reserve(t)
			a := open(t, cfg)
			join := func(name string) *kvnode.Node {
				joining := onDisk(t, name, t.TempDir())
				joining.Join = []string{a.RouteAddr()}
				return open(t, joining)
			}
			b, c := join("b"), join("c")
			r := startReplicaWithTables(t, a)
			retryUntil(t, nil, func() error { return a.SetVoters(ctx, []string{"a", "b", "c"}) })
			await(t, func() bool { return len(must(r.Members(ctx))) == 3 })
			if losesWrites {
				closeNode(t, a)
				setAndAwait(t, b, r, "lost")
			}
			closeNode(t, b)
			closeNode(t, c)
			if losesWrites {
				a = open(t, cfg)
				awaitNotReady(t, r, "lost")
			}

			retryUntil(t, nil, func() error { return errOf(a.Recover(ctx, []string{"b", "c"})) })
			if !losesWrites {
				setAndAwait(t, a, r, "recovered")
				setAndAwait(t, a, r, "old")
			}
			for _, lost := range []string{"b", "c"} {
				retryUntil(t, nil, func() error { return a.Forget(ctx, lost) })
			}
			d, _ := join("d"), join("e")
			retryUntil(t, nil, func() error { return a.SetVoters(ctx, []string{"a", "d", "e"}) })
			requireFollows(t, r, d)
		})
	}
}

func TestReadReplicaFollowsARestoreOntoNewMachines(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), configWithDir(t, "a", t.TempDir())
	cfg.HTTP = porttest.Reserve(t)
	a := open(t, cfg)
	r := startReplicaWithTables(t, a)
	must(r.Delete(ctx, services, []string{"r/web"}))
	var backup bytes.Buffer
	require.NoError(t, a.Backup(ctx, &backup))
	must(r.Put(ctx, services, service("r/web", "1")))
	setAndAwait(t, a, r, "lost")
	closeNode(t, a)

	cfg.Name, cfg.DataDir = "x", t.TempDir()
	x := open(t, cfg)
	y := open(t, configWithDir(t, "y", t.TempDir(), x.RouteAddr()))
	awaitNotReady(t, r, "lost")
	must(clientOf(t, y).Restore(ctx, bytes.NewReader(backup.Bytes())))
	requireFollows(t, r, x)
}
