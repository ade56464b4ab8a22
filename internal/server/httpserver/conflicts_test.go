package httpserver_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/kv"
)

func TestTheJournalCanBeNarrowedDown(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	client := newClient(t, addr)
	_, err := store.CreateTable(t.Context(), "u", kv.TableOptions{})
	require.NoError(t, err)
	for _, c := range []kv.Conflict{
		{ID: "a1", Table: "t", Key: "k", State: kv.Kept, Open: true, Took: 5},
		{ID: "a2", Table: "t", Key: "l", State: kv.Kept},
		{ID: "a3", Table: "u", Key: "m", State: kv.Kept, Open: true},
	} {
		store.AddConflict(c)
	}
	for want, opts := range map[string][]kv.JournalOption{
		"a1 a2 a3": nil,
		"a1 a3":    {kv.OnlyOpen()},
		"a1 a2":    {kv.OfTable("t")},
		"a1":       {kv.AtMost(1)},
		"a3":       {kv.OfTable("u"), kv.OnlyOpen(), kv.AtMost(2)},
	} {
		conflicts, err := client.Conflicts(t.Context(), opts...)
		require.NoError(t, err)
		got := make([]string, len(conflicts))
		for i, c := range conflicts {
			got[i] = c.ID
		}
		require.Equal(t, strings.Fields(want), got)
	}
	_, err = client.Conflicts(t.Context(), kv.OfTable("nosuch"))
	require.ErrorIs(t, err, kv.ErrNoTable)
	one, err := client.Conflict(t.Context(), "a1")
	require.NoError(t, err)
	require.EqualValues(t, 5, one.Took)
}

func TestAConflictIsResolvedByHandOnce(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	client := newClient(t, addr)
	ctx := t.Context()
	conflict := kv.Conflict{ID: "a1", Table: "t", Key: "k", Open: true, Versions: []kv.Version{{Value: []byte("1")}, {Value: []byte("\xff")}}}
	for _, r := range []kv.Resolution{{Value: []byte("v")}, {Value: []byte("\xfe")}, {Value: []byte{}}, {Pick: 2}, {Delete: true}} {
		store := resttest.New(t)
		store.AddConflict(conflict)
		written, err := newClient(t, start(t, store)).Resolve(ctx, "a", r)
		require.NoError(t, err)
		require.Equal(t, "k", written.Previous[0].Key)
		require.Len(t, written.Previous[0].Siblings, 2)
	}
	store.AddConflict(conflict)
	_, err := client.Resolve(ctx, "a1", kv.Resolution{Pick: 2})
	require.NoError(t, err)
	e, err := client.Get(ctx, "t", "k")
	require.NoError(t, err)
	require.Equal(t, "\xff", string(e.Value))
	_, err = client.Resolve(ctx, "a1", kv.Resolution{Delete: true})
	require.ErrorIs(t, err, kv.ErrNotOpen)
	_, err = client.Resolve(ctx, "b", kv.Resolution{Delete: true})
	require.ErrorIs(t, err, kv.ErrNoConflict)
}

func TestSettlingNamesKeysOrAll(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	client := newClient(t, addr)
	conflict(t, store)
	_, err := store.InstallPlugin(t.Context(), "t", []byte("\x00asm"), kv.Limits{})
	require.NoError(t, err)
	_, err = store.Activate(t.Context(), "t", "t")
	require.NoError(t, err)
	settled, err := client.Settle(t.Context(), "t", "k", "\xff")
	require.NoError(t, err)
	require.Equal(t, kv.Settlement{Settled: 1, Single: 1}, settled)
	settled, err = client.Settle(t.Context(), "t")
	require.NoError(t, err)
	require.Equal(t, kv.Settlement{}, settled)
	_, err = client.Settle(t.Context(), "nosuch")
	require.ErrorIs(t, err, kv.ErrNoTable)
	none := do(t, addr, http.MethodPost, "/v1/tables/t/settle", `{"keys":[]}`, "Content-Type", "application/json")
	require.Equal(t, http.StatusOK, none.status, "no keys are none, and not all")
	for _, body := range []string{`{}`, `{"all":true,"keys":[{"key":"k"}]}`, `{"keys":[{}]}`} {
		got := do(t, addr, http.MethodPost, "/v1/tables/t/settle", body, "Content-Type", "application/json")
		require.Equal(t, http.StatusBadRequest, got.status, body)
	}
}

func TestANegativeNumberIsRefusedWithTheRange(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	got := do(t, addr, http.MethodGet, "/v1/conflicts?limit=-1", "")
	require.Equal(t, http.StatusBadRequest, got.status)
	require.Contains(t, got.body, `limit is a whole number from 0, not \"-1\"`)
}

func TestRecordedConflictsAreReplayed(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	client := newClient(t, addr)
	store.AddConflict(kv.Conflict{ID: "a1", Table: "t", Key: "\xff", State: kv.Failed, Verdict: "error", Reason: "why"})
	store.AddConflict(kv.Conflict{ID: "b2", Table: "u", Key: "k", State: kv.Pending})
	for _, q := range []kv.ReplayQuery{{ID: "a"}, {Table: "t", Limit: 3, Plugin: "p"}} {
		want, err := store.Replay(t.Context(), q)
		require.NoError(t, err)
		require.Len(t, want, 1)
		got, err := client.Replay(t.Context(), q)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	_, err := client.Replay(t.Context(), kv.ReplayQuery{ID: "c"})
	require.ErrorIs(t, err, kv.ErrNoConflict)
}

func TestAPluginIsRemovedUnlessItIsInUse(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	client := newClient(t, addr)
	ctx := t.Context()
	for _, name := range []string{"h", "i"} {
		_, err := store.InstallPlugin(ctx, name, []byte("\x00asm"+name), kv.Limits{})
		require.NoError(t, err)
	}
	_, err := client.Activate(ctx, "t", "h")
	require.NoError(t, err)
	require.ErrorIs(t, client.RemovePlugin(ctx, "h"), kv.ErrPluginInUse)
	require.NoError(t, client.RemovePlugin(ctx, "i@1"))
	require.ErrorIs(t, client.RemovePlugin(ctx, "i"), kv.ErrNoPlugin)
	all, err := client.Plugins(ctx)
	require.NoError(t, err)
	require.Len(t, all, 1)
}

func TestTheCallsOfAMergeReachTheClient(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	sides := []kv.Version{{Value: []byte("\xff"), Stamp: 1<<60 + 1}, {Deleted: true, Stamp: 1<<60 + 2}}
	calls := []kv.MergeCall{
		{Versions: sides, Base: &kv.Version{Value: []byte("text")}, Verdict: "value", Value: []byte("\xfe")},
		{Versions: sides, New: true, Verdict: "value", Value: []byte{}},
		{Versions: sides, New: true, Verdict: kv.VerdictTrap},
	}
	store.AddConflict(kv.Conflict{ID: "a1", Table: "t", Key: "k", State: kv.Quarantined, Calls: calls, NumCalls: 70})
	got, err := newClient(t, addr).Conflict(t.Context(), "a1")
	require.NoError(t, err)
	require.Equal(t, calls, got.Calls)
	require.Equal(t, 70, got.NumCalls)
	require.NotContains(t, do(t, addr, http.MethodGet, "/v1/conflicts?brief=true", "").body, `"calls"`)
}
