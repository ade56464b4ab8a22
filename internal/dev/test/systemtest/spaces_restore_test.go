package systemtest_test

import (
	"bytes"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// deviceWithComments writes a comment of ben's in each space, and returns a device of his that has them.
func (app *sharingApp) deviceWithComments(n *kvnode.Node, spaces ...rest.Space) *shopDevice {
	for _, space := range spaces {
		must(app.as("ben", n).Put(testContext(app.t), "comments", oneKey(space.Prefix+"ben/1", space.ID)))
	}
	return openDevice(app.t, n, kvnode.ReplicaConfig{FollowToken: app.issuer.Token(app.t, "ben", nil), Tables: []string{"comments"}})
}

func awaitLostValues(t *testing.T, device *shopDevice, want ...string) {
	t.Helper()
	slices.Sort(want)
	await(t, func() bool {
		var values []string
		for _, w := range must(device.Pending(t.Context())) {
			values = append(values, string(w.Value))
		}
		slices.Sort(values)
		return slices.Equal(values, want)
	})
}

func TestADeviceKeepsTheSpacesThatARestoreHasLost(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	older, joined, deleted := app.share(n, "ben", "writer"), app.share(n), app.share(n)
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	newer, root, writer := app.share(n, "ben", "writer"), app.root.at(t, n, "").Spaces(), rest.SpaceMemberChange{Role: "writer"}
	must(root.SetMember(ctx, joined.ID, "app:ben", writer))
	must(root.SetMember(ctx, deleted.ID, "app:ben", writer))
	device := app.deviceWithComments(n, older, joined, deleted, newer)

	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace), kv.RestoreOldMembers()))
	await(t, func() bool { return errOf(device.Get(ctx, "comments", newer.Prefix+"ben/1")) != nil })
	must(n.Put(ctx, "comments", oneKey(older.Prefix+"anna/1", "restored")))
	retryUntil(t, nil, func() error { return errOf(device.Get(ctx, "comments", older.Prefix+"anna/1")) })
	awaitLostValues(t, device, older.ID, joined.ID, deleted.ID, newer.ID)

	require.NoError(t, root.Delete(ctx, deleted.ID))
	await(t, func() bool { return must(n.Count(ctx, "members", kv.Query{Prefix: "deleted/"})) == 0 })
	require.NoError(t, root.Remove(ctx, older.ID, "app:ben"))
	awaitLostValues(t, device, joined.ID, newer.ID)

	must(root.SetMember(ctx, joined.ID, "app:ben", writer))
	require.ErrorIs(t, errOf(device.RecoverLost(ctx, kv.PendingKeys{All: true})), access.ErrForbidden)
	require.Equal(t, joined.ID, string(must(n.Get(ctx, "comments", joined.Prefix+"ben/1")).Value))
	awaitLostValues(t, device, newer.ID)
}

func TestSpacesSurviveTheRecreationOfTheirTable(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	space, ben := app.share(n, "ben", "writer"), app.as("ben", n).Spaces()
	device := app.deviceWithComments(n, space)
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	require.NoError(t, n.DropTable(ctx, "members"))
	require.ErrorContains(t, errOf(app.root.at(t, n, "").Spaces().List(ctx)), "kvnode restore FILE members")
	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreTables("members")))
	require.Len(t, must(ben.List(ctx)), 1)

	require.NoError(t, n.DropTable(ctx, "members"))
	must(n.CreateTable(ctx, "members", kv.TableOptions{Consistency: kv.Strong}))
	awaitLostValues(t, device, space.ID)
	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreMerge)))
	require.Len(t, must(ben.List(ctx)), 1)
	retryUntil(t, nil, func() error { return errOf(device.Get(ctx, "comments", space.Prefix+"ben/1")) })
	awaitLostValues(t, device)
}

// observedBackup calls a function each time that a restore rewinds it.
type observedBackup struct {
	io.ReadSeeker

	beforePass func()
}

func (b observedBackup) Seek(offset int64, whence int) (int64, error) {
	b.beforePass()
	return b.ReadSeeker.Seek(offset, whence)
}

func TestDeletedSpacesAreNotErasedDuringTheirRestore(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	space, anna := app.share(n), app.as("anna", n)
	read := func() error { return errOf(n.Get(ctx, "stock", space.Prefix+"k")) }
	must(n.Put(ctx, "stock", oneKey(space.Prefix+"k", "1")))
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	must(n.Delete(ctx, "stock", []string{space.Prefix + "k"}))

	isDeleted := false
	must(n.Restore(ctx, observedBackup{bytes.NewReader(backup.Bytes()), func() {
		if !isDeleted && read() == nil { // the keys are restored, and the members are not
			isDeleted = true
			require.NoError(t, anna.Spaces().Delete(ctx, space.ID))
			require.Never(t, func() bool { return read() != nil }, 4*time.Second, 100*time.Millisecond, "the erasure is due after two seconds")
		}
	}}, kv.RestoreAs(kv.RestoreReplace), kv.RestoreOldMembers()))
	require.True(t, isDeleted)
	must(anna.Get(ctx, "stock", space.Prefix+"k"))

	require.Error(t, errOf(n.Restore(ctx, bytes.NewReader(nil), kv.RestoreAs(kv.RestoreReplace), kv.RestoreOldMembers())))
	require.Zero(t, must(n.Count(ctx, "members", kv.Query{Prefix: "restore/"})), "a restore that fails ends its pause too")
}
