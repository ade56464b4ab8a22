package systemtest_test

import (
	"bytes"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// recoverSpace returns the body of the response. fields are added to the request, and begin with a comma.
func (app *sharingApp) recoverSpace(n *kvnode.Node, subject, id, fields string) string {
	request := fmt.Sprintf(`POST /v1/spaces/%s/lost {"recover":true%s}`, id, fields)
	return sendRaw(app.t, n, request, "Authorization: Bearer "+app.issuer.Token(app.t, subject, nil)).body
}

func TestRecoveryGivesNobodyTheSpaceOfAnother(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "spaces: 5, ")
	anna, ben := app.as("anna", n).Spaces(), app.as("ben", n).Spaces()
	given, deleted := app.share(n, "ben", "owner", "carl", "writer"), app.share(n)
	require.NoError(t, ben.Remove(ctx, given.ID, "app:anna"))
	require.NoError(t, anna.Delete(ctx, deleted.ID))
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup, kv.BackupTables("members")))
	empty, orphan, surplus := app.share(n), app.share(n), app.share(n)
	must(n.Put(ctx, "stock", oneKey(orphan.Prefix+"k", "1")))
	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace), kv.RestoreOldMembers()))

	const namesEve = `,"members":{"app:eve":"owner"},"changed_at_ms":9000000000000`
	refusal := app.recoverSpace(n, "eve", "aaaaaaaaaaaaaaaaaaaa", "")
	require.Contains(t, refusal, "no_space")
	require.Contains(t, app.recoverSpace(n, "carl", given.ID, namesEve), "present")
	require.Equal(t, refusal, app.recoverSpace(n, "anna", given.ID, namesEve), "the creator was removed")
	for _, space := range []rest.Space{given, deleted, empty, orphan} {
		require.Equal(t, refusal, app.recoverSpace(n, "eve", space.ID, namesEve))
	}
	require.Contains(t, app.recoverSpace(n, "anna", deleted.ID, ""), "gone")
	require.Contains(t, app.recoverSpace(n, "anna", orphan.ID, ""), "ask the administrator")
	require.Contains(t, app.recoverSpace(n, "anna", "short", ""), "no_space")
	require.Contains(t, app.recoverSpace(n, "anna", empty.ID, `,"members":{"app:eve":"king"}`), "bad_request")
	require.Empty(t, must(anna.List(ctx)))

	require.Contains(t, app.recoverSpace(n, "anna", empty.ID, `,"members":{"app:eve":"reader","app:ben":"reader"},"changed_at_ms":1`), "present")
	require.Empty(t, must(app.as("eve", n).Spaces().List(ctx)), "nobody becomes a member without asking")
	require.Contains(t, app.recoverSpace(n, "eve", empty.ID, ""), "present")
	require.NoError(t, app.as("eve", n).Spaces().Remove(ctx, empty.ID, "me"))
	require.Equal(t, refusal, app.recoverSpace(n, "eve", empty.ID, ""))
	require.Contains(t, app.recoverSpace(n, "ben", empty.ID, ""), "present")

	for range 4 {
		app.share(n)
	}
	require.Contains(t, app.recoverSpace(n, "anna", surplus.ID, ""), "may have created 5 spaces")
}

func TestADeviceRecoversItsOwnSpaceWithAnEntry(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	space := must(app.as("ben", n).Spaces().Create(ctx, rest.SpaceOptions{}))
	device := app.deviceWithComments(n, space)
	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace), kv.RestoreOldMembers()))
	awaitLostValues(t, device, space.ID)
	retryUntil(t, nil, func() error { return errOf(device.RecoverLost(ctx, kv.PendingKeys{All: true})) })
	must(app.as("ben", n).Get(ctx, "comments", space.Prefix+"ben/1"))
}

func TestSampleOfRecoveredSpacesOpens(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	const withRemoval, withReadmission = "pgqnw5ty54ljely4coz3", "l7rlrxblici3a6ybcupi"
	require.Contains(t, app.recoverSpace(n, "anna", withReadmission, ""), "present", "the ID names its creator")
	must(n.Restore(ctx, bytes.NewReader(must(os.ReadFile(inRepo("testdata/spaces/members-2.kvnode")))), kv.RestoreAs(kv.RestoreReplace), kv.RestoreOldMembers()))
	require.Contains(t, app.recoverSpace(n, "ben", withReadmission, ""), "no_space", "a restore ends readmissions")
	for id, want := range map[string]string{withRemoval: "no_space", withReadmission: "present"} {
		app.recoverSpace(n, "anna", id, `,"members":{"app:ben":"writer"},"changed_at_ms":1`)
		require.Contains(t, app.recoverSpace(n, "ben", id, ""), want)
	}
}
