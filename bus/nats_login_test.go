package bus_test

import (
	"crypto/tls"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nkeys"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"

	"github.com/kvnode/kvnode/bus"
)

// testKey is an NKey of an operator, an account or a user.
type testKey struct {
	pair         nkeys.KeyPair
	public, seed string
}

func newTestKey(t *testing.T, kind nkeys.PrefixByte) testKey {
	t.Helper()
	pair, err := nkeys.CreatePair(kind)
	require.NoError(t, err)
	public, err := pair.PublicKey()
	require.NoError(t, err)
	seed, err := pair.Seed()
	require.NoError(t, err)
	return testKey{pair: pair, public: public, seed: string(seed)}
}

func nkeyServerOptions(port int, user testKey) *server.Options {
	return &server.Options{
		Host: "127.0.0.1", Port: port, NoSigs: true, NoLog: true, AuthTimeout: waitTimeout.Seconds(),
		Nkeys: []*server.NkeyUser{{Nkey: user.public}},
	}
}

// withLogin returns the configuration of a node whose credentials file has the given text.
func withLogin(t *testing.T, id, url, text string) bus.Config {
	t.Helper()
	file := filepath.Join(t.TempDir(), "user.creds")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return bus.Config{ID: id, URL: url, External: bus.External{CredentialsFile: file}}
}

// savedForms returns a text as editors, shells and templates save it.
func savedForms(t *testing.T, text string) map[string]string {
	t.Helper()
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(crlf)
	require.NoError(t, err)
	return map[string]string{
		"plain": text, "no last line end": strings.TrimSpace(text), "Notepad": "\ufeff" + crlf, "PowerShell": utf16,
		"indented": "  " + strings.ReplaceAll(text, "\n", " \n  "), "one line": strings.ReplaceAll(text, "\n", " "),
	}
}

func TestLoginByNKey(t *testing.T) {
	t.Parallel()
	user := newTestKey(t, nkeys.PrefixByteUser)
	url := startServer(t, nkeyServerOptions(-1, user)).ClientURL()
	decorated, err := jwt.DecorateSeed([]byte(user.seed))
	require.NoError(t, err)
	a := record(t, "a", newNATS(t, withLogin(t, "a", url, string(decorated))))
	awaitConnected(t, a, record(t, "b", newNATS(t, withLogin(t, "b", url, user.seed+"\n"+user.public+"\n"))))
	for form, text := range savedForms(t, user.seed+"\n") {
		n, err := bus.Open(t.Context(), withLogin(t, "c", url, text))
		require.NoError(t, err, form)
		require.NoError(t, n.Close())
	}

	stranger := newTestKey(t, nkeys.PrefixByteUser)
	_, err = bus.Open(t.Context(), withLogin(t, "d", url, stranger.seed))
	require.ErrorContains(t, err, "the server knows the NKey "+stranger.public)
	_, err = bus.Open(t.Context(), withLogin(t, "d", newServer(t, -1).ClientURL(), user.seed))
	require.ErrorContains(t, err, "the server knows the NKey "+user.public)
	_, err = bus.Open(t.Context(), withLogin(t, "d", strings.Replace(url, "//", "//anna:secret@", 1), user.seed))
	require.ErrorContains(t, err, "the URL has no login")
}

// wiretap keeps all that clients send to a NATS server.
type wiretap struct {
	mu   sync.Mutex
	sent []byte
}

func (w *wiretap) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sent = append(w.sent, p...)
	return len(p), nil
}

func (w *wiretap) take() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	sent := string(w.sent)
	w.sent = nil
	return sent
}

// startTappedServer starts a server that admits every client, and returns the URL of a tap in front of it.
func startTappedServer(t *testing.T) (url string, _ *wiretap) {
	t.Helper()
	s := startServer(t, &server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, AlwaysEnableNonce: true})
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	tap := new(wiretap)
	var running sync.WaitGroup
	running.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			upstream, err := new(net.Dialer).DialContext(t.Context(), "tcp", s.Addr().String())
			if err != nil {
				_ = client.Close()
				continue
			}
			running.Go(func() { _, _ = io.Copy(upstream, io.TeeReader(client, tap)); _ = upstream.Close() })
			running.Go(func() { _, _ = io.Copy(client, upstream); _ = client.Close() })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		s.Shutdown()
		running.Wait()
	})
	return "nats://" + listener.Addr().String(), tap
}

func TestASeedNeverReachesTheServer(t *testing.T) {
	t.Parallel()
	url, tap := startTappedServer(t)
	user := newTestKey(t, nkeys.PrefixByteUser)
	token, err := jwt.NewUserClaims(user.public).Encode(newTestKey(t, nkeys.PrefixByteAccount).pair)
	require.NoError(t, err)
	credentials, err := jwt.FormatUserConfig(token, []byte(user.seed))
	require.NoError(t, err)
	asJWT, asNKey := `"jwt":"`+token+`"`, `"nkey":"`+user.public+`"`
	for text, want := range map[string]string{string(credentials): asJWT, user.seed + "\n" + token + "\n": asJWT, user.seed + "\n": asNKey} {
		for form, saved := range savedForms(t, text) {
			n, err := bus.Open(t.Context(), withLogin(t, "a", url, saved))
			require.NoError(t, err, form)
			require.NoError(t, n.Close())
			sent := tap.take()
			require.NotContains(t, sent, user.seed, form)
			require.Contains(t, sent, want, form)
		}
	}
}

func TestAWrongCredentialsFileIsRefusedBeforeAnyLogin(t *testing.T) {
	t.Parallel()
	url, tap := startTappedServer(t)
	user, other, account := newTestKey(t, nkeys.PrefixByteUser), newTestKey(t, nkeys.PrefixByteUser), newTestKey(t, nkeys.PrefixByteAccount)
	token, err := jwt.NewUserClaims(user.public).Encode(account.pair)
	require.NoError(t, err)
	for text, want := range map[string]string{
		"":                                    "has no seed",
		user.public:                           "has no seed",
		token:                                 "has no seed",
		user.seed[:50]:                        "has no seed",
		account.seed:                          "of an account or an operator",
		user.seed + "\n" + other.seed:         "more than one",
		token[:20] + "\n" + user.seed:         "JWT is incomplete",
		user.seed + strings.Repeat("\n", 2e6): "more than 1 MiB",
	} {
		_, err := bus.Open(t.Context(), withLogin(t, "a", url, text))
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), user.seed[:50])
	}
	require.Empty(t, tap.take())
}

func TestASeedInPlaceOfAPathOrInTheURLIsNotRepeated(t *testing.T) {
	t.Parallel()
	url, tap := startTappedServer(t)
	seed := newTestKey(t, nkeys.PrefixByteUser).seed
	for _, cfg := range []bus.Config{
		{ID: "a", URL: url, External: bus.External{CredentialsFile: seed}, Persist: true},
		{ID: "a", URL: strings.Replace(url, "//", "//"+seed+"@", 1)},
		{ID: "a", URL: strings.Replace(url, "//", "//anna:"+seed+"@", 1)},
	} {
		_, err := bus.Open(t.Context(), cfg)
		require.ErrorIs(t, err, bus.ErrConfig)
		require.ErrorContains(t, err, "--nats-creds")
		require.NotContains(t, err.Error(), seed)
	}
	require.Empty(t, tap.take())
}

func TestANewNKeyIsUsedWithoutARestart(t *testing.T) {
	t.Parallel()
	old, next := newTestKey(t, nkeys.PrefixByteUser), newTestKey(t, nkeys.PrefixByteUser)
	port := reservePort(t)
	s := startServer(t, nkeyServerOptions(port, old))
	cfg := withLogin(t, "a", s.ClientURL(), "not yet written")
	cfg.Persist = true
	a := record(t, "a", newNATS(t, cfg))
	requireUnhealthy(t, a, "has no seed")
	require.NoError(t, os.WriteFile(cfg.External.CredentialsFile, []byte(old.seed), 0o600))
	requireHealthy(t, a)

	require.NoError(t, s.ReloadOptions(nkeyServerOptions(port, next)))
	requireUnhealthy(t, a, "the server knows the NKey "+old.public)
	require.NoError(t, os.WriteFile(cfg.External.CredentialsFile, []byte(next.seed), 0o600))
	requireHealthy(t, a)
	awaitConnected(t, a, record(t, "b", newNATS(t, withLogin(t, "b", s.ClientURL(), next.seed))))
}

func requireUnhealthy(t *testing.T, n *node, reason string) {
	t.Helper()
	require.Eventually(t, func() bool {
		err := health(n)
		return err != nil && strings.Contains(err.Error(), reason)
	}, waitTimeout, 10*time.Millisecond, reason)
}

func TestExternalNATSThatWantsTheTLSHandshakeFirst(t *testing.T) {
	t.Parallel()
	ca := newTestCA(t, "ours")
	options := &server.Options{
		Host: "127.0.0.1", Port: reservePort(t), NoSigs: true, NoLog: true, TLSTimeout: waitTimeout.Seconds(),
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{*ca.issue(t)}}, TLSHandshakeFirst: true,
	}
	s := startServer(t, options)
	url, first := s.ClientURL(), bus.External{CA: ca.pool, TLSFirst: true}
	a, b := record(t, "a", newNATS(t, bus.Config{ID: "a", URL: url, External: first})), record(t, "b", newNATS(t, bus.Config{ID: "b", URL: url, External: first}))
	awaitConnected(t, a, b)
	require.Equal(t, bus.SecurityTLS, a.peer.(*bus.NATS).Security())

	s.Shutdown()
	s.WaitForShutdown()
	options.TLSHandshakeFirst = false
	startServer(t, options)
	requireUnhealthy(t, a, "omit --nats-tls-first")
	_, err := bus.Open(t.Context(), bus.Config{ID: "c", URL: url, External: first})
	require.ErrorContains(t, err, "omit --nats-tls-first")
	require.ErrorContains(t, bus.Config{ID: "c", URL: "wss://127.0.0.1:1", External: first}.Validate(), "WebSocket")
}

func TestAServerThatWaitsForTheTLSHandshakeIsExplained(t *testing.T) {
	t.Parallel()
	ca := newTestCA(t, "ours")
	// Either side may give up first.
	for name, serverTimeout := range map[string]time.Duration{"server": 10 * time.Millisecond, "node": waitTimeout} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t, &server.Options{
				Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, TLSTimeout: serverTimeout.Seconds(),
				TLSConfig: &tls.Config{Certificates: []tls.Certificate{*ca.issue(t)}}, TLSHandshakeFirst: true,
			})
			_, err := bus.Open(t.Context(), bus.Config{ID: "a", URL: s.ClientURL(), External: bus.External{CA: ca.pool}})
			require.ErrorContains(t, err, "add --nats-tls-first")
		})
	}
}
