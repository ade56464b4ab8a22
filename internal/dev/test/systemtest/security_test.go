package systemtest_test

import (
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nkeys"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/base/certs"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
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
func (u tokenUser) at(t *testing.T, n httpServer, ca string) *rest.Client {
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

func TestRequestIsForwardedOverHTTPSWithTheCredentialsOfItsClient(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	root, reader, stranger := newTokenUser("root", "admin"), newTokenUser("reader", "read"), newTokenUser("stranger", "read")
	cfg, registry := local(t, "a"), prometheus.NewRegistry()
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
	await(t, func() bool {
		addr, _ := b.ReadyPeer()
		return addr == "https://"+a.HTTPAddr()
	})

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
	secret, cfg := rand.Text(), local(t, "a")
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
	cfg := local(t, "a")
	cfg.NATSURL = startNATS(t, &server.Options{
		Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, TLSConfig: mutual, TLSVerify: true, TLSTimeout: testTimeout.Seconds(),
	}).ClientURL()
	cfg.NATSTLS, cfg.ReadyWait = kvnode.TLSFiles{CA: files.CA}, time.Millisecond
	_, err = kvnode.Open(testContext(t), cfg)
	require.Error(t, err)
	cfg.NATSTLS = files
	require.Equal(t, "tls", awaitStatus(t, open(t, cfg), isReady).Routes)
}

func TestANodeLogsInByNKeyWhereTLSComesFirst(t *testing.T) {
	t.Parallel()
	files, user := nodeCertificate(t), must(nkeys.CreateUser())
	cfg := local(t, "a")
	cfg.NATSURL = startNATS(t, &server.Options{
		Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, TLSTimeout: testTimeout.Seconds(), AuthTimeout: testTimeout.Seconds(),
		TLSConfig: must(server.GenTLSConfig(&server.TLSConfigOpts{CertFile: files.Cert, KeyFile: files.Key})), TLSHandshakeFirst: true,
		Nkeys: []*server.NkeyUser{{Nkey: must(user.PublicKey())}},
	}).ClientURL()
	cfg.NATSTLS, cfg.NATSTLSFirst, cfg.ReadyWait = kvnode.TLSFiles{CA: files.CA}, true, time.Millisecond
	cfg.NATSCredentialsFile = fileWith(t, string(must(user.Seed())))
	require.Equal(t, "tls", awaitStatus(t, open(t, cfg), isReady).Routes)
}

func TestInvalidUsersFilePreventsTheStart(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.UsersFile = fileWith(t, usersText(newTokenUser("reader", "read")))
	_, err := kvnode.Open(testContext(t), cfg)
	require.ErrorContains(t, err, "admin")
}

func TestSecretGivenInPlaceOfItsPathIsNotEchoed(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.NATSURL, cfg.ClusterSecretFile = "nats://127.0.0.1:1", "hunter2"
	require.ErrorContains(t, cfg.Validate(), "ClusterSecretFile")
	require.NotContains(t, cfg.Validate().Error(), "hunter2")

	cfg = local(t, "a")
	cfg.NATSCredentialsFile = "hunter2"
	require.ErrorContains(t, cfg.Validate(), "NATSCredentialsFile")
	require.NotContains(t, cfg.Validate().Error(), "hunter2")
}

func TestAClientsCertificateIsNotTakenForTheServers(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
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
	ctx, cfg, user := testContext(t), local(t, "a"), newTokenUser("anna", "admin")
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

func awaitOtherUsers(t *testing.T, n *kvnode.Node, want map[string]kv.UsersMismatch) {
	t.Helper()
	awaitStatus(t, n, func(s kvnode.Status) bool { return maps.Equal(s.OtherUsers, want) })
}

func TestMembersWithOtherUsersAreNamed(t *testing.T) {
	t.Parallel()
	users, registry := usersText(newTokenUser("root", "admin")), prometheus.NewRegistry()
	logger, logged := captureLog()
	cfgA, cfgB, cfgC := local(t, "a"), local(t, "b"), local(t, "c")
	cfgA.ClusterSecretFile, cfgB.ClusterSecretFile, cfgC.ClusterSecretFile = secretFile(t), secretFile(t), secretFile(t)
	cfgA.UsersFile, cfgA.Logger, cfgA.Metrics, cfgA.StaleAfter = fileWith(t, users), logger, registry, testTimeout
	a := open(t, cfgA)
	cfgB.UsersFile = fileWith(t, users+newTokenUser("reader", "read").line)
	cfgB.Join, cfgC.Join = []string{a.RouteAddr()}, []string{a.RouteAddr()}
	b, c := open(t, cfgB), open(t, cfgC)

	awaitOtherUsers(t, a, map[string]kv.UsersMismatch{"b": kv.UsersDifferent, "c": kv.UsersNone})
	awaitOtherUsers(t, c, map[string]kv.UsersMismatch{"a": kv.UsersDifferent, "b": kv.UsersDifferent})
	require.InDelta(t, 2, valueOf(gather(t, registry)["kvnode_members_with_other_users"]), 0)
	overwrite(t, cfgB.UsersFile, "# the same in another layout\n"+users)
	_, err := b.Reload(testContext(t), cfgB)
	require.NoError(t, err)
	awaitOtherUsers(t, a, map[string]kv.UsersMismatch{"c": kv.UsersNone})
	await(t, func() bool { return strings.Contains(logged(), "peer=c users=none") })
}

func TestMemberThatDoesNotReportItsUsersIsNamed(t *testing.T) {
	t.Parallel()
	cfg := local(t, "silent")
	// Here a node without users does not take part in the check, like one of an earlier release.
	cfg.NATSURL = externalNATS(t)
	open(t, cfg)
	cfg.Name, cfg.UsersFile = "a", fileWith(t, usersText(newTokenUser("root", "admin")))
	awaitOtherUsers(t, open(t, cfg), map[string]kv.UsersMismatch{"silent": kv.UsersUnknown})
}

func TestWireFormatOfTheUserCheck(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.NATSURL, cfg.UsersFile = externalNATS(t), fileWith(t, usersText(newTokenUser("root", "admin")))
	other, err := bus.Open(testContext(t), bus.Config{ID: "other", Cluster: cfg.Cluster, URL: cfg.NATSURL})
	require.NoError(t, err)
	defer func() { require.NoError(t, other.Close()) }()
	port, err := other.Port("users")
	require.NoError(t, err)
	var heard lockedBuffer
	port.Listen(func(_ string, _ int, payload []byte) { _, _ = heard.Write([]byte("<" + string(payload) + ">")) })
	status, err := open(t, cfg).Status(testContext(t))
	require.NoError(t, err)
	require.NotEmpty(t, status.Users)
	for _, payload := range []string{"\x01", "\x02?later", "\x01?" + strings.Repeat("0", 200), "\x01?0123456789abcdef"} {
		require.NoError(t, port.Broadcast(bus.LaneControl, []byte(payload)))
	}
	question, answer := "<\x01?"+status.Users+">", "<\x01="+status.Users+">"
	await(t, func() bool {
		_, later, _ := strings.Cut(heard.String(), answer)
		return strings.Contains(later, question)
	})
	require.Equal(t, 1, strings.Count(heard.String(), answer), "only the last payload is a question")
}

// secretFile returns a file with the one cluster secret that nodes with users share in these tests.
func secretFile(t *testing.T) string {
	t.Helper()
	return fileWith(t, "the secret of a cluster in a test")
}

func TestUsersNeedProtectedRoutes(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), local(t, "a")
	cfg.DataDir, cfg.UsersFile = "", fileWith(t, usersText(newTokenUser("root", "admin")))
	alone := open(t, cfg)
	must(alone.Reload(ctx, cfg))
	require.Equal(t, "tls", must(alone.Status(ctx)).Routes, "without a directory, its secret is only in memory")

	cfg.Name, cfg.Join = "b", []string{"127.0.0.1:1"}
	require.ErrorContains(t, errOf(kvnode.Open(ctx, cfg)), "--cluster-secret-file")
	withSecret := cfg
	withSecret.ClusterSecretFile = secretFile(t)
	member := open(t, withSecret)
	require.ErrorContains(t, errOf(member.Reload(ctx, cfg)), "cannot be switched off")
	require.Equal(t, "tls", must(member.Status(ctx)).Routes)
}

func TestANodeThatIsOpenBeyondLoopbackSaysSo(t *testing.T) {
	t.Parallel()
	users := fileWith(t, usersText(newTokenUser("root", "admin")))
	for _, c := range []struct {
		http, route, users string
		exposed            bool
	}{
		{"127.0.0.1:0", "127.0.0.1:0", "", false},
		{"0.0.0.0:0", "127.0.0.1:0", "", true},
		{"0.0.0.0:0", "127.0.0.1:0", users, false},
		{"-", "0.0.0.0:0", "", true},
	} {
		logger, logged := captureLog()
		registry := prometheus.NewRegistry()
		n := open(t, kvnode.Config{Name: "a", HTTP: c.http, Route: c.route, UsersFile: c.users, Insecure: true, Logger: logger, Metrics: registry})
		require.Equal(t, c.exposed, awaitStatus(t, n, isReady).Exposed, c)
		require.Equal(t, c.exposed, valueOf(gather(t, registry)["kvnode_exposed"]) == 1, c)
		require.Equal(t, c.exposed, strings.Contains(logged(), "whoever reaches this address"), c)
		require.Equal(t, c.users != "", strings.Contains(logged(), "travel in the clear"), c)
		require.NoError(t, n.Close(testContext(t)))
	}
}

func TestAReloadEndsTheWatchOfAUserWhoIsGone(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	root, reader, cfg := newTokenUser("root", "admin"), newTokenUser("reader", "read"), local(t, "a")
	cfg.UsersFile, cfg.TLS = fileWith(t, usersText(root, reader)), nodeCertificate(t)
	n := open(t, cfg)
	_, err := n.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	watch := func(u tokenUser) func() (string, error) {
		changes, err := u.at(t, n, cfg.TLS.CA).Watch(ctx, "t", kvnode.Pattern{})
		require.NoError(t, err)
		return func() (string, error) {
			for change, err := range changes {
				return change.Entry.Key, err
			}
			return "", nil
		}
	}
	stays, ends := watch(root), watch(reader)

	overwrite(t, cfg.UsersFile, usersText(root))
	overwrite(t, cfg.TLS.Cert, "broken, which must not keep the reader in")
	_, err = n.Reload(ctx, cfg)
	require.ErrorContains(t, err, "the certificates for HTTP were not reloaded")
	_, err = root.at(t, n, cfg.TLS.CA).Put(ctx, "t", []kvnode.KV{{Key: "k"}})
	require.NoError(t, err)

	_, err = ends()
	require.Error(t, err)
	key, err := stays()
	require.NoError(t, err)
	require.Equal(t, "k", key)
}

func TestWhatWasReloadedOutlastsBrokenFilesAndARestartInPlace(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	former, present, secret, cfg := newTokenUser("former", "admin"), newTokenUser("present", "admin"), rand.Text(), local(t, "a")
	cfg.UsersFile = fileWith(t, usersText(former))
	n := open(t, cfg)
	require.Equal(t, "tls", awaitStatus(t, n, isReady).Routes, "it has made its own secret")
	overwrite(t, cfg.UsersFile, usersText(present))
	cfg.ClusterSecretFile = fileWith(t, secret)
	waiting, err := n.Reload(ctx, cfg)
	require.NoError(t, err)
	require.Empty(t, waiting, "the ports that the node has taken are no change")

	overwrite(t, cfg.UsersFile, "users: [")
	overwrite(t, cfg.ClusterSecretFile, "short")
	_, err = n.Reload(ctx, cfg)
	require.ErrorContains(t, err, cfg.UsersFile)
	require.ErrorContains(t, err, cfg.ClusterSecretFile)
	_, err = n.Reload(ctx, local(t, "a"))
	require.ErrorContains(t, err, "cannot be switched off")

	trapOn(t, n)
	awaitStatus(t, n, func(s kvnode.Status) bool { return s.Restarts == 1 && s.Ready })
	_, err = former.at(t, n, "").Status(ctx)
	require.ErrorIs(t, err, access.ErrUnauthenticated)
	status, err := present.at(t, n, "").Status(ctx)
	require.NoError(t, err)
	require.Equal(t, "tls", status.Routes)

	require.NoError(t, n.Close(ctx))
	_, err = n.Reload(ctx, local(t, "a"))
	require.ErrorIs(t, err, kvnode.ErrClosed)
}

func TestAReloadNamesEveryFieldThatNeedsARestart(t *testing.T) {
	t.Parallel()
	const addr = "127.0.0.1:1"
	files := kvnode.TLSFiles{Cert: "x", Key: "x", CA: "x"}
	cfg := local(t, "a")
	cfg.Content.Slots = "none" // one configuration cannot have both slots and a weight
	waiting, err := open(t, cfg).Reload(testContext(t), kvnode.Config{
		Name: "x", HTTP: addr, RESP: "127.0.0.1:2", Route: addr, Advertise: addr, Join: []string{addr}, Dial: map[string]string{addr: addr}, Cluster: "x",
		DataDir: "x", Storage: kvnode.OnDisk, CacheDir: "x", NATSURL: addr, OnTrap: kvnode.OnTrapExit, ReadyWait: 1, AwaitOthers: true,
		ForgetAfter: 1, ForgetAll: true, LateBytes: 1, FixLateBytes: true, HistoryBytes: 1, JournalBytes: 1 << 20, JournalAge: 1, JournalSkipMemoryTables: true,
		BootstrapExpect: 3, ForgetOnLeave: true, ForgetDevicesAfter: time.Hour, StaleAfter: 1, NATSTLS: files, NATSTLSFirst: true, NATSCredentialsFile: "x", TLS: files,
		RequireClientCert: true, UsersFile: "x", Insecure: true, OpenMetrics: true, AllowOrigins: []string{"https://app.example"}, MaxConnections: 1,
		RESPAdvertise: addr, Site: "x", PlainTable: "x", DisableConsole: true, DisableCompression: true, AllowHosts: []string{"kv.example"}, LeaveTimeout: 1,
		Content: kvnode.ContentConfig{Weight: 2, MaxBytes: 1, KeyFile: "x", Grace: time.Hour, Rate: 1, Interval: time.Hour, ScrubPeriod: time.Hour},
	})
	require.NoError(t, err)
	var want []string
	for field := range reflect.TypeFor[kvnode.Config]().Fields() {
		switch field.Name {
		case "MaxMemory", "JournalSkipMemoryTables", "ClusterSecretFile", "RouteTLS", "Logger", "Events", "Metrics", "WrapBus", "Internal":
		case "TLS", "NATSTLS", "Content":
			for inner := range field.Type.Fields() {
				want = append(want, field.Name+"."+inner.Name)
			}
		default:
			want = append(want, field.Name)
		}
	}
	require.ElementsMatch(t, want, waiting)
}
