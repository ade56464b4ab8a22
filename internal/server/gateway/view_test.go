package gateway_test

import (
	"context"
	"errors"
	"iter"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/kv"
)

// trapStore is a node whose verbs panic.
type trapStore struct{ gateway.Node }

func (trapStore) Quota() quota.Node { return nil }

func (trapStore) IsContentTable(string) bool { return false }

// Converse does not panic, because a session calls it in a goroutine of its own.
func (trapStore) Converse(context.Context, func(kv.TxnPart) error) (uint64, error) {
	return 0, errReached
}

var errReached = errors.New("the call reached the store")

// call calls a method of the view with "t" for every string and zero for all other arguments. It
// returns the method's error, or errReached if a trapStore panicked.
func call(ctx context.Context, v gateway.View, name string) (err error) {
	method := reflect.ValueOf(v).MethodByName(name)
	var args []reflect.Value
	for typ := range method.Type().Ins() {
		switch {
		case typ == reflect.TypeFor[context.Context]():
			args = append(args, reflect.ValueOf(ctx))
		case typ == reflect.TypeFor[*redis.Batch]():
			args = append(args, reflect.ValueOf(&redis.Batch{Writes: true}))
		case typ == reflect.TypeFor[kv.OverlapReport]():
			args = append(args, reflect.ValueOf(kv.OverlapReport{Table: "t", Key: "t"}))
		case typ.Kind() == reflect.String:
			args = append(args, reflect.ValueOf("t").Convert(typ))
		default:
			args = append(args, reflect.Zero(typ))
		}
	}
	invoke := method.Call
	if method.Type().IsVariadic() {
		invoke = method.CallSlice
	}
	defer func() {
		if recover() != nil {
			err = errReached
		}
	}()
	results := invoke(args)
	switch last := results[len(results)-1].Interface().(type) {
	case iter.Seq2[kv.Entry, error]:
		return firstError(last)
	case iter.Seq2[kv.Change, error]:
		return firstError(last)
	case iter.Seq2[kv.LogLine, error]:
		return firstError(last)
	case error:
		return last
	}
	return nil
}

func firstError[T any](seq iter.Seq2[T, error]) error {
	for _, err := range seq {
		return err
	}
	return nil
}

// requirement is the least rights with which some methods may be called on the table t, and rights
// that fall just short.
type requirement struct {
	enough  string
	tooFew  []string
	methods []string
}

func requirements() []requirement {
	return []requirement{
		{"read: [t]", []string{"admin: [other]"}, []string{
			"Get", "GetMany", "Match", "Scan", "ScanReadable", "Page", "Count", "Explain", "Subscribe", "CallQuery", "Table", "Shadow",
			"History", "Revision", "Trash", "Version", "Edits",
			"OpenValue", "OpenSibling", "CheckContent", "VerifyContent", "Shards", "ScanRedis", "ValueRead",
		}},
		{"write: [t]", []string{"read: ['*'], admin: [other]"}, []string{
			"PutFrom", "Put", "Delete", "Remove", "DeleteMatching", "Incr", "Expire", "CallCommand", "CreateTable", "ClearTable", "Settle",
			"Erase", "ErasePrefix", "EraseTable", "Undo", "UndoAll", "GoBack", "RestoreEdit",
			"RunRedis",
		}},
		{"admin: [t]", []string{"write: ['*'], admin: [other]"}, []string{
			"AlterTable", "DropTable", "AddIndex", "DropIndex", "Transform", "CancelTransform", "SplitShard", "MergeShard",
			"ActivateWith", "Rollback", "ForceRollback", "Disable", "EndShadow", "SkippingCheck",
		}},
		{"read: ['*']", []string{"admin: [t, '?*']"}, []string{"Backup", "BackupIncrement", "ReportBackup", "ForgetBackup", "ExportPlugin", "HandlerLog", "ContentStatus"}},
		{allRights, []string{"write: ['*'], admin: [t, '?*']"}, []string{
			"Restore", "InstallPlugin", "RemovePlugin", "Forget", "ForceForget", "SetVoters", "Recover", "Adopt", "AcceptCluster", "Replay", "ReplayModule",
			"Spaces", "EraseUser", "EndUsers", "ChangeEndUser",
		}},
		{"read: [other]", []string{noRights}, []string{"Converse", "BeginSession", "RunInSession", "CommitSession", "AbortSession"}},
		// These are checked further by their arguments or results, in the tests below.
		{noRights, nil, []string{
			"Txn", "CheckTxn", "Tables", "Status", "Members", "Blocks", "Voters", "Plugins", "Plugin", "Conflicts", "Conflict", "Resolve", "CheckResolve",
			"Feed", "SyncFeed", "ConfirmInFeed", "SendFeedEntry", "Push", "Lost", "ReadReplicas", "ReadReplicaPage", "Sites",
			"OverlapReports", "DismissOverlapReports",
		}},
	}
}

func TestEveryMethodOfTheViewHasARequirement(t *testing.T) {
	t.Parallel()
	listed := []string{"WithCallOptions", "FailSession", "Keys", "RightToPut"} // these need no right
	listed = append(listed, "CountRequest", "Refuse", "Begin", "MaxBodyBytes")
	for _, r := range requirements() {
		listed = append(listed, r.methods...)
	}
	var declared []string
	for method := range reflect.TypeFor[gateway.View]().Methods() {
		declared = append(declared, method.Name)
	}
	require.ElementsMatch(t, declared, listed)
}

func TestUserWithoutTheRightIsRefusedBeforeTheStoreIsCalled(t *testing.T) {
	t.Parallel()
	for _, r := range requirements() {
		for _, rights := range r.tooFew {
			view := viewWith(t, trapStore{}, rights)
			for _, method := range r.methods {
				require.ErrorIs(t, call(t.Context(), view, method), access.ErrForbidden, "%s with %s", method, rights)
			}
		}
	}
}

func TestUserWithTheRightIsNotRefused(t *testing.T) {
	t.Parallel()
	for _, r := range requirements() {
		view := viewWith(t, trapStore{}, r.enough)
		for _, method := range r.methods {
			err := call(t.Context(), view, method)
			require.NotErrorIs(t, err, access.ErrForbidden, "%s with %s", method, r.enough)
			require.NotErrorIs(t, err, access.ErrUnauthenticated, method)
		}
	}
}

func TestClientThatHasNotLoggedInIsRefusedEverything(t *testing.T) {
	t.Parallel()
	view := newGateway(t, trapStore{}).As(access.Session{})
	for _, r := range requirements() {
		for _, method := range r.methods {
			require.ErrorIs(t, call(t.Context(), view, method), access.ErrUnauthenticated, method)
		}
	}
}

func TestNobodyMayUseAnUnknownVerb(t *testing.T) {
	t.Parallel()
	require.ErrorIs(t, newUsers(t, noRights).login(t, "root").Check(gateway.Verb(0).Right()), access.ErrForbidden)
}

func TestViewFollowsAReloadOfTheUsers(t *testing.T) {
	t.Parallel()
	u := newUsers(t, "read: [t]")
	view := newGateway(t, trapStore{}).As(u.login(t, "anna"))
	require.ErrorIs(t, call(t.Context(), view, "Get"), errReached)
	u.grant(t, "read: [other]")
	require.ErrorIs(t, call(t.Context(), view, "Get"), access.ErrForbidden)
}

func TestBackupNeedsTheRightToEachNamedTable(t *testing.T) {
	t.Parallel()
	view := viewWith(t, fakeStore{}, "read: [t]")
	require.ErrorIs(t, view.Backup(t.Context(), nil, kv.BackupTables("t")), gateway.ErrNotImplemented)
	require.ErrorIs(t, view.Backup(t.Context(), nil, kv.BackupTables("t", "secret")), access.ErrForbidden)
}

func TestTablesAndStatusLeaveOutWhatTheUserMayNotRead(t *testing.T) {
	t.Parallel()
	view := viewWith(t, fakeStore{}, "read: [t]")
	tables, err := view.Tables(t.Context())
	require.NoError(t, err)
	require.Equal(t, []kv.TableInfo{{Name: "t", Keys: 10, Conflicts: 1}}, tables)

	status, err := view.Status(t.Context())
	require.NoError(t, err)
	require.Equal(t, []int{1, 10, 1}, []int{status.Tables, status.Keys, status.Conflicts})
	require.Equal(t, map[string]int{"t": 1}, status.Unresolved)
	require.Equal(t, []string{"t"}, status.MemoryTables)
	require.Equal(t, []kv.ThreeWayTable{{Name: "t"}}, status.ThreeWayTables)
	require.NotEmpty(t, status.Disc)
	require.NotContains(t, status.Disc, "secret")
}

func TestConflictsOfHiddenTablesLookAbsent(t *testing.T) {
	t.Parallel()
	ctx, view := t.Context(), viewWith(t, fakeStore{}, "read: [t]")
	listed, err := view.Conflicts(ctx, kv.AtMost(1))
	require.NoError(t, err)
	require.Equal(t, []kv.Conflict{{ID: "c2", Table: "t"}}, listed)
	_, err = view.Conflicts(ctx, kv.OfTable("secret"))
	require.ErrorIs(t, err, access.ErrForbidden)

	found, err := view.Conflict(ctx, "c")
	require.NoError(t, err)
	require.Equal(t, "c2", found.ID, "a hidden conflict does not make a prefix ambiguous")
	for id, want := range map[string]error{"c1": kv.ErrNoConflict, "c2": access.ErrForbidden} {
		_, err = view.Resolve(ctx, id, kv.Resolution{Delete: true})
		require.ErrorIs(t, err, want, id)
		_, err = view.Replay(ctx, kv.ReplayQuery{ID: id})
		require.ErrorIs(t, err, want, id)
	}
	_, err = view.Conflict(ctx, "c1")
	require.ErrorIs(t, err, kv.ErrNoConflict)
	_, err = view.Replay(ctx, kv.ReplayQuery{Table: "t"})
	require.ErrorIs(t, err, access.ErrForbidden)
}

func TestPluginsOfHiddenTablesLookAbsent(t *testing.T) {
	t.Parallel()
	view := viewWith(t, fakeStore{}, "read: [t]")
	listed, err := view.Plugins(t.Context())
	require.NoError(t, err)
	require.Equal(t, []kv.PluginInfo{{Name: "shared", Tables: []string{"t"}}}, listed)
	_, err = view.Plugin(t.Context(), "private")
	require.ErrorIs(t, err, kv.ErrNoPlugin)
}

func TestUserCannotChooseAHiddenHandler(t *testing.T) {
	t.Parallel()
	ctx, view := t.Context(), viewWith(t, fakeStore{}, "admin: [t]")
	for _, handler := range []string{"private", "not-installed"} {
		o := kv.TableOptions{Handler: handler}
		errs := map[string]error{}
		_, errs["create"] = view.CreateTable(ctx, "t", o)
		_, errs["alter"] = view.AlterTable(ctx, "t", o)
		_, errs["activate"] = view.ActivateWith(ctx, "t", handler, kv.Activation{})
		_, errs["shadow"] = view.ActivateWith(ctx, "t", handler, kv.Activation{Shadow: true})
		_, errs["replay"] = view.Replay(ctx, kv.ReplayQuery{Table: "t", Plugin: handler})
		for _, verb := range slices.Sorted(maps.Keys(errs)) {
			require.ErrorIs(t, errs[verb], access.ErrForbidden, "%s with %s", verb, handler)
		}
	}
	for _, handler := range []string{"shared", "counter", "t"} {
		_, err := view.CreateTable(ctx, "t", kv.TableOptions{Handler: handler})
		require.NoError(t, err, handler)
	}
}

func TestIdempotencyKeysAreScopedToTheUser(t *testing.T) {
	t.Parallel()
	view := viewWith(t, trapStore{}, noRights)
	require.Equal(t, "anna\nk", kv.CallOptionsOf(view.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: "k"})).IdempotencyKey)
	require.Empty(t, kv.CallOptionsOf(view.WithCallOptions(t.Context(), kv.CallOptions{})).IdempotencyKey)
}

// nopStore accepts reads and writes of keys without doing anything.
type nopStore struct{ trapStore }

func (nopStore) Get(context.Context, string, string) (kv.Entry, error) { return kv.Entry{}, nil }

func (nopStore) Put(context.Context, string, []kv.KV, kv.WriteOptions) (kv.Written, error) {
	return kv.Written{}, nil
}

// This test must not be parallel, because allocations are counted for the whole process.
func TestGetAndPutDoNotAllocate(t *testing.T) {
	testsize.SkipUnderRace(t)
	g, anna := newGateway(t, nopStore{}), newUsers(t, "write: [t]").login(t, "anna")
	ctx, kvs, o := t.Context(), []kv.KV{{Key: "k"}}, kv.WriteOptions{Exists: new(false)}
	require.Zero(t, testing.AllocsPerRun(1000, func() {
		_, _ = g.As(anna).Get(ctx, "t", "k")
		_, _ = g.As(anna).Put(ctx, "t", kvs, o)
	}))
}

func TestKeyGroupOfASessionNeedsTheRightToReadItsTable(t *testing.T) {
	t.Parallel()
	view := viewWith(t, trapStore{}, "read: [t]")
	for table, want := range map[string]error{"t": errReached, "other": access.ErrForbidden} {
		group := kv.KeyGroup{Table: table, Key: "k"}
		_, err := view.BeginSession(0, group)
		require.ErrorIs(t, err, want)
		_, err = view.Converse(kv.WithCallOptions(t.Context(), kv.CallOptions{KeyGroup: group}), nil)
		require.ErrorIs(t, err, want)
	}
}

func TestProblemsOfShardsAreNamedOnlyToUsersWhoReadAllTables(t *testing.T) {
	t.Parallel()
	for rights, want := range map[string]string{"read: [t]": "^a shard cannot lose", allRights: "^secret"} {
		status, err := viewWith(t, fakeStore{}, rights).Status(t.Context())
		require.NoError(t, err)
		require.Regexp(t, want, status.Consistent.Shards.AtRisk[0])
		require.Empty(t, status.Consistent.Shards.Unavailable)
	}
}
