package systemtest_test

import (
	"crypto/rand"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/access"
)

func TestAReloadEndsTheWatchOfAUserWhoIsGone(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	root, reader, cfg := newTokenUser("root", "admin"), newTokenUser("reader", "read"), local("a")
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
	former, present, secret, cfg := newTokenUser("former", "admin"), newTokenUser("present", "admin"), rand.Text(), local("a")
	cfg.UsersFile = fileWith(t, usersText(former))
	n := open(t, cfg)
	require.Equal(t, "plain", awaitStatus(t, n, isReady).Routes)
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
	_, err = n.Reload(ctx, local("a"))
	require.ErrorContains(t, err, "cannot be switched off")

	trapOn(t, n)
	awaitStatus(t, n, func(s kvnode.Status) bool { return s.Restarts == 1 && s.Ready })
	_, err = former.at(t, n, "").Status(ctx)
	require.ErrorIs(t, err, access.ErrUnauthenticated)
	status, err := present.at(t, n, "").Status(ctx)
	require.NoError(t, err)
	require.Equal(t, "tls", status.Routes)

	require.NoError(t, n.Close(ctx))
	_, err = n.Reload(ctx, local("a"))
	require.ErrorIs(t, err, kvnode.ErrClosed)
}

func TestAReloadNamesEveryFieldThatNeedsARestart(t *testing.T) {
	t.Parallel()
	const addr = "127.0.0.1:1"
	files := kvnode.TLSFiles{Cert: "x", Key: "x", CA: "x"}
	waiting, err := open(t, local("a")).Reload(testContext(t), kvnode.Config{
		Name: "x", HTTP: addr, Route: addr, Advertise: addr, Join: []string{addr}, Dial: map[string]string{addr: addr}, Cluster: "x",
		DataDir: "x", Storage: kvnode.OnDisk, CacheDir: "x", NATSURL: addr, OnTrap: kvnode.OnTrapExit, ReadyWait: 1, AwaitOthers: true,
		ForgetAfter: 1, LateBytes: 1, ForgetOnLeave: true, StaleAfter: 1, NATSTLS: files, NATSCredentialsFile: "x", TLS: files,
		RequireClientCert: true, UsersFile: "x", OpenMetrics: true, AllowOrigins: []string{"https://app.example"}, MaxConnections: 1,
	})
	require.NoError(t, err)
	var want []string
	for field := range reflect.TypeFor[kvnode.Config]().Fields() {
		switch field.Name {
		case "ClusterSecretFile", "RouteTLS", "Logger", "Events", "Metrics", "WrapBus":
		case "TLS", "NATSTLS":
			want = append(want, field.Name+".Cert", field.Name+".Key", field.Name+".CA")
		default:
			want = append(want, field.Name)
		}
	}
	require.ElementsMatch(t, want, waiting)
}
