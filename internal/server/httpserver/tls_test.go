package httpserver_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/certs"
	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// testCA keeps its own certificate in dir as "ca", and others by their names.
type testCA struct {
	*certs.CA

	dir string
}

func newTestCA(t *testing.T) testCA {
	t.Helper()
	made, err := certs.NewCA("test", time.Now().Add(time.Hour))
	require.NoError(t, err)
	a := testCA{made, t.TempDir()}
	require.NoError(t, os.WriteFile(filepath.Join(a.dir, "ca"), made.Cert, 0o600))
	return a
}

// trusting returns a source that trusts the CA and has the key pair, if any.
func (a testCA) trusting(t *testing.T, name string, pair certs.Pair) *certs.Source {
	t.Helper()
	files := certs.Files{CA: filepath.Join(a.dir, "ca")}
	if pair.Cert != nil {
		files.Cert, files.Key = filepath.Join(a.dir, name), filepath.Join(a.dir, name)
		require.NoError(t, os.WriteFile(files.Cert, slices.Concat(pair.Cert, pair.Key), 0o600))
	}
	source, err := certs.Open(files, nil)
	require.NoError(t, err)
	return source
}

func (a testCA) node(t *testing.T, name string) *certs.Source {
	t.Helper()
	pair, err := a.Node(name, nil, a.Expires())
	require.NoError(t, err)
	return a.trusting(t, name, pair)
}

func (a testCA) client(t *testing.T, name string, holds time.Duration) certs.Pair {
	t.Helper()
	pair, err := a.Client(name, time.Now().Add(holds))
	require.NoError(t, err)
	return pair
}

// read asks for a key of the table t over a new connection.
func (a testCA) read(t *testing.T, addr string, pair certs.Pair, token string) error {
	t.Helper()
	client, err := rest.NewClientWith(rest.ClientConfig{Addrs: []string{addr}, Token: token, TLS: a.trusting(t, "client", pair).Client()})
	require.NoError(t, err)
	defer client.Close()
	_, err = client.Get(t.Context(), "t", "k")
	return err
}

func TestAClientCertificateLogsInIfItIsValid(t *testing.T) {
	t.Parallel()
	g, ca, log := newGuarded(t, "read: [t]"), newTestCA(t), &syncBuffer{}
	addr := start(t, g, g.users, func(c *httpserver.Config) { c.TLS, c.Logger = ca.node(t, "a"), slog.New(slog.NewTextHandler(log, nil)) })
	require.NoError(t, ca.read(t, addr, ca.client(t, "root", time.Hour), ""))
	require.NoError(t, ca.read(t, addr, certs.Pair{}, g.token))
	require.ErrorIs(t, ca.read(t, addr, ca.client(t, "anna", time.Hour), ""), access.ErrUnauthenticated)
	for why, pair := range map[string]certs.Pair{"has expired": ca.client(t, "root", -time.Hour), "unknown authority": newTestCA(t).client(t, "root", time.Hour)} {
		require.ErrorIs(t, ca.read(t, addr, pair, ""), rest.ErrUnreachable)
		require.Eventually(t, func() bool { return strings.Contains(log.String(), why) }, time.Minute, time.Millisecond)
	}
}

func TestAClientIsAskedForACertificateOnlyIfSomeUserLogsInWithOne(t *testing.T) {
	t.Parallel()
	g, ca := newGuarded(t, "read: [t]"), newTestCA(t)
	secured := func(c *httpserver.Config) { c.TLS = ca.node(t, "a") }
	foreign := newTestCA(t).client(t, "root", time.Hour) // it fails the handshake if it is asked for
	require.NoError(t, ca.read(t, start(t, g, secured), foreign, ""))

	require.NoError(t, os.WriteFile(g.path, fmt.Appendf(nil, "users: [{name: root, tokens: [%q], admin: ['*']}]", g.hash), 0o600))
	require.NoError(t, g.guard.Reload())
	addr, root := start(t, g, g.users, secured), ca.client(t, "root", time.Hour)
	require.ErrorContains(t, ca.read(t, addr, root, ""), "no user logs in with a certificate")
	require.NoError(t, ca.read(t, addr, foreign, g.token))

	g.give(t, "read: [t]")
	require.NoError(t, ca.read(t, addr, root, ""))
}

func TestAServerFollowsItsFilesToAnotherCA(t *testing.T) {
	t.Parallel()
	old, next := newTestCA(t), newTestCA(t)
	addr := start(t, newGuarded(t, "read: []"), func(c *httpserver.Config) { c.TLS, c.RequireClientCert = old.node(t, "a"), true })
	require.ErrorIs(t, old.read(t, addr, certs.Pair{}, ""), access.ErrUnauthenticated)
	require.NoError(t, old.read(t, addr, old.client(t, "any", time.Hour), ""))
	next.node(t, "a")
	for _, name := range []string{"a", "ca"} {
		require.NoError(t, os.Remove(filepath.Join(old.dir, name)))
		require.NoError(t, os.Link(filepath.Join(next.dir, name), filepath.Join(old.dir, name)))
	}
	require.NoError(t, next.read(t, addr, next.client(t, "any", time.Hour), ""))
	require.Error(t, next.read(t, addr, old.client(t, "any", time.Hour), ""))
}

func TestAPeerChecksTheClientsOwnCredentials(t *testing.T) {
	t.Parallel()
	there, here, ca := newGuarded(t, "read: [t]"), newGuarded(t, "read: [t]"), newTestCA(t)
	here.hash = there.hash
	here.give(t, "read: [t]")
	own, root := ca.node(t, "root"), ca.client(t, "root", time.Hour)
	secured := func(c *httpserver.Config) { c.TLS, c.RequireClientCert = own, true }
	unready := resttest.New(t)
	unready.SetReady(false, "https://"+start(t, there, there.users, secured))
	addr := start(t, unready, here.users, secured)

	require.NoError(t, ca.read(t, addr, root, there.token))
	there.give(t, "read: []")
	require.ErrorIs(t, ca.read(t, addr, root, there.token), access.ErrForbidden)
	require.ErrorIs(t, ca.read(t, addr, root, ""), kv.ErrNotReady, "a certificate cannot be passed on")
	require.ErrorIs(t, ca.read(t, start(t, unready, secured), root, ""), access.ErrUnauthenticated, "a node's certificate lends nobody its name")

	unready.SetReady(false, start(t, there))
	require.ErrorIs(t, ca.read(t, addr, root, there.token), kv.ErrNotReady, "the token would travel in the clear")
	unready.SetReady(false, "https://"+start(t, there, func(c *httpserver.Config) { c.TLS = newTestCA(t).node(t, "b") }))
	require.ErrorIs(t, ca.read(t, addr, root, there.token), rest.ErrPeerFailed)
}
