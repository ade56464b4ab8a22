package systemtest_test

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestNodeServesHTTPAndTheLibraryAlike(t *testing.T) {
	ctx := testContext(t)
	n := open(t, local(t, "a"))
	_, err := n.CreateTable(ctx, "carts", kvnode.TableOptions{})
	require.NoError(t, err)
	client, err := rest.NewClient(n.HTTPAddr())
	require.NoError(t, err)
	defer client.Close()
	_, err = client.Put(ctx, "carts", []kvnode.KV{{Key: "k", Value: []byte("v")}})
	require.NoError(t, err)
	e, err := n.Get(ctx, "carts", "k")
	require.NoError(t, err)
	require.Equal(t, "v", string(e.Value))
}

func TestRequestWaitsUntilANodeWithoutReadyPeersIsReady(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	cfg := local(t, "a")
	cfg.Join, cfg.ReadyWait = []string{"127.0.0.1:1"}, time.Second
	n := open(t, cfg)
	client, err := rest.NewClient(n.HTTPAddr())
	require.NoError(t, err)
	defer client.Close()
	require.False(t, n.Ready())
	_, err = client.CreateTable(ctx, "carts", kvnode.TableOptions{})
	require.NoError(t, err)
	require.True(t, n.Ready())
}

func TestBadModulesAreRefusedAlikeEverywhere(t *testing.T) {
	ctx := testContext(t)
	n := open(t, local(t, "a"))
	client, err := rest.NewClient(n.HTTPAddr())
	require.NoError(t, err)
	defer client.Close()
	for name, module := range map[string][]byte{
		"text":  []byte("this is no module"),
		"empty": nil,
		"large": append([]byte("\x00asm\x01\x00\x00\x00"), make([]byte, 17<<20)...),
	} {
		_, err := n.InstallPlugin(ctx, "p", module, kvnode.Limits{})
		require.ErrorIs(t, err, kv.ErrBadModule, name)
		_, err = client.InstallPlugin(ctx, "p", module, kvnode.Limits{})
		require.ErrorIs(t, err, kv.ErrBadModule, name)
	}
	plugins, err := n.Plugins(ctx)
	require.NoError(t, err)
	require.Empty(t, plugins)
}

func TestPortInUseIsReportedAtStart(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { require.NoError(t, l.Close()) }()

	cfg := local(t, "a")
	cfg.HTTP = l.Addr().String()
	_, err = kvnode.Open(testContext(t), cfg)
	require.ErrorContains(t, err, "is in use")
	require.ErrorContains(t, err, "choose another with --http (Config.HTTP)", "both the program and its callers read it")
	require.ErrorContains(t, err, "--http")

	cfg = local(t, "a")
	cfg.Route = l.Addr().String()
	_, err = kvnode.Open(testContext(t), cfg)
	require.ErrorIs(t, err, bus.ErrAddrInUse)
}

func TestDataDirectoryThatIsAFileIsReportedAtStart(t *testing.T) {
	cfg := local(t, "a")
	cfg.DataDir = filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(cfg.DataDir, nil, 0o600))
	_, err := kvnode.Open(testContext(t), cfg)
	require.ErrorIs(t, err, kvnode.ErrDataDir)
}

func TestUnreachableJoinIsWarnedOfAndTheNodeServesAlone(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.Join = []string{"127.0.0.1:1"}
	cfg.ReadyWait = time.Second
	log, logged := captureLog()
	cfg.Logger = log
	n := open(t, cfg)
	require.NoError(t, n.AwaitReady(testContext(t)))
	require.Contains(t, logged(), "none of the --join addresses answers")
	require.Contains(t, logged(), "127.0.0.1:1")
}

func TestNodeOfAnotherClusterIsRefused(t *testing.T) {
	a := open(t, local(t, "a"))
	cfg := local(t, "b")
	cfg.Cluster, cfg.Join = "other", []string{a.RouteAddr()}
	_, err := kvnode.Open(testContext(t), cfg)
	require.ErrorIs(t, err, bus.ErrClusterName)
	require.ErrorContains(t, err, "other")
}

func TestSecondLiveNodeWithTheSameNameStops(t *testing.T) {
	a := open(t, local(t, "a"))
	require.NoError(t, a.AwaitReady(testContext(t)))
	cfg := local(t, "a")
	cfg.Join = []string{a.RouteAddr()}
	twin, err := kvnode.Open(testContext(t), cfg)
	require.NoError(t, err)
	require.ErrorIs(t, twin.Wait(), kv.ErrNameTaken)
	require.True(t, a.Ready())
}

func TestOneJoinAddressIsEnough(t *testing.T) {
	ctx := testContext(t)
	l := lab(t, nil, "a", "b", "c")
	_, err := l.Node("c").CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	size := testsize.UnderRace(1<<20, kv.MaxValueBytes)
	_, err = l.Node("b").Put(ctx, "t", []kvnode.KV{{Key: "k", Value: []byte(strings.Repeat("v", size))}})
	require.NoError(t, err)
	e, err := l.Node("a").Get(ctx, "t", "k")
	require.NoError(t, err)
	require.Len(t, e.Value, size)
}

func TestNodeFindsItsClusterAgainByItsDataDirectory(t *testing.T) {
	ctx := testContext(t)
	a := open(t, local(t, "a"))
	cfg := local(t, "b")
	cfg.Join, cfg.DataDir = []string{a.RouteAddr()}, t.TempDir()
	b, err := kvnode.Open(ctx, cfg)
	require.NoError(t, err)
	_, err = a.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	require.NoError(t, b.AwaitReady(ctx))
	await(t, func() bool {
		_, err := os.Stat(filepath.Join(cfg.DataDir, "members.json"))
		return err == nil
	})
	require.NoError(t, b.Close(ctx))

	cfg.Join = nil
	again := open(t, cfg)
	require.NoError(t, again.AwaitReady(ctx))
	_, err = again.Table(ctx, "t")
	require.NoError(t, err)
}

func TestTrapRestartsTheNodeWithItsDataOnTheSamePort(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	n := open(t, local(t, "a"))
	http, route := n.HTTPAddr(), n.RouteAddr()
	trapOn(t, n)
	await(t, func() bool {
		s, err := n.Status(ctx)
		return err == nil && s.Restarts == 1 && s.Ready
	})
	require.Equal(t, http, n.HTTPAddr())
	require.Equal(t, route, n.RouteAddr())
	e, err := n.Get(ctx, "t", "poison")
	require.NoError(t, err)
	require.Equal(t, kv.Quarantined, e.State)
	require.Len(t, e.Siblings, 2)
}

func TestRestartListensWhereTheNodeListenedNotWhereOthersAreSent(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	cfg := local(t, "a")
	cfg.Advertise = "127.0.0.1:1"
	n := open(t, cfg)
	listens := n.ListenAddr()
	require.NotEqual(t, cfg.Advertise, listens)
	trapOn(t, n)
	await(t, func() bool {
		s, err := n.Status(ctx)
		return err == nil && s.Restarts == 1 && s.Ready
	})
	require.Equal(t, listens, n.ListenAddr())
	require.Equal(t, cfg.Advertise, n.RouteAddr())
}

func TestDialLeadsRoutesThroughAProxy(t *testing.T) {
	ctx := testContext(t)
	links := bus.NewLinks()
	t.Cleanup(links.Close)
	cfg := local(t, "a")
	cfg.Advertise = links.Addr("a")
	a := open(t, cfg)
	links.Attach("a", a.ListenAddr())
	via, err := links.Via("b", "a")
	require.NoError(t, err)
	cfg = local(t, "b")
	cfg.Join, cfg.Dial = []string{links.Addr("a")}, map[string]string{links.Addr("a"): via}
	b := open(t, cfg)
	require.NoError(t, b.AwaitReady(ctx))
	_, err = b.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	_, err = a.Table(ctx, "t")
	require.NoError(t, err)
}

func TestTrapStopsTheNodeOnceAPeerHasEverything(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	l, err := kvnode.OpenLab(ctx, []string{"a", "b"}, func(c *kvnode.Config) { c.Cluster, c.OnTrap = clusterOf(t), kvnode.OnTrapExit })
	require.NoError(t, err)
	trapOn(t, l.Node("a"))
	ended := make(chan error, 2)
	for _, name := range []string{"a", "b"} {
		go func() { ended <- l.Node(name).Wait() }()
	}
	require.ErrorIs(t, <-ended, kvnode.ErrExitOnTrap)
	survivor := l.Node("a")
	if !survivor.Ready() {
		survivor = l.Node("b")
	}
	e, err := survivor.Get(ctx, "t", "poison")
	require.NoError(t, err)
	require.Len(t, e.Siblings, 2)
	require.ErrorIs(t, l.Close(ctx), kvnode.ErrExitOnTrap)
	require.NoError(t, <-ended)
}

func TestExternalNATSCarriesACluster(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	url := externalNATS(t)
	var nodes []*kvnode.Node
	for _, name := range []string{"a", "b"} {
		cfg := local(t, name)
		cfg.NATSURL = url
		nodes = append(nodes, open(t, cfg))
	}
	for _, n := range nodes {
		require.NoError(t, n.AwaitReady(ctx))
	}
	_, err := nodes[0].CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	_, err = nodes[1].Put(ctx, "t", []kvnode.KV{{Key: "k", Value: []byte("v")}})
	require.NoError(t, err)
	e, err := nodes[0].Get(ctx, "t", "k")
	require.NoError(t, err)
	require.Equal(t, "v", string(e.Value))
}

func TestReadinessIsVisibleOverHTTP(t *testing.T) {
	n := open(t, local(t, "a"))
	require.NoError(t, n.AwaitReady(testContext(t)))
	for _, path := range []string{"/healthz", "/readyz"} {
		req, err := http.NewRequestWithContext(testContext(t), http.MethodGet, "http://"+n.HTTPAddr()+path, nil)
		require.NoError(t, err)
		resp, err := httpClient(t).Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, http.StatusOK, resp.StatusCode, path)
	}
}

func TestTableUsesTheBuiltinHandlerThatItNames(t *testing.T) {
	ctx := testContext(t)
	n := open(t, local(t, "a"))
	_, err := n.CreateTable(ctx, "scores", kvnode.TableOptions{Handler: "max"})
	require.NoError(t, err)
	_, err = n.Put(ctx, "scores", []kvnode.KV{{Key: "ada", Value: []byte("3")}})
	require.NoError(t, err)
	seen, err := n.Get(ctx, "scores", "ada")
	require.NoError(t, err)
	for _, score := range []string{"12", "7"} {
		_, err = n.Put(ctx, "scores", []kvnode.KV{{Key: "ada", Value: []byte(score)}}, kvnode.WithContext(seen.Context))
		require.NoError(t, err)
	}
	e, err := n.Get(ctx, "scores", "ada")
	require.NoError(t, err)
	require.Equal(t, "12", string(e.Value))
	require.Equal(t, kv.Resolved, e.State)
	installed, err := n.Plugins(ctx)
	require.NoError(t, err)
	require.NotNil(t, installed[0].Checked, "its check report comes along")
	require.Equal(t, installed[0].Checked.Needed, installed[0].Checked.NeededHeld)
	require.False(t, installed[0].Checked.OtherLimits)
}

func TestSlowClientDoesNotMakeCloseFail(t *testing.T) {
	t.Parallel()
	n := open(t, local(t, "a"))
	body, more := io.Pipe()
	req, err := http.NewRequestWithContext(testContext(t), http.MethodPost, "http://"+n.HTTPAddr()+"/v1/restore", body)
	require.NoError(t, err)
	req.Header.Set("Expect", "100-continue") // so the body is not sent until the node reads it
	ended := make(chan error, 1)
	go func() {
		resp, err := (&http.Transport{ExpectContinueTimeout: testTimeout}).RoundTrip(req)
		if err == nil {
			_ = resp.Body.Close()
		}
		ended <- err
	}()
	_, err = more.Write([]byte("kvnode backup 1.0\n"))
	require.NoError(t, err)
	closeNode(t, n)
	require.NoError(t, more.Close()) // the client's transport waits for it
	require.Error(t, <-ended)
}

func TestNodeServesAndClosesWhileItsLoggerBlocks(t *testing.T) {
	t.Parallel()
	unread, log := io.Pipe()
	defer func() { require.NoError(t, unread.Close()) }()
	cfg := local(t, "a")
	cfg.Logger = slog.New(slog.NewTextHandler(log, nil))
	n := open(t, cfg)
	_, err := n.CreateTable(testContext(t), "t", kvnode.TableOptions{})
	require.NoError(t, err)
	require.NoError(t, n.DropTable(testContext(t), "t"))
	require.NoError(t, n.Close(testContext(t)))
}
