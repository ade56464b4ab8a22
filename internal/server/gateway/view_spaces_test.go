package gateway_test

import (
	"context"
	"iter"
	"log/slog"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/issuertest"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

// fakeMembers is a node whose transactions use a map, and whose mirror stays empty.
type fakeMembers struct {
	spaces.Node

	rows        fakeRows
	isStalled   bool
	numCatchUps atomic.Int32
	// numLeaderless is how many catch-ups fail at first. wasReadEarly is set by a snapshot before one succeeds.
	numLeaderless int32
	wasReadEarly  atomic.Bool
}

func (m *fakeMembers) CatchUp(context.Context) error {
	if m.numCatchUps.Add(1) <= m.numLeaderless {
		return kv.ErrNoQuorum
	}
	return nil
}

func (*fakeMembers) Names() (string, []string, error) { return "a", []string{"a"}, nil }

func (m *fakeMembers) Snapshot(ctx context.Context, _ string) (spaces.Snapshot, error) {
	m.wasReadEarly.CompareAndSwap(false, m.numCatchUps.Load() <= m.numLeaderless)
	if m.isStalled {
		<-ctx.Done()
	}
	return emptySnapshot{}, ctx.Err()
}

func (m *fakeMembers) Transact(_ context.Context, do func(spaces.Tx) error) error { return do(m.rows) }

type emptySnapshot struct{ spaces.Snapshot }

func (emptySnapshot) Position() spaces.Position  { return spaces.Position{Epoch: "1"} }
func (emptySnapshot) Scan(func(*kv.Entry)) error { return nil }
func (emptySnapshot) Sync(context.Context) error { return nil }
func (emptySnapshot) Close()                     {}

type fakeRows map[string][]byte

func (r fakeRows) Get(_, key string) (kv.Entry, error) {
	if r[key] == nil {
		return kv.Entry{}, kv.ErrNotFound
	}
	return kv.Entry{Key: key, Value: r[key]}, nil
}

func (fakeRows) Scan(string, kv.Query) iter.Seq2[kv.Entry, error] {
	return func(func(kv.Entry, error) bool) {}
}

func (r fakeRows) PutFor(_, key string, value []byte, _ time.Duration) error {
	r[key] = value
	return nil
}

func (fakeRows) AllowReserve() {}

func (r fakeRows) Delete(table, key string) error { return r.PutFor(table, key, nil, 0) }

// endUserAt logs anna in, at an issuer that shares the table t.
func endUserAt(t *testing.T, node spaces.Node) access.Session {
	t.Helper()
	u, issuer := newUsers(t, noRights), issuertest.New(t)
	text := "users:\n- {name: root, certificate: true, admin: ['*']}\n" + issuer.Section("spaces: members, shared: [t], write: ['own:{sub}/']")
	require.NoError(t, os.WriteFile(u.path, []byte(text), 0o600))
	require.NoError(t, u.guard.Reload())
	t.Cleanup(u.guard.Spaces().Start(node, slog.New(slog.DiscardHandler)))
	session, err := u.guard.Login(t.Context(), access.Credentials{Token: issuer.Token(t, "anna", nil)})
	require.NoError(t, err)
	return session
}

type emptyFeeds struct{ gateway.Feeds }

func (emptyFeeds) Serve(context.Context, publisher.Client, feed.Request, publisher.Sink) error {
	return nil
}

func TestOnlyFeedsOfSpacesWaitForAStalledMirrorAndTheyGiveUp(t *testing.T) {
	t.Parallel()
	node, g := &fakeMembers{isStalled: true}, gateway.New(gateway.Config{Store: fakeStore{}, Feed: emptyFeeds{}})
	t.Cleanup(g.Close)
	v := g.As(endUserAt(t, node))
	require.ErrorIs(t, v.Feed(t.Context(), feed.Request{IsDevice: true, Tables: feed.Selection{"t"}}, nil), kv.ErrNotReady)
	before := node.numCatchUps.Load()
	require.NoError(t, v.Feed(t.Context(), feed.Request{IsDevice: true, Tables: feed.Selection{"own"}}, nil))
	require.Equal(t, before, node.numCatchUps.Load())
}

func TestAStartingNodeWaitsForALeaderBeforeItServesSpaces(t *testing.T) {
	t.Parallel()
	node := &fakeMembers{numLeaderless: 2}
	right := gateway.Get.RightForKeys("t", "space/aaaaaaaaaaaaaaaaaaaa/k")
	require.ErrorIs(t, endUserAt(t, node).Authorize(t.Context(), right), access.ErrForbidden)
	require.False(t, node.wasReadEarly.Load())
}

// filledStore has a percentage of its memory in use.
type filledStore struct {
	trapStore

	percent int64
}

func (s filledStore) Quota() quota.Node { return filledQuota{percent: s.percent} }

type filledQuota struct {
	quota.Node

	percent int64
}

func (s filledQuota) MemoryRoom() quota.Room {
	return quota.Room{Used: s.percent << 20, Capacity: 100 << 20}
}

func TestSpacesStopGrowingWhileMembersCanStillBeRemoved(t *testing.T) {
	t.Parallel()
	ctx, anna := t.Context(), endUserAt(t, &fakeMembers{rows: fakeRows{}})
	at := func(percent int64) spaces.Caller {
		caller, err := newGateway(t, filledStore{percent: percent}).As(anna).Spaces("")
		require.NoError(t, err)
		return caller
	}
	space, err := at(89).Create(ctx, spaces.Options{})
	require.NoError(t, err)
	full := at(90)
	_, err = full.Invite(ctx, space.ID, spaces.InvitationOptions{Role: spaces.Reader})
	require.ErrorIs(t, err, access.ErrQuotaExceeded)
	_, err = spaces.Caller{Service: full.Service}.SetMember(ctx, space.ID, "app:ben", spaces.MemberChange{Role: spaces.Reader})
	require.NoError(t, err)
	require.NoError(t, full.RemoveMember(ctx, space.ID, "app:ben"))
}

func (*fakeMembers) Now() time.Time { return time.Now() }

// undoingStore calls a function during each bulk undo.
type undoingStore struct {
	fakeStore
	kv.HistoryStore

	during func()
}

func (s *undoingStore) UndoAll(ctx context.Context, _ string, _ kv.UndoQuery) (kv.UndoPage, error) {
	s.during()
	return kv.UndoPage{}, ctx.Err()
}

func TestAnEndUserRunsOneBulkUndoAtATime(t *testing.T) {
	t.Parallel()
	store, q := &undoingStore{}, kv.UndoQuery{Prefix: "anna/"}
	v := newGateway(t, store).As(endUserAt(t, &fakeMembers{rows: fakeRows{}}))
	store.during = func() {
		store.during = func() { t.Error("a second one has begun") }
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		_, err := v.UndoAll(ctx, "own", q)
		require.ErrorIs(t, err, context.DeadlineExceeded)
	}
	_, err := v.UndoAll(t.Context(), "own", q)
	require.NoError(t, err)
}
