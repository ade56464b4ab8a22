package systemtest_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// openSignUp is openSharing with further fields of the issuer, a memory limit, and a chunk store of 100 MB.
func openSignUp(t *testing.T, fields string) (context.Context, *sharingApp, *kvnode.Node) {
	t.Helper()
	app := newSharingApp(t, "new_devices_per_day: 1000, ")
	overwrite(t, app.file, strings.Replace(string(must(os.ReadFile(app.file))), "spaces: members", fields+", spaces: members", 1))
	cfg := app.config("a")
	cfg.MaxMemory, cfg.Content.MaxBytes = 1<<30, 100e6
	n := open(t, cfg)
	app.createTables(n)
	must(n.CreateTable(testContext(t), "photos", kv.TableOptions{Copies: 1}))
	return testContext(t), app, n
}

// pushAlone sends a write as the first of its own device.
func pushAlone(ctx context.Context, c *rest.Client, w push.Write) push.Answer {
	w.Number, w.Mark, w.IsNew = 1, 1, true
	copy(w.Device[:], spaces.AccountOfUser(w.Key))
	return must(push.Via(c).Send(ctx, push.Request{Writes: []push.Write{w}}))[0]
}

// waysToPut has each way in which an end user sends a value, with each way to ask for a long life. The recovery of a lost
// entry ends in a put, and an upload in parts ends in a push.
func waysToPut(ctx context.Context, c *rest.Client, table string) map[string]func(key, value string) error {
	later := time.Now().Add(1000 * time.Hour)
	put := func(item kv.KV, isBatch bool, opts ...rest.WriteOption) func(key, value string) error {
		return func(key, value string) error {
			item.Key, item.Value = key, []byte(value)
			if isBatch {
				return errOf(c.Put(ctx, table, append(oneKey(key+"2", "1"), item), opts...))
			}
			return errOf(c.Put(ctx, table, []kv.KV{item}, opts...))
		}
	}
	pushed := func(w push.Write) func(key, value string) error {
		return func(key, value string) error {
			w.Table, w.Key, w.Value = table, key, []byte(value)
			if a := pushAlone(ctx, c, w); a.Outcome != push.Delivered {
				return fmt.Errorf("%v: %s", a.Outcome, a.Message)
			}
			return nil
		}
	}
	ways := map[string]func(key, value string) error{
		"put": put(kv.KV{}, false), "put-ttl": put(kv.KV{}, false, rest.WithTTL(kv.Forever)), "put-expires": put(kv.KV{Expires: later}, false),
		"create": put(kv.KV{}, false, rest.IfAbsent()),
		"batch":  put(kv.KV{}, true), "batch-persistent": put(kv.KV{Persistent: true}, true), "batch-expires": put(kv.KV{Expires: later}, true),
		"stream": func(key, value string) error {
			return errOf(c.PutFrom(ctx, table, key, io.MultiReader(strings.NewReader(value))))
		},
	}
	if table != "comments" {
		return ways
	}
	ways["push"], ways["push-ttl"] = pushed(push.Write{}), pushed(push.Write{TTL: new(kv.Forever)})
	ways["push-expires"], ways["push-keep"] = pushed(push.Write{Expires: later}), pushed(push.Write{KeepsExpiry: true})
	ways["save"] = func(key, value string) error {
		seen, _ := c.Get(ctx, table, key)
		return errOf(c.Save(ctx, table, seen, []byte(value)))
	}
	return ways
}

func TestATableBoundsTheValuesAndLifetimesOfEndUsers(t *testing.T) {
	t.Parallel()
	const limits = "{value_bytes: 16KiB, stored_bytes: 300kB, ttl: 1h}"
	ctx, app, n := openSignUp(t, "table_limits: {comments: "+limits+", photos: "+limits+", stock: "+limits+"}")
	prefix, second, anna := app.share(n).AuthorPrefix, app.share(n).AuthorPrefix, app.as("anna", n)
	requireLife := func(table, key string, most time.Duration) {
		require.WithinRange(t, must(n.Get(ctx, table, key)).Expires, time.Now(), time.Now().Add(most+time.Second), "%s %s", table, key)
	}
	for _, table := range []string{"comments", "photos", "stock"} {
		ways := waysToPut(ctx, anna, table)
		for name, put := range ways {
			require.ErrorContains(t, put(prefix+name, text(16<<10+1)), "values of 16KiB", name)
			require.NoError(t, put(prefix+name, text(16<<10)), name)
			requireLife(table, prefix+name, time.Hour)
		}
		must(anna.Put(ctx, table, oneKey(prefix+"brief", "1"), rest.WithTTL(10*time.Minute)))
		requireLife(table, prefix+"brief", 10*time.Minute)

		must(app.root.at(t, n, "").Put(ctx, table, oneKey(prefix+"operator", text(300_000))))
		require.Zero(t, must(n.Get(ctx, table, prefix+"operator")).Expires)
		for name, put := range ways {
			require.ErrorContains(t, put(second+name, "1"), "at most 300kB for one account", name)
		}
		must(anna.Delete(ctx, table, []string{prefix + "operator"}))
		for name, put := range ways {
			require.NoError(t, put(second+name, "1"), name)
		}
	}

	must(n.Put(ctx, "stock", []kv.KV{{Key: prefix + "two", New: true, Siblings: []kv.Version{{Value: []byte("1"), Stamp: 1}, {Value: []byte("2"), Stamp: 2}}}}))
	await(t, func() bool { return len(must(anna.Conflicts(ctx, kv.OfTable("stock")))) > 0 })
	conflict := must(anna.Conflicts(ctx, kv.OfTable("stock")))[0]
	require.ErrorContains(t, errOf(anna.Resolve(ctx, conflict.ID, kv.Resolution{Pick: 1})), "put the value instead")
	require.ErrorContains(t, errOf(anna.Undo(ctx, "comments", prefix+"put", "1")), "put the value instead")
	must(anna.Put(ctx, "stock", oneKey(prefix+"two", "1")))
	requireLife("stock", prefix+"two", time.Hour)
}

func TestNewAccountsShareAPartOfTheRoom(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSignUp(t, "new_accounts: {percent: 1}")
	root, eve, mia := app.root.at(t, n, ""), app.as("eve", n), app.as("mia", n)
	must(root.ChangeEndUser(ctx, "app:anna", rest.EndUserChange{Established: new(true)}))
	ofAnna, ofEve, ofMia := app.share(n, "eve", "writer"), must(eve.Spaces().Create(ctx, rest.SpaceOptions{})), must(mia.Spaces().Create(ctx, rest.SpaceOptions{}))
	large := text(200_000)
	byTable := map[string][2]string{
		"comments": {ofEve.AuthorPrefix, ofMia.AuthorPrefix}, "photos": {ofEve.Prefix, ofMia.Prefix}, "stock": {"user/eve/", "user/mia/"},
	}
	for _, table := range []string{"stock", "photos", "comments"} {
		prefixes := byTable[table]
		// The operator's value counts for eve like her own, and is more than the share.
		must(n.Put(ctx, table, oneKey(prefixes[0]+"all", text(8e6))))
		await(t, func() bool { return errOf(mia.Put(ctx, table, oneKey(prefixes[1]+"probe", text(200)))) != nil })
		for name, put := range waysToPut(ctx, mia, table) {
			require.ErrorContains(t, put(prefixes[1]+name, large), "(new_accounts)", "%s %s", table, name)
		}
		if table == "comments" {
			require.Equal(t, push.Later, pushAlone(ctx, mia, push.Write{Table: table, Key: prefixes[1] + "absent", IsDelete: true}).Outcome)
			require.Equal(t, push.Later, pushAlone(ctx, mia, push.Write{Table: table, Key: prefixes[1] + "waits", Value: []byte("1")}).Outcome)
		}
		must(app.as("anna", n).Put(ctx, table, oneKey(ofAnna.AuthorPrefix+"k", large)))
		must(eve.Put(ctx, table, oneKey(ofAnna.Prefix+"eve/k", large)))

		top := must(root.EndUsers(ctx, rest.EndUserQuery{ByContent: table == "photos", Limit: 1}))
		require.Len(t, top, 1)
		require.Equal(t, "app:eve true", fmt.Sprint(top[0].User, " ", top[0].New))

		must(eve.Delete(ctx, table, []string{prefixes[0] + "all"}))
		if table != "stock" { // chunks and the bases of merges are kept for a while
			must(root.ChangeEndUser(ctx, "app:eve", rest.EndUserChange{Established: new(true)}))
		}
		await(t, func() bool { return errOf(mia.Put(ctx, table, oneKey(prefixes[1]+"probe", large))) == nil })
		must(root.ChangeEndUser(ctx, "app:eve", rest.EndUserChange{Established: new(false)}))
	}
}

func TestAnAccountAgesFromItsFirstWrite(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSignUp(t, "new_accounts: {percent: 1, age: 1ms}")
	isNew := func(user string) bool {
		return must(app.root.at(t, n, "").ChangeEndUser(ctx, user, rest.EndUserChange{})).New
	}
	require.True(t, isNew("app:anna"))
	require.True(t, isNew("app:a/b"))
	app.share(n)
	must(app.as("a/b", n).Put(ctx, "stock", oneKey("user/a%2Fb/k", "1")))
	await(t, func() bool { return !isNew("app:anna") && !isNew("app:a/b") })
	require.Equal(t, "app:a/b", must(app.root.at(t, n, "").EndUsers(ctx, rest.EndUserQuery{}))[0].User)
}

func TestOneUserGetsOtherLimits(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSignUp(t, "blocked: []")
	root, anna, ben, space := app.root.at(t, n, ""), app.as("anna", n), app.as("ben", n), app.share(n, "ben", "owner")
	set := func(name, value string) error {
		return errOf(root.ChangeEndUser(ctx, "app:anna", rest.EndUserChange{Limits: map[string]string{name: value}}))
	}
	var count int
	put := func(c *rest.Client, table, prefix string) func() error {
		return func() error { return errOf(c.Put(ctx, table, oneKey(fmt.Sprint(prefix, count), text(500)))) }
	}
	create := func() error { return errOf(anna.Spaces().Create(ctx, rest.SpaceOptions{})) }
	invite := func() error { return errOf(ben.Spaces().Invite(ctx, space.ID, rest.InvitationOptions{Role: "reader"})) }
	require.NoError(t, invite())
	require.NoError(t, anna.Spaces().Delete(ctx, app.share(n).ID))
	_, _, err := feedOf(ctx, t, anna)
	require.NoError(t, err)
	for name, try := range map[string]func() error{
		"value_bytes": put(anna, "stock", space.Prefix), "stored_bytes": put(anna, "stock", "user/anna/"), "content_value_bytes": put(anna, "photos", space.Prefix),
		"spaces": create, "memberships": create, "shares_per_day": create, "deleted_spaces": create,
		"streams": func() error {
			if got := sendRaw(t, n, "GET /v1/tables/stock/scan?prefix=user/anna/", "Authorization: Bearer "+app.issuer.Token(t, "anna", nil)); got.status != http.StatusOK {
				return fmt.Errorf("%d: %s", got.status, got.body)
			}
			return nil
		},
		// Anna's limits apply to whoever uses her space.
		"space_bytes": put(ben, "stock", space.Prefix), "content_space_bytes": put(ben, "photos", space.Prefix), "space_invitations": invite,
		"space_members": func() error {
			return errOf(root.Spaces().SetMember(ctx, space.ID, "app:mia", rest.SpaceMemberChange{Role: "reader"}))
		},
	} {
		count++
		require.NoError(t, set(name, "1"))
		require.ErrorContains(t, try(), "("+name+")")
		require.NoError(t, put(ben, "stock", "user/ben/")(), name)
		require.NoError(t, set(name, "default"))
		require.NoError(t, try(), name)
	}
	require.Empty(t, must(root.EndUsers(ctx, rest.EndUserQuery{Exceptions: true})))
	require.NoError(t, set("value_bytes", "2MiB"))
	must(anna.Put(ctx, "stock", oneKey("user/anna/large", text(2<<20))))

	for name, bad := range map[string]string{"bytes": "1", "streams": "0", "spaces": "1MB", "space_members": "2001", "value_bytes": ""} {
		require.ErrorIs(t, set(name, bad), rest.ErrBadRequest, name)
	}
	require.ErrorIs(t, errOf(anna.ChangeEndUser(ctx, "app:anna", rest.EndUserChange{Established: new(true)})), access.ErrForbidden)
	require.ErrorIs(t, errOf(anna.EndUsers(ctx, rest.EndUserQuery{})), access.ErrForbidden)

	require.NoError(t, anna.Spaces().Remove(ctx, space.ID, "app:anna"))
	must(root.ChangeEndUser(ctx, "app:ben", rest.EndUserChange{Limits: map[string]string{"space_bytes": "1"}}))
	require.ErrorContains(t, put(ben, "stock", space.Prefix+"later")(), "(space_bytes)", "a space that was handed over has its new owner's limits")
	require.Equal(t, "app:ben", must(root.EndUsers(ctx, rest.EndUserQuery{ByContent: true}))[0].User)
}

func TestABlockEndsEveryRouteAndStreamAtEveryNode(t *testing.T) {
	t.Parallel()
	ctx, app, a := openSharing(t, "")
	cfg := app.config("b")
	cfg.Join = []string{a.RouteAddr()}
	b := open(t, cfg)
	require.NoError(t, b.AwaitReady(ctx))
	root, space, login := app.root.at(t, a, ""), app.share(a, "eve", "writer"), "Bearer "+app.issuer.Token(t, "eve", nil)
	await(t, func() bool { return errOf(app.as("eve", b).Put(ctx, "stock", oneKey(space.Prefix+"k", "1"))) == nil })
	var watches []io.Reader
	for _, prefix := range []string{space.Prefix, "user/eve/"} {
		req := must(http.NewRequestWithContext(ctx, http.MethodGet, "http://"+b.HTTPAddr()+"/v1/tables/stock/watch?key="+prefix+"*", nil))
		req.Header.Set("Authorization", login)
		resp := must(httpClient(t).Do(req)) //nolint:bodyclose // the cleanup does
		t.Cleanup(func() { _ = resp.Body.Close() })
		watches = append(watches, resp.Body)
	}
	frames := must(app.as("eve", b).OpenFeed(ctx, feed.Request{IsDevice: true, Tables: feed.Selection{"comments"}}))
	defer func() { _ = frames.Close() }()

	must(root.ChangeEndUser(ctx, "app:eve", rest.EndUserChange{Blocked: new(true)}))
	began := time.Now()
	for _, watch := range watches {
		require.Contains(t, string(must(io.ReadAll(watch))), "is blocked")
	}
	_, _ = io.Copy(io.Discard, frames) // it may end with an error
	require.NoError(t, ctx.Err(), "the feed has stayed open")
	t.Logf("the streams ended after %v", time.Since(began))

	must(root.EraseUser(ctx, "app:eve"))
	requireBlocked(t, login, a, b)
	must(app.as("anna", b).Get(ctx, "stock", space.Prefix+"k"))
	must(root.ChangeEndUser(ctx, "app:eve", rest.EndUserChange{Blocked: new(false)}))
	require.Empty(t, must(app.as("eve", a).Spaces().List(ctx)))

	sample := must(os.ReadFile("../../../users/spaces/testdata/profile.json"))
	must(a.Put(ctx, "members", oneKey("profile/"+spaces.AccountOfUser("app:eve"), string(sample))))
	await(t, func() bool {
		return fmt.Sprint(must(root.EndUsers(ctx, rest.EndUserQuery{Exceptions: true}))) == "[{app:eve 0 0 false true map[space_bytes:1073741824] []}]"
	})
}

// requireBlocked tries every route that needs a login.
func requireBlocked(t *testing.T, login string, servers ...httpServer) {
	t.Helper()
	for route, request := range requestsForHiddenKey(t, "c0") {
		if strings.HasSuffix(route, "z") { // the probes, such as /readyz
			continue
		}
		for _, server := range servers {
			got := sendRaw(t, server, request, "Authorization: "+login)
			require.Equal(t, http.StatusUnauthorized, got.status, "%s: %s", route, got.body)
			require.Contains(t, got.body, "is blocked", route)
		}
	}
}

func TestTheUsersFileBlocksWhereThereAreNoSpaces(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openShops(t)
	app := s.withIssuer(t, "write: ['*:{sub}/']")
	require.ErrorContains(t, errOf(s.root.at(t, s.node, "").ChangeEndUser(ctx, "app:eve", rest.EndUserChange{Blocked: new(true)})), "under blocked")
	s.setIssuer(t, app, "write: ['*:{sub}/'], blocked: [eve]")
	requireBlocked(t, "Bearer "+app.Token(t, "eve", nil), s.node, s.replica(t, "", "stock"), s.replica(t, t.TempDir(), "stock"))
	must(endUser(t, app, "anna").at(t, s.node, "").Put(ctx, "stock", oneKey("anna/k", "1")))
}

func TestTheTokenOfAnErasedUserAddsNothing(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	space, eve := app.share(n), app.as("eve", n)
	code := must(app.as("anna", n).Spaces().Invite(ctx, space.ID, rest.InvitationOptions{Role: "writer"})).Code
	must(app.root.at(t, n, "").EraseUser(ctx, "app:eve"))
	again := tokenUser{token: app.issuer.Token(t, "eve", map[string]any{"iat": time.Now().Unix() + 1})}.at(t, n, "")
	for name, try := range map[string]func(*rest.Client) error{
		"create": func(c *rest.Client) error { return errOf(c.Spaces().Create(ctx, rest.SpaceOptions{})) },
		"join":   func(c *rest.Client) error { return errOf(c.Spaces().Join(ctx, code, "")) },
		"put":    func(c *rest.Client) error { return errOf(c.Put(ctx, "stock", oneKey("user/eve/k", "1"))) },
	} {
		require.ErrorContains(t, try(eve), "log in again", name)
		require.NoError(t, try(again), name)
	}
	for name, put := range waysToPut(ctx, eve, "comments") {
		require.ErrorContains(t, put(space.Prefix+"eve/"+name, "1"), "log in again", name)
	}
}

func TestASpaceLeavesTheShareOfNewAccountsOnlyIfItIsTakenOver(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSignUp(t, "new_accounts: {percent: 1}")
	root, anna := app.root.at(t, n, ""), app.as("anna", n)
	must(root.ChangeEndUser(ctx, "app:ben", rest.EndUserChange{Established: new(true)}))
	space := app.share(n, "ben", "owner")
	must(anna.Put(ctx, "stock", oneKey(space.Prefix+"k", text(1000))))
	require.NoError(t, anna.Spaces().Remove(ctx, space.ID, "app:anna"))
	require.Equal(t, "app:anna", must(root.EndUsers(ctx, rest.EndUserQuery{}))[0].User)
	require.NoError(t, app.as("ben", n).Spaces().TakeOver(ctx, space.ID, "me"))
	require.Equal(t, "app:ben", must(root.EndUsers(ctx, rest.EndUserQuery{}))[0].User)
}

func TestNoMergeExceedsTheTablesLimitOnValues(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSignUp(t, "table_limits: {photos: {value_bytes: 16KiB}}")
	require.NoError(t, n.DropTable(ctx, "photos"))
	must(n.CreateTable(ctx, "photos", historyOptions()))
	d := app.shareDocs(n, n)
	read := d.get(d.create("k", `{}`))
	must(d.anna.Save(ctx, "photos", read, []byte(d.noise("a", 10_000))))
	require.ErrorContains(t, errOf(d.ben.Save(ctx, "photos", read, []byte(d.noise("b", 10_000)))), "make this edit smaller")
	must(d.ben.Save(ctx, "photos", read, []byte(d.noise("b", 5000))))
}

func TestAnAccountWithOlderKeysAgesOnAFullNode(t *testing.T) {
	t.Parallel()
	ctx, app := testContext(t), newSharingApp(t, "")
	overwrite(t, app.file, strings.Replace(string(must(os.ReadFile(app.file))), "spaces: members", "new_accounts: {percent: 25, age: 1ms}, spaces: members", 1))
	cfg := app.config("a")
	cfg.MaxMemory = 256 << 20
	n := open(t, cfg)
	app.createTables(n)
	must(n.Put(ctx, "stock", oneKey("user/anna/old", "1")))
	put := func(user string) error {
		return errOf(app.as(user, n).Put(ctx, "stock", oneKey("user/"+user+"/k", "1")))
	}
	for i := 0; put(fmt.Sprint("probe", i)) == nil; i++ {
		must(n.Put(ctx, "stock", oneKey(strconv.Itoa(i), text(2<<20))))
	}
	await(t, func() bool { return put("anna") == nil })
	require.ErrorContains(t, put("eve"), "(new_accounts)")
}
