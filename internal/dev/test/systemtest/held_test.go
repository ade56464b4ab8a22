package systemtest_test

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"strconv"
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

const (
	order17   = "co/acme/17/"
	heldRules = "write: ['orders:co/{office}/', 'photos:co/{office}/'], held: ['orders:co/{org}/'], held_with: [photos], "
	// withBen has Ben as the holder of a record, and Anna as its former holder.
	withBen = `{"app:ben":true,"app:anna":"2999-01-01T00:00:00Z"}`
)

func orderWith(holders, more string) string { return `{"holders":` + holders + `,` + more + `}` }

// company is a node at which the users of an issuer can hold the records of the table orders.
type company struct {
	shops

	app *issuertest.Issuer
}

func openCompany(t *testing.T, o kv.TableOptions) company {
	t.Helper()
	c := company{shops: openShopsAt(t, onDisk(t, "a", t.TempDir()))}
	c.app = c.withIssuer(t, heldRules+"limits: {"+unthrottled+"}")
	createOrders(t, c.node, o)
	return c
}

func documentsWithSums() kv.TableOptions {
	return kv.TableOptions{Type: kv.OrderedSet, Handler: "json-merge", Merge: kv.MergeThreeWay, HandlerConfig: new(`{"/parts":"sum"}`)}
}

func createOrders(t *testing.T, n *kvnode.Node, o kv.TableOptions) {
	t.Helper()
	must(n.CreateTable(testContext(t), "orders", o))
	must(n.CreateTable(testContext(t), "photos", kv.TableOptions{Copies: 1}))
}

func (c company) technician(t *testing.T, name string) tokenUser {
	t.Helper()
	return tokenUser{token: c.app.Token(t, name, map[string]any{"org": "acme"})}
}

// assign stores a record in which Ben is a holder, and waits until the node knows that.
func (c company) assign(t *testing.T, value string) {
	t.Helper()
	must(c.node.Put(testContext(t), "orders", oneKey(order17, value)))
	c.awaitRecords(t, c.node, "ben", 1)
}

func (c company) awaitRecords(t *testing.T, at httpServer, name string, n int) {
	t.Helper()
	client := c.technician(t, name).at(t, at, "")
	await(t, func() bool {
		held := must(client.WhoAmI(testContext(t))).Held[0].NumRecords
		return held != nil && *held == n
	})
}

func (c company) idOfOrders(t *testing.T) uint64 {
	t.Helper()
	return idOfTable(t, c.root.at(t, c.node, ""), "orders")
}

func idOfTable(t *testing.T, root *rest.Client, table string) uint64 {
	t.Helper()
	ctx := testContext(t)
	frames := must(root.OpenFeed(ctx, feed.Request{IsDevice: true, Tables: feed.Selection{table}}))
	defer func() { require.NoError(t, frames.Close()) }()
	sync := func(id string, s feed.Sync) error { return root.SyncFeed(ctx, id, s) }
	return nextSection(feedtest.NewReader(t, frames, sync), feed.Begin).ID
}

// pushEdit delivers a device's edit of a read, and returns the answer. Each call is made by another device.
func pushEdit(t *testing.T, client *rest.Client, tableID uint64, read kv.Entry, change func(*push.Write)) push.Answer {
	t.Helper()
	w := push.Write{Device: push.DeviceID([]byte(rand.Text())), Number: 1, Mark: 1, Table: "orders", TableID: tableID, Key: read.Key, Base: read.Value, Context: read.Context, KeepsExpiry: true}
	change(&w)
	return must(push.Via(client).Send(testContext(t), push.Request{Writes: []push.Write{w}}))[0]
}

func withValue(text string) func(*push.Write) { return func(w *push.Write) { w.Value = []byte(text) } }

func TestEveryRouteTreatsAHolderAFormerHolderAndAStranger(t *testing.T) {
	t.Parallel()
	ctx, c := testContext(t), openCompany(t, documentsWithSums())
	c.setIssuer(t, c.app, "held: ['stock:{org}/'], limits: {"+unthrottled+"}")
	const record = "shop2/known/"
	value := orderWith(withBen, `"name":"secret"`)
	siblings := []kv.Version{{Value: []byte(value), Stamp: 1}, {Value: []byte(orderWith(withBen, `"name":"secret too"`)), Stamp: 2}}
	must(c.node.Put(ctx, "stock", []kv.KV{{Key: record, New: true, Siblings: siblings}}))
	before := must(c.node.Get(ctx, "stock", record))
	login := func(name, org string) string {
		return "Authorization: Bearer " + c.app.Token(t, name, map[string]any{"org": org})
	}
	await(t, func() bool {
		return strings.Contains(sendRaw(t, c.node, "GET /v1/tables/stock/keys?key="+record, login("ben", "shop2")).body, "secret")
	})
	replica := c.replica(t, "", "stock")
	outsiders := map[string]string{"former": login("anna", "shop2"), "colleague": login("carl", "shop2"), "namesake": login("ben", "shop3")}

	classes := classifyRoutes()
	for route, request := range requestsForHiddenKey(t, before.Conflict) {
		// For a holder, the hidden key is one beside her record.
		ofRecord := strings.NewReplacer("keys/"+hiddenKey, "keys/shop2%2Fknown%2F", hiddenKey, record).Replace(request)
		attempts := map[string][2]string{"holder": {request, login("ben", "shop2")}}
		for who, header := range outsiders {
			attempts[who] = [2]string{ofRecord, header}
		}
		if classes[route] == closed {
			attempts["holder of the key"] = [2]string{ofRecord, login("ben", "shop2")}
		}
		for who, attempt := range attempts {
			for _, server := range []httpServer{c.node, replica} {
				got, what := sendRaw(t, server, attempt[0], attempt[1]), who+": "+route
				if who == "holder" && classes[route] == filtered {
					require.NotContains(t, got.body, "shop2/secret", what) // she sees her own record's conflict
					continue
				}
				require.NotContains(t, fmt.Sprint(got.header, got.body), "secret", what)
				if classes[route] == closed || classes[route] == withinPrefixes {
					require.Equal(t, http.StatusForbidden, got.status, "%s: %s", what, got.body)
				}
			}
		}
	}
	require.Equal(t, before.Siblings, must(c.node.Get(ctx, "stock", record)).Siblings)
}

func TestAHolderUsesHerRecordAsAPrefix(t *testing.T) {
	t.Parallel()
	ctx, c := testContext(t), openCompany(t, documentsWithSums())
	c.assign(t, orderWith(withBen, `"parts":1`))
	for i, server := range []httpServer{c.node, c.replica(t, "", "orders")} {
		ben := c.technician(t, "ben").at(t, server, "")
		read := must(ben.Get(ctx, "orders", order17))
		// A client's library may write the holders in another order, and with other escapes.
		reordered := `{"parts":` + strconv.Itoa(i+2) + `, "holders":{"app:anna":"2999-01-01T00:00:00Z", "app:\u0062en":true}}`
		must(ben.Save(ctx, "orders", read, []byte(reordered)))
		must(ben.Put(ctx, "orders", oneKey(order17+"note", "1")))
		require.Equal(t, 2, must(ben.Count(ctx, "orders", kv.Query{Prefix: order17})))
		must(ben.Delete(ctx, "orders", []string{order17 + "note"}))
		require.ErrorIs(t, errOf(ben.Count(ctx, "orders", kv.Query{Prefix: "co/acme/"})), access.ErrForbidden)
		require.ErrorContains(t, errOf(ben.Get(ctx, "orders", "co/acme/170/")), "does not hold")
		require.ErrorContains(t, errOf(ben.Get(ctx, "orders", "co/acme/17")), "one segment and a slash")
	}
	require.Contains(t, string(must(c.node.Get(ctx, "orders", order17)).Value), `"parts":3`)

	ben := c.technician(t, "ben").at(t, c.node, "")
	changes := must(ben.WatchSince(ctx, "orders", kv.Pattern{Key: order17 + "*"}, kv.SinceNow))
	must(c.node.Put(ctx, "orders", oneKey(order17, orderWith(`{"app:carl":true}`, `"parts":3`))))
	for _, err := range changes {
		if err != nil {
			break // the watch ends with her right
		}
	}
	require.NoError(t, ctx.Err())
	require.ErrorIs(t, errOf(ben.Get(ctx, "orders", order17)), access.ErrForbidden)
}

func TestAHolderCannotChangeHoldersNorDeleteOrExpireHerRecord(t *testing.T) {
	t.Parallel()
	ctx, o := testContext(t), documentsWithSums()
	o.History, o.Storage = "1h", kv.OnDisk
	c := openCompany(t, o)
	must(c.node.Put(ctx, "orders", oneKey(order17, orderWith(`{"app:carl":true}`, `"parts":1`))))
	stale := must(c.node.Get(ctx, "orders", order17))
	c.assign(t, orderWith(withBen, `"parts":1`))
	ben, id := c.technician(t, "ben").at(t, c.node, ""), c.idOfOrders(t)
	read, edits := must(ben.Get(ctx, "orders", order17)), must(ben.History(ctx, "orders", order17, kv.HistoryQuery{})).Edits

	for _, value := range []string{
		orderWith(`{"app:ben":true,"app:anna":true}`, `"parts":1`), orderWith(`{"app:ben":true}`, `"parts":1`), `{"parts":1}`, `7`,
		`{"Holders":` + withBen + `}`, `{"holders":{"app:eve":true},"holders":` + withBen + `}`, `{"holders":` + withBen + `,"\u0068olders":{}}`,
		orderWith(`{"app:anna":true,"app:ben":true,"app:anna":"2999-01-01T00:00:00Z"}`, `"parts":1`),
	} {
		require.ErrorIs(t, errOf(ben.Put(ctx, "orders", oneKey(order17, value))), access.ErrForbidden, value)
		require.ErrorIs(t, errOf(ben.Put(ctx, "orders", append(oneKey(order17+"a", "1"), oneKey(order17, value)...))), access.ErrForbidden, value)
		require.ErrorIs(t, errOf(ben.Put(ctx, "orders", oneKey(order17, value), rest.IfUnchanged(read.Context))), access.ErrForbidden, value)
		require.ErrorIs(t, errOf(ben.Put(ctx, "orders", oneKey(order17, value), rest.IfPresent())), access.ErrForbidden, value)
		require.ErrorIs(t, errOf(ben.Save(ctx, "orders", read, []byte(value))), access.ErrForbidden, value)
		require.Equal(t, kv.BlockedForbidden, pushEdit(t, ben, id, read, withValue(value)).Reason, value)
	}
	edited := orderWith(withBen, `"parts":2`)
	for name, err := range map[string]error{
		"delete":     errOf(ben.Delete(ctx, "orders", []string{order17})),
		"delete if":  errOf(ben.Delete(ctx, "orders", []string{order17}, rest.IfUnchanged(read.Context))),
		"ttl":        errOf(ben.Put(ctx, "orders", oneKey(order17, edited), rest.WithTTL(time.Hour))),
		"saved ttl":  errOf(ben.Save(ctx, "orders", read, []byte(edited), kv.WithTTL(time.Hour))),
		"undo":       errOf(ben.Undo(ctx, "orders", order17, edits[0].ID)),
		"go back":    errOf(ben.GoBack(ctx, "orders", order17, kv.VersionQuery{ID: edits[1].ID})),
		"erase":      errOf(ben.Erase(ctx, "orders", []string{order17})),
		"stale base": errOf(ben.Save(ctx, "orders", stale, []byte(edited))),
	} {
		require.ErrorIs(t, err, access.ErrForbidden, name)
	}
	_, _ = ben.UndoAll(ctx, "orders", kv.UndoQuery{Prefix: order17, Since: time.Now().Add(-time.Hour)}) // it reports each key
	require.Equal(t, kv.BlockedForbidden, pushEdit(t, ben, id, read, func(w *push.Write) { w.IsDelete = true }).Reason)
	require.Equal(t, read.Siblings, must(c.node.Get(ctx, "orders", order17)).Siblings)
	require.ErrorIs(t, errOf(c.node.Get(ctx, "orders", order17+"a")), kv.ErrNotFound, "a batch is refused as a whole")

	must(c.node.Delete(ctx, "orders", []string{order17}))
	require.Equal(t, kv.BlockedForbidden, pushEdit(t, ben, id, read, withValue(edited)).Reason)
	require.ErrorIs(t, errOf(ben.Put(ctx, "orders", oneKey(order17, edited))), access.ErrForbidden)
	require.ErrorIs(t, errOf(c.node.Get(ctx, "orders", order17)), kv.ErrNotFound)
}

func TestAHoldersPlainPutKeepsTheExpiryOfHerRecord(t *testing.T) {
	t.Parallel()
	for _, byDefault := range []kv.TTL{"", "90d"} {
		ctx, o := testContext(t), documentsWithSums()
		o.TTL = byDefault
		c := openCompany(t, o)
		ben, id := c.technician(t, "ben").at(t, c.node, ""), c.idOfOrders(t)
		for _, ttl := range []time.Duration{time.Hour, kv.Forever} {
			must(c.node.Put(ctx, "orders", oneKey(order17, orderWith(withBen, `"parts":1`)), kv.WithTTL(ttl)))
			c.awaitRecords(t, c.node, "ben", 1)
			before := must(ben.Get(ctx, "orders", order17))
			must(ben.Put(ctx, "orders", oneKey(order17, orderWith(withBen, `"parts":2`))))
			must(ben.Put(ctx, "orders", oneKey(order17, orderWith(withBen, `"parts":3`)), rest.IfPresent()))
			require.Equal(t, push.Delivered, pushEdit(t, ben, id, before, func(w *push.Write) {
				w.Value = []byte(orderWith(withBen, `"parts":2`))
				w.KeepsExpiry = false
			}).Outcome)
			after := must(ben.Get(ctx, "orders", order17))
			require.Contains(t, string(after.Value), `"parts":4`)
			require.Equal(t, before.Expires, after.Expires, "%q, %v", byDefault, ttl)
		}
		closeNode(t, c.node)
	}
}

func TestAHoldersEditWaitsWhileTheSiblingsOfHerRecordDifferInTheirHolders(t *testing.T) {
	t.Parallel()
	ctx, o := testContext(t), documentsWithSums()
	o.HandlerConfig = new(`{"/status":"manual"}`)
	c := openCompany(t, o)
	c.assign(t, orderWith(`{"app:ben":true}`, `"status":"open"`))
	first := must(c.node.Get(ctx, "orders", order17))
	for _, value := range []string{orderWith(`{"app:ben":true}`, `"status":"done"`), orderWith(withBen, `"status":"void"`)} {
		must(c.node.Put(ctx, "orders", oneKey(order17, value), kv.WithContext(first.Context)))
	}
	ben := c.technician(t, "ben").at(t, c.node, "")
	read := must(ben.Get(ctx, "orders", order17))
	require.Equal(t, kv.Failed, read.State)
	edited := strings.Replace(string(read.Value), `"status"`, `"parts":1,"status"`, 1)
	require.ErrorContains(t, errOf(ben.Save(ctx, "orders", read, []byte(edited))), "must resolve it first")
	require.Equal(t, push.Later, pushEdit(t, ben, c.idOfOrders(t), read, withValue(edited)).Outcome)
}

func TestAHolderCannotWriteWhereTheLastWriteWins(t *testing.T) {
	t.Parallel()
	c := openCompany(t, kv.TableOptions{})
	c.assign(t, orderWith(withBen, `"parts":1`))
	ben := c.technician(t, "ben").at(t, c.node, "")
	for _, options := range [][]rest.WriteOption{nil, {rest.IfPresent()}} {
		require.ErrorContains(t, errOf(ben.Put(testContext(t), "orders", oneKey(order17, orderWith(withBen, `"parts":2`)), options...)), "three-way")
	}
}

func TestAFormerHolderDeliversEditsAndLearnsNothing(t *testing.T) {
	t.Parallel()
	ctx, o := testContext(t), documentsWithSums()
	o.Schema = `{"properties":{"parts":{"maximum":5000}}}`
	c, withAnna := openCompany(t, o), `{"app:anna":true}`
	must(c.node.Put(ctx, "orders", oneKey(order17, orderWith(withAnna, `"parts":1`))))
	read := must(c.node.Get(ctx, "orders", order17))
	c.assign(t, orderWith(withBen, `"parts":4321`))
	anna, id := c.technician(t, "anna").at(t, c.node, ""), c.idOfOrders(t)

	require.Equal(t, push.Delivered, pushEdit(t, anna, id, read, withValue(orderWith(withAnna, `"parts":3`))).Outcome)
	require.JSONEq(t, orderWith(withBen, `"parts":4323`), string(must(c.node.Get(ctx, "orders", order17)).Value))
	refused := pushEdit(t, anna, id, read, withValue(orderWith(withAnna, `"parts":6001`)))
	require.Equal(t, kv.BlockedInvalidValue, refused.Reason)
	require.NotRegexp(t, `\d`, refused.Message)
	// She claims a base without herself, so that her change would add her.
	invented := kv.Entry{Key: order17, Value: []byte(orderWith(`{}`, `"parts":1`)), Context: push.RebaseContext}
	require.Equal(t, kv.BlockedForbidden, pushEdit(t, anna, id, invented, withValue(orderWith(withAnna, `"parts":1`))).Reason)
	require.ErrorContains(t, errOf(anna.Save(ctx, "orders", read, []byte(orderWith(withAnna, `"parts":2`)))), "former holder")

	must(c.node.Put(ctx, "photos", oneKey(order17+"old", "secret")))
	photo := strings.Repeat("new", 1000)
	for range 2 { // the first answer may be lost
		require.Empty(t, must(anna.PutFrom(ctx, "photos", order17+"new", strings.NewReader(photo))).Previous[0].Value)
	}
	require.Equal(t, photo, string(must(io.ReadAll(must(c.technician(t, "ben").at(t, c.node, "").OpenValue(ctx, "photos", order17+"new"))))))
	for name, err := range map[string]error{
		"replace": errOf(anna.PutFrom(ctx, "photos", order17+"old", strings.NewReader("secre"))),
		"batch":   errOf(anna.Put(ctx, "photos", append(oneKey(order17+"old", "x"), oneKey(order17+"other", "x")...))),
		"delete":  errOf(anna.Delete(ctx, "photos", []string{order17 + "old"})),
		"read":    errOf(anna.Get(ctx, "photos", order17+"new")),
	} {
		require.ErrorIs(t, err, access.ErrForbidden, name)
	}

	for _, ended := range []string{`{"app:anna":"2001-01-01T00:00:00Z","app:carl":true}`, `{"app:anna":false,"app:carl":true}`, `{"app:carl":true}`} {
		c.assign(t, orderWith(withBen, `"parts":1`))
		must(c.node.Put(ctx, "orders", oneKey(order17, orderWith(ended, `"parts":1`))))
		c.awaitRecords(t, c.node, "ben", 0)
		require.Equal(t, kv.BlockedForbidden, pushEdit(t, anna, id, read, withValue(orderWith(withAnna, `"parts":2`))).Reason, ended)
	}
}

func TestTwoDispatchersReassignARecordAcrossASplit(t *testing.T) {
	t.Parallel()
	ctx, c := testContext(t), company{app: issuertest.New(t)}
	users := fileWith(t, usersText(newTokenUser("root", "admin"))+c.app.Section(heldRules+"limits: {"+unthrottled+"}"))
	secret := secretFile(t)
	l := lab(t, func(cfg *kvnode.Config) { cfg.UsersFile, cfg.ClusterSecretFile = users, secret }, "a", "b")
	a, b := l.Node("a"), l.Node("b")
	createOrders(t, a, documentsWithSums())
	must(a.Put(ctx, "orders", oneKey(order17, orderWith(`{"app:anna":true}`, `"parts":1`)), kv.WithAck(kv.AckAll)))
	c.awaitRecords(t, b, "anna", 1)

	l.Cut([]string{"a"}, []string{"b"})
	for name, n := range map[string]*kvnode.Node{"ben": a, "carl": b} {
		dispatcher := tokenUser{token: c.app.Token(t, "dora", map[string]any{"office": "acme"})}.at(t, n, "")
		holders := `{"app:anna":"2999-01-01T00:00:00Z","app:` + name + `":true}`
		must(dispatcher.Save(ctx, "orders", must(dispatcher.Get(ctx, "orders", order17)), []byte(orderWith(holders, `"parts":1`)), kv.WithAck(kv.AckLocal)))
		c.awaitRecords(t, n, name, 1)
	}
	c.awaitRecords(t, a, "carl", 0)
	l.Heal()
	for _, n := range []*kvnode.Node{a, b} {
		for name, held := range map[string]int{"anna": 0, "ben": 1, "carl": 1} {
			c.awaitRecords(t, n, name, held)
		}
	}
}

func TestHoldersSurviveARestartAndFollowADroppedTable(t *testing.T) {
	t.Parallel()
	ctx, c := testContext(t), company{app: issuertest.New(t)}
	cfg := onDisk(t, "a", t.TempDir())
	cfg.UsersFile = fileWith(t, usersText(newTokenUser("root", "admin"))+c.app.Section(heldRules+"limits: {"+unthrottled+"}"))
	cfg.ClusterSecretFile = secretFile(t)
	c.node = open(t, cfg)
	createOrders(t, c.node, documentsWithSums())
	c.assign(t, orderWith(withBen, `"parts":1`))
	closeNode(t, c.node)

	c.node = open(t, cfg)
	login := "Authorization: Bearer " + c.technician(t, "ben").token
	await(t, func() bool {
		got := sendRaw(t, c.node, "GET /v1/tables/orders/keys?key="+order17, login)
		require.NotEqual(t, http.StatusForbidden, got.status, "a device would block its writes")
		return got.status == http.StatusOK
	})
	require.NoError(t, c.node.DropTable(ctx, "orders"))
	must(c.node.CreateTable(ctx, "orders", documentsWithSums()))
	c.awaitRecords(t, c.node, "ben", 0)
	c.assign(t, orderWith(withBen, `"parts":1`))
}

func TestAHeldPrefixHasOneQuotaForItsOfficeAndItsHolders(t *testing.T) {
	t.Parallel()
	ctx, c := testContext(t), openCompany(t, documentsWithSums())
	c.setIssuer(t, c.app, heldRules+"limits: {stored_bytes: 1KiB, held_bytes: 64KiB, "+unthrottled+"}")
	c.assign(t, orderWith(withBen, `"parts":1`))
	dispatcher := tokenUser{token: c.app.Token(t, "dora", map[string]any{"office": "acme"})}.at(t, c.node, "")
	ben, large := c.technician(t, "ben").at(t, c.node, ""), `"`+strings.Repeat("x", 40<<10)+`"`
	must(dispatcher.Put(ctx, "orders", oneKey("co/acme/18/", large)))
	err := errOf(ben.Put(ctx, "orders", oneKey(order17+"note", large)))
	require.ErrorIs(t, err, access.ErrQuotaExceeded)
	require.ErrorContains(t, err, `"co/acme/"`)
	require.ErrorContains(t, err, "held_bytes")
	must(dispatcher.Delete(ctx, "orders", []string{"co/acme/18/"}))
	must(ben.Put(ctx, "orders", oneKey(order17+"note", large)))
}
