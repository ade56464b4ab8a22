package systemtest_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/dev/test/issuertest"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// unthrottled has the limits of a test that is not about rates. On a busy machine, even its time could run out.
const unthrottled = "requests_per_second: 100000, cpu_percent: 100000"

// withIssuer adds an issuer to the users of the shops.
func (s shops) withIssuer(t *testing.T, fields string) *issuertest.Issuer {
	t.Helper()
	app := issuertest.New(t)
	s.setIssuer(t, app, fields)
	return app
}

func (s shops) setIssuer(t *testing.T, app *issuertest.Issuer, fields string) {
	t.Helper()
	overwrite(t, s.cfg.UsersFile, usersText(s.root, s.shop)+app.Section(fields))
	must(s.node.Reload(testContext(t), s.cfg))
}

func endUser(t *testing.T, app *issuertest.Issuer, subject string) tokenUser {
	t.Helper()
	return tokenUser{token: app.Token(t, subject, nil)}
}

// endUserRoute says what an end user gets from a route.
type endUserRoute int

const (
	// closed routes are refused, even with a right on all tables.
	closed endUserRoute = iota + 1
	// withinPrefixes routes are refused if they reach beyond the user's prefixes.
	withinPrefixes
	// filtered routes answer, but tell nothing of other keys.
	filtered
	// ofSpaces routes are unsupported unless the issuer has spaces.
	ofSpaces
)

// classifyRoutes must have every route. Before you open a new one to end users, make sure that it keeps to their
// prefixes and limits.
func classifyRoutes() map[string]endUserRoute {
	classes := map[string]endUserRoute{}
	for class, routes := range map[endUserRoute]string{
		withinPrefixes: `GET T/keys/{key}, PUT T/keys/{key}, DELETE T/keys/{key}, GET T/keys, PUT T/keys, DELETE T/keys,
			POST T/entries, POST T/entries/get, POST T/entries/delete, GET T/entries, GET T/scan, GET T/count, GET T/tree, GET T/watch,
			GET T/history, GET T/history/{id}, POST T/history/{id}/undo, POST T/history/{id}/go-back, POST T/restore-edit,
			POST T/undo, GET T/trash, GET T/edits`,
		filtered: `GET /healthz, GET /readyz, GET /statusz, GET /v1/statusz, GET /v1/user, GET /v1/whoami, GET /v1/tables, GET T, GET T/conflicts,
			GET /v1/conflicts, GET /v1/conflicts/{id}, GET /v1/conflicts/{id}/choices, POST /v1/conflicts/{id}/resolve, GET /v1/overlaps, POST /v1/overlaps/dismiss,
			POST /v1/feed, POST /v1/feed/{id}/sync, GET /v1/feed/{id}/entry, POST /v1/feed/{id}/entry, POST /v1/feed/{id}/poll,
			POST /v1/push, POST /v1/push/parts, POST /v1/push/lost`,
		ofSpaces: `GET /v1/spaces, POST /v1/spaces, POST /v1/spaces/join, GET /v1/spaces/{space}, PATCH /v1/spaces/{space}, DELETE /v1/spaces/{space},
			POST /v1/spaces/{space}/lost, POST /v1/spaces/{space}/takeover,
			GET /v1/spaces/{space}/members, PUT /v1/spaces/{space}/members/{user}, DELETE /v1/spaces/{space}/members/{user},
			GET /v1/spaces/{space}/invitations, POST /v1/spaces/{space}/invitations, DELETE /v1/spaces/{space}/invitations/{invitation}`,
		closed: `PUT T, PATCH T, DELETE T, DELETE T/entries, POST T/entries/erase, POST T/entries/erase-prefix, POST T/entries/delete-matching, GET T/explain,
			POST T/remove, POST T/incr, POST T/expire, POST T/persist, POST T/call, POST T/query, POST T/settle, POST T/replay,
			GET T/indexes, PUT T/indexes/{field}, DELETE T/indexes/{field}, POST T/transform, DELETE T/transform,
			GET T/shards, POST T/shards/split, POST T/shards/merge, GET T/content/check, GET /v1/cluster/content,
			PUT T/handler, DELETE T/handler, POST T/handler/rollback, POST T/handler/check, GET T/shadow, PUT T/shadow, DELETE T/shadow,
			POST /v1/txn, POST /v1/txn/sessions, POST /v1/txn/sessions/{session}, DELETE /v1/txn/sessions/{session}, POST /v1/txn/sessions/{session}/commit,
			GET /v1/backup, POST /v1/backup/increment, POST /v1/restore, POST /v1/replay, GET /v1/logs,
			GET /v1/plugins, GET /v1/plugins/{name}, PUT /v1/plugins/{name}, DELETE /v1/plugins/{name}, GET /v1/plugins/{name}/module,
			GET /v1/cluster/status, GET /v1/cluster/health, GET /v1/cluster/members, DELETE /v1/cluster/members/{name}, GET /v1/cluster/replicas,
			GET /v1/cluster/sites, GET /v1/cluster/voters, PUT /v1/cluster/voters, POST /v1/cluster/recover, POST /v1/cluster/adopt, POST /v1/cluster/accept,
			PUT /v1/cluster/backups, DELETE /v1/cluster/backups,
			GET /v1/pending, POST /v1/pending/wait, POST /v1/pending/discard, POST /v1/pending/retry, POST /v1/pending/hidden/discard, POST /v1/pending/hidden/release,
			GET /v1/multiplex, GET /v1/openapi.yaml, GET /v1/profiles/{profile}, GET /metrics,
			GET /v1/users, GET /v1/users/blocks, PATCH /v1/users/{user}, POST /v1/users/{user}/erase`,
	} {
		for route := range strings.SplitSeq(routes, ",") {
			method, path, _ := strings.Cut(strings.TrimSpace(route), " ")
			classes[method+" "+strings.Replace(path, "T", "/v1/tables/{table}", 1)] = class
		}
	}
	return classes
}

func TestEveryRouteKeepsAnEndUserWithinThePrefixes(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openShops(t)
	app := s.withIssuer(t, "write: ['*:{sub}/'], limits: {"+unthrottled+"}")
	replica, device := s.replica(t, "", "stock"), s.replica(t, t.TempDir(), "stock")
	var conflicts []kv.Conflict
	await(t, func() bool { conflicts = must(s.node.Conflicts(ctx)); return len(conflicts) > 0 })
	before, requests, classes := must(s.node.Get(ctx, "stock", hiddenKey)), requestsForHiddenKey(t, conflicts[0].ID), classifyRoutes()
	require.Equal(t, slices.Sorted(maps.Keys(requests)), slices.Sorted(maps.Keys(classes)), "classify every route")

	login := "Authorization: Bearer " + app.Token(t, "shop1", nil)
	for _, server := range []httpServer{s.node, replica, device} {
		for route, class := range classes {
			got := sendRaw(t, server, requests[route], login)
			require.NotContains(t, fmt.Sprint(got.header, got.body), "secret", route)
			require.NotContains(t, got.body, s.node.HTTPAddr(), route)
			switch class {
			case ofSpaces:
				require.Contains(t, got.body, `"unsupported"`, route)
				require.Contains(t, got.body, "spaces are not turned on", route)
			case filtered:
				require.NotEqual(t, http.StatusForbidden, got.status, "%s: %s", route, got.body)
				require.NotContains(t, got.body, hiddenKey, route)
				require.NotRegexp(t, `"(keys|bytes|conflicts)":[1-9]`, got.body, route)
			case closed, withinPrefixes:
				require.Equal(t, http.StatusForbidden, got.status, "%s: %s", route, got.body)
			}
		}
	}
	require.Contains(t, respAt(t, s.node).do("AUTH "+app.Token(t, "shop1", nil)), "only over HTTP")
	writes := []push.Write{{Device: push.DeviceID{1}, Number: 1, Mark: 1, Table: "stock", Key: hiddenKey, IsDelete: true, Context: before.Context}}
	require.Equal(t, kv.BlockedForbidden, must(push.Via(endUser(t, app, "shop1").at(t, s.node, "")).Send(ctx, push.Request{Writes: writes}))[0].Reason)

	s.setIssuer(t, app, "write: ['*'], limits: {"+unthrottled+"}")
	for route, class := range classes {
		if class == closed {
			require.Equal(t, http.StatusForbidden, sendRaw(t, s.node, requests[route], login).status, route)
		}
	}
	require.Equal(t, http.StatusForbidden, sendRaw(t, s.node, "GET /v1/tables/stock/scan?content="+strings.Repeat("0", 64), login).status)
	require.Equal(t, before.Siblings, must(s.node.Get(ctx, "stock", hiddenKey)).Siblings)
	require.ErrorIs(t, errOf(s.node.Get(ctx, "stock", "shop1/tea")), kv.ErrNotFound)
}

func TestAnIndexLookupStaysWithinOnePrefix(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openShops(t)
	app := s.withIssuer(t, "write: ['*:{sub}/'], limits: {"+unthrottled+"}")
	for key, name := range map[string]string{"shop1/b": "milk", "shop1/a": "tea", "shop1/c": "tea", "shop0/secret": "tea", "shop10/secret": "tea", "shop3/x": "secret"} {
		must(s.node.Put(ctx, "stock", oneKey(key, `{"name":"`+name+`"}`)))
	}
	for _, server := range []httpServer{s.node, s.replica(t, "", "stock")} {
		for _, user := range []tokenUser{s.shop, endUser(t, app, "shop1")} {
			client, login := user.at(t, server, ""), "Authorization: Bearer "+user.token
			q, keys := kv.Query{Prefix: "shop1/", Index: kv.IndexQuery{Field: "name", From: kv.Null{}}, Limit: 1}, []string{}
			for isFirst := true; isFirst || q.After != ""; isFirst = false {
				page := must(client.ScanPage(ctx, "stock", q))
				for _, e := range page.Entries {
					keys = append(keys, e.Key)
				}
				cursor, _ := base64.RawURLEncoding.DecodeString(page.Next)
				require.NotContains(t, page.Next+string(cursor), "secret")
				q.After = page.Next
			}
			require.Equal(t, []string{"shop1/b", "shop1/a", "shop1/c"}, keys)
			require.JSONEq(t, `{"count":2}`, sendRaw(t, server, "GET /v1/tables/stock/count?prefix=shop1/&index=name&equal=tea", login).body)
			for _, query := range []string{"", "&prefix=shop", "&prefix=shop0/", "&key=shop1*"} {
				for _, route := range []string{"scan", "entries", "count", "tree"} {
					got := sendRaw(t, server, "GET /v1/tables/stock/"+route+"?index=name&equal=tea"+query, login)
					require.Equal(t, http.StatusForbidden, got.status, "%s %s: %s", route, query, got.body)
				}
			}
		}
	}
}

func TestAPrefixAllowsScansWatchesAndConflicts(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openShops(t)
	app := s.withIssuer(t, "write: ['*:{sub}/'], read: ['*:{sub}.archive/'], limits: {"+unthrottled+"}")
	siblings := []kv.Version{{Value: []byte("1"), Stamp: 1}, {Value: []byte("2"), Stamp: 2}}
	for i, user := range []tokenUser{s.shop, endUser(t, app, "shop1")} {
		table := fmt.Sprint("t", i)
		must(s.node.CreateTable(ctx, table, kv.TableOptions{Unresolved: kv.Keep}))
		for _, key := range []string{"shop1/a", "shop1/b", "shop10/secret", "shop1.secret", "shop1.archive/c"} {
			must(s.node.Put(ctx, table, []kv.KV{{Key: key, New: true, Siblings: siblings}}))
		}
		login, client := "Authorization: Bearer "+user.token, user.at(t, s.node, "")
		for query, isWithin := range map[string]bool{
			"prefix=shop1/": true, "key=shop1/*": true, "from=shop1/&to=shop10": true, "prefix=shop1/&key=*": true, "prefix=shop1/&from=a&to=z": true,
			"": false, "prefix=shop1": false, "key=shop1?*": false, "key=shop1[/0]*": false, "from=shop1/": false, "from=shop1/&to=shop11": false, "to=shop1/z": false,
		} {
			for _, route := range []string{"scan", "entries", "count"} {
				got := sendRaw(t, s.node, "GET /v1/tables/"+table+"/"+route+"?"+query, login)
				require.NotContains(t, got.body, "secret")
				if isWithin {
					require.Regexp(t, `shop1/b|"count":2`, got.body, query)
				} else {
					require.Contains(t, got.body, `such as \"shop1`, query)
				}
			}
		}
		open := sendRaw(t, s.node, "GET /v1/tables/"+table+"/conflicts", login).body
		require.Equal(t, 2+i, strings.Count(open, `"id"`), open)

		var own []kv.Conflict
		await(t, func() bool { own = must(client.Conflicts(ctx, kv.OfTable(table))); return len(own) == 2+i })
		for _, c := range own {
			require.Len(t, must(client.Conflict(ctx, c.ID)).Versions, 2)
			_, err := client.Resolve(ctx, c.ID, kv.Resolution{Value: []byte("3")})
			require.Equal(t, c.Key == "shop1.archive/c", err != nil, "%s: %v", c.Key, err)
		}
		var seen []string
		for change, err := range must(client.WatchSince(ctx, table, kv.Pattern{Key: "shop1/*"}, kv.SinceStart)) {
			require.NoError(t, err)
			if change.Entry.Key == "shop1/last" {
				break
			}
			if change.Entry.Key != "" {
				seen = append(seen, change.Entry.Key)
			}
			if len(seen) == 2 {
				must(s.node.Put(ctx, table, oneKey("shop2/secret", "1")))
				must(s.node.Put(ctx, table, oneKey("shop1/last", "1")))
			}
		}
		require.ElementsMatch(t, []string{"shop1/a", "shop1/b"}, seen)
	}
}

func TestAWatchEndsWithItsPrefixOrItsToken(t *testing.T) {
	t.Parallel()
	s := openShops(t)
	app := s.withIssuer(t, "read: ['stock:{sub}/', 'stock:{sub}.more/']")
	watch := func(token, prefix string) io.Reader {
		req := must(http.NewRequestWithContext(testContext(t), http.MethodGet, "http://"+s.node.HTTPAddr()+"/v1/tables/stock/watch?key="+prefix+"*", nil))
		req.Header.Set("Authorization", "Bearer "+token)
		resp := must(httpClient(t).Do(req)) //nolint:bodyclose // the cleanup does
		t.Cleanup(func() { _ = resp.Body.Close() })
		return resp.Body
	}
	narrowed := watch(app.Token(t, "a", nil), "a.more/")
	expiring := watch(app.Token(t, "a", map[string]any{"exp": time.Now().Add(-58 * time.Second).Unix()}), "a/")
	s.setIssuer(t, app, "read: ['stock:{sub}/']")
	require.Contains(t, string(must(io.ReadAll(narrowed))), `"code":"forbidden"`)
	require.Contains(t, string(must(io.ReadAll(expiring))), "the token has expired")
}

func TestAnEndUsersDeviceLearnsNoAddress(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openShops(t)
	app := s.withIssuer(t, "write: ['notes:{sub}/']")
	must(s.node.CreateTable(ctx, "notes", kv.TableOptions{Handler: "json-merge"}))
	anna := endUser(t, app, "anna")
	device := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{s.node.HTTPAddr()}, FollowToken: anna.token, DataDir: t.TempDir()})
	must(device.Put(ctx, "notes", oneKey("anna/list", "[]")))
	require.NoError(t, device.AwaitPending(ctx))
	require.Equal(t, "[]", string(must(s.node.Get(ctx, "notes", "anna/list")).Value))

	for token, addr := range map[string]string{anna.token: "", s.shop.token: s.node.HTTPAddr()} {
		blocks := must(feedClientOf(t, s.node, token).post(ctx, "/v1/feed", feed.Request{Replica: "d", IsDevice: true}.Encode()))
		require.Equal(t, addr, feedtest.NewReader(t, feed.Decompress(blocks), nil).First.Cluster.Cores[0].HTTP)
		require.NoError(t, blocks.Close())
	}
}

func TestAttachmentsKeepToPrefixesAndLimits(t *testing.T) {
	t.Parallel()
	cfg, root, app := onDisk(t, "a", t.TempDir()), newTokenUser("root", "admin"), issuertest.New(t)
	cfg.UsersFile = fileWith(t, usersText(root)+app.Section("write: ['photos:{sub}/'], limits: {value_bytes: 1kB, content_value_bytes: 300kB, content_stored_bytes: 500kB, "+unthrottled+"}"))
	ctx, n := testContext(t), open(t, cfg)
	must(n.CreateTable(ctx, "photos", kv.TableOptions{Copies: 1}))
	anna, photo := endUser(t, app, "anna").at(t, n, ""), bytes.Repeat([]byte("x"), 200_000)
	unsized := func(value []byte) io.Reader { return io.MultiReader(bytes.NewReader(value)) }

	must(anna.PutFrom(ctx, "photos", "anna/1", unsized(photo)))
	must(anna.Put(ctx, "photos", []kv.KV{{Key: "anna/2", Value: photo}}))
	require.Equal(t, photo, must(anna.Get(ctx, "photos", "anna/1")).Value)
	require.Equal(t, 2, must(anna.Count(ctx, "photos", kv.Query{Prefix: "anna/"})))
	require.ErrorIs(t, errOf(anna.PutFrom(ctx, "photos", "anna/3", unsized(photo))), access.ErrQuotaExceeded)
	must(anna.PutFrom(ctx, "photos", "anna/2", unsized(photo)))
	must(anna.Delete(ctx, "photos", []string{"anna/2"}))
	require.ErrorContains(t, errOf(anna.PutFrom(ctx, "photos", "anna/1", unsized(slices.Concat(photo, photo)))), "content_value_bytes")
	must(anna.PutFrom(ctx, "photos", "anna/3", unsized(photo)))

	ben := endUser(t, app, "ben").at(t, n, "")
	require.ErrorIs(t, errOf(ben.OpenValue(ctx, "photos", "anna/1")), access.ErrForbidden)
	require.ErrorIs(t, errOf(ben.PutFrom(ctx, "photos", "anna/1", unsized(photo))), access.ErrForbidden)
	hash := must(n.Get(ctx, "photos", "anna/1")).Content.Hash
	require.ErrorIs(t, errOf(ben.Count(ctx, "photos", kv.Query{Prefix: "ben/", Content: hash})), access.ErrForbidden)
}

func text(size int) string { return `"` + strings.Repeat("x", size-2) + `"` }

func TestAPrefixStoresNoMoreThanItsLimit(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openShops(t)
	app := s.withIssuer(t, "write: ['notes:{sub}/'], limits: {value_bytes: 10kB, stored_bytes: 25kB, "+unthrottled+"}")
	must(s.node.CreateTable(ctx, "notes", kv.TableOptions{Handler: "json-merge"}))
	must(s.node.Put(ctx, "notes", oneKey("anna/old", text(9000))))
	anna, ben := endUser(t, app, "anna").at(t, s.node, ""), endUser(t, app, "ben").at(t, s.node, "")

	require.ErrorContains(t, errOf(anna.Put(ctx, "notes", oneKey("anna/1", text(10_001)))), "value_bytes")
	require.ErrorContains(t, errOf(anna.Put(ctx, "notes", oneKey("anna/1", text(500_000)))), "value_bytes")
	must(anna.Put(ctx, "notes", oneKey("anna/1", text(9000))))
	require.ErrorIs(t, errOf(anna.Put(ctx, "notes", oneKey("anna/2", text(9000)))), access.ErrQuotaExceeded)
	require.ErrorIs(t, errOf(anna.Put(ctx, "notes", slices.Concat(oneKey("anna/2", text(4000)), oneKey("anna/3", text(4000))))), access.ErrQuotaExceeded)
	must(ben.Put(ctx, "notes", oneKey("ben/2", text(9000))))

	s.setIssuer(t, app, "write: ['notes:{sub}/'], limits: {value_bytes: 1kB, stored_bytes: 2kB, "+unthrottled+"}")
	seen := must(anna.Get(ctx, "notes", "anna/1"))
	must(anna.Put(ctx, "notes", oneKey("anna/1", text(8000)), rest.WithContext(seen.Context)))
	require.ErrorIs(t, errOf(anna.Put(ctx, "notes", oneKey("anna/1", text(7000)), rest.WithContext(seen.Context))), kv.ErrValueTooLarge, "a sibling would add to it")
	must(anna.Delete(ctx, "notes", []string{"anna/1", "anna/old"}))
	for i := 0; ; i++ {
		if _, err := anna.Put(ctx, "notes", oneKey(fmt.Sprint("anna/", i), "0")); err != nil {
			require.ErrorIs(t, err, access.ErrQuotaExceeded)
			require.InDelta(t, 14, i, 2, "keys count even if their values are tiny")
			break
		}
	}
}

func TestOneUserCannotLeaveASharedKeyWithoutAResult(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openShops(t)
	app := s.withIssuer(t, "write: ['notes:shared/'], limits: {value_bytes: 10kB, "+unthrottled+"}")
	must(s.node.CreateTable(ctx, "notes", kv.TableOptions{Handler: "json-merge"}))
	anna, eve := endUser(t, app, "anna").at(t, s.node, ""), endUser(t, app, "eve").at(t, s.node, "")
	must(anna.Put(ctx, "notes", oneKey("shared/k", "{}")))
	seen := must(anna.Get(ctx, "notes", "shared/k"))
	must(anna.Save(ctx, "notes", seen, []byte(`{"first":1}`)))

	require.ErrorIs(t, errOf(eve.Save(ctx, "notes", seen, []byte("not JSON"))), kv.ErrInvalidValue)
	require.ErrorIs(t, errOf(eve.Put(ctx, "notes", []kv.KV{{Key: "shared/k", Siblings: []kv.Version{{Value: []byte("1")}, {Value: []byte("2")}}}})), access.ErrForbidden)
	for i := range 300 {
		must(eve.Save(ctx, "notes", seen, fmt.Appendf(nil, `{"n%d":1}`, i)))
	}
	var err error
	for i := 0; err == nil && i < 100; i++ {
		_, err = eve.Save(ctx, "notes", seen, fmt.Appendf(nil, `{"large%d":%s}`, i, text(6000)))
	}
	require.ErrorIs(t, err, kv.ErrValueTooLarge)

	must(anna.Save(ctx, "notes", seen, []byte(`{"second":2}`)))
	merged := must(anna.Get(ctx, "notes", "shared/k"))
	require.Equal(t, kv.Resolved, merged.State)
	require.Regexp(t, `"first".*"second"|"second".*"first"`, string(merged.Value))
	require.Less(t, len(merged.Value), 20_000)
}

func TestRefusalsNameTheirLimitAndSpareOtherUsers(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openShops(t)
	app := s.withIssuer(t, "write: ['notes:{sub}/'], limits: {requests_per_second: 10, streams: 1, new_devices_per_day: 1, cpu_percent: 1}")
	must(s.node.CreateTable(ctx, "notes", kv.TableOptions{Handler: "json-merge", AcceptOldWrites: true})) // the pushes name no table ID
	ask := func(subject, request string) string {
		got := sendRaw(t, s.node, request, "Authorization: Bearer "+app.Token(t, subject, nil))
		return fmt.Sprint(got.status, got.header.Values("Retry-After"), got.body)
	}

	keys := make([]string, 5000)
	for i := range keys {
		keys[i] = fmt.Sprint("a/", i)
	}
	must(endUser(t, app, "a").at(t, s.node, "").GetMany(ctx, "notes", keys))
	require.Regexp(t, `^429 \[\d\d\d\].*requests_per_second`, ask("a", "GET /v1/whoami"), "a renewed token has the same account")

	for _, err := range must(endUser(t, app, "b").at(t, s.node, "").WatchSince(ctx, "notes", kv.Pattern{Key: "b/*"}, kv.SinceNow)) {
		require.NoError(t, err)
		require.Regexp(t, `^429.*streams`, ask("b", "GET /v1/tables/notes/scan?prefix=b/"))
		break
	}

	pusher := push.Via(endUser(t, app, "c").at(t, s.node, ""))
	from := func(device byte, number uint64) ([]push.Answer, error) {
		return pusher.Send(ctx, push.Request{Writes: []push.Write{{
			Device: push.DeviceID{device}, Number: number, Mark: number, Table: "notes", Key: fmt.Sprint("c/", number), Value: []byte("1"), IsNew: true,
		}}})
	}
	require.Equal(t, push.Delivered, must(from(1, 1))[0].Outcome)
	require.ErrorContains(t, errOf(from(2, 2)), "new_devices_per_day")
	require.Equal(t, push.Delivered, must(from(1, 2))[0].Outcome)

	d := endUser(t, app, "d").at(t, s.node, "")
	must(d.Put(ctx, "notes", oneKey("d/k", text(900_000))))
	old := must(d.Get(ctx, "notes", "d/k"))
	refusal := ""
	for i := 0; !strings.HasPrefix(refusal, "429"); i++ {
		require.Less(t, i, 40, "each merge counts as 30 ms, and the burst is 300")
		must(d.Put(ctx, "notes", oneKey("d/k", text(900_001+i)), rest.WithContext(old.Context)))
		refusal = ask("d", "GET /v1/tables/notes/scan?prefix=d/none")
	}
	require.Regexp(t, `cpu_percent.*visit all its keys`, refusal)
	require.Regexp(t, `^200`, ask("e", "GET /v1/tables/notes/scan?prefix=e/"))
}

func TestDeletingAKeySeveralTimesFreesItOnce(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openShops(t)
	anna := endUser(t, s.withIssuer(t, "write: ['stock:{sub}/'], limits: {stored_bytes: 100kB, "+unthrottled+"}"), "anna").at(t, s.node, "")
	var err error
	for i := 0; err == nil; i++ {
		require.Less(t, i, 30)
		if _, err = anna.Put(ctx, "stock", slices.Concat(oneKey(fmt.Sprint("anna/", i), text(4000)), oneKey("anna/t", text(1000)))); err == nil {
			must(anna.Delete(ctx, "stock", slices.Repeat([]string{"anna/t"}, 10)))
		}
	}
	require.ErrorIs(t, err, access.ErrQuotaExceeded)
}

func TestLimitsDoNotRefuseAWriteThatAlreadyCounts(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openShops(t)
	anna := endUser(t, s.withIssuer(t, "write: ['notes:{sub}/'], limits: {value_bytes: 10kB, stored_bytes: 25kB, "+unthrottled+"}"), "anna").at(t, s.node, "")
	must(s.node.CreateTable(ctx, "notes", kv.TableOptions{Handler: "text-merge", AcceptOldWrites: true}))
	must(anna.Put(ctx, "notes", oneKey("anna/saved", "")))
	seen, large := must(anna.Get(ctx, "notes", "anna/saved")), []byte(text(9000))
	save := func(id string) error {
		return errOf(anna.Save(kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: id}), "notes", seen, large))
	}
	send := func(number uint64, base []byte) push.Answer {
		w := push.Write{Device: push.DeviceID{1}, Number: number, Mark: 1, Table: "notes", Key: "anna/pushed", Value: large, Base: base, IsNew: base == nil}
		return must(push.Via(anna).Send(ctx, push.Request{Writes: []push.Write{w}}))[0]
	}
	require.NoError(t, save("first"))
	require.Equal(t, push.Delivered, send(1, nil).Outcome)
	require.EqualValues(t, "value_too_large", send(2, []byte(text(31_000))).Reason, "the base counts")

	must(anna.Put(ctx, "notes", slices.Concat(oneKey("anna/saved", "short"), oneKey("anna/pushed", "short"))))
	must(anna.Put(ctx, "notes", slices.Concat(oneKey("anna/1", text(9000)), oneKey("anna/2", text(9000)))))
	require.NoError(t, save("first"))
	require.Equal(t, push.Delivered, send(1, nil).Outcome)
	require.ErrorIs(t, save("second"), access.ErrQuotaExceeded)
	require.EqualValues(t, "quota_exceeded", send(3, nil).Reason)
}

func TestAnEndUserCannotSendCostlyPatternsOrUploads(t *testing.T) {
	t.Parallel()
	s := openShops(t)
	login := "Authorization: Bearer " + s.withIssuer(t, "write: ['stock:{sub}/']").Token(t, "a", nil)
	for request, want := range map[string]int{
		"GET /v1/tables/stock/count?key=a/*/b&value=%7B%7D":                                    http.StatusOK,
		"GET /v1/tables/stock/count?key=a/*&value=*aaaab":                                      http.StatusForbidden,
		"GET /v1/tables/stock/count?key=a/*" + strings.Repeat("a", 33):                         http.StatusForbidden,
		"GET /v1/tables/stock/watch?key=a/*&value=%7B%7D":                                      http.StatusForbidden,
		"POST /v1/push/parts?offset=0&size=9000000&upload=" + push.Digest{1}.String() + " one": http.StatusRequestEntityTooLarge,
	} {
		require.Equal(t, want, sendRaw(t, s.node, request, login).status, request)
	}
}

func TestHealthTellsAnEmptyKeySetFromAFailedFetch(t *testing.T) {
	t.Parallel()
	s := openShops(t)
	overwrite(t, s.cfg.UsersFile, usersText(s.root)+fmt.Sprintf("issuers: [{name: app, issuer: app, keys: %q, audience: kvnode}]\n", fileWith(t, `{"keys":[]}`)))
	must(s.node.Reload(testContext(t), s.cfg))
	report := sendRaw(t, s.node, "GET /v1/cluster/health", "Authorization: Bearer "+s.root.token).body
	require.Contains(t, report, "has no signing key")
	require.NotContains(t, report, "cannot fetch")

	s.withIssuer(t, "read: [notes]")
	require.Empty(t, must(s.node.Status(testContext(t))).FailingIssuers)
}

func TestHealthAndMetricsNameAnIssuerWithoutKeys(t *testing.T) {
	t.Parallel()
	provider := httptest.NewServer(http.NotFoundHandler())
	defer provider.Close()
	cfg, root := local(t, "a"), newTokenUser("root", "admin")
	cfg.UsersFile = fileWith(t, usersText(root)+fmt.Sprintf("issuers: [{name: app, issuer: %q, audience: kvnode, read: [notes]}]\n", provider.URL))
	n, login := open(t, cfg), "Authorization: Bearer "+root.token
	awaitStatus(t, n, func(s kvnode.Status) bool { return s.FailingIssuers["app"] == kv.IssuerKeysNone })
	require.Contains(t, sendRaw(t, n, "GET /v1/cluster/health", login).body, "none of its users can log in")
	require.Contains(t, sendRaw(t, n, "GET /metrics", login).body, `kvnode_issuers_failing{keys="none"} 1`)
}
