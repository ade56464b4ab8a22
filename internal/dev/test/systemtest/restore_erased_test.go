package systemtest_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func backupOf(t *testing.T, n *kvnode.Node) *bytes.Reader {
	t.Helper()
	var file bytes.Buffer
	require.NoError(t, n.Backup(testContext(t), &file))
	return bytes.NewReader(file.Bytes())
}

func keysIn(t *testing.T, n *kvnode.Node, table string) (keys []string) {
	t.Helper()
	for e, err := range n.Scan(testContext(t), table, kv.Query{}) {
		require.NoError(t, err)
		keys = append(keys, e.Key)
	}
	return keys
}

func TestARestoreLeavesOutWhatTheClusterHasErased(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	value := fmt.Sprintf(`{"text":%s}`, text(500))
	for kind, options := range map[string]kv.TableOptions{"plain": {}, "documents": historyOptions(), "files": {Copies: 1}} {
		for way, mode := range map[string]kv.RestoreMode{"merge": kv.RestoreMerge, "replace": kv.RestoreReplace, "drop": kv.RestoreEmpty} {
			table := kind + "-" + way
			must(n.CreateTable(ctx, table, options))
			for _, key := range []string{"again", "deleted", "erased", "kept", "user/1"} {
				must(n.Put(ctx, table, oneKey(key, value)))
			}
			must(n.Erase(ctx, table, []string{"again"}))
			must(n.Put(ctx, table, oneKey("again", value)))
			file := backupOf(t, n)
			must(n.Delete(ctx, table, []string{"again", "deleted"}))
			must(n.Erase(ctx, table, []string{"erased"}))
			must(n.ErasePrefix(ctx, table, "user/"))
			if way == "drop" {
				require.NoError(t, n.DropTable(ctx, table))
			}

			restored := must(n.Restore(ctx, file, kv.RestoreAs(mode), kv.RestoreTables(table)))
			require.Equal(t, []string{"again", "deleted", "kept"}, keysIn(t, n, table), table)
			require.Equal(t, 2, restored.Tables[0].Erased, table)
			if kind == "documents" {
				require.NotEmpty(t, must(n.History(ctx, table, "kept", kv.HistoryQuery{})).Edits, table)
				require.NotEmpty(t, must(n.History(ctx, table, "again", kv.HistoryQuery{})).Edits, table)
				require.Empty(t, must(n.History(ctx, table, "erased", kv.HistoryQuery{})).Edits, table)
				require.Empty(t, must(n.Trash(ctx, table, kv.TrashQuery{Prefix: "user/"})).Keys, table)
			}
		}
	}
}

func TestARestoredValueDoesNotJoinTheOneThatFollowedItsErasure(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	must(n.CreateTable(ctx, "t", kv.TableOptions{}))
	must(n.Put(ctx, "t", oneKey("k", "secret")))
	file := backupOf(t, n)
	must(n.Erase(ctx, "t", []string{"k"}))
	must(n.Put(ctx, "t", oneKey("k", "new")))
	must(n.Restore(ctx, file, kv.RestoreAs(kv.RestoreMerge)))
	require.Len(t, must(n.Get(ctx, "t", "k")).Siblings, 1)
	require.Empty(t, must(n.Conflicts(ctx)))
}

func TestAKeyThatIsErasedDuringARestoreStaysErased(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	must(n.CreateTable(ctx, "t", kv.TableOptions{}))
	for i := range 20 {
		must(n.Put(ctx, "t", oneKey(fmt.Sprintf("%02d", i), "1")))
	}
	numPasses := 0
	must(n.Restore(ctx, observedBackup{backupOf(t, n), func() {
		must(n.Erase(ctx, "t", []string{fmt.Sprintf("%02d", numPasses)}))
		numPasses++
	}}, kv.RestoreAs(kv.RestoreReplace)))
	await(t, func() bool { return len(keysIn(t, n, "t")) == 20-numPasses })
}

func TestAnErasureSparesTheLaterKeysOfAnotherCluster(t *testing.T) {
	t.Parallel()
	ctx, staging, production := testContext(t), open(t, onDisk(t, "a", t.TempDir())), open(t, onDisk(t, "b", t.TempDir()))
	must(staging.CreateTable(ctx, "t", kv.TableOptions{}))
	must(production.CreateTable(ctx, "t", kv.TableOptions{}))
	require.NoError(t, staging.EraseTable(ctx, "t"))
	erasedAt := time.Now()
	await(t, func() bool { return time.Since(erasedAt) > 100*time.Millisecond })
	must(production.Put(ctx, "t", oneKey("k", "1")))
	must(staging.Restore(ctx, backupOf(t, production), kv.RestoreAs(kv.RestoreReplace)))
	require.Equal(t, []string{"k"}, keysIn(t, staging, "t"))
}

func TestARestoreReturnsNoRightThatWasTakenAway(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	root, anna := app.root.at(t, n, ""), app.as("anna", n).Spaces()
	space, deleted, invited := app.share(n, "ben", "writer", "eve", "writer", "mia", "writer", "tom", "writer"), app.share(n), app.share(n)
	invitation := must(anna.Invite(ctx, invited.ID, rest.InvitationOptions{Role: "owner"}))
	for _, key := range []string{space.Prefix + "k", deleted.Prefix + "k", "user/tom/k"} {
		must(n.Put(ctx, "stock", oneKey(key, "1")))
	}
	file := backupOf(t, n)
	require.NoError(t, anna.Remove(ctx, space.ID, "app:ben"))
	must(anna.SetMember(ctx, space.ID, "app:mia", rest.SpaceMemberChange{Role: "reader"}))
	must(root.ChangeEndUser(ctx, "app:eve", rest.EndUserChange{Blocked: new(true)}))
	must(root.EraseUser(ctx, "app:tom"))
	require.NoError(t, anna.Revoke(ctx, invited.ID, invitation.ID))
	require.NoError(t, anna.Delete(ctx, deleted.ID))
	must(n.Put(ctx, "stock", oneKey(space.Prefix+"k", "2")))

	require.ErrorContains(t, errOf(n.Restore(ctx, file, kv.RestoreAs(kv.RestoreReplace), kv.RestoreTables("members"))), "--old-members")
	must(n.Restore(ctx, file, kv.RestoreAs(kv.RestoreReplace)))
	require.Equal(t, []string{space.Prefix + "k"}, keysIn(t, n, "stock"))
	require.Equal(t, "1", string(must(app.as("mia", n).Get(ctx, "stock", space.Prefix+"k")).Value))
	require.ErrorIs(t, errOf(app.as("mia", n).Put(ctx, "stock", oneKey(space.Prefix+"k", "3"))), access.ErrForbidden)
	require.ErrorIs(t, errOf(app.as("ben", n).Get(ctx, "stock", space.Prefix+"k")), access.ErrForbidden)
	require.ErrorIs(t, errOf(app.as("tom", n).Get(ctx, "stock", space.Prefix+"k")), access.ErrForbidden)
	require.ErrorContains(t, errOf(app.as("eve", n).Get(ctx, "stock", space.Prefix+"k")), "blocked")
	require.ErrorIs(t, errOf(app.as("ben", n).Spaces().Join(ctx, invitation.Code, "")), rest.ErrNoInvitation)

	_, _ = file.Seek(0, 0)
	must(root.Restore(ctx, file, kv.RestoreAs(kv.RestoreReplace), kv.RestoreTables("members"), kv.RestoreOldMembers()))
	must(app.as("ben", n).Get(ctx, "stock", space.Prefix+"k"))
}

func TestANewServerGetsTheMembersOfALaterBackupUnlessItHasRemovedOne(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	older := app.share(n, "ben", "writer")
	sunday := backupOf(t, n)
	app.share(n)
	monday := backupOf(t, n)
	for hasRemoved, want := range map[bool]int{false: 2, true: 1} {
		server := open(t, app.config(fmt.Sprint("new-", hasRemoved)))
		must(server.Restore(ctx, sunday))
		if hasRemoved {
			require.NoError(t, app.as("anna", server).Spaces().Remove(ctx, older.ID, "app:ben"))
		}
		must(server.Restore(ctx, monday, kv.RestoreAs(kv.RestoreReplace)))
		require.Len(t, must(app.as("anna", server).Spaces().List(ctx)), want)
	}
}
