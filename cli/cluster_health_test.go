package cli_test

import (
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// statusServer returns a server, not yet started, that answers everything with a status.
func statusServer(t *testing.T, status func() kv.Status) *httptest.Server {
	t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(status()) // an error fails the command
	}))
	t.Cleanup(s.Close)
	return s
}

// nodeWithPeer returns a healthy node a that believes b is healthy too.
func nodeWithPeer(t *testing.T, b func() kv.Status) *httptest.Server {
	t.Helper()
	other := statusServer(t, b)
	other.Start()
	return statusServer(t, func() kv.Status {
		return kv.Status{Name: "a", Ready: true, Members: []kv.Member{
			{Name: "a", Self: true, Connected: true, Ready: true},
			{Name: "b", HTTP: other.Listener.Addr().String(), Connected: true, Ready: true},
			{Name: "without-http", Connected: true, Ready: true},
		}}
	})
}

func TestHealthUsesEachMembersOwnStatus(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]struct {
		b    kv.Status
		code int
	}{
		"healthy +-":                      {kv.Status{Name: "b", Ready: true}, rest.ExitDone},
		"healthy +open beyond loopback":   {kv.Status{Name: "b", Ready: true, Exposed: true}, rest.ExitDone},
		"healthy +still has connections":  {kv.Status{Name: "b", Ready: true, Routes: "switching"}, rest.ExitDone},
		"degraded +disc full":             {kv.Status{Name: "b", Ready: true, Disc: "disc\nfull"}, rest.ExitError},
		"degraded +member c has no users": {kv.Status{Name: "b", Ready: true, OtherUsers: map[string]kv.UsersMismatch{"c": kv.UsersNone}}, rest.ExitError},
		"degraded +is not connected to a": {kv.Status{Name: "b", Ready: true, Members: []kv.Member{{Name: "a"}}}, rest.ExitUnavailable},
		"unavailable +is not ready; full": {kv.Status{Name: "b", Disc: "full"}, rest.ExitUnavailable},
		"unavailable +NATS is away":       {kv.Status{Name: "b", Ready: true, Network: "NATS is away"}, rest.ExitUnavailable},
		"unavailable +node x answers":     {kv.Status{Name: "x", Ready: true}, rest.ExitUnavailable},

		"warning +table t has 2 keys .*conflict ls --open --table t":  {kv.Status{Name: "b", Ready: true, Unresolved: map[string]int{"t": 2}}, rest.ExitDone},
		"warning +the merge records .* at 51% .*--merge-record-bytes": {kv.Status{Name: "b", Ready: true, HistoryBytes: 51, HistoryLimit: 100}, rest.ExitDone},
		"healthy +-\\s": {kv.Status{Name: "b", Ready: true, HistoryBytes: 50, HistoryLimit: 100}, rest.ExitDone},
	} {
		a := nodeWithPeer(t, func() kv.Status { return c.b })
		a.Start()
		out, said, code := run(t, []string{"cluster", "health", "--addr", a.URL, "--timeout", "1m"})
		require.Equal(t, c.code, code, said)
		require.Regexp(t, `\nb +\S+ +`+want, out)

		_, said, code = run(t, []string{"cluster", "health", "--strict", "--addr", a.URL, "--timeout", "1m"})
		if strings.HasPrefix(want, "warning") {
			require.Contains(t, said, "members with a warning: b")
			c.code = rest.ExitError
		}
		require.Equal(t, c.code, code, said)
	}
}

func TestStrictHealthWaitsUntilNoWarningIsLeft(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	a := nodeWithPeer(t, func() kv.Status {
		if asked.Add(1) > 2 {
			return kv.Status{Name: "b", Ready: true}
		}
		return kv.Status{Name: "b", Ready: true, Unresolved: map[string]int{"t": 1}}
	})
	a.Start()
	out, said, code := run(t, []string{"cluster", "health", "--wait", "1m", "--output", "json", "--addr", a.URL})
	require.Zero(t, code, said)
	require.Regexp(t, `"warnings": \[\s+"table t has 1 key`, out)
	out, said, code = run(t, []string{"cluster", "health", "--strict", "--wait", "1m", "--output", "json", "--addr", a.URL})
	require.Zero(t, code, said)
	require.NotContains(t, out, "warnings")
}

func TestHealthWaitsUntilAllAreHealthy(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	a := nodeWithPeer(t, func() kv.Status { return kv.Status{Name: "b", Ready: asked.Add(1) > 1} })
	a.Start()
	out, said, code := run(t, []string{"cluster", "health", "--wait", "1m", "--output", "json", "--addr", a.URL})
	require.Zero(t, code, said)
	var members []struct{ Name, Health string }
	require.NoError(t, json.Unmarshal([]byte(out), &members))
	require.Equal(t, "healthy", members[1].Health)
	require.Greater(t, asked.Load(), int32(1))
}

func TestHealthSendsNoCredentialsOverPlainHTTP(t *testing.T) {
	t.Parallel()
	var asked atomic.Bool
	a := nodeWithPeer(t, func() kv.Status {
		asked.Store(true)
		return kv.Status{}
	})
	a.StartTLS()
	ca := configWith(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.Certificate().Raw})))
	out, said, code := run(t, []string{"cluster", "health", "--addr", a.URL, "--cacert", ca, "--timeout", "1m"})
	require.Zero(t, code, said)
	require.Contains(t, out, "not asked: it does not use TLS")
	require.False(t, asked.Load())
}

func TestStatusWarnsAboutExposedData(t *testing.T) {
	t.Parallel()
	a := statusServer(t, func() kv.Status {
		return kv.Status{Exposed: true, Users: "0123", OtherUsers: map[string]kv.UsersMismatch{"b": kv.UsersDifferent, "c": kv.UsersUnknown}}
	})
	a.Start()
	out, said, code := run(t, []string{"cluster", "status", "--addr", a.URL})
	require.Zero(t, code, said)
	require.Regexp(t, `users +0123\nwarning +open beyond loopback.*\nwarning +member b has other users\nwarning +member c does not say`, out)
}

func TestHealthSeesALostVoteAtNodesThatOnlyListTheirVoters(t *testing.T) {
	t.Parallel()
	answers := map[string]any{
		"/v1/cluster/status": kv.Status{Name: "a", Ready: true, Consistent: &kv.ReplicaStatus{Leader: "a"}, Members: []kv.Member{
			{Name: "a", Self: true, Connected: true, Ready: true, Disc: true}, {Name: "b", Connected: true, Ready: true, Disc: true},
		}},
		"/v1/cluster/voters": kv.Voters{Seats: []kv.Seat{{Node: "a", Votes: true, Connected: true}, {Node: "b", Votes: true, Lost: true}}},
	}
	a := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(answers[r.URL.Path]) // an error fails the command
	}))
	defer a.Close()
	out, said, code := run(t, []string{"cluster", "health", "--addr", a.URL, "--timeout", "1m"})
	require.Equal(t, rest.ExitUnavailable, code, said)
	require.Regexp(t, `\nb +- +degraded +has a new data directory.*'kvnode cluster voters a b'`, out)
}

func TestHealthAndStatusSayHowFullTheMemoryIs(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]struct {
		data, evictable int64
		self            kv.Member
		code            int
	}{
		"healthy +-":                           {data: 79},
		"healthy +-\\s":                        {data: 99, evictable: 20},
		"warning +its data take 80%":           {data: 90, evictable: 10},
		"degraded +its memory is full, so":     {data: 100, self: kv.Member{MemoryFull: true}, code: rest.ExitError},
		"degraded +.* reserve for replication": {data: 125, self: kv.Member{MemoryFull: true, MemoryExhausted: true}, code: rest.ExitError},
	} {
		c.self.Name, c.self.Self, c.self.Connected = "b", true, true
		b := func() kv.Status {
			return kv.Status{Name: "b", Ready: true, Members: []kv.Member{c.self}, MemoryBytes: uint64(c.data+43) << 20, Memory: &kv.MemoryStatus{
				Limit: 200 << 20, DataLimit: 100 << 20, DataBytes: c.data << 20, EvictableBytes: c.evictable << 20,
				Uses: map[string]int64{"caches": 3 << 20, "tables": c.data << 20},
			}}
		}
		a, direct := nodeWithPeer(t, b), statusServer(t, b)
		a.Start()
		out, said, code := run(t, []string{"cluster", "health", "--addr", a.URL, "--timeout", "1m"})
		require.Equal(t, c.code, code, said)
		require.Regexp(t, `\nb +\S+ +`+want, out)

		direct.Start()
		out, said, code = run(t, []string{"cluster", "status", "--addr", direct.URL, "--timeout", "1m"})
		require.Zero(t, code, said)
		require.Regexp(t, `the limit is 200 MiB\nmemory for data +\S+ \w+ of 100 MiB.*\nmemory for tables .*\nmemory for internal buffers +3.0 MiB`, out)
		require.Regexp(t, `other memory +about 40 MiB of garbage and the runtime`, out)
		require.Equal(t, c.data-c.evictable >= 80, strings.Contains(out, "raise --max-memory"), out)
	}
}
