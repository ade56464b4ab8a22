package systemtest_test

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/access"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/certs"
	"github.com/kvnode/kvnode/rest"
)

// fileWith returns the path of a new file.
func fileWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	overwrite(t, path, text)
	return path
}

func overwrite(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

// tokenUser is a user with one role on all tables.
type tokenUser struct{ token, line string }

func newTokenUser(name, role string) tokenUser {
	token, hash := access.NewToken()
	return tokenUser{token: token, line: fmt.Sprintf("  - {name: %s, tokens: [%q], %s: ['*']}\n", name, hash, role)}
}

func usersText(users ...tokenUser) string {
	lines := []string{"users:\n"}
	for _, u := range users {
		lines = append(lines, u.line)
	}
	return strings.Join(lines, "")
}

// at returns a client of a node that logs in as this user. With a CA it uses HTTPS.
func (u tokenUser) at(t *testing.T, n *kvnode.Node, ca string) *rest.Client {
	t.Helper()
	cfg := rest.ClientConfig{Addrs: []string{n.HTTPAddr()}, Token: u.token}
	if ca != "" {
		source, err := certs.Open(certs.Files{CA: ca}, nil)
		require.NoError(t, err)
		cfg.TLS = source.Client()
	}
	client, err := rest.NewClientWith(cfg)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

// nodeCertificate returns a certificate for loopback from a new CA.
func nodeCertificate(t *testing.T) kvnode.TLSFiles {
	t.Helper()
	ca, err := certs.NewCA("test", time.Now().Add(48*time.Hour))
	require.NoError(t, err)
	pair, err := ca.Node("node", []string{"127.0.0.1", "localhost"}, time.Now().Add(24*time.Hour))
	require.NoError(t, err)
	return kvnode.TLSFiles{Cert: fileWith(t, string(pair.Cert)), Key: fileWith(t, string(pair.Key)), CA: fileWith(t, string(ca.Cert))}
}

// awaitStatus returns the node's first status that satisfies a condition.
func awaitStatus(t *testing.T, n *kvnode.Node, holds func(kvnode.Status) bool) (s kvnode.Status) {
	t.Helper()
	require.Eventually(t, func() bool {
		var err error
		s, err = n.Status(t.Context())
		return err == nil && holds(s)
	}, testTimeout, 20*time.Millisecond)
	return s
}

func isReady(s kvnode.Status) bool { return s.Ready }

func TestRequestIsForwardedOverHTTPSWithTheCredentialsOfItsClient(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	root, reader, stranger := newTokenUser("root", "admin"), newTokenUser("reader", "read"), newTokenUser("stranger", "read")
	cfg, registry := local("a"), prometheus.NewRegistry()
	cfg.TLS, cfg.UsersFile, cfg.Metrics = nodeCertificate(t), fileWith(t, usersText(root, reader)), registry
	cfg.RouteTLS, cfg.StaleAfter = cfg.TLS, testTimeout
	a := open(t, cfg)
	_, err := a.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	large := make([]byte, 600<<10)
	_, _ = rand.Read(large)
	_, err = a.Put(ctx, "t", []kvnode.KV{{Key: "k", Value: []byte("v")}, {Key: "large", Value: large}})
	require.NoError(t, err)

	cfg.Name, cfg.Join, cfg.Metrics, cfg.ReadyWait = "b", []string{a.RouteAddr()}, nil, testTimeout
	cfg.UsersFile = fileWith(t, usersText(root, reader, stranger))
	cfg.WrapBus = func(c bus.Config) bus.Config {
		c.OnPart = func(string, int) { <-ctx.Done() } // the large value never arrives, so b does not become ready
		return c
	}
	b := open(t, cfg)
	awaitStatus(t, b, func(s kvnode.Status) bool { return s.OtherUsers["a"] == "different" && s.Members[0].Ready })
	_, found := b.ReadyPeer()
	require.False(t, found, "a has other users")
	overwrite(t, cfg.UsersFile, usersText(root, reader))
	_, err = b.Reload(ctx, cfg)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		addr, _ := b.ReadyPeer()
		return addr == "https://"+a.HTTPAddr()
	}, testTimeout, 10*time.Millisecond)

	e, err := reader.at(t, b, cfg.TLS.CA).Get(ctx, "t", "k")
	require.NoError(t, err)
	require.Equal(t, "v", string(e.Value))
	_, err = stranger.at(t, a, cfg.TLS.CA).Get(ctx, "t", "k")
	require.ErrorIs(t, err, access.ErrUnauthenticated)
	require.False(t, b.Ready())
	atA := gather(t, registry)
	require.InDelta(t, 1, valueOf(atA["kvnode_http_denied_total"], "unauthenticated"), 0)
	require.InDelta(t, 1, valueOf(atA["kvnode_routes_encrypted"]), 0)
	require.InDelta(t, time.Now().Add(24*time.Hour).Unix(), valueOf(atA["kvnode_certificate_expiry_timestamp_seconds"], "route"), 3600)
}

func TestNodeWithTheWrongSecretDoesNotStart(t *testing.T) {
	t.Parallel()
	secret, cfg := rand.Text(), local("a")
	cfg.ClusterSecretFile = fileWith(t, secret)
	a := open(t, cfg)
	cfg.Name, cfg.Join, cfg.ReadyWait = "b", []string{a.RouteAddr()}, testTimeout
	for _, cfg.ClusterSecretFile = range []string{"", fileWith(t, rand.Text())} {
		_, err := kvnode.Open(testContext(t), cfg)
		require.ErrorIs(t, err, bus.ErrTLS)
	}
	cfg.ClusterSecretFile = secret
	_, err := kvnode.Open(testContext(t), cfg)
	require.ErrorIs(t, err, os.ErrNotExist)
	require.NotContains(t, err.Error(), secret)

	cfg.ClusterSecretFile = fileWith(t, "\ufeff"+secret+"\r\n")
	require.Len(t, awaitStatus(t, open(t, cfg), isReady).Members, 2)
}

func TestANodeShowsItsCertificateToAnExternalNATS(t *testing.T) {
	t.Parallel()
	files := nodeCertificate(t)
	mutual, err := server.GenTLSConfig(&server.TLSConfigOpts{CertFile: files.Cert, KeyFile: files.Key, CaFile: files.CA, Verify: true})
	require.NoError(t, err)
	cfg := local("a")
	cfg.NATSURL = startNATS(t, &server.Options{
		Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, TLSConfig: mutual, TLSVerify: true, TLSTimeout: testTimeout.Seconds(),
	}).ClientURL()
	cfg.NATSTLS, cfg.ReadyWait = kvnode.TLSFiles{CA: files.CA}, time.Millisecond
	_, err = kvnode.Open(testContext(t), cfg)
	require.Error(t, err)
	cfg.NATSTLS = files
	require.Equal(t, "tls", awaitStatus(t, open(t, cfg), isReady).Routes)
}

func TestInvalidUsersFilePreventsTheStart(t *testing.T) {
	t.Parallel()
	cfg := local("a")
	cfg.UsersFile = fileWith(t, usersText(newTokenUser("reader", "read")))
	_, err := kvnode.Open(testContext(t), cfg)
	require.ErrorContains(t, err, "admin")
}

func TestSecretGivenInPlaceOfItsPathIsNotEchoed(t *testing.T) {
	t.Parallel()
	cfg := local("a")
	cfg.NATSURL, cfg.ClusterSecretFile = "nats://127.0.0.1:1", "hunter2"
	require.ErrorContains(t, cfg.Validate(), "ClusterSecretFile")
	require.NotContains(t, cfg.Validate().Error(), "hunter2")
}

func TestAClientsCertificateIsNotTakenForTheServers(t *testing.T) {
	t.Parallel()
	cfg := local("a")
	cfg.TLS = nodeCertificate(t)
	n := open(t, cfg)
	ca, err := certs.NewCA("other", time.Now().Add(48*time.Hour))
	require.NoError(t, err)
	pair, err := ca.Client("anna", time.Now().Add(time.Hour))
	require.NoError(t, err)
	overwrite(t, cfg.TLS.Cert, string(pair.Cert))
	overwrite(t, cfg.TLS.Key, string(pair.Key))
	_, err = n.Reload(testContext(t), cfg)
	require.ErrorContains(t, err, "serverAuth")
	_, err = tokenUser{}.at(t, n, cfg.TLS.CA).Status(testContext(t))
	require.NoError(t, err)
	_, err = kvnode.Open(testContext(t), cfg)
	require.ErrorContains(t, err, "serverAuth")
}

func TestAUserChoosesOnlyAmongHandlersThatItMaySee(t *testing.T) {
	t.Parallel()
	ctx, cfg, user := testContext(t), local("a"), newTokenUser("anna", "admin")
	user.line = strings.Replace(user.line, "'*'", "'w*', '[0-9a-f]*'", 1)
	cfg.UsersFile = fileWith(t, usersText(newTokenUser("root", "admin"), user))
	n := open(t, cfg)
	module, err := os.ReadFile(inRepo("plugins/examples/trap/trap.wasm"))
	require.NoError(t, err)
	hidden, err := n.InstallPlugin(ctx, "payroll", module, kvnode.Limits{})
	require.NoError(t, err)
	anna := user.at(t, n, "")
	errOf := func(_ any, err error) error { return err }
	for table, handler := range map[string]string{"w1": "", "w2": "set-union", "w3": "w-later"} {
		require.NoError(t, errOf(anna.CreateTable(ctx, table, kvnode.TableOptions{Handler: handler})))
	}
	for _, handler := range []string{"payroll", "payroll@1", hidden.SHA256[:12], "not-yet"} {
		for verb, err := range map[string]error{
			"create":   errOf(anna.CreateTable(ctx, "w4", kvnode.TableOptions{Handler: handler})),
			"alter":    errOf(anna.AlterTable(ctx, "w1", kvnode.TableOptions{Handler: handler})),
			"activate": errOf(anna.Activate(ctx, "w1", handler)),
			"shadow":   errOf(anna.ActivateShadow(ctx, "w1", handler)),
			"replay":   errOf(anna.Replay(ctx, kvnode.ReplayQuery{Table: "w1", Plugin: handler})),
		} {
			require.ErrorIs(t, err, access.ErrForbidden, "%s %s", verb, handler)
		}
	}
	named, err := anna.CreateTable(ctx, hidden.SHA256[:12], kvnode.TableOptions{})
	require.NoError(t, err)
	require.Nil(t, named.Active, "a table's name is not taken for a hash")
	require.NoError(t, errOf(n.Activate(ctx, "w3", "payroll")))
	require.NoError(t, errOf(anna.Activate(ctx, "w1", "payroll")), "it is the handler of one of her tables now")
}
