package systemtest_test

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/kv"
)

func awaitOtherUsers(t *testing.T, n *kvnode.Node, want map[string]kv.UsersMismatch) {
	t.Helper()
	awaitStatus(t, n, func(s kvnode.Status) bool { return maps.Equal(s.OtherUsers, want) })
}

func TestMembersWithOtherUsersAreNamed(t *testing.T) {
	t.Parallel()
	users, registry := usersText(newTokenUser("root", "admin")), prometheus.NewRegistry()
	logger, logged := captureLog()
	cfgA, cfgB, cfgC := local("a"), local("b"), local("c")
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
	require.Eventually(t, func() bool { return strings.Contains(logged(), "peer=c users=none") }, testTimeout, 20*time.Millisecond)
}

func TestMemberThatDoesNotReportItsUsersIsNamed(t *testing.T) {
	t.Parallel()
	cfg := local("silent")
	// Here a node without users does not take part in the check, like one of an earlier release.
	cfg.NATSURL = externalNATS(t)
	open(t, cfg)
	cfg.Name, cfg.UsersFile = "a", fileWith(t, usersText(newTokenUser("root", "admin")))
	awaitOtherUsers(t, open(t, cfg), map[string]kv.UsersMismatch{"silent": kv.UsersUnknown})
}

func TestWireFormatOfTheUserCheck(t *testing.T) {
	t.Parallel()
	cfg := local("a")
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
	require.Eventually(t, func() bool {
		_, later, _ := strings.Cut(heard.String(), answer)
		return strings.Contains(later, question)
	}, testTimeout, 20*time.Millisecond)
	require.Equal(t, 1, strings.Count(heard.String(), answer), "only the last payload is a question")
}

func TestUsersNeedProtectedRoutesBeyondLoopback(t *testing.T) {
	t.Parallel()
	for _, cfg := range []kvnode.Config{
		{Route: "0.0.0.0:6222"}, {Route: ":6222"}, {Route: "node.example:6222"}, {Advertise: "192.0.2.1:6222"}, {Join: []string{"192.0.2.1:6222"}},
	} {
		require.NoError(t, cfg.Validate())
		cfg.UsersFile = "users.yaml"
		require.ErrorContains(t, cfg.Validate(), "--cluster-secret-file")
		cfg.ClusterSecretFile = "secret"
		require.NoError(t, cfg.Validate())
		cfg.ClusterSecretFile, cfg.RouteTLS = "", kvnode.TLSFiles{Cert: "a.crt", Key: "a.key", CA: "ca.crt"}
		require.NoError(t, cfg.Validate())
	}
	for _, route := range []string{"", "localhost:6222", "[::1]:6222", "127.0.0.2:6222"} {
		require.NoError(t, kvnode.Config{Route: route, HTTP: ":7070", UsersFile: "users.yaml"}.Validate())
	}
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
		n := open(t, kvnode.Config{Name: "a", HTTP: c.http, Route: c.route, UsersFile: c.users, Logger: logger, Metrics: registry})
		require.Equal(t, c.exposed, awaitStatus(t, n, isReady).Exposed, c)
		require.Equal(t, c.exposed, valueOf(gather(t, registry)["kvnode_exposed"]) == 1, c)
		require.Equal(t, c.exposed, strings.Contains(logged(), "whoever reaches this address"), c)
		require.Equal(t, c.users != "", strings.Contains(logged(), "travel in the clear"), c)
		require.NoError(t, n.Close(testContext(t)))
	}
}
