package bus_test

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nkeys"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
)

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
	newKey := func(kind nkeys.PrefixByte) (nkeys.KeyPair, string) {
		pair, err := nkeys.CreatePair(kind)
		require.NoError(t, err)
		public, err := pair.PublicKey()
		require.NoError(t, err)
		return pair, public
	}
	operator, operatorID := newKey(nkeys.PrefixByteOperator)
	account, accountID := newKey(nkeys.PrefixByteAccount)
	user, userID := newKey(nkeys.PrefixByteUser)
	accountJWT, err := jwt.NewAccountClaims(accountID).Encode(operator)
	require.NoError(t, err)
	userJWT, err := jwt.NewUserClaims(userID).Encode(account)
	require.NoError(t, err)
	seed, err := user.Seed()
	require.NoError(t, err)
	credentials, err := jwt.FormatUserConfig(userJWT, seed)
	require.NoError(t, err)
	accounts := &server.MemAccResolver{}
	require.NoError(t, accounts.Store(accountID, accountJWT))
	s := startServer(t, &server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, TrustedKeys: []string{operatorID}, AccountResolver: accounts})

	file := filepath.Join(t.TempDir(), "user.creds")
	cfg := bus.Config{ID: "a", URL: s.ClientURL(), External: bus.External{CredentialsFile: file}}
	require.NoError(t, os.WriteFile(file, []byte("something else"), 0o600))
	_, err = bus.Open(t.Context(), cfg)
	require.ErrorContains(t, err, file+" holds credentials")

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
