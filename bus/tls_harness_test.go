package bus_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
)

const (
	oldSecret = "the-first-secret-of-these-tests"
	newSecret = "the-second-secret-of-these-tests"
)

func secrets(list ...string) bus.RouteTLS { return bus.RouteTLS{Secrets: list} }

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	require.Eventually(t, holds, 2*waitTimeout, 10*time.Millisecond, what)
}

// testCA issues certificates.
type testCA struct {
	own  *tls.Certificate
	pool *x509.CertPool
}

func newTestCA(tb testing.TB, name string) testCA {
	tb.Helper()
	a := testCA{pool: x509.NewCertPool()}
	a.own = a.issue(tb, func(c *x509.Certificate) {
		c.Subject.CommonName, c.IsCA, c.BasicConstraintsValid = name, true, true
	})
	a.pool.AddCert(a.own.Leaf)
	return a
}

// issue returns a node's certificate, with changes.
func (a testCA) issue(tb testing.TB, changes ...func(*x509.Certificate)) *tls.Certificate {
	tb.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(tb, err)
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: "node"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Unix(0, 0), NotAfter: time.Now().Add(time.Hour),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, change := range changes {
		change(c)
	}
	signer := a.own
	if signer == nil {
		signer = &tls.Certificate{Leaf: c, PrivateKey: private}
	}
	der, err := x509.CreateCertificate(rand.Reader, c, signer.Leaf, public, signer.PrivateKey)
	require.NoError(tb, err)
	leaf, err := x509.ParseCertificate(der)
	require.NoError(tb, err)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private, Leaf: leaf}
}

// presenting returns the setting of a node that trusts a and presents c.
func (a testCA) presenting(c *tls.Certificate) bus.RouteTLS {
	return bus.RouteTLS{CA: a.pool, Certificate: func() (*tls.Certificate, error) { return c, nil }}
}

func expired(c *x509.Certificate) { c.NotAfter = time.Date(2020, time.May, 1, 0, 0, 0, 0, time.UTC) }

func ofClient(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }

// transcript keeps what several goroutines write.
type transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *transcript) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(b)
}

func (s *transcript) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// tapped is a node that others reach through a proxy, also by gossip.
type tapped struct {
	*node
	bus  *bus.NATS
	wire transcript // all that passed the proxy, in both directions
	errs transcript // the errors passed to OnError
	log  transcript
}

func newTapped(t *testing.T, id string, setting bus.RouteTLS, join ...string) *tapped {
	t.Helper()
	proxy, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var wg sync.WaitGroup
	t.Cleanup(func() {
		require.NoError(t, proxy.Close())
		wg.Wait()
	})
	n := &tapped{}
	n.bus = newNATS(t, bus.Config{
		ID: id, TLS: setting, Join: join, Advertise: proxy.Addr().String(), Persist: true,
		OnError: func(err error) { _, _ = fmt.Fprintln(&n.errs, err) },
		Logger:  slog.New(slog.NewTextHandler(&n.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	})
	n.node = record(t, id, n.bus)
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, io.TeeReader(from, &n.wire))
		_ = to.Close()
	}
	wg.Go(func() {
		for {
			in, err := proxy.Accept()
			if err != nil {
				return
			}
			out, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", n.bus.ListenAddr())
			if err != nil {
				_ = in.Close()
				continue
			}
			wg.Go(func() { pass(in, out) })
			wg.Go(func() { pass(out, in) })
		}
	})
	return n
}

func (n *tapped) join(t *testing.T) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	return n.Joined(ctx)
}

func (n *tapped) awaitError(t *testing.T, text string) {
	t.Helper()
	eventually(t, n.id+" reports: "+text, func() bool { return strings.Contains(n.errs.String(), text) })
}

// trio returns three connected nodes. The last two found each other by gossip.
func trio(t *testing.T, setting bus.RouteTLS) (a, b, c *tapped) {
	t.Helper()
	a = newTapped(t, "a", setting)
	b = newTapped(t, "b", setting, a.RouteAddr())
	require.NoError(t, b.join(t))
	c = newTapped(t, "c", setting, a.RouteAddr())
	awaitConnected(t, a.node, b.node, c.node)
	return a, b, c
}

// captureTraffic makes all nodes send text to each other in both lanes, and returns all bytes that
// have passed their proxies.
func captureTraffic(t *testing.T, text string, nodes ...*tapped) string {
	t.Helper()
	eventually(t, "all hear "+text, func() bool {
		all := true
		for _, n := range nodes {
			for lane := range bus.NumLanes {
				all = n.Broadcast(lane, []byte(text)) == nil && all
			}
			heard := map[message]bool{}
			for _, m := range n.messages() {
				if m.payload == text {
					heard[m] = true
				}
			}
			all = all && len(heard) == bus.NumLanes*(len(nodes)-1)
		}
		return all
	})
	var wires strings.Builder
	for _, n := range nodes {
		wires.WriteString(n.wire.String())
	}
	return wires.String()
}
