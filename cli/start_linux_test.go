package cli_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/stretchr/testify/require"
)

func TestTheCommandsOfThePageOnConfigurationWork(t *testing.T) {
	t.Parallel()
	log := runPage(t, "operations/configuration.md")
	require.Contains(t, log, "configuration reloaded; these changes need a restart: journal-age\n")
}

func TestReloadKeepsTheConfigurationUntilTheFileIsFixed(t *testing.T) {
	t.Parallel()
	log := runBlocks(t, "```sh"+`
echo 'log-level: error' >a.yaml
kvnode start --config a.yaml --name a --http 127.0.0.1:7070 --route 127.0.0.1:0 --ready-wait 1ms &
echo 'log-level: loud' >a.yaml
kill -HUP %1
kvnode table create first && kvnode table drop first
echo 'log-level: info' >a.yaml
kill -HUP %1
kvnode table create second && kvnode table drop second
kill $! && wait $!
`+"```")
	require.Contains(t, log, "configuration not reloaded: a.yaml:1:12: log-level must be debug")
	require.NotContains(t, log, "table=first")
	require.Contains(t, log, "table=second")
}

func TestSystemdIsNotifiedOnceDespiteRestartsInPlace(t *testing.T) {
	t.Parallel()
	socket := fmt.Sprintf("@kvnode-test-%d", os.Getpid())
	systemd, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket})
	require.NoError(t, err)
	defer func() { require.NoError(t, systemd.Close()) }()
	trap, err := filepath.Abs("../plugins/examples/trap/trap.wasm")
	require.NoError(t, err)
	runBlocks(t, "```sh\nexport NOTIFY_SOCKET="+socket+" TRAP='"+trap+`'
kvnode start --name a --http 127.0.0.1:7070 --route 127.0.0.1:0 --ready-wait 1ms &
kvnode table create t && kvnode plugin install t "$TRAP" && kvnode put t poison 0
seen=$(kvnode get t poison --output json | sed -n 's/.*"context": *"\([^"]*\)".*/\1/p')
kvnode put t poison 1 --context "$seen" && kvnode put t poison 2 --context "$seen"
until kvnode cluster status | grep -E 'restarts +1'; do sleep 0.3; done
kvnode cluster health --wait 1m
kill $! && wait $!
`+"```")
	require.NoError(t, systemd.SetReadDeadline(time.Now().Add(scriptTimeout)))
	for _, want := range []string{"READY=1", "STOPPING=1"} {
		state := make([]byte, 64)
		n, err := systemd.Read(state)
		require.NoError(t, err)
		require.Equal(t, want, string(state[:n]))
	}
}

func TestANodeServesThroughItsShutdownDelayAndAsksSystemdForTime(t *testing.T) {
	t.Parallel()
	socket := fmt.Sprintf("@kvnode-test-delay-%d", os.Getpid())
	systemd, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket})
	require.NoError(t, err)
	defer func() { require.NoError(t, systemd.Close()) }()
	runBlocks(t, "```sh\nexport NOTIFY_SOCKET="+socket+`
kvnode start --name a --http 127.0.0.1:7070 --route 127.0.0.1:0 --ready-wait 1ms --shutdown-delay 1h --forget-on-leave &
kvnode table create t
status() { (printf 'GET %s HTTP/1.0\r\n\r\n' "$1" >&0; head -n 1) <>"/dev/tcp/${KVNODE_ADDR/://}"; }
status /readyz | grep 200
kill $!
until grep -q 'serving for another 1h' "$PAGE/log"; do sleep 0.1; done
status /readyz | grep 503
status /healthz | grep 200
kvnode put t k v
while kill $! 2>/dev/null; do sleep 0.1; done
`+"```")
	require.NoError(t, systemd.SetReadDeadline(time.Now().Add(scriptTimeout)))
	want := fmt.Sprint("EXTEND_TIMEOUT_USEC=", (2*time.Hour + 90*time.Second).Microseconds())
	for got := ""; got != want; {
		state := make([]byte, 64)
		n, err := systemd.Read(state)
		require.NoError(t, err)
		got = string(state[:n])
	}
}

func TestPodsKeepServingUntilTheyHaveLeftTheirService(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"nodes.yaml", "replicas.yaml"} {
		manifest, err := os.ReadFile("../packaging/kubernetes/" + name)
		require.NoError(t, err)
		require.Regexp(t, `- --shutdown-delay=[1-9]|preStop:\s+sleep: \{seconds: [1-9]`, string(manifest), name)
	}
}

func TestThePasswordOfNATSIsInNoProcessListAndNoLog(t *testing.T) {
	t.Parallel()
	nats, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, Username: "ann", Password: "hunter2"})
	require.NoError(t, err)
	nats.Start()
	defer nats.Shutdown()
	require.True(t, nats.ReadyForConnections(scriptTimeout))
	log := runBlocks(t, "```console\n$ url=nats://ann:hunter2@"+nats.Addr().String()+`
$ kvnode start --name a --data a --http - --route 127.0.0.1:0 --log-level debug --nats-url $url --nats-url=$url &
$ tr '\0' '\n' </proc/$!/cmdline
nats://xxxxxxxxxxx@127.0.0.1:…
--nats-url=nats://xxxxxxxxxxx@127.0.0.1:…
$ kill $! && wait $!
`+"```")
	require.Contains(t, log, "use --nats-url-file")
	require.NotContains(t, log, "hunter2")
}

func TestBrokenFileAndExpiringCertificateAreLogged(t *testing.T) {
	t.Parallel()
	log := runBlocks(t, "```sh"+`
kvnode cert create-ca && kvnode cert create-node a --days 2
echo '{route-cert: certs/node-a.crt, route-key: certs/node-a.key, route-ca: certs/ca.crt}' >a.yaml
kvnode start --config a.yaml --name a --http 127.0.0.1:7070 --route 127.0.0.1:0 --ready-wait 1ms &
kvnode cluster health --wait 1m | grep 'route certificate expires at'
echo '{cluster-secret-file: missing, forget-after: 1h}' >a.yaml
kill -HUP %1
kill $! && wait $!
`+"```")
	require.Regexp(t, "configuration partly reloaded: the routes were not reloaded.*need a restart: forget-after", log)
	require.Contains(t, log, "certificate expires within a week")
}

func TestReloadReportsANewLimitAndWhatOverridesTheFile(t *testing.T) {
	t.Parallel()
	log := runBlocks(t, "```sh"+`
echo 'max-memory: 256MiB' >a.yaml
kvnode start --config a.yaml --name a --http 127.0.0.1:7070 --route 127.0.0.1:0 --ready-wait 1ms &
echo 'max-memory: 1000TiB' >a.yaml
kill -HUP %1
kill $! && wait $!
`+"```")
	require.Contains(t, log, "configuration reloaded; max-memory changed from 256MiB to 1024000GiB\n")
	require.Contains(t, log, "--max-memory is more than the node has")

	log = runBlocks(t, "```sh"+`
echo '{name: a}' >a.yaml
export KVNODE_LOG_LEVEL=info
kvnode start --config a.yaml --name a --http 127.0.0.1:7070 --route 127.0.0.1:0 --ready-wait 1ms --max-memory 1000TiB &
echo '{name: a, max-memory: 1GiB, log-level: warn}' >a.yaml
kill -HUP %1
kill $! && wait $!
`+"```")
	require.Regexp(t, "configuration reloaded; these override the file until you restart without them: --max-memory\\W+(and )?KVNODE_LOG_LEVEL\n", log)
	require.Contains(t, log, "--max-memory is more than the node has")
}
