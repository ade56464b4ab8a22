package systemtest_test

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"

	"github.com/kvnode/kvnode/internal/dev/feedtest"
)

// problemsOf returns what cluster health says about the only node.
func problemsOf(t *testing.T, n *kvnode.Node) []string {
	t.Helper()
	return health.Check(must(health.Ask(testContext(t), n)), nil)[0].Problems
}

func TestPrivateKeysSyncWhileSpacesAreUnavailable(t *testing.T) {
	t.Parallel()
	ctx, app := testContext(t), newSharingApp(t, "")
	editUsers(t, app.file, "stock:user/", "comments:user/")
	n := open(t, app.config("a"))
	app.createTables(n)
	space := app.share(n, "ben", "writer")
	device, shared := app.deviceWithComments(n, space), space.Prefix+"ben/1"
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	require.NoError(t, n.DropTable(ctx, "members"))
	retryUntil(t, kv.ErrNotReady, func() error { return errOf(app.as("ben", n).Get(ctx, "comments", shared)) })
	require.Contains(t, problemsOf(t, n)[0], "kvnode restore FILE TABLE")

	device.disconnect()
	must(n.Put(ctx, "comments", append(oneKey(space.Prefix+"anna/1", "new"), oneKey("user/ben/down", "1")...)))
	must(device.Put(ctx, "comments", oneKey("user/ben/up", "1")))
	require.NoError(t, device.deliverTo(n))
	retryUntil(t, nil, func() error { return errOf(device.Get(ctx, "comments", "user/ben/down")) })
	device.restart()
	must(device.Get(ctx, "comments", shared))
	require.ErrorIs(t, errOf(device.Get(ctx, "comments", space.Prefix+"anna/1")), kv.ErrNotFound)
	must(device.Put(ctx, "comments", oneKey(shared, "edited")))

	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreTables("members")))
	require.Empty(t, problemsOf(t, n))
	require.NoError(t, device.AwaitPending(ctx))
	retryUntil(t, nil, func() error { return errOf(device.Get(ctx, "comments", space.Prefix+"anna/1")) })
	require.Equal(t, "edited", string(must(n.Get(ctx, "comments", shared)).Value))
}

func TestAFeedWithPausedSpacesNeitherConfirmsNorReplacesThem(t *testing.T) {
	t.Parallel()
	ctx, app := testContext(t), newSharingApp(t, "")
	editUsers(t, app.file, "stock:user/", "comments:user/")
	n := open(t, app.config("a"))
	app.createTables(n)
	space, anna := app.share(n), app.as("anna", n)
	f, _, err := feedOf(ctx, t, anna)
	require.NoError(t, err)
	nextSection(f, feed.Begin)
	request := feed.Request{IsDevice: true, PausesSpaces: true, Tables: feed.Selection{"comments"}, Copies: f.Resumption().Copies}
	require.NoError(t, n.DropTable(ctx, "members"))

	frames := must(anna.OpenFeed(ctx, request))
	t.Cleanup(func() { _ = frames.Close() })
	f = feedtest.NewReader(t, frames, func(id string, s feed.Sync) error {
		s.Deliveries = []push.Delivery{{Table: "comments", Key: space.Prefix + "anna/1"}, {Table: "comments", Key: "user/eve/1"}}
		return anna.SyncFeed(ctx, id, s)
	})
	require.Equal(t, []string{"user/anna/"}, nextSection(f, feed.Begin).Access.Read.Prefixes)
	f.Sync()
	require.Equal(t, []bool{false, true}, f.Frames[len(f.Frames)-1].Confirmed)
	require.NoError(t, n.DropTable(ctx, "comments"))
	require.Equal(t, feed.NotReady, f.Refusal())
	require.Len(t, f.Resumption().Copies, 1)
}

func TestRenamingAnIssuerMakesItsSpacesUnavailable(t *testing.T) {
	t.Parallel()
	ctx, app := testContext(t), newSharingApp(t, "")
	cfg := app.config("a")
	n := open(t, cfg)
	app.createTables(n)
	key := oneKey(app.share(n).Prefix+"k", "1")
	editUsers(t, app.file, "name: app", "name: web")
	must(n.Reload(ctx, cfg))
	require.ErrorIs(t, errOf(app.as("anna", n).Put(ctx, "stock", key)), kv.ErrNotReady)
	require.ErrorContains(t, errOf(app.root.at(t, n, "").Spaces().List(ctx)), "name it app again")
	require.Contains(t, problemsOf(t, n)[0], "give it its former name")
	status := must(app.root.at(t, n, "").Status(ctx))
	require.Equal(t, map[string]string{"web": "renamed"}, status.UnavailableSpaces)
	require.Empty(t, status.FailingIssuers)

	editUsers(t, app.file, "name: web", "name: app")
	must(n.Reload(ctx, cfg))
	must(app.as("anna", n).Put(ctx, "stock", key))
	require.Empty(t, problemsOf(t, n))
}

func TestOrphanedSpacesAreAdoptedOrRemovedAndDeletedOnesStayErased(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	deleted, root, owner := app.share(n), app.root.at(t, n, "").Spaces(), rest.SpaceMemberChange{Role: "owner"}
	var early, late bytes.Buffer
	require.NoError(t, n.Backup(ctx, &early, kv.BackupTables("members")))
	adopted, removed := app.share(n), app.share(n)
	for _, space := range []rest.Space{deleted, adopted, removed} {
		must(n.Put(ctx, "stock", oneKey(space.Prefix+"k", "1")))
	}
	require.NoError(t, n.Backup(ctx, &late))
	must(n.Restore(ctx, bytes.NewReader(early.Bytes()), kv.RestoreAs(kv.RestoreReplace), kv.RestoreOldMembers()))

	anna := app.as("anna", n)
	require.ErrorIs(t, anna.Spaces().Delete(ctx, removed.ID), rest.ErrNoSpace)
	require.ErrorIs(t, errOf(anna.Spaces().SetMember(ctx, adopted.ID, "me", owner)), rest.ErrNoSpace)
	require.ErrorIs(t, root.Delete(ctx, "aaaaaaaaaaaaaaaaaaaa"), rest.ErrNoSpace)
	require.NoError(t, root.Delete(ctx, removed.ID))
	require.NoError(t, root.Delete(ctx, deleted.ID))
	await(t, func() bool { return must(n.Count(ctx, "members", kv.Query{Prefix: "deleted/"})) == 0 })
	must(n.Restore(ctx, bytes.NewReader(late.Bytes()), kv.RestoreAs(kv.RestoreMerge)))
	require.Equal(t, adopted.Prefix+"k=1", pairsOf(n.Scan(ctx, "stock", kv.Query{})))

	require.ErrorIs(t, errOf(root.SetMember(ctx, deleted.ID, "app:anna", owner)), rest.ErrNoSpace)
	require.ErrorContains(t, errOf(root.SetMember(ctx, adopted.ID, "app:anna", rest.SpaceMemberChange{Role: "reader"})), "give it an owner")
	must(root.SetMember(ctx, adopted.ID, "app:anna", owner))
	must(anna.Get(ctx, "stock", adopted.Prefix+"k"))
}

func TestADeviceKeepsTheSpacesThatASnapshotLacks(t *testing.T) {
	t.Parallel()
	ctx, app := testContext(t), newSharingApp(t, "")
	cfg, snapshot := app.config("a"), t.TempDir()
	n := open(t, cfg)
	app.createTables(n)
	require.NoError(t, n.Close(ctx))
	require.NoError(t, os.CopyFS(snapshot, os.DirFS(cfg.DataDir)))
	n = open(t, cfg)
	retryUntil(t, nil, func() error { return errOf(n.Count(ctx, "members", kv.Query{})) })
	space := app.share(n, "ben", "writer")
	device := app.deviceWithComments(n, space)
	device.disconnect()
	require.NoError(t, n.Close(ctx))

	cfg.DataDir = snapshot
	n = open(t, cfg)
	device.link.core.Store(n)
	awaitLostValues(t, device, space.ID)
	must(app.root.at(t, n, "").Spaces().SetMember(ctx, space.ID, "app:ben", rest.SpaceMemberChange{Role: "owner"}))
	retryUntil(t, nil, func() error { return errOf(device.RecoverLost(ctx, kv.PendingKeys{All: true})) })
	must(n.Get(ctx, "comments", space.Prefix+"ben/1"))
}

func TestOnlyFormerMembersLearnThatASpaceWasErased(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	space := app.share(n, "ben", "reader")
	f, _, err := feedOf(ctx, t, app.as("ben", n))
	require.NoError(t, err)
	proof := nextSection(f, feed.Begin).Access.SpacesProofs[space.Prefix]
	require.NoError(t, app.as("anna", n).Spaces().Remove(ctx, space.ID, "app:ben"))
	must(n.ErasePrefix(ctx, "comments", space.Prefix))
	ask := func(subject, prefix, proof string) string {
		question := must(json.Marshal(lost.Request{Entries: []lost.Entry{{Table: "comments", Key: []byte(prefix + "k"), Context: "!ended:" + proof}}}))
		return sendRaw(t, n, "POST /v1/push/lost "+string(question), "Authorization: Bearer "+app.issuer.Token(t, subject, nil)).body
	}
	require.Contains(t, ask("ben", space.Prefix, proof), "gone")
	for _, guess := range []string{"", proof} {
		require.Equal(t, ask("eve", "space/aaaaaaaaaaaaaaaaaaaa/", guess), ask("eve", space.Prefix, guess))
	}
}
