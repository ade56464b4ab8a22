package systemtest_test

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/certs"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
	"github.com/kvnode/kvnode/rest"
)

// servedReplica is a read replica with an HTTP API.
type servedReplica struct {
	*kvnode.Replica

	cfg      kvnode.ReplicaConfig
	observed *observedReplica
	client   *rest.Client
}

// serveReplica returns a replica that is ready.
func serveReplica(t *testing.T, cfg kvnode.ReplicaConfig) *servedReplica {
	t.Helper()
	observed := new(observedReplica)
	cfg.HTTP, cfg.OnEvent, cfg.Insecure = "127.0.0.1:0", observed.record, true
	r := must(kvnode.OpenReplica(t.Context(), cfg))
	t.Cleanup(func() { require.NoError(t, r.Close(context.WithoutCancel(t.Context()))) })
	require.NoError(t, r.AwaitReady(testContext(t)))
	observed.Replica = r.Replica
	return &servedReplica{Replica: r, cfg: cfg, observed: observed, client: clientOf(t, r)}
}

type rawResponse struct {
	status int
	body   string
	header http.Header
}

// sendRaw sends a request, given as "METHOD /path" and an optional body.
func sendRaw(t *testing.T, to httpServer, request string, headers ...string) rawResponse {
	t.Helper()
	parts := append(strings.SplitN(request, " ", 3), "")
	r := must(http.NewRequestWithContext(testContext(t), parts[0], "http://"+to.HTTPAddr()+parts[1], strings.NewReader(parts[2])))
	r.Close = true
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Add(name, value)
	}
	resp, err := httpClient(t).Do(r)
	require.NoError(t, err)
	defer func() { _ = resp.Body.Close() }()
	return rawResponse{resp.StatusCode, string(must(io.ReadAll(resp.Body))), resp.Header}
}

func oneKey(key, value string) []kv.KV { return []kv.KV{{Key: key, Value: []byte(value)}} }

func TestReadReplicaServesHTTP(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	for name, o := range map[string]kv.TableOptions{"t": {}, "other": {}, "ts": {Consistency: kv.Strong}, "mine": {Local: true}} {
		must(n.CreateTable(ctx, name, o))
		must(n.Put(ctx, name, oneKey("k", "core")))
	}
	r := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}, Tables: []string{"t*"}, MaxBytes: 1 << 20})

	t.Run("answers from the copy or forwards", func(t *testing.T) {
		for path, isFromCopy := range map[string]bool{
			"t/keys/k": true, "t/scan?limit=1": true, "t/count": true, "t/entries": true, "ts/keys/k?read=local": true,
			"t/entries?limit=1": false, "other/keys/k": false, "ts/keys/k": false, "t/shadow": false,
		} {
			want, got := sendRaw(t, n, "GET /v1/tables/"+path), sendRaw(t, r, "GET /v1/tables/"+path)
			require.Equal(t, []any{want.status, want.body, want.header["Etag"]}, []any{got.status, got.body, got.header["Etag"]}, path)
			require.Equal(t, isFromCopy, got.header["Kvnode-Staleness-Ms"] != nil, path)
		}
	})
	t.Run("a client reads its own writes", func(t *testing.T) {
		for i, key := range []string{"plain", "a/../b//c", "100%?&=+ #", "\xff\x00"} {
			r.observed.syncIfLate(t, must(r.client.Put(ctx, "t", oneKey(key, strconv.Itoa(i)))))
			for range 10 { // enough for the fast path
				require.Equal(t, strconv.Itoa(i), string(must(r.client.Value(ctx, "t", key))))
			}
		}
		require.Equal(t, http.StatusOK, sendRaw(t, r, "PUT /v1/tables/t/keys/a//b%2Fc?sync=false&ttl=1h v").status)
		require.Positive(t, must(n.Get(ctx, "t", "a//b/c")).TTL)
	})
	t.Run("a wrong write fails as at a core", func(t *testing.T) {
		for _, request := range []string{
			"PUT /v1/tables/t-missing/keys/k v", "PUT /v1/tables/missing/keys/k v", "POST /v1/tables/t/incr?key=k",
			"PUT /v1/tables/t/keys/k?ttl=never v", `PUT /v1/tables/t {"type":"ordered_set"}`,
			`POST /v1/txn {"then":[{"op":"del","table":"ts","key":"k"},{"op":"del","table":"t","key":"k"}]}`,
		} {
			want, got := sendRaw(t, n, request), sendRaw(t, r, request)
			require.GreaterOrEqual(t, got.status, http.StatusBadRequest, request)
			require.Equal(t, []any{want.status, want.body}, []any{got.status, got.body}, request)
		}
		require.True(t, must(r.client.CreateTable(ctx, "t", kv.TableOptions{})).Existed)
	})
	t.Run("refuses what needs a node", func(t *testing.T) {
		for _, request := range []string{"POST /v1/cluster/recover", "POST /v1/cluster/adopt", "POST /v1/feed", "GET /v1/tables/mine/explain?key=k"} {
			require.Contains(t, sendRaw(t, r, request).body, `"unsupported"`, request)
		}
		require.Equal(t, http.StatusBadRequest, sendRaw(t, r, "DELETE /v1/tables/t/keys/k?sync=").status)
	})
	t.Run("a session with a refused part does not commit", func(t *testing.T) {
		for _, refused := range []string{"?unknown=1 {}", "?sync=maybe {}", ` {"unknown":1}`} {
			session := "POST /v1/txn/sessions/" + strings.Split(sendRaw(t, r, "POST /v1/txn/sessions?timeout_ms=60000").body, `"`)[3]
			require.Equal(t, http.StatusOK, sendRaw(t, r, session+` {"then":[{"op":"del","table":"ts","key":"k"}]}`).status)
			require.Equal(t, http.StatusBadRequest, sendRaw(t, r, session+refused).status)
			require.NotEqual(t, http.StatusOK, sendRaw(t, r, session+"/commit").status)
			must(n.Get(ctx, "ts", "k"))
		}
	})
	t.Run("an aborted transaction leaves nothing", func(t *testing.T) {
		for _, via := range []kv.InteractiveTransactor{r, r.client} {
			_, err := via.Converse(ctx, func(part kv.TxnPart) error {
				must(part(kv.Txn{Then: []kv.Step{{Op: kv.OpIncr, Table: "ts", Key: "aborted", By: 1}}}))
				return io.EOF
			})
			require.ErrorIs(t, err, io.EOF)
			require.Equal(t, "k=core", pairsOf(n.Scan(ctx, "ts", kv.Query{})))
		}
	})
	t.Run("its users apply although the core has none", func(t *testing.T) {
		root, limited := newTokenUser("root", "admin"), newTokenUser("limited", "write")
		limited.line = strings.Replace(limited.line, "'*'", "t", 1)
		guarded := serveReplica(t, kvnode.ReplicaConfig{Follow: r.cfg.Follow, Tables: []string{"typo"}, UsersFile: fileWith(t, usersText(root, limited))})
		client, read := limited.at(t, guarded, ""), kv.Txn{Then: []kv.Step{{Op: kv.OpGet, Table: "ts", Key: "k"}}}
		must(client.Put(ctx, "t", oneKey("limited", "v")))
		must(root.at(t, guarded, "").Txn(ctx, read))
		for _, err := range []error{errOf(client.Txn(ctx, read)), errOf(client.Converse(ctx, nil)), errOf(client.Tables(ctx)), errOf(client.Conflicts(ctx))} {
			require.ErrorIs(t, err, access.ErrForbidden)
		}
		guarded.observed.awaitEvents(t, readreplica.NoCopy, "typo", 1)
		require.Equal(t, []string{"typo"}, must(guarded.Status(ctx)).ReadReplica.Missing)
	})
	t.Run("local tables", func(t *testing.T) { replicaKeepsLocalKeys(t, n, r) })
}

func replicaKeepsLocalKeys(t *testing.T, n *kvnode.Node, r *servedReplica) {
	t.Helper()
	ctx := testContext(t)
	require.ErrorIs(t, errOf(r.client.Get(ctx, "mine", "k")), kv.ErrNotFound)
	must(r.client.Put(ctx, "mine", oneKey("k", "replica")))
	require.EqualValues(t, 2, must(r.Incr(ctx, "mine", "n", 2)).Number)
	require.Equal(t, "k=replica n=2", pairsOf(r.Scan(ctx, "mine", kv.Query{})))
	require.Equal(t, "k=core", pairsOf(n.Scan(ctx, "mine", kv.Query{})))

	must(n.AlterTable(ctx, "mine", kv.TableOptions{TTL: "1h"}))
	require.NoError(t, r.Sync(ctx))
	must(r.Put(ctx, "mine", oneKey("large", strings.Repeat("x", 1<<20))))
	require.Positive(t, must(r.Get(ctx, "mine", "large")).TTL)
	require.ErrorIs(t, errOf(r.client.Put(ctx, "mine", oneKey("more", "v"))), kv.ErrOverloaded)
	must(r.client.Delete(ctx, "mine", []string{"large"}))
	require.Equal(t, 2, must(r.client.Table(ctx, "mine")).Keys)

	must(n.CreateTable(ctx, "unannounced", kv.TableOptions{Local: true}))
	retryUntil(t, nil, func() error { return errOf(r.client.Put(ctx, "unannounced", oneKey("k", "v"))) })
	require.Zero(t, must(n.Table(ctx, "unannounced")).Keys)

	for _, o := range []kv.TableOptions{{Local: true}, {}} {
		require.NoError(t, n.DropTable(ctx, "mine"))
		must(n.CreateTable(ctx, "mine", o))
		require.NoError(t, r.Sync(ctx))
		must(r.client.Put(ctx, "mine", oneKey("new", "v")))
		require.Equal(t, "new=v", pairsOf(r.Scan(ctx, "mine", kv.Query{})))
		require.Equal(t, o.Local, must(n.Table(ctx, "mine")).Keys == 0)
	}
}

func TestReadReplicaLendsItsLoginToNobody(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), local(t, "a")
	own, reader, writer := newTokenUser("node", "admin"), newTokenUser("reader", "read"), newTokenUser("writer", "write")
	own.line = strings.Replace(own.line, "tokens", "certificate: true, tokens", 1)
	reader.line = strings.Replace(reader.line, "'*'", "t", 1)
	cfg.TLS, cfg.UsersFile = nodeCertificate(t), fileWith(t, usersText(own, reader, writer))
	n, ca := open(t, cfg), cfg.TLS.CA
	for _, table := range []string{"t", "secret", "unselected"} {
		must(n.CreateTable(ctx, table, kv.TableOptions{}))
		must(n.Put(ctx, table, oneKey("k", "v")))
	}
	following := kvnode.ReplicaConfig{Name: "r", Follow: []string{n.HTTPAddr()}, Tables: []string{"t", "secret"}, FollowTLS: cfg.TLS}

	open := serveReplica(t, following) // it logs in by its certificate, and has no users
	must(open.client.Get(ctx, "t", "k"))
	must(writer.at(t, open, "").Put(ctx, "t", oneKey("k", "w")))
	require.ErrorIs(t, errOf(open.client.Put(ctx, "t", oneKey("k", "x"))), access.ErrUnauthenticated)
	require.ErrorIs(t, errOf(open.client.Get(ctx, "unselected", "k")), access.ErrUnauthenticated)
	require.ErrorIs(t, errOf(reader.at(t, open, "").Put(ctx, "t", oneKey("k", "x"))), access.ErrForbidden)
	awaitListed(t, n, func(all []kv.ReadReplica) bool { return all[0].Bytes > 0 })
	listed := must(reader.at(t, open, "").ReadReplicas(ctx))[0]
	require.Zero(t, listed.Bytes, "it includes a table that the user may not read")
	require.Equal(t, []any{"r", "", []string{"t"}}, []any{listed.Name, listed.User, listed.Tables})
	require.Equal(t, "node", must(own.at(t, n, ca).ReadReplicas(ctx))[0].User)

	following.FollowTLS, following.FollowToken = kvnode.TLSFiles{CA: ca}, writer.token
	following.TLS, following.UsersFile = cfg.TLS, cfg.UsersFile
	r := serveReplica(t, following)
	must(reader.at(t, r, ca).Get(ctx, "t", "k"))
	require.ErrorIs(t, errOf(reader.at(t, r, ca).Get(ctx, "secret", "k")), access.ErrForbidden)
	certified := must(rest.NewClientWith(rest.ClientConfig{Addrs: []string{r.HTTPAddr()}, TLS: must(certs.Open(certs.Files(cfg.TLS), nil)).Client()}))
	defer certified.Close()
	must(certified.Get(ctx, "secret", "k"))
	require.ErrorContains(t, errOf(certified.Put(ctx, "t", oneKey("k", "x"))), "cannot pass on a login by certificate")

	// A new token takes effect without a new copy.
	next := newTokenUser("writer", "write")
	overwrite(t, cfg.UsersFile, usersText(own, next))
	must(n.Reload(ctx, cfg))
	r.cfg.FollowToken, r.cfg.MaxStaleness = next.token, time.Hour
	require.Equal(t, []string{"MaxStaleness"}, must(r.Reload(ctx, r.cfg)))
	must(n.Put(ctx, "t", oneKey("k", "after")))
	r.observed.awaitValue(t, "t", "k", "after")
	require.Len(t, r.observed.eventsOf(readreplica.FullCopy, "t"), 1)
	require.ErrorIs(t, errOf(reader.at(t, r, ca).Get(ctx, "t", "k")), access.ErrUnauthenticated)
}
