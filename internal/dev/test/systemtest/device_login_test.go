package systemtest_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/certs"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// till is a device at which ann, who may write all of stock, has a pending sale of ann/tea. bob has only his prefix.
type till struct {
	*shopDevice

	hub            *kvnode.Node
	hubConfig      kvnode.Config
	root, ann, bob tokenUser
}

func openTill(t *testing.T, cfg kvnode.ReplicaConfig) *till {
	t.Helper()
	s := &till{hubConfig: local(t, "a"), root: newTokenUser("root", "admin"), ann: newTokenUser("ann", "write"), bob: withPrefix("bob", "stock:bob/")}
	s.hubConfig.UsersFile = fileWith(t, usersText(s.root, s.ann, s.bob))
	s.hub = open(t, s.hubConfig)
	createStock(t, s.hub, "ann/tea", "ann/rice", "bob/tea")
	cfg.FollowToken = s.ann.token
	s.shopDevice = openDevice(t, s.hub, cfg)
	s.disconnect()
	must(s.Modify(testContext(t), "stock", "ann/tea", addStock(-3)))
	return s
}

func (s *till) setUsers(users ...tokenUser) {
	overwrite(s.t, s.hubConfig.UsersFile, usersText(append(users, s.root)...))
	must(s.hub.Reload(testContext(s.t), s.hubConfig))
}

func (s *till) reloadWith(token string) {
	s.cfg.FollowToken = token
	require.Empty(s.t, must(s.Reload(testContext(s.t), s.cfg)))
}

// restartWith does not wait for the device to be ready.
func (s *till) restartWith(token string) {
	require.NoError(s.t, s.Close(testContext(s.t)))
	s.cfg.FollowToken = token
	r := must(kvnode.OpenReplica(s.t.Context(), s.cfg))
	s.t.Cleanup(func() { require.NoError(s.t, r.Close(context.Background())) })
	s.servedReplica = &servedReplica{Replica: r, cfg: s.cfg, client: clientOf(s.t, r)}
}

// sync connects the device, and waits until it has delivered its writes and its copy is current.
func (s *till) sync() {
	s.link.core.Store(s.hub)
	retryUntil(s.t, nil, func() error {
		err := s.AwaitPending(testContext(s.t))
		if err != nil && strings.Contains(err.Error(), "hidden writes") { // the present user's are delivered
			return nil
		}
		return err
	})
}

func (s *till) shown() string {
	return pairsOf(s.Match(testContext(s.t), "stock", kv.Pattern{}))
}

func (s *till) hidden() []kv.HiddenWrites {
	return must(s.Status(testContext(s.t))).ReadReplica.Hidden
}

func (s *till) requireShowsNothing() {
	ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Millisecond)
	defer cancel()
	require.False(s.t, s.Ready())
	require.ErrorIs(s.t, errOf(s.Get(ctx, "stock", "ann/rice")), kv.ErrNotReady)
	require.Empty(s.t, s.pending())
	require.Equal(s.t, []kv.HiddenWrites{{User: "ann", Writes: 1}}, s.hidden())
}

func withNamedToken(name string) tokenUser {
	token, hash := access.NewTokenFor(name)
	return tokenUser{token: token, line: fmt.Sprintf("  - {name: %s, tokens: [%q], write: ['*']}\n", name, hash)}
}

func forEachWayToLogIn(t *testing.T, test func(t *testing.T, s *till, logIn func(token string))) {
	t.Helper()
	for name, logIn := range map[string]func(*till, string){"restart": (*till).restartWith, "reload": (*till).reloadWith} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openTill(t, kvnode.ReplicaConfig{})
			test(t, s, func(token string) { logIn(s, token) })
		})
	}
}

const annsView = `ann/rice={"n":10} ann/tea={"n":7} bob/tea={"n":10}`

func TestAnotherLoginNeitherReadsNorDeliversTheWritesOfTheFirst(t *testing.T) {
	t.Parallel()
	forEachWayToLogIn(t, func(t *testing.T, s *till, logIn func(string)) {
		t.Helper()
		logIn(s.bob.token)
		s.requireShowsNothing()
		logIn(s.ann.token)
		require.Equal(t, annsView, s.shown(), "her return needs no network")

		logIn(s.bob.token)
		s.sync()
		require.Equal(t, `bob/tea={"n":10}`, s.shown())
		require.Contains(t, s.problems(), "under the login of ann")
		awaitListed(t, s.hub, func(all []kv.ReadReplica) bool { return blockedOf(all) == 1 })
		s.sell("bob/tea", 1)
		s.sync()
		awaitStock(t, "bob/tea", 9, s.hub)
		awaitStock(t, "ann/tea", 10, s.hub)

		logIn(s.ann.token)
		s.sync()
		awaitStock(t, "ann/tea", 7, s.hub, s)
		require.Empty(t, s.problems())
	})
}

func blockedOf(all []kv.ReadReplica) (n int) {
	for _, r := range all {
		if r.Device != nil && r.Device.Pending != nil {
			n = max(n, r.Device.Pending.Blocked)
		}
	}
	return n
}

func TestARotatedTokenChangesNothingAtADevice(t *testing.T) {
	t.Parallel()
	forEachWayToLogIn(t, func(t *testing.T, s *till, logIn func(string)) {
		t.Helper()
		rotated := withNamedToken("ann")
		logIn(rotated.token)
		require.Equal(t, annsView, s.shown(), "it needs no network")
		require.ErrorContains(t, s.deliverTo(s.hub), "--follow-token-file")
		require.Equal(t, annsView, s.shown(), "a refusal does not empty the copy")
		s.setUsers(rotated)
		s.sync()

		s.disconnect()
		s.sell("ann/tea", 1)
		unnamed := newTokenUser("ann", "write")
		s.setUsers(unnamed)
		logIn(unnamed.token)
		s.requireShowsNothing()
		s.sync()
		awaitStock(t, "ann/tea", 6, s.hub, s)
		require.Empty(t, s.hidden())
	})
}

func TestATokenThatOnlyClaimsTheFirstUsersNameDeliversNothing(t *testing.T) {
	t.Parallel()
	s, renamed := openTill(t, kvnode.ReplicaConfig{}), withNamedToken("ann")
	renamed.line = strings.Replace(renamed.line, "name: ann", "name: eve", 1)
	s.setUsers(renamed)
	s.reloadWith(renamed.token)
	s.sync()
	require.Len(t, s.hidden(), 1)
	awaitStock(t, "ann/tea", 10, s.hub, s)
}

func TestAConnectedDeviceEndsTheWatchesOfThePreviousLoginOnly(t *testing.T) {
	t.Parallel()
	ctx, s, rotated := testContext(t), openTill(t, kvnode.ReplicaConfig{}), newTokenUser("ann", "write")
	s.sync()
	oldHash, _ := access.DescribeToken(s.ann.token)
	rotated.line = strings.Replace(rotated.line, "tokens: [", fmt.Sprintf("tokens: [%q, ", oldHash), 1)
	s.setUsers(rotated, s.bob)
	changes := must(s.WatchSince(ctx, "stock", kv.Pattern{}, kv.SinceNow))
	var seen []string
	for c, err := range changes {
		switch {
		case err != nil:
			seen = append(seen, "end")
		case c.Mark == kv.Synced:
			s.reloadWith(rotated.token)
			require.True(t, s.Ready())
			must(s.hub.Modify(ctx, "stock", "ann/rice", addStock(1)))
		default:
			seen = append(seen, c.Entry.Key)
			s.link.core.Store(nil)
			s.reloadWith(s.bob.token)
		}
	}
	require.Equal(t, []string{"ann/rice", "end"}, seen)
}

func TestAnAdministratorOfTheDeviceReleasesOrDiscardsHiddenWrites(t *testing.T) {
	t.Parallel()
	manager, clerk, eve := newTokenUser("manager", "admin"), newTokenUser("clerk", "write"), newTokenUser("eve", "write")
	ctx, s := testContext(t), openTill(t, kvnode.ReplicaConfig{UsersFile: fileWith(t, usersText(manager, clerk))})
	s.deliverWithoutAnswer(s.hub)
	s.setUsers(s.bob, eve)
	sellOffline := func(token, key string) {
		s.reloadWith(token)
		s.sync()
		s.disconnect()
		must(s.Modify(ctx, "stock", key, addStock(-1)))
	}
	sellOffline(s.bob.token, "bob/tea")
	sellOffline(eve.token, "ann/rice")
	admin := manager.at(t, s, "")
	require.ErrorIs(t, errOf(clerk.at(t, s, "").ReleaseHidden(ctx, "ann")), access.ErrForbidden)
	require.ErrorIs(t, errOf(clerk.at(t, s, "").DiscardHidden(ctx, "ann")), access.ErrForbidden)
	require.ErrorIs(t, errOf(admin.ReleaseHidden(ctx, "eve")), kv.ErrNotFound)
	require.ErrorIs(t, errOf(admin.ReleaseHidden(ctx, "ann")), kv.ErrConflict)

	s.sync()
	s.disconnect()
	require.Equal(t, 1, must(admin.DiscardHidden(ctx, "bob")))
	require.Equal(t, 1, must(admin.ReleaseHidden(ctx, "ann")))
	s.restartWith(eve.token)
	require.Empty(t, s.hidden())
	require.Len(t, must(s.Pending(ctx)), 1)
	s.sync()
	require.Equal(t, `ann/rice={"n":9} ann/tea={"n":7} bob/tea={"n":10}`, s.shown(), "the sale whose answer was lost counts once")
}

func TestAQueueOfTheFirstReleaseBelongsToItsFirstLogin(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(inRepo(deviceSample))))
	offline := newUplink(t, nil).Listener.Addr().String()
	for _, c := range []struct {
		user   string
		hidden []kv.HiddenWrites
	}{{"ann", nil}, {"bob", []kv.HiddenWrites{{User: "ann", Writes: 5}}}, {"ann", nil}} {
		r := must(kvnode.OpenReplica(t.Context(), kvnode.ReplicaConfig{
			Follow: []string{offline}, FollowUser: c.user, FollowPassword: "secret", DataDir: dir, HTTP: "127.0.0.1:0", Insecure: true,
		}))
		require.Equal(t, c.hidden, must(r.Status(t.Context())).ReadReplica.Hidden)
		require.Equal(t, c.hidden == nil, r.Ready())
		require.Equal(t, c.hidden == nil, len(must(r.Pending(t.Context()))) == 5)
		require.NoError(t, r.Close(t.Context()))
	}
}

func TestADeviceDoesNotDeliverWithAnotherUsersCertificate(t *testing.T) {
	t.Parallel()
	expires := time.Now().Add(time.Hour)
	ca, cfg := must(certs.NewCA("test", expires.Add(time.Hour))), local(t, "a")
	filesOf := func(p certs.Pair) kvnode.TLSFiles {
		return kvnode.TLSFiles{Cert: fileWith(t, string(p.Cert)), Key: fileWith(t, string(p.Key)), CA: fileWith(t, string(ca.Cert))}
	}
	cfg.TLS = filesOf(must(ca.Node("node", []string{"127.0.0.1"}, expires)))
	cfg.UsersFile = fileWith(t, "users:\n  - {name: ann, certificate: true, admin: ['*']}\n  - {name: bob, certificate: true, write: ['*']}\n")
	ctx, n, proxy := testContext(t), open(t, cfg), newWebProxy(t)
	createStock(t, n, "tea")
	files := filesOf(must(ca.Client("ann", expires)))
	d := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}, FollowTLS: files, FollowProxy: proxy.url(), DataDir: t.TempDir()})
	proxy.setDown(true)
	must(d.Modify(ctx, "stock", "tea", addStock(-3)))
	bob := must(ca.Client("bob", expires))
	overwrite(t, files.Cert, string(bob.Cert))
	overwrite(t, files.Key, string(bob.Key))
	proxy.setDown(false)
	require.ErrorContains(t, d.AwaitPending(ctx), "send the device SIGHUP")

	must(d.Reload(ctx, d.cfg))
	require.ErrorContains(t, d.AwaitPending(ctx), "hidden writes")
	require.Equal(t, []kv.HiddenWrites{{User: "ann", Writes: 1}}, must(d.Status(ctx)).ReadReplica.Hidden)
	awaitStock(t, "tea", 10, n, d)
}
