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
	"github.com/kvnode/kvnode/access"
	"github.com/kvnode/kvnode/internal/device/push"
	"github.com/kvnode/kvnode/internal/feed"
	"github.com/kvnode/kvnode/internal/feed/feedtest"
	"github.com/kvnode/kvnode/internal/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// sharedDocs is a space of Anna's in which Ben is a writer. Its table photos has documents and a history.
type sharedDocs struct {
	*sharingApp

	node      *kvnode.Node
	anna, ben *rest.Client
	prefix    string
	since     time.Time
	random    *rand.Rand
	tableID   uint64
	// changes counts the requests that have changed a key, by route.
	changes map[string]int
}

func openSharedDocs(t *testing.T, limits string) *sharedDocs {
	t.Helper()
	ctx, app, n := openSharing(t, limits)
	must(n.CreateTable(ctx, "photos", historyOptions()))
	return app.shareDocs(n, n)
}

func (app *sharingApp) shareDocs(ofAnna, ofBen *kvnode.Node) *sharedDocs {
	d := &sharedDocs{
		sharingApp: app, node: ofBen, anna: app.as("anna", ofAnna), ben: app.as("ben", ofBen),
		prefix: app.share(ofAnna, "ben", "writer").Prefix, since: time.Now().Add(-time.Minute), random: rand.New(rand.NewPCG(1, 1)),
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

func (d *sharedDocs) undoAll(q kv.UndoQuery) (keys []kv.UndoneKey) {
	for {
		page := must(d.anna.UndoAll(testContext(d.t), "photos", q))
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
	w.TableID = d.tableID
	number := uint64(time.Now().UnixMicro()) // it must grow across all spaces
	w.Device, w.Number, w.Mark = push.DeviceID{1}, number, number
	w.Table, w.Key, w.Context, w.Base, w.IsNew = "photos", read.Key, read.Context, read.Value, len(read.Value) == 0
	return must(push.Via(d.ben).Send(testContext(d.t), push.Request{Writes: []push.Write{w}}))[0]
}

func (d *sharedDocs) awaitTrash(key string) (trash []kv.DeletedKey) {
	await(d.t, func() bool {
		trash = must(d.anna.Trash(testContext(d.t), "photos", kv.TrashQuery{Prefix: key})).Keys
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
	require.Len(t, undone, 2)
	require.Equal(t, []string{"/a"}, undone[0].Overlaps)
	require.Contains(t, undone[1].Error, "created again")
	d.requireValue(early, `{"a":2}`)
	d.requireValue(d.prefix+"partly", `{"n":100,"a":3}`)
	d.requireValue(d.prefix+"repaired", `{"n":100,"a":1}`)
	deleted := must(d.anna.Revision(t.Context(), "photos", key, d.edits(key, false)[1].ID))
	must(d.anna.Save(t.Context(), "photos", d.get(key), deleted.Base))
	d.requireValue(key, `{"n":5,"a":1}`)

	require.ErrorIs(t, errOf(d.anna.UndoAll(t.Context(), "photos", kv.UndoQuery{User: "app:ben", Prefix: d.prefix})), kv.ErrBadPattern)
	require.ErrorIs(t, errOf(d.anna.UndoAll(t.Context(), "photos", kv.UndoQuery{User: "app:ben", Since: d.since})), access.ErrForbidden)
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
		"POST T/undo":           send("POST %s/undo?prefix=%s&since=2020-01-01T00:00:00Z&user=%s", table, key, oneOf(r, "app:anna", "app:ben")),
		"POST T/history/{id}/undo": func() {
			edits := d.edits(key, false)
			_, _ = d.ben.Undo(ctx, "photos", key, edits[int(r.Uint32()>>1)%len(edits)].ID)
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
		"POST /v1/push/lost": send(`POST /v1/push/lost {"recover":true,"entries":[{"table":"photos","key_base64":%q,"value_base64":%q}]}`, encode(key), encode(value)),
	}
}

func TestRandomWriterHasEveryRouteThatWrites(t *testing.T) {
	t.Parallel()
	d := sharedDocs{sharingApp: &sharingApp{t: t}, random: rand.New(rand.NewPCG(1, 1))}
	for route, class := range classifyRoutes() {
		isRead := strings.HasPrefix(route, "GET") || strings.HasSuffix(route, "/get") || strings.Contains(route, "/feed")
		isOpen := class == withinPrefixes || class == filtered
		if isOpen && !isRead && route != "POST /v1/push/parts" { // that carries the same message as a push
			require.Contains(t, d.requestsOfBen(kv.Entry{}), strings.Replace(route, "/v1/tables/{table}", "T", 1))
		}
	}
}

// playWriter mixes Ben's random requests with edits of Anna's, and then has her take his back.
func (d *sharedDocs) playWriter(seed uint64) {
	t := d.t
	d.random = rand.New(rand.NewPCG(seed, 0))
	want, reads, log := map[string]map[string]any{}, map[string][]kv.Entry{}, map[string][]string{}
	for i := range 4 {
		want[d.create(fmt.Sprint("doc", i), `{"n":100,"price":20,"note":"old"}`)] = map[string]any{"n": 100, "price": 20, "note": "old"}
	}
	for step := range 60 {
		key := oneOf(d.random, slices.Sorted(maps.Keys(want))...)
		read := d.get(key)
		read.Key = key
		reads[key] = append(reads[key], read)
		read = oneOf(d.random, read, oneOf(d.random, reads[key]...))
		var doc map[string]any
		if d.random.IntN(3) > 0 {
			requests := d.requestsOfBen(read)
			route := oneOf(d.random, slices.Sorted(maps.Keys(requests))...)
			before := d.get(key).Value
			requests[route]()
			if !bytes.Equal(before, d.get(key).Value) {
				d.changes[route]++
			}
			log[key] = append(log[key], fmt.Sprintf("%s: %.80s\n", route, d.get(key).Value))
		} else if json.Unmarshal(read.Value, &doc) == nil {
			field := fmt.Sprint("anna", step)
			doc[field], want[key][field] = true, true
			if n, has := doc["n"].(float64); has {
				doc["n"], want[key]["n"] = n+1, want[key]["n"].(int)+1
			}
			must(d.anna.Save(t.Context(), "photos", read, must(json.Marshal(doc))))
			log[key] = append(log[key], field+"\n")
		}
	}
	for _, undone := range d.undoBen() {
		require.Empty(t, undone.Error, "seed %d: %s", seed, log[undone.Key])
	}
	for key, doc := range want {
		require.JSONEq(t, string(must(json.Marshal(doc))), string(d.get(key).Value), "seed %d: %s", seed, log[key])
		require.Zero(t, d.get(key).Expires, "seed %d: %s", seed, log[key])
		require.Empty(t, d.get(key+"-new").Value, "seed %d: %s", seed, must(json.MarshalIndent(d.edits(key+"-new", false), "", "")))
	}
	require.Empty(t, d.undoBen(), "seed %d", seed)
}

func TestOwnerTakesBackAllRandomRequestsOfAWriter(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "spaces: 1000, shares_per_day: 1000, ")
	must(n.CreateTable(ctx, "photos", historyOptions()))
	changes := map[string]int{}
	for seed := range uint64(testsize.Pick(4, 40)) {
		d := app.shareDocs(n, n)
		d.changes = changes
		d.playWriter(seed)
	}
	t.Log(changes)
	require.GreaterOrEqual(t, len(changes), 10, "only a recovery may always be refused, since no restore has lost anything")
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

	for seed := range uint64(testsize.Pick(1, 12)) {
		h.shareDocs(h.nodes["c"], h.nodes["b"]).playWriter(seed)
	}
}
