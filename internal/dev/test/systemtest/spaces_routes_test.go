package systemtest_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// startingNode is a node that never becomes ready, and so forwards to its peer.
type startingNode struct{ *httptest.Server }

type neverReady struct {
	gateway.Store

	peer string
}

func (neverReady) Ready() bool                 { return false }
func (n neverReady) ReadyPeer() (string, bool) { return n.peer, true }
func (n startingNode) HTTPAddr() string        { return n.Listener.Addr().String() }

func forwardingTo(t *testing.T, peer *kvnode.Node, usersFile string) startingNode {
	t.Helper()
	server := must(httpserver.NewServer(httpserver.Config{Store: neverReady{nodetest.Parts(peer), peer.HTTPAddr()}, Users: must(access.Open(usersFile)), Metrics: http.NotFoundHandler()}))
	n := startingNode{Server: httptest.NewServer(server)}
	t.Cleanup(func() {
		require.NoError(t, server.Close(context.WithoutCancel(t.Context())))
		n.Close()
	})
	return n
}

// rankOf orders the roles. Everyone else has 0.
func rankOf(role string) int {
	return 1 + slices.Index([]string{"reader", "writer", "owner", "whole table"}, role)
}

// leastRoleFor returns the role that a route needs, for a key of a shared table or for the space itself.
func leastRoleFor(route string, class endUserRoute) string {
	isRead := strings.HasPrefix(route, "GET") || strings.HasSuffix(route, "/get")
	switch {
	case strings.Contains(route, "/entries/erase"), strings.Contains(route, "/invitations"):
		return "owner"
	case strings.HasSuffix(route, "/edits"):
		return "whole table"
	case class == closed, class == filtered && !strings.Contains(route, "/conflicts/{id}"):
		return ""
	case class == ofSpaces && !strings.Contains(route, "{space}"):
		return ""
	case isRead, route == "POST /v1/spaces/{space}/lost":
		return "reader"
	case class == ofSpaces:
		return "owner"
	}
	return "writer"
}

// requestForSpace turns a result of requestsForHiddenKey into a valid request about a space.
func requestForSpace(route, request string, space rest.Space, invitation string) string {
	const table = "/v1/tables/{table}"
	switch strings.Replace(route, table, "T", 1) {
	case "GET T/scan", "GET T/entries", "GET T/count", "GET T/tree", "GET T/trash":
		request += "?prefix=" + space.Prefix
	case "GET T/watch":
		request += "?since=bad&key=" + space.Prefix + "*" // the token ends the request once it has been authorized
	case "POST /v1/spaces/{space}/lost":
		request += ` {"recover":true}`
	case "PATCH /v1/spaces/{space}":
		request += ` {"name":"secret too"}`
	case "PUT /v1/spaces/{space}/members/{user}", "POST /v1/spaces/{space}/invitations":
		request += ` {"role":"owner"}`
	}
	return strings.NewReplacer("shop1/", space.Prefix, "shop2/", space.Prefix, "prefix=shop", "prefix="+space.Prefix,
		"{space}", space.ID, "{user}", "app:anna", "{invitation}", invitation).Replace(request)
}

func TestEveryRouteGivesEachRoleInASpaceItsRights(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "spaces: 1000, shares_per_day: 1000, ")
	replica := func(dir string) httpServer {
		return serveReplica(t, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}, FollowToken: app.root.token, Tables: []string{"stock"}, UsersFile: app.file, DataDir: dir})
	}
	servers := []httpServer{n, forwardingTo(t, n, app.file), replica("")}
	if testsize.Pick(false, true) {
		servers = append(servers, replica(t.TempDir()))
	}
	anna, classes, requests := app.as("anna", n).Spaces(), classifyRoutes(), requestsForHiddenKey(t, "{id}")
	// What ends a conflict, an invitation or the space comes after the routes that need it.
	routes := slices.SortedFunc(maps.Keys(classes), func(a, b string) int {
		order := strings.NewReplacer("DELETE /v1/spaces/{space}/", "Y", "DELETE /v1/spaces", "Z", "DELETE", "X")
		return strings.Compare(order.Replace(a), order.Replace(b))
	})
	siblings := []kv.Version{{Value: []byte(`"secret"`), Stamp: 1}, {Value: []byte(`"secret too"`), Stamp: 2}}
	must(n.Put(ctx, "stock", []kv.KV{{Key: app.share(n).Prefix + "foreign", New: true, Siblings: siblings}}))

	// The table has no history, takes no saves, and its conflicts have no overlaps. Only someone with the right is told so.
	pastRights, refusal := regexp.MustCompile(`"bad_token"|history|0 overlaps|stock is not one`), regexp.MustCompile(`"(forbidden|no_space|no_conflict)"`)
	for i, server := range servers {
		space := app.share(n, "reader", "reader", "writer", "writer", "owner", "owner", "removed", "owner")
		require.NoError(t, anna.Remove(testContext(t), space.ID, "app:removed"))
		invitation := must(anna.Invite(testContext(t), space.ID, rest.InvitationOptions{Role: "reader"})).ID
		for _, who := range []string{"", "stranger", "removed", "reader", "writer", "owner"} {
			ctx := testContext(t) // beside busy tests, each request waits for a processor, and those of all roles outlast one context
			key := space.Prefix + "known-" + who
			must(n.Put(ctx, "stock", []kv.KV{{Key: key, New: true, Siblings: siblings}}))
			conflict := must(n.Get(ctx, "stock", key)).Conflict
			retryUntil(t, nil, func() error { return errOf(n.Conflict(ctx, conflict)) })
			keysBefore, membersBefore := pairsOf(n.Scan(ctx, "stock", kv.Query{Prefix: space.Prefix})), must(anna.Members(ctx, space.ID))
			var login []string
			if who != "" {
				login = []string{"Authorization: Bearer " + app.issuer.Token(t, who, nil)}
			}
			for _, route := range routes {
				request := strings.NewReplacer("{id}", conflict, "known", "known-"+who).Replace(requestForSpace(route, requests[route], space, invitation))
				got, least := sendRaw(t, server, request, login...), leastRoleFor(route, classes[route])
				var isRight bool
				switch {
				case who == "":
					isRight = got.status == http.StatusUnauthorized || route == "GET /healthz" || route == "GET /readyz" || strings.HasSuffix(route, "/statusz")
				case least == "":
					isRight = (classes[route] == closed) == (got.status == http.StatusForbidden)
				case rankOf(who) >= rankOf(least):
					isRight = got.status < 300 || got.status == http.StatusBadRequest && pastRights.MatchString(got.body)
				case rankOf(who) > 0:
					isRight = got.status == http.StatusForbidden
				default:
					absent := strings.NewReplacer(space.ID, strings.Repeat("a", len(space.ID)))
					isRight = refusal.MatchString(got.body) && absent.Replace(got.body) == sendRaw(t, server, absent.Replace(request), login...).body
				}
				showsSpace := strings.Contains(fmt.Sprint(got.header, got.body), "secret") || least == "" && strings.Contains(got.body, space.ID)
				leaks := strings.Contains(got.body, "foreign") || rankOf(who) == 0 && showsSpace
				if !isRight || leaks {
					t.Errorf("%q at server %d: %s: %d %s", who, i, request, got.status, got.body)
				}
			}
			if rankOf(who) < rankOf("writer") {
				require.Equal(t, keysBefore, pairsOf(n.Scan(ctx, "stock", kv.Query{Prefix: space.Prefix})), who)
			}
			if who != "owner" {
				require.Equal(t, membersBefore, must(anna.Members(ctx, space.ID)), who)
			}
		}
	}
}

func TestMembersOfASpaceWriteOnlyTheirOwnAuthoredKeys(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	space := app.share(n, "reader", "reader", "writer", "writer", "owner", "owner")
	annas := space.Prefix + "anna/1"
	must(n.Put(ctx, "comments", oneKey(annas, "secret")))
	for i, who := range []string{"stranger", "reader", "writer", "owner"} {
		client, own, isMember := app.as(who, n), space.Prefix+who+"/1", who != "stranger"
		moved := " 0:" + base64.StdEncoding.EncodeToString([]byte(annas))
		for j, w := range []push.Write{{Key: own}, {Key: annas}, {Key: space.Prefix + who + "2/1"}, {Key: space.Prefix + "1"}, {Key: "space/-/1"}, {Key: own + "2", Context: moved}} {
			w.Device, w.Number, w.Mark = push.DeviceID{byte(i + 1)}, uint64(j+1), 1
			w.Table, w.Value, w.IsNew = "comments", []byte("1"), true
			answer := must(push.Via(client).Send(ctx, push.Request{Writes: []push.Write{w}}))[0]
			require.Equal(t, isMember && j == 0, answer.Reason != kv.BlockedForbidden, "%s pushes %s: %v", who, w.Key, answer)
		}
		require.Equal(t, isMember, errOf(client.Get(ctx, "comments", annas)) == nil, who)
		require.ErrorIs(t, errOf(client.Delete(ctx, "comments", []string{own, annas})), access.ErrForbidden, who)
		require.ErrorIs(t, errOf(client.Count(ctx, "comments", kv.Query{Prefix: "space/"})), access.ErrForbidden, who)
		require.ErrorIs(t, errOf(client.Get(ctx, "members", "space/"+space.ID)), access.ErrForbidden, who)
		require.ErrorIs(t, errOf(client.Erase(ctx, "stock", []string{"user/" + who + "/1"})), access.ErrForbidden, who)
		recovery := fmt.Sprintf(`POST /v1/push/lost {"recover":true,"entries":[{"table":"comments","key_base64":%q,"value_base64":"MQ=="}]}`, moved[3:])
		require.Equal(t, http.StatusForbidden, sendRaw(t, n, recovery, "Authorization: Bearer "+app.issuer.Token(t, who, nil)).status, who)
		require.Equal(t, who == "owner", errOf(client.Erase(ctx, "comments", []string{annas})) == nil, who)
	}
}

func TestHistoryOfASpaceIsForItsMembersAndIsErasedWithIt(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	must(n.CreateTable(ctx, "photos", historyOptions()))
	space, anna, ben := app.share(n, "ben", "reader"), app.as("anna", n), app.as("ben", n)
	key := space.Prefix + "k"
	must(anna.Put(ctx, "photos", oneKey(key, `{"n":1}`)))
	must(anna.Delete(ctx, "photos", []string{key}))
	await(t, func() bool { return len(must(ben.Trash(ctx, "photos", kv.TrashQuery{Prefix: space.Prefix})).Keys) == 1 })
	last := must(ben.History(ctx, "photos", key, kv.HistoryQuery{})).Edits[0].ID
	require.ErrorIs(t, errOf(ben.Undo(ctx, "photos", key, last)), access.ErrForbidden)
	must(anna.Undo(ctx, "photos", key, last))
	require.NoError(t, anna.Spaces().Delete(ctx, space.ID))
	require.ErrorIs(t, errOf(anna.History(ctx, "photos", key, kv.HistoryQuery{})), access.ErrForbidden)
	await(t, func() bool { return len(must(n.History(ctx, "photos", key, kv.HistoryQuery{})).Edits) == 0 })
}
