package systemtest_test

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/issuertest"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// application is a node with the table t, in which the user shop and the end user of that name have the same prefix.
type application struct {
	*issuertest.Issuer

	node       *kvnode.Node
	root, shop tokenUser
}

func openApplication(b *testing.B) application {
	b.Helper()
	app, cfg := application{Issuer: issuertest.New(b), root: newTokenUser("root", "admin"), shop: withPrefix("shop", "t:shop/")}, local(b, "a")
	cfg.UsersFile = filepath.Join(b.TempDir(), "users.yaml")
	require.NoError(b, os.WriteFile(cfg.UsersFile, []byte(usersText(app.root, app.shop)+app.Section("write: ['t:{sub}/'], limits: {"+unthrottled+"}")), 0o600))
	app.node = must(kvnode.Open(b.Context(), cfg))
	b.Cleanup(func() { require.NoError(b, app.node.Close(context.Background())) })
	must(app.node.CreateTable(b.Context(), "t", kv.TableOptions{Type: kv.OrderedSet}))
	must(app.node.Put(b.Context(), "t", oneKey("shop/k", text(1000))))
	return app
}

// BenchmarkTokenOfAnIssuer reports the median ratio of paired batches of requests: with a token of 900 bytes that
// was seen before, and with one from the users file.
func BenchmarkTokenOfAnIssuer(b *testing.B) {
	app := openApplication(b)
	var clients []*rest.Client
	for _, token := range []string{app.shop.token, app.Token(b, "shop", map[string]any{"padding": strings.Repeat("x", 450)})} {
		clients = append(clients, must(rest.NewClientWith(rest.ClientConfig{Addrs: []string{app.node.HTTPAddr()}, Token: token})))
		b.Cleanup(clients[len(clients)-1].Close)
	}
	value := text(1000)
	for name, request := range map[string]func(*rest.Client){
		"get": func(c *rest.Client) { must(c.Get(b.Context(), "t", "shop/k")) },
		"put": func(c *rest.Client) { must(c.Put(b.Context(), "t", oneKey("shop/k", value))) },
	} {
		b.Run(name, func(b *testing.B) {
			reportPairedRatio(b, 20, func(i int) { request(clients[i]) })
		})
	}
}

// reportPairedRatio reports how much longer request(1) takes than request(0).
func reportPairedRatio(b *testing.B, batch int, request func(i int)) {
	b.Helper()
	var ratios []float64
	for b.Loop() {
		var took [2]time.Duration
		for _, i := range []int{len(ratios) % 2, 1 - len(ratios)%2} {
			began := time.Now()
			for range batch {
				request(i)
			}
			took[i] = time.Since(began)
		}
		ratios = append(ratios, float64(took[1])/float64(took[0]))
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[len(ratios)/2], "ratio")
}

// BenchmarkManyEndUsers logs 100,000 users in, whose tokens expire soon. It reports what health and metrics then take,
// and the heap before and after the node has forgotten the users.
func BenchmarkManyEndUsers(b *testing.B) {
	app := openApplication(b)
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	get := func(path, token string) time.Duration {
		req, began := must(http.NewRequestWithContext(b.Context(), http.MethodGet, "http://"+app.node.HTTPAddr()+path, nil)), time.Now()
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err := client.Do(req)
		require.NoError(b, err)
		must(io.Copy(io.Discard, resp.Body))
		require.NoError(b, resp.Body.Close())
		require.Equal(b, http.StatusOK, resp.StatusCode)
		return time.Since(began)
	}
	for b.Loop() {
		before := liveHeapBytes()
		for i := range 100_000 {
			get("/v1/whoami", app.Token(b, strconv.Itoa(i), map[string]any{"exp": time.Now().Unix()}))
		}
		b.ReportMetric(get("/v1/cluster/health", app.root.token).Seconds()*1000, "health-ms")
		b.ReportMetric(get("/metrics", app.root.token).Seconds()*1000, "metrics-ms")
		b.ReportMetric(float64(liveHeapBytes()-before)/(1<<20), "MiB")
		<-time.After(70 * time.Second)
		b.ReportMetric(float64(liveHeapBytes()-before)/(1<<20), "MiB-later")
	}
}
