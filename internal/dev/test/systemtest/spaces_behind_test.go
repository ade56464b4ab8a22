package systemtest_test

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

func TestANodeWithAnOldUsersFileTakesNoSpaceAway(t *testing.T) {
	t.Parallel()
	ctx, app := testContext(t), newSharingApp(t, "")
	current, old := app.config("a"), app.config("b")
	a := open(t, current)
	app.createTables(a)
	space := app.share(a)
	f, _, err := feedOf(ctx, t, app.as("anna", a))
	require.NoError(t, err)
	nextSection(f, feed.Begin)

	const settings = "spaces: members, shared: [stock, photos], authored: [comments, files], "
	old.Join, old.UsersFile = []string{a.RouteAddr()}, fileWith(t, string(must(os.ReadFile(app.file))))
	editUsers(t, old.UsersFile, settings, "")
	b := open(t, old)
	awaitConverged(t, a, b)
	anna, login := app.as("anna", b), "Authorization: Bearer "+app.issuer.Token(t, "anna", nil)
	follow := func() error {
		_, _, err := feedOf(ctx, t, anna, f.Resumption().Copies...)
		return err
	}
	w := push.Write{Device: push.DeviceID{1}, Number: 1, Mark: 1, Table: "comments", Key: space.AuthorPrefix + "k", IsNew: true}
	send := func() push.Answer { return must(push.Via(anna).Send(ctx, push.Request{Writes: []push.Write{w}}))[0] }
	question := must(json.Marshal(lost.Request{Entries: []lost.Entry{{Table: w.Table, Key: []byte(w.Key)}}}))
	require.ErrorContains(t, follow(), "give all nodes the same file")
	require.Equal(t, push.Later, send().Outcome)
	require.Contains(t, sendRaw(t, b, "POST /v1/push/lost "+string(question), login).body, "not_ready")
	require.ErrorIs(t, errOf(anna.Get(ctx, "photos", w.Key)), kv.ErrNotReady)
	must(anna.Put(ctx, "stock", oneKey("user/anna/k", "1")))

	editUsers(t, app.file, settings, "")
	must(a.Reload(ctx, current))
	retryUntil(t, nil, follow)
	require.Equal(t, push.Blocked, send().Outcome)
}

func TestADeviceServesBatchesOutsideSpacesWithoutItsCore(t *testing.T) {
	t.Parallel()
	ctx, app := testContext(t), newSharingApp(t, "")
	editUsers(t, app.file, "stock:user/", "comments:user/")
	n := open(t, app.config("a"))
	app.createTables(n)
	shared, own := app.share(n).AuthorPrefix+"k", []string{"user/anna/1", "user/anna/2"}
	device := openDevice(t, n, kvnode.ReplicaConfig{FollowToken: app.root.token, Tables: []string{"comments"}, UsersFile: app.file})
	anna := app.as("anna", device)
	put := func(value string, keys ...string) {
		must(anna.Put(ctx, "comments", append(oneKey(keys[0], value), oneKey(keys[1], value)...)))
	}
	must(anna.GetMany(ctx, "comments", own))
	device.disconnect()
	put("pending", own...)
	require.Equal(t, "pending", string(must(anna.GetMany(ctx, "comments", own))[0].Value))
	must(anna.Table(ctx, "comments"))

	device.link.core.Store(n)
	await(t, func() bool { return errOf(anna.GetMany(ctx, "comments", []string{own[0], shared})) == nil })
	put("later", own[0], shared)
	require.NoError(t, device.AwaitPending(ctx))
	require.Equal(t, "later", string(must(n.Get(ctx, "comments", own[0])).Value))
}

// checkUnknownUser checks that a node that is cut off never says that a user whom it does not know has no spaces.
func (h *spaceHistory) checkUnknownUser(n *kvnode.Node) {
	t, ctx, zoe := h.t, testContext(h.t), h.as("zoe", n)
	_, _, err := feedOf(ctx, t, zoe)
	require.ErrorIs(t, err, kv.ErrNotReady)
	for _, path := range []string{"spaces", "tables/comments/conflicts", "conflicts?table=comments"} {
		require.Contains(t, sendRaw(t, n, "GET /v1/"+path, "Authorization: Bearer "+h.issuer.Token(t, "zoe", nil)).body, "not_ready", path)
	}
	require.NoError(t, must(zoe.OpenFeed(ctx, feed.Request{IsDevice: true, Tables: feed.Selection{"stock"}})).Close(), "rights from claims keep working")
}
