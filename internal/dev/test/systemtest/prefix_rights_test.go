package systemtest_test

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// hiddenKey belongs to another shop. The requests that name it have only the word "known", so a response
// with the word "secret" has leaked a value, or the name of another key.
const hiddenKey = "shop2/known"

// shops is a node on which the user shop may write the keys with the prefix shop1/ in every table.
type shops struct {
	node       *kvnode.Node
	cfg        kvnode.Config
	root, shop tokenUser
}

func withPrefix(name, grant string) tokenUser {
	u := newTokenUser(name, "write")
	u.line = strings.Replace(u.line, "['*']", "['"+grant+"']", 1)
	return u
}

func openShops(t *testing.T) shops {
	t.Helper()
	return openShopsAt(t, local(t, "a"))
}

func openShopsAt(t *testing.T, cfg kvnode.Config) shops {
	t.Helper()
	s := shops{cfg: cfg, root: newTokenUser("root", "admin"), shop: withPrefix("shop", "*:shop1/")}
	s.cfg.UsersFile = fileWith(t, usersText(s.root, s.shop))
	servingRESP(&s.cfg)
	s.node = open(t, s.cfg)
	ctx := testContext(t)
	must(s.node.CreateTable(ctx, "stock", kv.TableOptions{Type: kv.OrderedSet}))
	must(s.node.AddIndex(ctx, "stock", kv.Index{Field: "name"}))
	siblings := []kv.Version{{Value: []byte(`{"name":"secret"}`), Stamp: 1}, {Value: []byte(`{"name":"secret too"}`), Stamp: 2}}
	for _, key := range []string{hiddenKey, "shop2/secret"} {
		must(s.node.Put(ctx, "stock", []kv.KV{{Key: key, New: true, Siblings: siblings}}))
		must(s.node.Get(ctx, "stock", key))
	}
	return s
}

// replica returns one that copies all keys of the tables, and has the node's users. With a directory it is a device.
func (s shops) replica(t *testing.T, dir string, tables ...string) *servedReplica {
	t.Helper()
	return serveReplica(t, kvnode.ReplicaConfig{
		Follow: []string{s.node.HTTPAddr()}, FollowToken: s.root.token, Tables: tables, UsersFile: s.cfg.UsersFile, DataDir: dir,
	})
}

// requestsForHiddenKey returns a request for each route in the OpenAPI document, which lists them all.
func requestsForHiddenKey(t *testing.T, conflict string) map[string]string {
	t.Helper()
	var doc struct {
		Paths map[string]map[string]any
	}
	require.NoError(t, yaml.Unmarshal([]byte(httpserver.OpenAPI()), &doc))
	const own, hidden = `{"key":"shop1/tea"}`, `{"key":"` + hiddenKey + `"}`
	const entries, keys = "POST /v1/tables/{table}/entries", ` {"keys":[` + own + `,` + hidden + `]}`
	more := map[string]string{
		entries: ` {"entries":[{"key":"shop1/tea","value":"1"},{"key":"` + hiddenKey + `","value":"1"}]}`, entries + "/get": keys, entries + "/delete": keys,
		"POST /v1/txn":                    ` {"then":[{"op":"get","table":"stock","key":"shop1/tea"}]}`,
		"POST /v1/replay":                 ` {"table":"stock"}`,
		"POST /v1/conflicts/{id}/resolve": ` {"pick":1}`,
		"GET /v1/cluster/health":          "?status=true",
	}
	more["POST /v1/tables/{table}/handler/check"] = ` {"handler_config":"{\"/a\":\"sum\"}"}`
	more[entries+"/erase"] = keys
	more["POST /v1/tables/{table}/undo"] = "?user=root&since=2020-01-01T00:00:00Z&prefix=shop"
	more[entries+"/erase-prefix"] = "?prefix=shop"
	for _, method := range []string{"GET", "PUT", "DELETE"} {
		more[method+" /v1/tables/{table}/keys"] = "?key=" + hiddenKey
	}
	for _, route := range []string{"GET /v1/tables/{table}/history", "GET /v1/tables/{table}/history/{id}", "POST /v1/tables/{table}/history/{id}/undo"} {
		more[route] = "?key=" + hiddenKey
	}
	more["POST /v1/tables/{table}/history/{id}/go-back"] = "?key=" + hiddenKey
	more["POST /v1/tables/{table}/restore-edit"] = ` {"key":"` + hiddenKey + `","place":[],"loser":{"value":{}},"winner":{"removed":true}}`
	fill := strings.NewReplacer("{table}", "stock", "{key}", hiddenKey, "{field}", "name", "{id}", conflict, "{profile}", "goroutine", "{name}", "x", "{session}", "x")
	requests := map[string]string{}
	for path, item := range doc.Paths {
		for _, method := range []string{"GET", "PUT", "POST", "PATCH", "DELETE"} {
			if route := method + " " + path; item[strings.ToLower(method)] != nil && path != "/" && path != "/{key}" {
				requests[route] = fill.Replace(route) + more[route]
			}
		}
	}
	return requests
}

// routesOpenToEveryUser returns the routes that need no right, or filter their results. A new route has to
// refuse a user who has only prefixes, unless it is added here.
func routesOpenToEveryUser() []string {
	return []string{
		"GET /healthz", "GET /readyz", "GET /statusz", "GET /v1/statusz", "GET /v1/openapi.yaml", "GET /v1/user", "GET /v1/whoami", "GET /v1/multiplex",
		"GET /v1/users/blocks",
		"GET /v1/tables", "GET /v1/tables/{table}", "GET /v1/tables/{table}/conflicts", "GET /v1/plugins", "GET /v1/plugins/{name}",
		"GET /v1/conflicts", "GET /v1/conflicts/{id}", "GET /v1/conflicts/{id}/choices", "POST /v1/conflicts/{id}/resolve",
		"GET /v1/overlaps", "POST /v1/overlaps/dismiss",
		"GET /v1/cluster/status", "GET /v1/cluster/health", "GET /v1/cluster/members", "GET /v1/cluster/replicas", "GET /v1/cluster/sites", "GET /v1/cluster/voters",
		"POST /v1/feed", "POST /v1/feed/{id}/sync", "GET /v1/feed/{id}/entry", "POST /v1/feed/{id}/entry", "POST /v1/feed/{id}/poll",
		"POST /v1/push", "POST /v1/push/parts", "POST /v1/push/lost",
		"GET /v1/pending", "POST /v1/pending/wait", "POST /v1/pending/discard", "POST /v1/pending/retry",
	}
}

func TestNoRouteShowsOrChangesKeysOutsideAPrefix(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openShops(t)
	replica, device := s.replica(t, "", "stock"), s.replica(t, t.TempDir(), "stock")
	var conflicts []kv.Conflict
	await(t, func() bool { conflicts = must(s.node.Conflicts(ctx)); return len(conflicts) > 0 })
	before, requests := must(s.node.Get(ctx, "stock", hiddenKey)), requestsForHiddenKey(t, conflicts[0].ID)
	require.Contains(t, sendRaw(t, s.node, requests["GET /v1/conflicts/{id}"], "Authorization: Bearer "+s.root.token).body, "secret")

	for _, server := range []httpServer{s.node, replica, device} {
		for _, route := range slices.Sorted(maps.Keys(requests)) {
			got := sendRaw(t, server, requests[route], "Authorization: Bearer "+s.shop.token)
			require.NotContains(t, fmt.Sprint(got.header, got.body), "secret", route)
			if slices.Contains(routesOpenToEveryUser(), route) {
				require.NotContains(t, got.body, hiddenKey, route)
			} else {
				require.Equal(t, http.StatusForbidden, got.status, "%s: %s", route, got.body)
			}
		}
	}
	writes := []push.Write{{Device: push.DeviceID{1}, Number: 1, Mark: 1, Table: "stock", Key: hiddenKey, IsDelete: true, Context: before.Context}}
	require.Equal(t, kv.BlockedForbidden, must(push.Via(s.shop.at(t, s.node, "")).Send(ctx, push.Request{Writes: writes}))[0].Reason)
	require.ErrorIs(t, errOf(push.Via(s.root.at(t, replica, "")).Send(ctx, push.Request{Writes: writes})), kv.ErrUnsupported)

	require.Equal(t, before.Siblings, must(s.node.Get(ctx, "stock", hiddenKey)).Siblings)
	require.ErrorIs(t, errOf(s.node.Get(ctx, "stock", "shop1/tea")), kv.ErrNotFound, "a batch is refused as a whole")
}

func TestAPrefixAllowsGetPutAndDeleteInPlainTables(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openShops(t)
	others := map[string]kv.TableOptions{"strong": {Consistency: kv.Strong}, "local": {Local: true}}
	for name, o := range others {
		must(s.node.CreateTable(ctx, name, o))
	}
	replica := s.replica(t, "", "stock", "strong", "local")
	hidden := must(s.node.Get(ctx, "stock", hiddenKey))
	for _, server := range []httpServer{s.node, replica} {
		shop := s.shop.at(t, server, "")
		must(shop.Put(ctx, "stock", oneKey("shop1/tea", "7")))
		must(shop.Modify(ctx, "stock", "shop1/tea", func(e kv.Entry) ([]byte, error) { return append(e.Value, '0'), nil }))
		require.Equal(t, "70", string(must(shop.GetMany(ctx, "stock", []string{"shop1/tea", "shop1/milk"}))[0].Value))
		require.ErrorIs(t, errOf(shop.Put(ctx, "stock", oneKey("shop1/tea", "1"), rest.WithContext(hidden.Context))), kv.ErrBadContext)
		must(shop.Delete(ctx, "stock", []string{"shop1/tea"}))
		require.ErrorIs(t, errOf(shop.Get(ctx, "stock", "shop1/tea")), kv.ErrNotFound)
		require.ErrorIs(t, errOf(shop.Get(ctx, "missing", "shop1/tea")), kv.ErrNoTable)
		for name := range others {
			require.ErrorIs(t, errOf(shop.Put(ctx, name, oneKey("shop1/tea", "7"))), access.ErrForbidden, name)
			require.ErrorIs(t, errOf(shop.Get(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), name, "shop1/tea")), access.ErrForbidden, name)
		}
	}
	require.JSONEq(t, `{"name":"shop","metrics":false,"read_prefixes":["shop1/"],"write_prefixes":["shop1/"]}`,
		sendRaw(t, s.node, "GET /v1/user?table=stock", "Authorization: Bearer "+s.shop.token).body)
}

func TestAPrefixIsEnoughToRunADevice(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openShops(t)
	must(s.node.CreateTable(ctx, "sales", kv.TableOptions{Handler: "json-merge"}))
	must(s.node.Put(ctx, "sales", slices.Concat(oneKey("shop1/tea", "1"), oneKey("shop2/secret", "1"))))
	device := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{s.node.HTTPAddr()}, FollowToken: s.shop.token, DataDir: t.TempDir()})
	require.True(t, must(device.client.Put(ctx, "sales", oneKey("shop1/milk", "2"))).Pending)
	require.ErrorIs(t, errOf(device.client.Put(ctx, "sales", oneKey("shop2/milk", "2"))), access.ErrForbidden)
	must(s.node.Put(ctx, "sales", oneKey("shop2/live", "1")))
	require.NoError(t, device.AwaitPending(ctx))

	require.Equal(t, "2", string(must(s.node.Get(ctx, "sales", "shop1/milk")).Value))
	require.ElementsMatch(t, []string{"shop1/milk=2", "shop1/tea=1"}, strings.Fields(pairsOf(device.Match(ctx, "sales", kv.Pattern{Key: "*"}))))
	require.Empty(t, pairsOf(device.Match(ctx, "stock", kv.Pattern{Key: "*"})))
}

func TestADeviceHidesPendingWritesOutsideAPrefix(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openShops(t)
	must(s.node.CreateTable(ctx, "sales", kv.TableOptions{Handler: "json-merge"}))
	device := s.replica(t, t.TempDir(), "sales")
	require.NoError(t, s.node.Close(ctx))
	must(s.root.at(t, device, "").Put(ctx, "sales", oneKey("shop2/secret", "1")))
	must(s.shop.at(t, device, "").Put(ctx, "sales", oneKey("shop1/tea", "1")))
	for request, want := range map[string]string{
		"GET /v1/pending": "shop1/tea", "POST /v1/pending/wait?timeout_ms=1": "not_ready", "POST /v1/pending/discard?all=true": "forbidden",
		"POST /v1/pending/discard?table=sales&key=" + hiddenKey: "forbidden", "PUT /v1/tables/sales/keys/" + hiddenKey: "forbidden",
		"GET /v1/cluster/status": "pending",
	} {
		body := sendRaw(t, device, request, "Authorization: Bearer "+s.shop.token).body
		require.Contains(t, body, want, request)
		require.NotContains(t, body, "secret", request)
	}
	require.Len(t, must(device.Pending(ctx)), 2)
}

func TestReplicaDoesNotLeaveAPrefixToACoreWithoutUsers(t *testing.T) {
	t.Parallel()
	ctx, n, shop := testContext(t), open(t, local(t, "a")), withPrefix("shop", "stock:shop1/")
	must(n.CreateTable(ctx, "stock", kv.TableOptions{}))
	users := fileWith(t, usersText(newTokenUser("root", "admin"), shop))
	replica := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}, Tables: []string{"stock"}, UsersFile: users})
	require.ErrorIs(t, errOf(shop.at(t, replica, "").Put(ctx, "stock", oneKey(hiddenKey, "1"))), access.ErrForbidden)
}

func TestRedisClientsGetNothingFromAPrefix(t *testing.T) {
	t.Parallel()
	s := openShops(t)
	root := respAt(t, s.node)
	require.Equal(t, "OK", root.do("AUTH "+s.root.token+"; SET shop1/tea secret; SET shop2/secret 1"))
	for _, command := range redis.Commands() {
		args := append([]string{command.Name}, slices.Repeat([]string{"shop1/tea"}, max(command.Arity, -command.Arity)-1)...)
		shop := respAt(t, s.node)
		require.Equal(t, "OK", shop.do("AUTH "+s.shop.token))
		reply := shop.call(args...)
		require.NotContains(t, reply, "secret", command.Name)
		if command.Is(redis.Read | redis.Write) {
			require.Contains(t, reply, "NOPERM", command.Name)
		}
		require.NoError(t, shop.Close())
	}
	require.Equal(t, "secret", root.do("GET shop1/tea"))
}
