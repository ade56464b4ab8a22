package systemtest_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// sharedDocs is a space of Anna's in which Ben is a writer. Its table photos has documents and a history.
type sharedDocs struct {
	*sharingApp

	node           *kvnode.Node
	anna, ben, eve *rest.Client
	space          rest.Space
	prefix         string
	since          time.Time
	random         *rand.Rand
	tableID        uint64
	// changes counts the requests that have changed a key, by route.
	changes map[string]int
	// allRoutes caches requestsForHiddenKey, which parses the description of the API.
	allRoutes map[string]string
}

func openSharedDocs(t *testing.T, limits string) *sharedDocs {
	t.Helper()
	ctx, app, n := openSharing(t, limits)
	must(n.CreateTable(ctx, "photos", historyOptions()))
	return app.shareDocs(n, n)
}

func (app *sharingApp) shareDocs(ofAnna, ofBen *kvnode.Node) *sharedDocs {
	space := app.share(ofAnna, "ben", "writer", "eve", "writer")
	d := &sharedDocs{
		sharingApp: app, node: ofBen, anna: app.as("anna", ofAnna), ben: app.as("ben", ofBen), eve: app.as("eve", ofAnna),
		space: space, prefix: space.Prefix, since: time.Now().Add(-time.Minute), random: rand.New(rand.NewPCG(1, 1)),
		changes: map[string]int{},
	}
	ctx := testContext(app.t)
	frames := must(d.anna.OpenFeed(ctx, feed.Request{IsDevice: true, Tables: feed.Selection{"photos"}}))
	sync := func(id string, s feed.Sync) error { return d.anna.SyncFeed(ctx, id, s) }
	d.tableID = nextSection(feedtest.NewReader(app.t, frames, sync), feed.Begin).ID
	require.NoError(app.t, frames.Close())
	return d
}

func (d *sharedDocs) put(c *rest.Client, key, value string, opts ...rest.WriteOption) error {
	return errOf(c.Put(testContext(d.t), "photos", oneKey(key, value), opts...))
}

// create is a put of Anna's, and returns the key.
func (d *sharedDocs) create(name, value string) string {
	require.NoError(d.t, d.put(d.anna, d.prefix+name, value))
	return d.prefix + name
}

func (d *sharedDocs) get(key string) kv.Entry {
	e, err := d.anna.Get(testContext(d.t), "photos", key)
	if err != nil {
		require.ErrorIs(d.t, err, kv.ErrNotFound)
	}
	return e
}

func (d *sharedDocs) requireValue(key, want string) {
	d.t.Helper()
	require.JSONEq(d.t, want, string(d.get(key).Value), key)
	require.Zero(d.t, d.get(key).Expires, key)
}

func (d *sharedDocs) edits(key string, groups bool) []kv.Edit {
	return must(d.anna.History(testContext(d.t), "photos", key, kv.HistoryQuery{Group: groups})).Edits
}

func (d *sharedDocs) undoAll(q kv.UndoQuery) []kv.UndoneKey { return d.undoAllAs(d.anna, q) }

func (d *sharedDocs) undoUser(c *rest.Client, subject, prefix string) []kv.UndoneKey {
	return d.undoAllAs(c, kv.UndoQuery{User: "app:" + subject, Prefix: prefix, Since: d.since})
}

func (d *sharedDocs) undoAllAs(c *rest.Client, q kv.UndoQuery) (keys []kv.UndoneKey) {
	for {
		page := must(c.UndoAll(testContext(d.t), "photos", q))
		keys = append(keys, page.Keys...)
		if page.Next == "" {
			return keys
		}
		q.After = page.Next
	}
}

func (d *sharedDocs) undoBen() []kv.UndoneKey {
	return d.undoAll(kv.UndoQuery{User: "app:ben", Prefix: d.prefix, Since: d.since})
}

// noise returns a document that no patch can shorten.
func (d *sharedDocs) noise(field string, size int) string {
	text := make([]byte, size)
	for i := range text {
		text[i] = byte('a' + d.random.IntN(26))
	}
	return fmt.Sprintf(`{%q:%q}`, field, text)
}

// push sends an edit of an entry from Ben's device.
func (d *sharedDocs) push(read kv.Entry, w push.Write) push.Answer {
	return must(push.Via(d.ben).Send(testContext(d.t), push.Request{Writes: []push.Write{d.editOf(read, w)}}))[0]
}

// pushInParts is push for a large write, whose value is uploaded first.
func (d *sharedDocs) pushInParts(read kv.Entry, w push.Write) {
	w = d.editOf(read, w)
	ctx, upload := testContext(d.t), w.EncodeValues()
	must(push.Via(d.ben).SendPart(ctx, push.Part{Digest: push.DigestOf(upload), Size: len(upload), Data: upload}))
	must(push.Via(d.ben).Send(ctx, push.WithUpload(w, push.DigestOf(upload))))
}

func (d *sharedDocs) editOf(read kv.Entry, w push.Write) push.Write {
	w.TableID = d.tableID
	number := uint64(time.Now().UnixMicro()) // it must grow across all spaces
	w.Device, w.Number, w.Mark = push.DeviceID{1}, number, number
	w.Table, w.Key, w.Context, w.Base, w.IsNew = "photos", read.Key, read.Context, read.Value, len(read.Value) == 0
	return w
}

func (d *sharedDocs) awaitTrash(key string) []kv.DeletedKey { return d.awaitTrashAt(d.anna, key) }

func (d *sharedDocs) awaitTrashAt(client *rest.Client, key string) (trash []kv.DeletedKey) {
	await(d.t, func() bool {
		trash = must(client.Trash(testContext(d.t), "photos", kv.TrashQuery{Prefix: key})).Keys
		return len(trash) > 0
	}, key)
	return trash
}

func TestAWritersExpiryCountsAsHisDelete(t *testing.T) {
	t.Parallel()
	d, soon, past := openSharedDocs(t, ""), rest.WithTTL(time.Millisecond), time.Now().Add(-time.Hour)
	ctx := t.Context()
	for name, expire := range map[string]func(key string){
		"put":       func(key string) { require.NoError(t, d.put(d.ben, key, `{}`, soon)) },
		"unchanged": func(key string) { require.NoError(t, d.put(d.ben, key, firstLamp, soon)) },
		"swap": func(key string) {
			require.NoError(t, d.put(d.ben, key, `{}`, soon, rest.IfUnchanged(d.get(key).Context)))
		},
		"save": func(key string) {
			must(d.ben.Save(ctx, "photos", d.get(key), []byte(`{}`), kv.WithTTL(time.Millisecond)))
		},
		"batch": func(key string) {
			must(d.ben.Put(ctx, "photos", []kv.KV{{Key: key, Value: []byte(`{}`), Expires: past}}))
		},
		"push-ttl":  func(key string) { d.push(d.get(key), push.Write{Value: []byte(`{}`), TTL: new(time.Millisecond)}) },
		"push-time": func(key string) { d.push(d.get(key), push.Write{Value: []byte(`{}`), Expires: past}) },
	} {
		key := d.create(name, firstLamp)
		expire(key)
		deleted := d.awaitTrash(key)[0]
		require.Equal(t, "app:ben", deleted.User, name)
		require.Len(t, d.edits(key, false), 3, name)
		must(d.anna.Undo(ctx, "photos", key, deleted.ID))
		d.undoBen()
		d.requireValue(key, firstLamp)
	}

	key := d.create("later", firstLamp)
	require.NoError(t, d.put(d.ben, key, firstLamp, rest.WithTTL(time.Hour)))
	must(d.anna.Undo(ctx, "photos", key, d.edits(key, false)[0].ID))
	d.requireValue(key, firstLamp)

	must(d.node.Expire(ctx, "photos", key, time.Millisecond))
	await(t, func() bool { return len(d.edits(key, false)) == 0 }, "an operator's expiry takes the history with it")
}

func TestTheTablesExpiryStillEndsAnEndUsersHistory(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	options := historyOptions()
	options.TTL = "1s"
	must(n.CreateTable(ctx, "photos", options))
	d := app.shareDocs(n, n)
	key := d.create("k", firstLamp)
	await(t, func() bool { return len(d.edits(key, false)) == 0 })
}

func TestAWritersLargePutsPushOutOnlyHisOwn(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	key := d.create("k", firstLamp)
	created := d.edits(key, false)[0].ID
	for range 12 {
		require.NoError(t, d.put(d.ben, key, d.noise("x", 1_000_000)))
	}
	require.Less(t, len(d.edits(key, false)), 13)
	require.JSONEq(t, firstLamp, string(must(d.anna.Revision(t.Context(), "photos", key, created)).Value))
	d.undoBen()
	d.requireValue(key, firstLamp)
}

func TestARowIsUndoneWholeAndOnce(t *testing.T) {
	t.Parallel()
	d, ctx := openSharedDocs(t, ""), t.Context()
	key := d.create("k", `{"n":0,"note":""}`)
	for i := 1; i <= 15; i++ {
		require.NoError(t, d.put(d.ben, key, fmt.Sprintf(`{"n":%d,"note":%q}`, i, strings.Repeat("abc", i))))
	}
	typed := strings.Replace(string(d.get(key).Value), "15", "115", 1)
	d.create("k", typed)
	row := d.edits(key, true)[1]
	require.Equal(t, []kv.UndoneKey{{Key: key, Edits: 15, Kind: kv.EditChange, Places: []string{"/n", "/note"}}},
		d.undoAll(kv.UndoQuery{Key: key, Group: row.ID, Preview: true}))
	for range 2 {
		d.requireValue(key, typed)
		undone := d.undoAll(kv.UndoQuery{Key: key, Group: row.ID})[0]
		require.Empty(t, d.undoAll(kv.UndoQuery{Key: key, Group: row.Group.FirstID}))
		require.Empty(t, d.undoBen())
		require.ErrorContains(t, errOf(d.anna.Undo(ctx, "photos", key, row.Group.FirstID)), "already undone")
		d.requireValue(key, `{"n":100,"note":""}`)
		must(d.anna.Undo(ctx, "photos", key, undone.ID))
	}
}

func TestUndoOfAUserKeepsTheEditsOfOthersAndListsTheRest(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	early := d.create("early", `{"a":1}`)
	require.NoError(t, d.put(d.ben, early, `{"a":2}`))
	d.since = d.edits(early, false)[0].Time.Add(time.Millisecond)
	await(t, func() bool { return time.Since(d.since) > 10*time.Millisecond })
	for name, ofAnna := range map[string]string{"partly": `{"n":0,"a":3}`, "repaired": `{"n":100,"a":1}`} {
		require.NoError(t, d.put(d.ben, d.create(name, `{"n":100,"a":1}`), `{"n":0,"a":2}`))
		d.create(name, ofAnna)
	}
	key := d.create("rewritten", `{"n":5,"a":1}`)
	must(d.ben.Delete(t.Context(), "photos", []string{key}))
	d.create("rewritten", `{"n":4,"a":2}`)

	undone := d.undoBen()
	require.Len(t, undone, 3)
	require.Equal(t, []string{"/a"}, undone[0].Overlaps)
	require.Contains(t, undone[1].Error, `["/n"]`, "she may have meant to add 100")
	require.Contains(t, undone[2].Error, "created again")
	d.requireValue(early, `{"a":2}`)
	d.requireValue(d.prefix+"partly", `{"n":100,"a":3}`)
	d.requireValue(d.prefix+"repaired", `{"n":100,"a":1}`)
	deleted := must(d.anna.Revision(t.Context(), "photos", key, d.edits(key, false)[1].ID))
	must(d.anna.Save(t.Context(), "photos", d.get(key), deleted.Base))
	d.requireValue(key, `{"n":5,"a":1}`)

	require.ErrorIs(t, errOf(d.anna.UndoAll(t.Context(), "photos", kv.UndoQuery{User: "app:ben", Prefix: d.prefix})), kv.ErrBadPattern)
	require.ErrorIs(t, errOf(d.anna.UndoAll(t.Context(), "photos", kv.UndoQuery{User: "app:ben", Since: d.since})), access.ErrForbidden)
}

func TestUndoOfAUserRevivesNoPriceThatHasLost(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	key := d.create("lamp", `{"price":1,"title":"lamp"}`)
	readOffline := d.get(key)
	require.NoError(t, d.put(d.eve, key, `{"price":1,"title":"junk"}`))
	monday := d.pastMoment()
	require.NoError(t, d.put(d.anna, key, `{"price":20,"title":"junk"}`))
	d.push(readOffline, push.Write{Value: []byte(`{"price":10,"title":"lamp"}`), EditTime: monday})
	d.requireValue(key, `{"price":20,"title":"junk"}`)
	d.undoUser(d.anna, "eve", d.prefix)
	d.requireValue(key, `{"price":20,"title":"lamp"}`)
}

func TestADeleteThatDeniesItsBaseDestroysNothing(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	key := d.create("k", `{"n":100}`)
	read := d.get(key)
	read.Value = nil
	d.push(read, push.Write{IsDelete: true})
	d.undoBen()
	d.requireValue(key, `{"n":100}`)
}

func TestADeleteThatDeniesItsBaseDestroysNothingBesideATombstone(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	must(n.CreateTable(ctx, "photos", kv.TableOptions{Documents: true, History: "1d", HandlerConfig: new(`{"":"edit-wins"}`)}))
	d := app.shareDocs(n, n)
	key := d.create("k", `{"n":100}`)
	old := d.get(key)
	must(d.anna.Delete(ctx, "photos", []string{key}, rest.WithContext(old.Context)))
	must(d.eve.Save(ctx, "photos", old, []byte(`{"n":99}`)))
	read := d.get(key)
	require.Len(t, read.Siblings, 2)
	read.Value = nil
	d.push(read, push.Write{IsDelete: true})
	d.undoBen()
	d.requireValue(key, `{"n":99}`)
}

func TestEachKeyOfABatchIsUndone(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	var batch []kv.KV
	for i := range 260 { // more than a page
		batch = append(batch, oneKey(fmt.Sprint(d.prefix, i), "1")...)
	}
	must(d.ben.Put(t.Context(), "photos", batch))
	require.Len(t, d.undoBen(), len(batch))
	require.Zero(t, must(d.anna.Count(t.Context(), "photos", kv.Query{Prefix: d.prefix})))
}

func TestUndoOfAUserFreesTheQuotaThatHeHasFilled(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "space_bytes: 100KiB, ")
	value := d.noise("x", 60_000)
	key := d.create("a", value)
	must(d.ben.Delete(t.Context(), "photos", []string{key}))
	require.NoError(t, d.put(d.ben, d.prefix+"z", d.noise("x", 90_000)))
	require.Len(t, d.undoBen(), 2)
	d.requireValue(key, value)
}

func TestUndoOfAUserTrustsNoBaseAndSurvivesARestore(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	must(n.CreateTable(ctx, "photos", kv.TableOptions{Documents: true}))
	d := app.shareDocs(n, n)
	key := d.create("older-than-the-history", firstLamp)
	must(n.AlterTable(ctx, "photos", kv.TableOptions{History: "30d"}))
	d.push(kv.Entry{Key: key, Value: []byte(`{}`)}, push.Write{Value: []byte(`{}`)})
	d.push(kv.Entry{Key: key}, push.Write{Value: []byte(`{"note":"mine"}`)})
	require.Contains(t, string(d.get(key).Value), "mine")
	expired := d.create("expired", firstLamp)
	require.NoError(t, d.put(d.ben, expired, `{}`, rest.WithTTL(time.Millisecond)))
	d.awaitTrash(expired)

	var file bytes.Buffer
	require.NoError(t, n.Backup(ctx, &file, kv.BackupTables("photos")))
	restored := open(t, onDisk(t, "b", t.TempDir()))
	must(restored.Restore(ctx, bytes.NewReader(file.Bytes())))
	d.anna = clientOf(t, restored)
	d.undoBen()
	d.requireValue(key, firstLamp)
	d.requireValue(expired, firstLamp)
}

// requestsOfBen has a random request for each route by which a writer can change a key. read may be outdated.
func (d *sharedDocs) requestsOfBen(read kv.Entry) map[string]func() {
	const table = "/v1/tables/photos"
	ctx, key, r := d.t.Context(), read.Key, d.random
	value := oneOf(r, `{}`, `{"n":-7,"note":"x","cards":[]}`, `[1]`, d.noise("x", 3000), strings.Replace(string(read.Value), "old", "bad", 1))
	ttl := oneOf(r, "", "", "", "ttl=1ms", "ttl=1h")
	send := func(format string, args ...any) func() {
		return func() {
			sendRaw(d.t, d.node, fmt.Sprintf(format, args...), "Authorization: Bearer "+d.issuer.Token(d.t, "ben", nil))
		}
	}
	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	return map[string]func(){
		"PUT T/keys/{key}":      func() { _, _ = d.ben.Save(ctx, "photos", read, []byte(value)) },
		"DELETE T/keys/{key}":   func() { _, _ = d.ben.Delete(ctx, "photos", []string{key}, rest.WithContext(read.Context)) },
		"PUT T/keys":            send("PUT %s/keys?key=%s&%s %s", table, key, ttl, value),
		"DELETE T/keys":         send("DELETE %s/keys?key=%s", table, key),
		"POST T/entries":        send(`POST %s/entries?%s {"entries":[{"key":%q,"value":%q},{"key":"%s-new","value":"1"}]}`, table, ttl, key, value, key),
		"POST T/entries/delete": send(`POST %s/entries/delete {"keys":[{"key":%q}]}`, table, key),
		"POST T/undo":           send("POST %s/undo?prefix=%s&since=2020-01-01T00:00:00Z&user=%s", table, key, oneOf(r, "app:anna", "app:ben", "app:eve")),
		"POST T/history/{id}/undo": func() {
			edits := d.edits(key, false)
			_, _ = d.ben.Undo(ctx, "photos", key, edits[int(r.Uint32()>>1)%len(edits)].ID)
		},
		"POST T/history/{id}/go-back": func() {
			edits := d.edits(key, false)
			_, _ = d.ben.GoBack(ctx, "photos", key, kv.VersionQuery{ID: edits[int(r.Uint32()>>1)%len(edits)].ID, Before: true})
		},
		"POST T/restore-edit": func() {
			now := d.get(key)
			_, _ = d.ben.RestoreEdit(ctx, kv.OverlapReport{
				Table: "photos", Key: key, Place: []byte("[]"), Loser: kv.OverlapSide{Value: []byte(value)},
				Winner: kv.OverlapSide{Value: now.Value, Removed: !now.Exists()},
			})
		},
		"POST /v1/conflicts/{id}/resolve": func() {
			_, _ = d.ben.Save(ctx, "photos", read, []byte(`{"note":"one"}`))
			_, _ = d.ben.Save(ctx, "photos", read, []byte(`{"note":"two"}`))
			resolution := oneOf(r, kv.Resolution{Pick: 1}, kv.Resolution{Delete: true}, kv.Resolution{Value: []byte(value)})
			_, _ = d.ben.Resolve(ctx, d.get(key).Conflict, resolution)
		},
		"POST /v1/push": func() {
			read.Value = oneOf(r, read.Value, read.Value, []byte(`{"n":1000,"price":1}`), []byte(value), nil)
			d.push(read, oneOf(r, push.Write{IsDelete: true}, push.Write{Value: []byte(value), EditTime: d.since.Add(-time.Hour)},
				push.Write{Value: []byte(value), Expires: d.since}))
		},
		"POST /v1/push/parts": func() { d.pushInParts(read, push.Write{Value: []byte(value)}) },
		"POST /v1/push/lost":  send(`POST /v1/push/lost {"recover":true,"entries":[{"table":"photos","key_base64":%q,"value_base64":%q}]}`, encode(key), encode(value)),
	}
}

func TestRandomWriterHasEveryRouteThatWrites(t *testing.T) {
	t.Parallel()
	d := sharedDocs{sharingApp: &sharingApp{t: t}, random: rand.New(rand.NewPCG(1, 1))}
	for route, class := range classifyRoutes() {
		isRead := strings.HasPrefix(route, "GET") || strings.HasSuffix(route, "/get") || strings.Contains(route, "/feed")
		isOpen := class == withinPrefixes || class == filtered
		if writesKeys := !isRead && route != "POST /v1/overlaps/dismiss"; isOpen && writesKeys {
			require.Contains(t, d.requestsOfBen(kv.Entry{}), strings.Replace(route, "/v1/tables/{table}", "T", 1))
		}
	}
}

// playedDoc is the model of one key in playWriter.
type playedDoc struct {
	key   string
	reads []kv.Entry
	// file is the key of Anna's attachment.
	file string
	// ofAnna and ofEve have the field that each save has added, and what it has added to the sum.
	ofAnna, ofEve map[string]int
	log           []string
}

func (p *playedDoc) want() string {
	doc, sum := map[string]any{"price": 20, "note": "old"}, 100
	for _, saves := range []map[string]int{p.ofAnna, p.ofEve} {
		for field, added := range saves {
			doc[field] = true
			sum += added
		}
	}
	doc["n"] = sum
	return string(must(json.Marshal(doc)))
}

func (d *sharedDocs) addField(c *rest.Client, read kv.Entry, field string, saves map[string]int) string {
	var doc map[string]any
	if json.Unmarshal(read.Value, &doc) != nil {
		return "nothing"
	}
	doc[field], saves[field] = true, 0
	if n, has := doc["n"].(float64); has {
		doc["n"], saves[field] = n+1, 1
	}
	must(c.Save(d.t.Context(), "photos", read, must(json.Marshal(doc))))
	return field
}

// playStep makes one request, and describes it.
func (d *sharedDocs) playStep(p *playedDoc, step int) string {
	now := d.get(p.key)
	now.Key = p.key
	p.reads = append(p.reads, now)
	read := oneOf(d.random, now, oneOf(d.random, p.reads...))
	switch d.random.IntN(21) {
	case 0, 1, 2:
		return d.addField(d.anna, read, fmt.Sprint("anna", step), p.ofAnna)
	case 3, 4:
		return d.addField(d.eve, read, fmt.Sprint("eve", step), p.ofEve)
	case 5:
		return fmt.Sprint("Anna undoes Ben", d.undoUser(d.anna, "ben", p.key))
	case 6:
		return fmt.Sprint("Eve undoes Ben", d.undoUser(d.eve, "ben", p.key))
	case 7:
		undone := d.undoUser(d.anna, "eve", p.key)
		if slices.ContainsFunc(undone, func(k kv.UndoneKey) bool { return k.Key == p.key && k.ID != "" }) {
			clear(p.ofEve)
		}
		return fmt.Sprint("Anna undoes Eve", undone)
	case 8:
		rows := d.edits(p.key, true)
		return fmt.Sprint("Ben undoes a row", d.undoAllAs(d.ben, kv.UndoQuery{Key: p.key, Group: rows[step%len(rows)].ID}))
	case 9:
		ways := waysToDestroy(d.t.Context(), d.ben, "files", must(d.anna.Get(d.t.Context(), "files", p.file)))
		way := oneOf(d.random, slices.Sorted(maps.Keys(ways))...)
		return fmt.Sprint("Ben's file request ", way, ": ", ways[way]())
	case 10:
		return d.sendAnyRequest("files", p.file)
	case 11:
		return d.sendAnyRequest("photos", p.key)
	}
	requests := d.requestsOfBen(read)
	route := oneOf(d.random, slices.Sorted(maps.Keys(requests))...)
	requests[route]()
	if !bytes.Equal(now.Value, d.get(p.key).Value) {
		d.changes[route]++
	}
	return route
}

// sendAnyRequest has Ben use any route of the API, including those that he must be refused.
func (d *sharedDocs) sendAnyRequest(table, key string) string {
	if d.allRoutes == nil {
		d.allRoutes = requestsForHiddenKey(d.t, "0000")
	}
	requests := aimAtKey(d.allRoutes, d.space, table, key)
	route := oneOf(d.random, slices.Sorted(maps.Keys(requests))...)
	sendRaw(d.t, d.node, requests[route], "Authorization: Bearer "+d.issuer.Token(d.t, "ben", nil))
	return table + ": " + route
}

// playWriter mixes Ben's random requests with edits and undos of Anna's and Eve's, and then has Anna take his back.
func (d *sharedDocs) playWriter(seed uint64) {
	t := d.t
	d.random = rand.New(rand.NewPCG(seed, 0))
	var docs []*playedDoc
	for i := range 4 {
		p := &playedDoc{ofAnna: map[string]int{}, ofEve: map[string]int{}}
		p.key = d.create(fmt.Sprint("doc", i), p.want())
		p.file = fmt.Sprint(d.space.AuthorPrefix, i)
		must(d.anna.Put(t.Context(), "files", oneKey(p.file, annasFile())))
		await(t, func() bool { return hasFile(t.Context(), d.ben, "files", p.file) })
		docs = append(docs, p)
	}
	for step := range 80 {
		p := oneOf(d.random, docs...)
		p.log = append(p.log, fmt.Sprintf("%s: %.120s\n", d.playStep(p, step), d.get(p.key).Value))
	}
	undone := d.undoBen()
	for _, p := range docs {
		story := fmt.Sprintf("seed %d: %s%v", seed, p.log, undone)
		require.False(t, slices.ContainsFunc(undone, func(k kv.UndoneKey) bool { return strings.HasPrefix(k.Key, p.key) && k.Error != "" }), story)
		require.JSONEq(t, p.want(), string(d.get(p.key).Value), story)
		require.Zero(t, d.get(p.key).Expires, story)
		require.Empty(t, d.get(p.key+"-new").Value, story)
		require.True(t, hasFile(t.Context(), d.anna, "files", p.file), story)
	}
	require.Empty(t, d.undoBen(), "seed %d", seed)
}

func TestOwnerTakesBackAllRandomRequestsOfAWriter(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "spaces: 1000, shares_per_day: 1000, memberships: 1000, ")
	must(n.CreateTable(ctx, "photos", historyOptions()))
	must(n.CreateTable(ctx, "files", kv.TableOptions{Copies: 1}))
	changes, allRoutes := map[string]int{}, requestsForHiddenKey(t, "0000")
	for seed := range uint64(testsize.Pick(4, 40)) {
		d := app.shareDocs(n, n)
		d.changes, d.allRoutes = changes, allRoutes
		d.playWriter(seed)
	}
	t.Log(changes)
	require.GreaterOrEqual(t, len(changes), 11, "only a recovery may always be refused, since no restore has lost anything")
}

func TestOwnerTakesBackWhatAWriterHasDoneAtAnotherNode(t *testing.T) {
	t.Parallel()
	h := startSpaceHistory(t, 1)
	must(h.nodes["a"].CreateTable(testContext(t), "photos", historyOptions()))
	d := h.shareDocs(h.nodes["c"], h.nodes["b"])
	key := d.create("k", firstLamp)
	h.heal()
	must(d.ben.Get(testContext(t), "photos", key))

	// Anna's node learns of the expiry without the write that has set it.
	h.links.Cut([]string{"c"}, []string{"a", "b"})
	require.NoError(t, d.put(d.ben, key, `{}`, rest.WithTTL(time.Millisecond), rest.WithAck(kv.AckLocal)))
	await(t, func() bool {
		return len(must(d.ben.Trash(testContext(t), "photos", kv.TrashQuery{Prefix: key})).Keys) == 1
	})
	h.heal()
	require.Len(t, d.edits(key, false), 3)
	d.undoBen()
	d.requireValue(key, firstLamp)

	must(h.nodes["a"].CreateTable(testContext(t), "files", kv.TableOptions{Copies: 1}))
	h.heal()
	for seed := range uint64(testsize.Pick(1, 12)) {
		h.shareDocs(h.nodes["c"], h.nodes["b"]).playWriter(seed)
	}
}
