package systemtest_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/steady"
	"github.com/kvnode/kvnode/internal/dev/test/clocktest"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/kv"
)

const clockYear = 365 * 24 * time.Hour

// clockedServer is a lone node whose clock can be set. It has an edited key, one in the trash, and one with a TTL.
type clockedServer struct {
	t      *testing.T
	cfg    kvnode.Config
	node   *kvnode.Node
	system *clocktest.System
}

func newClockedServer(t *testing.T) *clockedServer {
	t.Helper()
	t.Parallel()
	s := &clockedServer{t: t, cfg: onDisk(t, "a", t.TempDir()), system: clocktest.New()}
	s.start(0)
	t.Cleanup(func() { require.NoError(t, s.node.Close(context.WithoutCancel(t.Context()))) })
	must(s.node.CreateTable(t.Context(), "stock", kv.TableOptions{Documents: true, History: "30d"}))
	must(s.node.CreateTable(t.Context(), "sessions", kv.TableOptions{TTL: "7d"}))
	must(s.node.Put(t.Context(), "sessions", oneKey("anna", "token")))
	newStockItem(t, s.node, "lamp").change("old", "new")
	newStockItem(t, s.node, "desk").remove()
	return s
}

func (s *clockedServer) start(ahead time.Duration) {
	s.system.SetAhead(ahead)
	s.cfg.Internal.Clocks = s.system
	s.node = must(kvnode.Open(testContext(s.t), s.cfg))
	require.NoError(s.t, s.node.AwaitReady(testContext(s.t)))
}

func (s *clockedServer) restart(ahead time.Duration) {
	closeNode(s.t, s.node)
	s.start(ahead)
}

func (s *clockedServer) correct() {
	s.system.SetAhead(0)
	await(s.t, func() bool { return nodetest.Engine(s.node).Time().Sub(s.system.Now()).Abs() < time.Minute })
}

func (s *clockedServer) item(key string) stockItem { return stockItem{s.t, clientOf(s.t, s.node), key} }

// awaitSweeps returns once a new key has expired, and its history has been removed.
func (s *clockedServer) awaitSweeps() {
	ctx := s.t.Context()
	before := must(s.node.Table(ctx, "stock"))
	must(s.node.Put(ctx, "stock", oneKey("brief", "{}"), kv.WithTTL(200*time.Millisecond)))
	await(s.t, func() bool {
		info := must(s.node.Table(ctx, "stock"))
		hasExpired := info.Counts.Expired > before.Counts.Expired
		return hasExpired && info.History.Edits <= before.History.Edits
	})
}

func TestWrongClockRemovesNothingAndLaterEditsFollow(t *testing.T) {
	t.Parallel()
	jump := func(s *clockedServer, ahead time.Duration) { s.system.SetAhead(ahead) }
	upgrade := func(s *clockedServer, ahead time.Duration) {
		closeNode(s.t, s.node)
		require.NoError(s.t, os.Remove(filepath.Join(s.cfg.DataDir, "clock.json")))
		s.start(ahead)
	}
	restartTwice := func(s *clockedServer, ahead time.Duration) {
		s.restart(ahead)
		s.restart(ahead)
	}
	for name, c := range map[string]struct {
		begin func(*clockedServer, time.Duration)
		ahead time.Duration
	}{
		"jump ahead": {jump, clockYear}, "jump back": {jump, -clockYear}, "upgrade ahead": {upgrade, clockYear},
		"start ahead": {restartTwice, clockYear}, "start behind": {restartTwice, -clockYear},
	} {
		t.Run(name, func(t *testing.T) {
			s := newClockedServer(t)
			c.begin(s, c.ahead)
			s.awaitSweeps()
			s.item("lamp").change("20", "21")
			newStockItem(t, s.node, "chair")
			s.correct()
			s.item("lamp").change("100", "99")
			s.restart(0)
			s.item("lamp").change("21", "22")

			s.item("lamp").requireHas("new", "99", "22")
			require.Equal(t, "create edit/note edit/price edit/n edit/price", s.item("lamp").kinds())
			require.Equal(t, "create", s.item("chair").kinds())
			require.NoError(t, errOf(s.node.Get(t.Context(), "sessions", "anna")))
			trash := s.item("desk").trash()
			require.Len(t, trash, 1)
			require.NoError(t, s.item("desk").undo(trash[0].ID))
			require.Equal(t, "create", newStockItem(t, s.node, "brief").kinds(), "it has expired by the wrong clock")
		})
	}
}

func TestOldDataGoesAfterRealDowntime(t *testing.T) {
	s := newClockedServer(t)
	s.restart(clockYear)
	require.ErrorIs(t, errOf(s.node.Get(t.Context(), "sessions", "anna")), kv.ErrNotFound)
	s.system.Skip(steady.SettleTime)
	await(t, func() bool { return must(s.node.Table(t.Context(), "sessions")).Counts.Expired == 1 })
	s.system.Skip(29 * 24 * time.Hour)
	s.restart(clockYear)
	require.Len(t, s.item("desk").trash(), 1)
	s.item("lamp").change("20", "21")
	s.system.Skip(25 * time.Hour)
	s.item("lamp").awaitStoredEdits(1)
	require.Empty(t, s.item("desk").trash())
}
