package systemtest_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const stockRules = `{"/n":"sum","/note":"prose","/own":"own"}`

// createChecked creates the table stock with the plugin rulesplugin.Checking. pairs has keys and their values.
func createChecked(t *testing.T, n *kvnode.Node, o kv.TableOptions, pairs ...string) {
	t.Helper()
	ctx := testContext(t)
	require.NoError(t, n.AwaitReady(ctx))
	must(n.InstallPlugin(ctx, "shop", rulesplugin.Checking(stockRules), kv.Limits{}))
	o.Handler, o.Type, o.AcceptOldWrites = "shop", kv.OrderedSet, o.Order == "" // so that a push needs no table ID
	must(n.CreateTable(ctx, "stock", o))
	for i := 0; i < len(pairs); i += 2 {
		must(n.Put(ctx, "stock", oneKey(pairs[i], pairs[i+1])))
	}
}

func withHistory() kv.TableOptions { return kv.TableOptions{Documents: true, History: "1d"} }

func stockValue(t *testing.T, s keyReader, key string) string {
	t.Helper()
	return string(must(s.Get(testContext(t), "stock", key)).Value)
}

func requireRefused(t *testing.T, err error, message string, about ...any) {
	t.Helper()
	require.ErrorIs(t, err, kv.ErrInvalidValue, about...)
	require.ErrorContains(t, err, message, about...)
}

// pushTo delivers one write of a new device, and returns an error unless it was applied.
func pushTo(ctx context.Context, to push.Sender, w push.Write) error {
	w.Table, w.Number, w.Mark = "stock", 1, 1
	copy(w.Device[:], rand.Text())
	answers, err := to.Send(ctx, push.Request{Writes: []push.Write{w}})
	switch {
	case err != nil, answers[0].Outcome == push.Delivered:
		return err
	case answers[0].Reason == kv.BlockedInvalidValue:
		return fmt.Errorf("%w: %s", kv.ErrInvalidValue, answers[0].Message)
	case answers[0].Outcome == push.Later:
		return fmt.Errorf("%w: %s", kv.ErrNotReady, answers[0].Message)
	}
	return errors.New(answers[0].Message)
}

func TestTheCheckSeesEveryWayIn(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	createChecked(t, n, withHistory(), "!k", "1")
	installCalc(t, n, "calc", 1)
	client, seen := clientOf(t, n), must(n.Get(ctx, "stock", "!k"))
	two := func(kv.Entry) ([]byte, error) { return []byte("2"), nil }
	created := must(n.History(ctx, "stock", "!k", kv.HistoryQuery{})).Edits[0].ID
	siblings := []kv.KV{{Key: "!k", Siblings: []kv.Version{{Value: []byte("2")}, {Value: []byte("3")}}}}
	for name, err := range map[string]error{
		"put":          errOf(client.Put(ctx, "stock", oneKey("!k", "2"))),
		"set":          n.Set(ctx, "stock", "!k", []byte("2")),
		"batch":        errOf(client.Put(ctx, "stock", append(oneKey("other", "2"), oneKey("!k", "2")...))),
		"context":      errOf(client.Put(ctx, "stock", oneKey("!k", "2"), rest.WithContext(seen.Context))),
		"condition":    errOf(client.Put(ctx, "stock", oneKey("!k", "2"), rest.IfUnchanged(seen.Context))),
		"if it exists": errOf(client.Put(ctx, "stock", oneKey("!k", "2"), rest.IfPresent())),
		"save":         errOf(client.Save(ctx, "stock", seen, []byte("2"))),
		"modify":       errOf(client.Modify(ctx, "stock", "!k", two)),
		"update":       errOf(n.Update(ctx, "stock", "!k", two)),
		"incr":         errOf(client.Incr(ctx, "stock", "!k", 1)),
		"expire":       errOf(client.Expire(ctx, "stock", "!k", time.Hour)),
		"import":       errOf(client.Put(ctx, "stock", siblings)),
		"function":     errOf(client.CallCommand(ctx, "stock", kv.FunctionCall{Plugin: "calc", Keys: []string{"!k"}, Arg: []byte("add 1")})),
		"undo":         errOf(client.Undo(ctx, "stock", "!k", created)),
		"delete":       errOf(client.Delete(ctx, "stock", []string{"!k"})),
		"pattern":      errOf(client.DeleteMatching(ctx, "stock", kv.Pattern{Key: "*"})),
		"clear":        client.ClearTable(ctx, "stock"),
		"push":         pushTo(ctx, push.Via(client), push.Write{Key: "!k", Base: []byte("1"), Value: []byte("2"), Context: seen.Context}),
		"rebase":       pushTo(ctx, push.Via(client), push.Write{Key: "!k", Base: []byte("1"), Value: []byte("2"), Context: push.RebaseContext}),
		"push delete":  pushTo(ctx, push.Via(client), push.Write{Key: "!k", Base: []byte("1"), IsDelete: true}),
	} {
		requireRefused(t, err, "the key is locked", name)
	}
	require.Equal(t, "!k=1", strings.TrimSpace(pairsOf(n.Scan(ctx, "stock", kv.Query{}))))

	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace)))
	requireRefused(t, errOf(n.Delete(ctx, "stock", []string{"!k"})), "the key is locked", "the restored table has its check")
	must(n.Erase(ctx, "stock", []string{"!k"}))
	require.ErrorIs(t, errOf(n.Get(ctx, "stock", "!k")), kv.ErrNotFound)
}

func TestTheCheckSeesARecovery(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createChecked(t, n, kv.TableOptions{})
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace)))
	later := time.Now().Add(time.Second).UnixMilli()
	recoverAs := func(value string) error {
		entry := lost.Entry{Table: "stock", Key: []byte("k"), Value: []byte(value), EditedAt: later, SeenAt: later}
		return errOf(push.Via(clientOf(t, n)).SendLost(ctx, lost.Request{Entries: []lost.Entry{entry}, Recovers: true}))
	}
	requireRefused(t, recoverAs(`{"n":2,"max":1}`), "too many")
	require.NoError(t, recoverAs(`{"n":1,"max":1}`))
	require.JSONEq(t, `{"n":1,"max":1}`, stockValue(t, n, "k"))
}

func TestTheCheckKnowsTheUser(t *testing.T) {
	t.Parallel()
	ctx, app := testContext(t), newSharingApp(t, "")
	n := open(t, app.config("a"))
	createChecked(t, n, kv.TableOptions{})
	must(n.CreateTable(ctx, "members", kv.TableOptions{Consistency: kv.Strong}))
	key, ben := app.share(n, "ben", "writer").Prefix+"k", app.as("ben", n)
	const describe = `{"describe":1}`

	err := errOf(ben.Put(ctx, "stock", oneKey(key, describe), rest.WithTTL(time.Hour)))
	requireRefused(t, err, "end user app:ben, role writer, new expiry, claims {")
	require.ErrorContains(t, err, `"name":"BEN"`)
	requireRefused(t, pushTo(ctx, push.Via(ben), push.Write{Key: key, Value: []byte(describe), IsNew: true}), "end user app:ben, role writer, claims {")
	requireRefused(t, errOf(ben.Put(ctx, "stock", oneKey("user/ben/k", describe), rest.IfAbsent())), "end user app:ben, role , claims {")
	requireRefused(t, errOf(app.root.at(t, n, "").Put(ctx, "stock", oneKey(key, describe))), ": user root, role , claims")

	must(app.as("anna", n).Put(ctx, "stock", oneKey(key, `{"paid":true}`), rest.WithTTL(time.Hour)))
	requireRefused(t, errOf(ben.Save(ctx, "stock", must(ben.Get(ctx, "stock", key)), []byte(describe))), "role writer, claims", "a save keeps the expiry")
}

func TestTheCheckIsToldOfAChosenExpiryAndRefusesARepeatedMember(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createChecked(t, n, kv.TableOptions{TTL: "30d"})
	describe := oneKey("k", `{"describe":1}`)
	requireRefused(t, errOf(n.Put(ctx, "stock", describe)), "role , claims", "the table's default")
	requireRefused(t, errOf(n.Put(ctx, "stock", describe, kv.WithTTL(time.Hour))), "new expiry")
	requireRefused(t, errOf(n.Put(ctx, "stock", describe, kv.WithTTL(kv.Forever))), "new expiry")
	requireRefused(t, errOf(n.Put(ctx, "stock", oneKey("k", `{"paid":true,"paid":false}`))), `the member "paid" twice`)
}

func TestALateWriteIsCheckedAsItsOwnEditAndAsItsResult(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createChecked(t, n, kv.TableOptions{}, "tea", `{"n":10}`, "rice", `{"n":10,"max":12}`, "salt", `{"n":10}`)
	rice, d := must(n.Get(ctx, "stock", "rice")), openDevice(t, n, kvnode.ReplicaConfig{})
	must(n.Save(ctx, "stock", rice, []byte(`{"n":0,"max":12}`)))
	err := errOf(n.Save(ctx, "stock", rice, []byte(`{"n":13,"max":12}`)))
	requireRefused(t, err, "too many", "although the result would be 3")
	require.NotContains(t, err.Error(), "after a merge")

	d.disconnect()
	d.sell("tea", 3)
	d.sell("salt", 3)
	must(n.Put(ctx, "stock", oneKey("tea", `{"n":10,"shipped":true}`)))
	must(n.Modify(ctx, "stock", "salt", addStock(100)))
	require.ErrorIs(t, d.deliverTo(n), kv.ErrBlocked)
	await(t, func() bool { return d.pending() == "tea:invalid_value" })
	blocked := must(d.Pending(ctx))[0]
	require.Contains(t, blocked.Message, "the order has been shipped (after a merge with the key's other edits)")
	require.Equal(t, stockOf(7), blocked.Value)
	awaitStock(t, "salt", 107, n, d)

	must(n.Put(ctx, "stock", oneKey("tea", `{"n":10}`)))
	must(d.client.RetryPending(ctx, kv.PendingKeys{All: true}))
	require.NoError(t, d.deliverTo(n))
	awaitStock(t, "tea", 7, n, d)
}

func TestAnEditorContinuesFromARebasedSave(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, nil, "a", "b")
	a, b := l.Node("a"), l.Node("b")
	createChecked(t, a, whereEditsWin(kv.TableOptions{}), "k", `{"n":10,"title":"a"}`)
	form := must(a.Get(ctx, "stock", "k"))
	must(a.Put(ctx, "stock", oneKey("k", `{"n":110,"title":"b","more":1}`)))

	form = must(a.Save(ctx, "stock", form, []byte(`{"n":11,"title":"c"}`)))
	require.Equal(t, []string{"/title"}, form.Overlaps)
	require.JSONEq(t, `{"n":111,"title":"c","more":1}`, stockValue(t, b, "k"))
	require.ErrorIs(t, errOf(b.Put(ctx, "stock", oneKey("k", `{"n":0}`), kv.IfUnchanged(form.Context))), kv.ErrConflict)
	must(a.Delete(ctx, "stock", []string{"k"}, kv.WithContext(form.Context))) // it loses against what the form has not seen

	form = must(b.Save(ctx, "stock", form, []byte(`{"n":12,"title":"c"}`)))
	written := must(b.Put(ctx, "stock", oneKey("k", `{"n":13,"title":"c"}`), kv.WithContext(form.Context)))
	require.JSONEq(t, `{"n":113,"title":"c","more":1}`, stockValue(t, a, "k"))

	must(a.ActivateWith(ctx, "stock", "json-merge", kv.Activation{Config: new(`{"/n":"sum"}`)}))
	form = kv.Entry{Key: "k", Value: []byte(`{"n":13,"title":"c"}`), Siblings: form.Siblings, Context: written.Contexts[0]}
	must(a.Save(ctx, "stock", form, []byte(`{"n":14,"title":"c"}`)))
	require.JSONEq(t, `{"n":114,"title":"c","more":1}`, stockValue(t, b, "k"), "also after the check is gone")
}

func TestTheTagOfARebasedWriteMatchesNothing(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createChecked(t, n, kv.TableOptions{}, "k", `{"n":10,"a":0}`)
	old := must(n.Get(ctx, "stock", "k"))
	must(n.Put(ctx, "stock", oneKey("k", `{"n":10,"a":1}`)))
	tagOf := func(context string) []byte {
		tag, _, err := backend.SplitContext(context)
		require.NoError(t, err)
		return tag
	}
	requireOtherTag := func(context string) {
		require.NotEqual(t, tagOf(must(n.Get(ctx, "stock", "k")).Context), tagOf(context), "or a conditional read gets 304")
		require.ErrorIs(t, errOf(n.Put(ctx, "stock", oneKey("k", `{"n":0}`), kv.IfUnchanged(backend.JoinContext(tagOf(context), nil)))), kv.ErrConflict)
	}
	requireOtherTag(must(n.Put(ctx, "stock", oneKey("k", `{"n":9,"a":0}`), kv.WithContext(old.Context))).Contexts[0])

	w := push.Write{Table: "stock", Key: "k", Number: 1, Mark: 1, Device: [16]byte{1}, Base: old.Value, Value: []byte(`{"n":9,"a":0}`), Context: old.Context}
	requireOtherTag(must(push.Via(clientOf(t, n)).Send(ctx, push.Request{Writes: []push.Write{w}}))[0].Context)
	require.JSONEq(t, `{"n":8,"a":1}`, stockValue(t, n, "k"))
}

func TestALateWriteLeavesWhatItWouldLeaveWithoutACheck(t *testing.T) {
	t.Parallel()
	for name, deletes := range map[string]kv.Deletes{"default": "", "hidden": kv.HiddenDeletes} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, n := testContext(t), open(t, local(t, "a"))
			createChecked(t, n, kv.TableOptions{Deletes: deletes}, "k", `{"n":10}`, "back", `{"n":10}`)
			old := must(n.Get(ctx, "stock", "k"))
			must(n.Put(ctx, "stock", oneKey("k", `{"n":10,"a":1}`)))
			must(n.Put(ctx, "stock", oneKey("k", `{"n":9}`), kv.WithContext(old.Context), kv.WithTTL(time.Minute)))
			require.Zero(t, must(n.Get(ctx, "stock", "k")).Expires, "the other edit has no expiry time")

			old = must(n.Get(ctx, "stock", "back"))
			must(n.Delete(ctx, "stock", []string{"back"}))
			must(n.Put(ctx, "stock", oneKey("back", `{"n":10}`)))
			must(n.Delete(ctx, "stock", []string{"back"}, kv.WithContext(old.Context)))
			if deletes == kv.HiddenDeletes {
				require.JSONEq(t, `{"n":10}`, stockValue(t, n, "back"))
			} else {
				require.ErrorIs(t, errOf(n.Get(ctx, "stock", "back")), kv.ErrNotFound, "json-merge deletes a value that equals the base")
			}
		})
	}
}

func TestACreationAfterALostDeleteKeepsTheEditsOfOthers(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createChecked(t, n, whereEditsWin(kv.TableOptions{}), "k", `{"n":10}`)
	old, device := must(n.Get(ctx, "stock", "k")), push.Via(clientOf(t, n))
	must(n.Put(ctx, "stock", oneKey("k", `{"n":10,"a":1}`)))
	w := push.Write{Table: "stock", Key: "k", Number: 1, Mark: 1, Device: [16]byte{1}, Base: old.Value, IsDelete: true, Context: old.Context}
	deleted := must(device.Send(ctx, push.Request{Writes: []push.Write{w}}))[0]

	must(n.ActivateWith(ctx, "stock", "json-merge", kv.Activation{}))
	w.Number, w.Base, w.IsDelete, w.IsNew, w.Value, w.Context = 2, nil, false, true, []byte(`{"b":1}`), deleted.Context
	require.Equal(t, push.Delivered, must(device.Send(ctx, push.Request{Writes: []push.Write{w}}))[0].Outcome)
	require.JSONEq(t, `{"n":10,"a":1,"b":1}`, stockValue(t, n, "k"))
}

func TestADevicesEditAfterARebasedOneKeepsItsTime(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createChecked(t, n, kv.TableOptions{Documents: true, Storage: kv.InMemory}, "k", `{"a":0,"price":0}`)
	old, device := must(n.Get(ctx, "stock", "k")), push.Via(clientOf(t, n))
	edited := time.Now()
	await(t, func() bool { return time.Since(edited) > 10*time.Millisecond })
	must(n.Save(ctx, "stock", old, []byte(`{"a":0,"price":2}`)))

	w := push.Write{Table: "stock", Key: "k", Mark: 1, Device: [16]byte{1}, Value: old.Value, Context: old.Context, EditTime: edited}
	for _, value := range []string{`{"a":1,"price":0}`, `{"a":1,"price":1}`} {
		w.Number, w.Base, w.Value = w.Number+1, w.Value, []byte(value)
		w.Context = must(device.Send(ctx, push.Request{Writes: []push.Write{w}}))[0].Context
	}
	require.JSONEq(t, `{"a":1,"price":2}`, stockValue(t, n, "k"))
}

func TestTheCheckSeesTheMergedValueOfAnImport(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createChecked(t, n, kv.TableOptions{})
	siblings := []kv.Version{{Value: []byte(`{"n":5,"max":10}`)}, {Value: []byte(`{"n":6,"max":10}`)}}
	withBase := func(base string) []kv.KV {
		return []kv.KV{{Key: "k", Siblings: siblings, Base: &kv.Version{Value: []byte(base)}}}
	}
	requireRefused(t, errOf(n.Put(ctx, "stock", withBase(`{"n":-1000,"max":10}`))), "too many")
	requireRefused(t, errOf(n.Put(ctx, "stock", withBase(`{"n":-1000,"max":10}`), kv.IfAbsent())), "too many")
	must(n.Put(ctx, "stock", withBase(`{"n":4,"max":10}`)))
	require.JSONEq(t, `{"n":7,"max":10}`, stockValue(t, n, "k"))
}

func TestARepeatedWriteIsNotCheckedAgain(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, nil, "a", "b")
	a, b := l.Node("a"), l.Node("b")
	createChecked(t, a, kv.TableOptions{}, "k", `{"n":10}`, "c", `{"n":10}`)
	once := kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: "once"})
	form, unchanged := must(a.Get(ctx, "stock", "k")), kv.IfUnchanged(must(a.Get(ctx, "stock", "c")).Context)
	must(a.Modify(ctx, "stock", "k", addStock(100)))
	must(a.Save(once, "stock", form, stockOf(11)))
	must(a.Put(once, "stock", oneKey("c", `{"n":11}`), unchanged))

	must(a.Disable(ctx, "stock"))
	must(b.Put(once, "stock", oneKey("c", `{"n":11}`), unchanged))
	form = must(b.Save(once, "stock", form, stockOf(11)))
	must(a.Rollback(ctx, "stock"))
	must(b.Save(ctx, "stock", form, stockOf(12)))
	awaitStock(t, "k", 112, a, b)
}

func TestWritesAtOneNodeCannotOutrunTheCheck(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createChecked(t, n, kv.TableOptions{}, "k", `{"n":0,"max":40}`)
	var numAccepted atomic.Int64
	require.NoError(t, atOnce(8, func(i int) (err error) {
		for !errors.Is(err, kv.ErrInvalidValue) {
			seen := must(n.Get(ctx, "stock", "k"))
			value, read := fmt.Sprintf(`{"n":%d,"max":40}`, stockIn(seen)+1), kv.WithContext(seen.Context)
			if i%4 == 0 {
				read = kv.IfUnchanged(seen.Context)
			}
			switch _, err = n.Put(ctx, "stock", oneKey("k", value), read); {
			case err == nil:
				numAccepted.Add(1)
			case !errors.Is(err, kv.ErrConflict) && !errors.Is(err, kv.ErrOverloaded) && !errors.Is(err, kv.ErrInvalidValue):
				return err
			}
		}
		return nil
	}))
	require.EqualValues(t, 40, numAccepted.Load())
	awaitStock(t, "k", 40, n)
}

func TestATableWithOrderHomeIsChecked(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, nil, "a", "b")
	createChecked(t, l.Node("a"), kv.TableOptions{Order: kv.HomeOrder}, "!k", "1", "x", "1", "y", "1")
	for _, n := range []*kvnode.Node{l.Node("a"), l.Node("b")} {
		requireRefused(t, errOf(n.Put(ctx, "stock", oneKey("!k", "2"))), "the key is locked")
		seen := must(n.Get(ctx, "stock", "x"))
		must(n.Put(ctx, "stock", oneKey("x", "2"), kv.WithContext(seen.Context)))
		require.ErrorIs(t, errOf(n.Put(ctx, "stock", oneKey("x", "3"), kv.WithContext(seen.Context))), kv.ErrConflict)
	}
	require.Equal(t, 2, must(l.Node("b").DeleteMatching(ctx, "stock", kv.Pattern{Key: "[xy]"})))
}

func TestAnUnresolvedKeyIsCheckedAgainstEachSibling(t *testing.T) {
	t.Parallel()
	ctx, app := testContext(t), newSharingApp(t, "")
	n := open(t, app.config("a"))
	createChecked(t, n, kv.TableOptions{HandlerConfig: new("fail")})
	const key, paid, unpaid = "user/eve/k", `{"paid":true,"own":1}`, `{"paid":false,"own":2}`
	must(n.Put(ctx, "stock", oneKey(key, `{"paid":false,"own":0}`)))
	eve := app.as("eve", n)
	old := must(eve.Get(ctx, "stock", key))
	must(n.Put(ctx, "stock", []kv.KV{{Key: key, New: true, Siblings: []kv.Version{{Value: []byte(paid)}, {Value: []byte(unpaid)}}}}))
	failed := must(eve.Get(ctx, "stock", key))
	require.Equal(t, kv.Failed, failed.State)

	requireRefused(t, errOf(eve.Put(ctx, "stock", oneKey(key, unpaid))), "only staff")
	requireRefused(t, errOf(eve.Resolve(ctx, failed.Conflict, kv.Resolution{Value: []byte(unpaid)})), "only staff")
	require.ErrorContains(t, errOf(eve.Save(ctx, "stock", old, []byte(unpaid))), "cannot be checked without a merge")
	must(n.Resolve(ctx, failed.Conflict, kv.Resolution{Value: []byte(paid)}))
	requireRefused(t, errOf(eve.Save(ctx, "stock", old, []byte(unpaid))), `the rule for "/own": cannot decide`)
	require.JSONEq(t, paid, stockValue(t, n, key))
}

func warningsOf(t *testing.T, n *kvnode.Node) []string {
	t.Helper()
	return health.Check(must(health.Ask(testContext(t), n)), nil)[0].Warnings
}

func TestTheCheckFailsClosed(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	logger, logged := captureLog()
	cfg.Logger = logger
	ctx, n := testContext(t), open(t, cfg)
	createChecked(t, n, kv.TableOptions{}, "tea", `{"n":10}`)
	d := openDevice(t, n, kvnode.ReplicaConfig{})

	requireRefused(t, errOf(n.Put(ctx, "stock", oneKey("tea", `{"trap":1}`))), "the table's check has crashed")
	require.Zero(t, must(n.Status(ctx)).Restarts)
	require.Contains(t, logged(), "the plugin has trapped")
	require.Contains(t, sendRaw(t, n, "GET /metrics").body, `kvnode_write_checks_total{outcome="trapped"} 1`)

	require.ErrorIs(t, errOf(n.AlterTable(ctx, "stock", kv.TableOptions{Merge: kv.MergeSiblings})), kv.ErrBadOption)
	require.ErrorIs(t, errOf(n.CreateTable(ctx, "cache", kv.TableOptions{Handler: "shop", Merge: kv.MergeSiblings})), kv.ErrBadOption)

	must(n.Disable(ctx, "stock"))
	require.NoError(t, n.RemovePlugin(ctx, "shop")) // only the handler's record now says that there is a check
	require.ErrorIs(t, errOf(n.Put(ctx, "stock", oneKey("tea", `{"n":0}`))), kv.ErrNotReady)
	require.ErrorIs(t, errOf(n.Expire(ctx, "stock", "tea", time.Hour)), kv.ErrNotReady)
	require.Contains(t, strings.Join(warningsOf(t, n), " "), "table stock takes no writes")
	d.sell("tea", 3)
	await(t, func() bool { return strings.Contains(must(d.Pending(ctx))[0].Message, "disabled") })
	require.NotContains(t, d.pending(), "invalid_value")

	must(n.InstallPlugin(ctx, "shop", rulesplugin.Checking(stockRules), kv.Limits{}))
	must(n.Activate(ctx, "stock", "shop"))
	require.NoError(t, d.deliverTo(n))
	awaitStock(t, "tea", 7, n)
}

func TestAWriteThatARuleFailsOnIsLoggedAndDeliveredAfterTheCorrection(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	logger, logged := captureLog()
	cfg.Logger = logger
	ctx, n := testContext(t), open(t, cfg)
	createChecked(t, n, kv.TableOptions{HandlerConfig: new("fail")}, "tea", `{"own":10}`)
	form := must(n.Get(ctx, "stock", "tea"))
	must(n.Save(ctx, "stock", form, []byte(`{"own":9}`)))

	requireRefused(t, errOf(n.Save(ctx, "stock", form, []byte(`{"own":8}`))), "send it again if the plugin gets corrected")
	await(t, func() bool { return strings.Contains(logged(), "write refused: the handler cannot merge it") })
	must(n.ActivateWith(ctx, "stock", "shop", kv.Activation{Config: new("sum")}))
	must(n.Save(ctx, "stock", form, []byte(`{"own":8}`)))
	require.JSONEq(t, `{"own":7}`, stockValue(t, n, "tea"))
}

func TestAShadowIsComparedOnTheMergesOfLateWrites(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, nil, "a", "b")
	a, b := l.Node("a"), l.Node("b")
	createChecked(t, a, kv.TableOptions{HandlerConfig: new("sum")}, "tea", `{"n":10,"own":10}`)
	lateSave := func(first, second string) {
		form := must(a.Get(ctx, "stock", "tea"))
		must(a.Save(ctx, "stock", form, []byte(first)))
		buffer := []byte(second)
		must(a.Save(ctx, "stock", form, buffer))
		clear(buffer)
	}
	awaitReport := func(numCompared int) (report kv.ShadowReport) {
		await(t, func() bool {
			report, _ = b.Shadow(ctx, "stock") // the shadow may not have arrived yet
			return report.Compared == numCompared
		})
		return report
	}
	must(a.ActivateWith(ctx, "stock", "shop", kv.Activation{Shadow: true, Config: new("newer")}))
	lateSave(`{"n":9,"own":10}`, `{"n":8,"own":10}`)
	lateSave(`{"n":7,"own":9}`, `{"n":7,"own":8}`)
	report := awaitReport(2)
	require.Len(t, report.Differences, 1)
	require.JSONEq(t, `{"n":7,"own":7}`, string(report.Differences[0].Live.Value))
	require.JSONEq(t, `{"n":7,"own":8}`, string(report.Differences[0].Shadow.Value))

	must(a.ActivateWith(ctx, "stock", "shop", kv.Activation{Shadow: true, Config: new("trap")}))
	lateSave(`{"n":7,"own":6}`, `{"n":7,"own":5}`)
	report = awaitReport(1)
	require.Equal(t, 1, report.Traps)
	require.JSONEq(t, `{"n":7,"own":5}`, string(report.Differences[0].Shadow.Value))
	require.JSONEq(t, `{"n":7,"own":4}`, stockValue(t, a, "tea"))
	require.Zero(t, must(a.Status(ctx)).Restarts)
}

func TestAShadowsCheckOnlyReports(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, nil, "a", "b")
	a, b := l.Node("a"), l.Node("b")
	createStock(t, a, "!k", "k")
	must(a.InstallPlugin(ctx, "shop", rulesplugin.Checking(stockRules), kv.Limits{}))
	must(a.ActivateShadow(ctx, "stock", "shop"))
	form := must(a.Get(ctx, "stock", "k"))

	must(a.Put(ctx, "stock", oneKey("k", `{"n":10,"shipped":true}`)))
	must(a.Save(ctx, "stock", form, stockOf(9)))
	must(a.Put(ctx, "stock", oneKey("!k", `{"n":1}`), kv.IfUnchanged(must(a.Get(ctx, "stock", "!k")).Context)))
	must(a.Put(ctx, "stock", oneKey("new", `{"trap":1}`), kv.IfAbsent()))
	require.Len(t, must(a.Get(ctx, "stock", "k")).Siblings, 2, "nothing is rebased")

	var report kv.ShadowReport
	await(t, func() bool {
		report = must(clientOf(t, b).Shadow(ctx, "stock"))
		return report.Refused == 3
	})
	for i, want := range []string{"new: the check has crashed", "!k: the key is locked", "k: the order has been shipped"} {
		require.Contains(t, report.Refusals[i].Key+": "+report.Refusals[i].Message, want)
	}
	must(a.Erase(ctx, "stock", []string{"new"}))
	await(t, func() bool { return len(must(b.Shadow(ctx, "stock")).Refusals) == 2 })
}

func TestLateWritesCannotGrowAValueBeyondAnEndUsersLimit(t *testing.T) {
	t.Parallel()
	ctx, app := testContext(t), newSharingApp(t, "value_bytes: 1000, ")
	n := open(t, app.config("a"))
	const key, base = "user/eve/k", `{"paid":false}`
	createChecked(t, n, kv.TableOptions{}, key, base)
	add := func(member string) error {
		value := fmt.Appendf(nil, `{"paid":false,%q:%s}`, member, text(900))
		return pushTo(ctx, push.Via(app.as("eve", n)), push.Write{Key: key, Base: []byte(base), Value: value})
	}
	require.NoError(t, add("a"))
	require.ErrorContains(t, add("b"), "make this edit smaller")
}

// BenchmarkCheckedSave reports how much longer a save takes at one node if its table has a check. A late one is merged.
func BenchmarkCheckedSave(b *testing.B) {
	ctx := b.Context()
	n := must(kvnode.Open(ctx, local(b, "a")))
	defer func() { require.NoError(b, n.Close(ctx)) }()
	must(n.InstallPlugin(ctx, "shop", rulesplugin.Checking(stockRules), kv.Limits{}))
	tables := []string{"plain", "checked"}
	must(n.CreateTable(ctx, tables[0], kv.TableOptions{Documents: true, Storage: kv.InMemory, HandlerConfig: new(`{"/n":"sum"}`)}))
	must(n.CreateTable(ctx, tables[1], kv.TableOptions{Documents: true, Storage: kv.InMemory, Handler: "shop"}))
	for _, size := range []int{1000, 100_000} {
		lines := strings.Repeat(`{"sku":"tea","qty":2,"price":4.5},`, size/34)
		for savesPerRead, name := range map[int]string{1: "current", 2: "late"} {
			b.Run(fmt.Sprint(size/1000, "kB/", name), func(b *testing.B) {
				reportPairedRatio(b, 4, func(i int) {
					seen, _ := n.Get(ctx, tables[i], b.Name()) // at first it is absent
					seen.Key = b.Name()
					for range savesPerRead {
						must(n.Save(ctx, tables[i], seen, fmt.Appendf(nil, `{"n":%d,"lines":[%s{}]}`, stockOfPrefix(seen.Value)+1, lines)))
					}
				})
			})
		}
	}
}

// stockOfPrefix is stockIn without parsing the rest of the value.
func stockOfPrefix(value []byte) (n int) {
	_, _ = fmt.Sscanf(string(value[:min(len(value), 20)]), `{"n":%d`, &n) // an absent key has none
	return n
}

func TestARuleThatFailsOnWritesShowsInTheLogAndTheHealth(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createChecked(t, n, kv.TableOptions{HandlerConfig: new("fail")}, "tea", `{"own":10}`)
	for i := range 10 {
		require.Empty(t, must(n.Status(ctx)).Unwritable, "a repeated write counts once")
		key := "tea" + strings.Repeat("s", i)
		must(n.Put(ctx, "stock", oneKey(key, `{"own":10}`)))
		form := must(n.Get(ctx, "stock", key))
		must(n.Save(ctx, "stock", form, []byte(`{"own":9}`)))
		for range 3 {
			requireRefused(t, errOf(n.Save(ctx, "stock", form, []byte(`{"own":8}`))), "cannot merge")
		}
		require.Contains(t, strings.Join(warningsOf(t, n), " "), "plugin has failed on")
	}
	awaitStatusz(t, n, http.StatusServiceUnavailable)
	for line, err := range n.HandlerLog(ctx, "shop", true) {
		require.Equal(t, "error tea", must(line, err).Level+" "+line.Key)
		break
	}
	must(n.ActivateWith(ctx, "stock", "shop", kv.Activation{Config: new("sum")}))
	require.NotContains(t, strings.Join(warningsOf(t, n), " "), "plugin")
	awaitStatusz(t, n, http.StatusOK)
}

func TestAnOverlapThatIsLeftToAPersonIsNotAFailureOfThePlugin(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createChecked(t, n, kv.TableOptions{}, "tea", `{"name":"a"}`)
	sha := must(n.InstallPlugin(ctx, "shop", rulesplugin.Checking(`{"/name":"manual"}`), kv.Limits{})).SHA256
	must(n.Activate(ctx, "stock", sha))
	form := must(n.Get(ctx, "stock", "tea"))
	must(n.Save(ctx, "stock", form, []byte(`{"name":"b"}`)))
	for range 10 {
		requireRefused(t, errOf(n.Save(ctx, "stock", form, []byte(`{"name":"c"}`))), "the changes overlap")
	}
	require.Empty(t, must(n.Status(ctx)).Unwritable)
	require.NotContains(t, strings.Join(warningsOf(t, n), " "), "plugin")
}
