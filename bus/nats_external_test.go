package bus_test

import (
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nkeys"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/dev/test/porttest"
)

// switchableAuth admits the clients of a NATS server, or refuses and counts them.
type switchableAuth struct {
	closed  atomic.Bool
	refused atomic.Int64
}

func (d *switchableAuth) Check(server.ClientAuthentication) bool {
	if d.closed.Load() {
		d.refused.Add(1)
		return false
	}
	return true
}

// external opens a bus on an external NATS server.
func external(t *testing.T, id, url string) *node {
	t.Helper()
	return record(t, id, newNATS(t, bus.Config{ID: id, URL: url}))
}

func health(n *node) error { return n.peer.(*bus.NATS).Health() }

func TestExternalNATSThatRefusedAgainAndAgainIsUsedAgain(t *testing.T) {
	t.Parallel()
	door := &switchableAuth{}
	options := &server.Options{Host: "127.0.0.1", Port: reservePort(t), NoSigs: true, NoLog: true, CustomClientAuthentication: door}
	first := startServer(t, options)
	a, b := external(t, "a", first.ClientURL()), external(t, "b", first.ClientURL())
	awaitConnected(t, a, b)
	require.NoError(t, health(a))

	door.closed.Store(true)
	first.Shutdown()
	first.WaitForShutdown()
	startServer(t, options)
	require.Eventually(t, func() bool { return door.refused.Load() > 10 }, waitTimeout, 10*time.Millisecond, "two nodes have four connections")
	require.ErrorIs(t, health(a), bus.ErrRefused)
	require.ErrorContains(t, health(a), "check the user and the password")
	require.ErrorIs(t, a.Broadcast(bus.LaneControl, nil), bus.ErrUnreachable)

	door.closed.Store(false)
	requireHealthy(t, a, b)
	awaitConnected(t, a, b)
}

func requireHealthy(t *testing.T, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		require.Eventually(t, func() bool { return health(n) == nil }, waitTimeout, 10*time.Millisecond)
	}
}

func TestDeniedPermissionIsReportedUntilGranted(t *testing.T) {
	t.Parallel()
	nothing := &server.SubjectPermission{Deny: []string{"kvnode.>"}}
	for name, permissions := range map[string]*server.Permissions{"listen": {Subscribe: nothing}, "speak": {Publish: nothing}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			options := &server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, Users: []*server.User{{Username: "u", Password: "p", Permissions: permissions}}}
			s := startServer(t, options)
			told := make(chan error, 16)
			url := "nats://u:p@" + s.Addr().String()
			a := record(t, "a", newNATS(t, bus.Config{ID: "a", URL: url, OnError: func(err error) { told <- err }}))
			if name == "speak" { // the server refuses only when the node publishes
				require.NoError(t, a.Broadcast(bus.LaneControl, []byte(hello)))
				require.Eventually(t, func() bool { return health(a) != nil }, waitTimeout, time.Millisecond)
			}
			require.ErrorIs(t, health(a), bus.ErrRefused)
			require.ErrorContains(t, <-told, "allow its user to publish and to subscribe to kvnode.kvnode.0.>")

			granted := options.Clone()
			granted.Port = s.Addr().(*net.TCPAddr).Port
			granted.Users = []*server.User{{Username: "u", Password: "p"}}
			require.NoError(t, s.ReloadOptions(granted))
			b := external(t, "b", url)
			requireHealthy(t, a, b)
			awaitConnected(t, a, b)
		})
	}
}

func TestPermanentlyClosedConnectionIsReopened(t *testing.T) {
	t.Parallel()
	url := newServer(t, -1).ClientURL()
	a, b := external(t, "a", url), external(t, "b", url)
	awaitConnected(t, a, b)
	a.peer.(*bus.NATS).EndConnections()
	require.ErrorIs(t, a.Broadcast(bus.LaneControl, nil), bus.ErrUnreachable, "it is not the bus that was closed")
	requireHealthy(t, a)
	awaitConnected(t, a, b)
}

func TestDeadConnectionToAnExternalNATSIsReplaced(t *testing.T) {
	t.Parallel()
	lost, losses := signal()
	links := bus.NewLinks()
	t.Cleanup(links.Close)
	links.Attach("server", newServer(t, -1).Addr().String())
	via, err := links.Via("a", "server")
	require.NoError(t, err)
	record(t, "a", newNATS(t, bus.Config{ID: "a", URL: "nats://" + via, StaleAfter: time.Second, OnLoss: lost}))
	links.Cut([]string{"a"}, []string{"server"})
	awaitSignal(t, losses, "OnLoss when the server does not answer")
}

func TestPersistentNodeOpensWithoutItsExternalNATS(t *testing.T) {
	t.Parallel()
	addr := porttest.Reserve(t)
	a := record(t, "a", newNATS(t, bus.Config{ID: "a", URL: "nats://" + addr, Persist: true}))
	require.ErrorIs(t, health(a), bus.ErrUnreachable)
	_, text, err := net.SplitHostPort(addr)
	require.NoError(t, err)
	port, err := strconv.Atoi(text)
	require.NoError(t, err)
	s := newServer(t, port)
	requireHealthy(t, a)
	awaitConnected(t, a, external(t, "b", s.ClientURL()))
}

func TestExternalNATSWithCAAndClientCertificate(t *testing.T) {
	t.Parallel()
	ca := newTestCA(t, "ours")
	s := startServer(t, &server.Options{
		Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, TLSVerify: true, TLSTimeout: waitTimeout.Seconds(),
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{*ca.issue(t)}, ClientCAs: ca.pool, ClientAuth: tls.RequireAndVerifyClientCert},
	})
	login := bus.External{CA: ca.pool, Certificate: ca.presenting(ca.issue(t, ofClient)).Certificate}
	a := newNATS(t, bus.Config{ID: "a", URL: s.ClientURL(), External: login})
	awaitConnected(t, record(t, "a", a), record(t, "b", newNATS(t, bus.Config{ID: "b", URL: s.ClientURL(), External: login})))
	require.Equal(t, bus.SecurityTLS, a.Security())
	require.ErrorIs(t, a.SetTLS(secrets(oldSecret)), bus.ErrConfig)

	_, err := bus.Open(t.Context(), bus.Config{ID: "c", URL: s.ClientURL(), External: bus.External{CA: newTestCA(t, "theirs").pool}})
	require.ErrorContains(t, err, "give the node the CA")
	_, err = bus.Open(t.Context(), bus.Config{ID: "c", URL: s.ClientURL(), External: bus.External{CA: ca.pool}})
	require.ErrorContains(t, err, "a client certificate")
	_, err = bus.Open(t.Context(), bus.Config{ID: "c", URL: newServer(t, -1).ClientURL(), External: login})
	require.ErrorContains(t, err, "the server has no TLS")
}

func TestExternalNATSWithCredentialsFile(t *testing.T) {
	t.Parallel()
	operator, account, user := newTestKey(t, nkeys.PrefixByteOperator), newTestKey(t, nkeys.PrefixByteAccount), newTestKey(t, nkeys.PrefixByteUser)
	accountJWT, err := jwt.NewAccountClaims(account.public).Encode(operator.pair)
	require.NoError(t, err)
	userJWT, err := jwt.NewUserClaims(user.public).Encode(account.pair)
	require.NoError(t, err)
	credentials, err := jwt.FormatUserConfig(userJWT, []byte(user.seed))
	require.NoError(t, err)
	accounts := &server.MemAccResolver{}
	require.NoError(t, accounts.Store(account.public, accountJWT))
	s := startServer(t, &server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, TrustedKeys: []string{operator.public}, AccountResolver: accounts})

	file := filepath.Join(t.TempDir(), "user.creds")
	cfg := bus.Config{ID: "a", URL: s.ClientURL(), External: bus.External{CredentialsFile: file}}
	require.NoError(t, os.WriteFile(file, []byte("something else"), 0o600))
	_, err = bus.Open(t.Context(), cfg)
	require.ErrorContains(t, err, file+" holds credentials")

	require.NoError(t, os.WriteFile(file, []byte(user.seed), 0o600))
	_, err = bus.Open(t.Context(), cfg)
	require.ErrorContains(t, err, "in operator mode")

	require.NoError(t, os.WriteFile(file, credentials, 0o600))
	a := newNATS(t, cfg)
	cfg.ID = "b"
	awaitConnected(t, record(t, "a", a), record(t, "b", newNATS(t, cfg)))
	require.Equal(t, bus.SecurityPlain, a.Security())
}

func TestMalformedURLIsRefusedWithoutItsPassword(t *testing.T) {
	t.Parallel()
	for _, password := range []string{"hunter%zz", "hunter/2", "12/hunter", "12#hunter", "hunter,2", "hunter 2", "hunter?2"} {
		url := "nats://anna:" + password + "@127.0.0.1:4222"
		err := bus.Config{ID: "a", URL: url}.Validate()
		require.ErrorIs(t, err, bus.ErrConfig, password)
		require.NotContains(t, err.Error()+bus.Redact(url), "hunter")
	}
	require.Equal(t, "tls://xxxxx@a:4222,nats://xxxxx@b,nats://c", bus.Redact("tls://anna:hun@ter%2F@a:4222, nats://token@b,c"))
}

func TestPasswordWithACommaIsHiddenWhole(t *testing.T) {
	t.Parallel()
	for _, login := range []string{"nats://1234,more", "user:1234,abcd", "nats://user:p@1234,1234,x"} {
		require.NotContains(t, bus.Redact(login+"@127.0.0.1:1"), "1234")
	}
}
