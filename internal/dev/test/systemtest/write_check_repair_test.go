package systemtest_test

import (
	"context"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	paidValue  = `{"paid":true,"n":1}`
	onlyStaff  = "only staff can change the payment"
	overTheMax = `{"n":2,"max":1}`
)

// checkedSpace is a space in which Ben may create only unpaid orders. Anna owns it.
type checkedSpace struct {
	t         *testing.T
	anna, ben *rest.Client
	prefix    string
}

func openCheckedSpace(t *testing.T, o kv.TableOptions) checkedSpace {
	t.Helper()
	app := newSharingApp(t, "")
	n := open(t, app.config("a"))
	createChecked(t, n, o)
	must(n.CreateTable(testContext(t), "members", kv.TableOptions{Consistency: kv.Strong}))
	return checkedSpace{t: t, anna: app.as("anna", n), ben: app.as("ben", n), prefix: app.share(n, "ben", "writer").Prefix}
}

// trash lets Anna give a key some values and delete it. It returns her edits, newest first.
func (s checkedSpace) trash(key string, values ...string) []kv.Edit {
	ctx := testContext(s.t)
	for _, value := range values {
		must(s.anna.Put(ctx, "stock", oneKey(key, value)))
	}
	must(s.anna.Delete(ctx, "stock", []string{key}))
	return must(s.anna.History(ctx, "stock", key, kv.HistoryQuery{})).Edits
}

func TestAKeyThatLeavesTheTrashIsNotCheckedAsACreation(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openCheckedSpace(t, withHistory())
	for name, bringBack := range map[string]func(key string, edits []kv.Edit) error{
		"undo": func(key string, edits []kv.Edit) error { return errOf(s.ben.Undo(ctx, "stock", key, edits[0].ID)) },
		"group": func(key string, edits []kv.Edit) error {
			return errOf(s.ben.UndoAll(ctx, "stock", kv.UndoQuery{Key: key, Group: edits[0].ID}))
		},
		"version": func(key string, edits []kv.Edit) error {
			return errOf(s.ben.GoBack(ctx, "stock", key, kv.VersionQuery{ID: edits[1].ID}))
		},
		"device": func(key string, _ []kv.Edit) error {
			return pushTo(ctx, push.Via(s.ben), push.Write{Key: key, Value: []byte(paidValue), IsNew: true, Context: push.RestoreContext})
		},
	} {
		key := s.prefix + name
		edits := s.trash(key, paidValue)
		requireRefused(t, errOf(s.ben.Put(ctx, "stock", oneKey(key, paidValue))), onlyStaff, "a put is a creation")
		require.NoError(t, bringBack(key, edits), name)
		require.JSONEq(t, paidValue, stockValue(t, s.ben, key), name)
	}
}

func TestAKeyThatLeavesTheTrashIsCheckedAgainstItsDeletedValue(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openCheckedSpace(t, withHistory())
	refunded := s.prefix + "refunded"
	edits := s.trash(refunded, paidValue, `{"paid":false}`)
	requireRefused(t, errOf(s.ben.GoBack(ctx, "stock", refunded, kv.VersionQuery{ID: edits[2].ID})), onlyStaff)
	for _, key := range []string{refunded, s.prefix + "never written"} {
		claim := push.Write{Key: key, Value: []byte(paidValue), IsNew: true, Context: push.RestoreContext}
		requireRefused(t, pushTo(ctx, push.Via(s.ben), claim), onlyStaff, key)
	}
}

func TestAClientCannotChooseTheDeletedValue(t *testing.T) {
	t.Parallel()
	o := withHistory()
	o.Removals = kv.RemovalsWin
	ctx, s := testContext(t), openCheckedSpace(t, o)
	key := s.prefix + "k"
	must(s.ben.Put(ctx, "stock", oneKey(key, `{"paid":false}`)))
	seen := must(s.ben.Get(ctx, "stock", key))
	// His delete and his late edit both claim that he has read a paid order. Whether they are accepted does not matter.
	for _, claim := range []push.Write{{IsDelete: true}, {Value: []byte(`{"paid":true,"n":2}`)}} {
		claim.Key, claim.Base, claim.Context = key, []byte(paidValue), seen.Context
		_ = pushTo(ctx, push.Via(s.ben), claim)
		must(s.anna.Delete(ctx, "stock", []string{key}))
	}
	claim := push.Write{Key: key, Value: []byte(paidValue), IsNew: true, Context: push.RestoreContext}
	requireRefused(t, pushTo(ctx, push.Via(s.ben), claim), onlyStaff)
	madeUp := kv.OverlapReport{Table: "stock", Key: key, Base: []byte(paidValue)}
	madeUp.Loser.Value, madeUp.Winner.Removed = []byte(`{"paid":true,"n":3}`), true
	_, _ = s.ben.RestoreEdit(ctx, madeUp)
	for _, deleted := range must(s.ben.Trash(ctx, "stock", kv.TrashQuery{Prefix: s.prefix})).Keys {
		_, _ = s.ben.Undo(ctx, "stock", key, deleted.ID)
	}
	require.Contains(t, stockValue(t, s.ben, key), `"paid":false`)
}

func TestTheCheckStillSeesAnUndoFromTheTrash(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	createChecked(t, n, withHistory(), "!k", "1")
	must(n.Delete(caller.SkippingCheck(ctx), "stock", []string{"!k"}))
	deleted := must(n.Trash(ctx, "stock", kv.TrashQuery{})).Keys[0]
	requireRefused(t, errOf(n.Undo(ctx, "stock", "!k", deleted.ID)), "the key is locked")
}

func TestALateOrLostEditOfADeletedKeyIsNotCheckedAsACreation(t *testing.T) {
	t.Parallel()
	const edited = `{"paid":true,"n":2}`
	for _, removals := range []kv.Removals{kv.RemovalsWin, kv.RemovalsLose} {
		o := withHistory()
		o.Removals = removals
		ctx, s := testContext(t), openCheckedSpace(t, o)
		key := s.prefix + "k"
		must(s.anna.Put(ctx, "stock", oneKey(key, paidValue)))
		seen := must(s.ben.Get(ctx, "stock", key))
		s.trash(key)
		require.NoError(t, pushTo(ctx, push.Via(s.ben), push.Write{Key: key, Base: seen.Value, Value: []byte(edited), Context: seen.Context}), removals)
		if removals == kv.RemovalsWin {
			var reports []kv.OverlapReport
			require.Eventually(t, func() bool {
				reports = must(s.ben.OverlapReports(ctx, kv.Person{}))
				return len(reports) > 0
			}, testTimeout, 10*time.Millisecond)
			require.True(t, must(s.ben.RestoreEdit(ctx, reports[0])))
		}
		require.JSONEq(t, edited, stockValue(t, s.ben, key), removals)
	}
}

func TestAnAdministratorCanSkipTheCheck(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	createChecked(t, n, withHistory(), "!k", "1")
	client := clientOf(t, n)
	edit := func(back int) string { return must(n.History(ctx, "stock", "!k", kv.HistoryQuery{})).Edits[back].ID }
	for _, step := range []struct {
		name, want string
		write      func(context.Context) error
	}{
		{"put", "2", func(ctx context.Context) error { return errOf(client.Put(ctx, "stock", oneKey("!k", "2"))) }},
		{"condition", "3", func(ctx context.Context) error {
			return errOf(client.Put(ctx, "stock", oneKey("!k", "3"), rest.IfPresent()))
		}},
		{"save", "4", func(ctx context.Context) error {
			return errOf(client.Save(ctx, "stock", must(client.Get(ctx, "stock", "!k")), []byte("4")))
		}},
		{"undo", "3", func(ctx context.Context) error { return errOf(client.Undo(ctx, "stock", "!k", edit(0))) }},
		{"version", "2", func(ctx context.Context) error {
			return errOf(client.GoBack(ctx, "stock", "!k", kv.VersionQuery{ID: edit(3)}))
		}},
		{"batch", "5", func(ctx context.Context) error {
			return errOf(client.Put(ctx, "stock", append(oneKey("other", overTheMax), oneKey("!k", "5")...)))
		}},
	} {
		require.ErrorIs(t, step.write(ctx), kv.ErrInvalidValue, step.name)
		require.NoError(t, step.write(caller.SkippingCheck(ctx)), step.name)
		require.Equal(t, step.want, stockValue(t, n, "!k"), step.name)
	}

	repair := caller.SkippingCheck(ctx)
	requireRefused(t, errOf(client.Put(repair, "stock", oneKey("k", "no JSON"))), "JSON", "the schema applies")
	must(n.Disable(ctx, "stock"))
	must(client.Delete(repair, "stock", []string{"!k"}))
}

func TestTheCheckOfATableWithOrderHomeCanBeSkipped(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createChecked(t, n, kv.TableOptions{Order: kv.HomeOrder})
	requireRefused(t, errOf(n.Put(ctx, "stock", oneKey("k", overTheMax))), "too many")
	must(clientOf(t, n).Put(caller.SkippingCheck(ctx), "stock", oneKey("k", overTheMax)))
}

func TestOnlyAnAdministratorCanSkipTheCheck(t *testing.T) {
	t.Parallel()
	ctx, s := caller.SkippingCheck(testContext(t)), openCheckedSpace(t, withHistory())
	key := s.prefix + "k"
	id := s.trash(key, paidValue)[0].ID
	for name, err := range map[string]error{
		"put":     errOf(s.anna.Put(ctx, "stock", oneKey(key, overTheMax))),
		"batch":   errOf(s.anna.Put(ctx, "stock", append(oneKey(key, overTheMax), oneKey(key+"2", "1")...))),
		"delete":  errOf(s.anna.Delete(ctx, "stock", []string{key})),
		"undo":    errOf(s.anna.Undo(ctx, "stock", key, id)),
		"bulk":    errOf(s.anna.UndoAll(ctx, "stock", kv.UndoQuery{User: "app:anna", Since: time.Now(), Prefix: s.prefix})),
		"version": errOf(s.anna.GoBack(ctx, "stock", key, kv.VersionQuery{ID: id})),
		"report":  errOf(s.anna.RestoreEdit(ctx, kv.OverlapReport{Table: "stock", Key: key})),
	} {
		require.ErrorIs(t, err, access.ErrForbidden, name)
		require.ErrorContains(t, err, "only an administrator", name)
	}
}

func TestTheHeaderThatSkipsTheCheckIsNeverIgnored(t *testing.T) {
	t.Parallel()
	n := open(t, local(t, "a"))
	createChecked(t, n, kv.TableOptions{})
	for path, value := range map[string]string{"/incr?key=k": "true", "/entries/delete": "false"} {
		r := must(http.NewRequestWithContext(testContext(t), http.MethodPost, "http://"+n.HTTPAddr()+"/v1/tables/stock"+path, nil))
		r.Header.Set("Kvnode-Skip-Check", value)
		answer, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		body := must(io.ReadAll(answer.Body))
		require.NoError(t, answer.Body.Close())
		require.Equal(t, http.StatusBadRequest, answer.StatusCode, path)
		require.Contains(t, string(body), "Kvnode-Skip-Check", path)
	}
}
