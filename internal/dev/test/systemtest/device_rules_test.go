package systemtest_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/plugintools/metered"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// activateRules makes a plugin the handler of the table stock, and returns its SHA-256. Its own rules add up.
func activateRules(t *testing.T, n *kvnode.Node, rules string) string {
	t.Helper()
	sha := must(n.InstallPlugin(testContext(t), "shop", rulesplugin.Module(rules), kv.Limits{})).SHA256
	must(n.ActivateWith(testContext(t), "stock", sha, kv.Activation{Config: new("sum")}))
	return sha
}

// awaitOnlyModule waits until the device has stored that module and no other, and returns its file.
func (d *shopDevice) awaitOnlyModule(sha string) string {
	d.t.Helper()
	folder := filepath.Join(d.cfg.DataDir, "plugins")
	await(d.t, func() bool {
		files, _ := os.ReadDir(folder)
		return len(files) == 1 && files[0].Name() == sha
	})
	return filepath.Join(folder, sha)
}

// saveTwice saves two edits of the same entry offline, and returns what the device then shows.
func (d *shopDevice) saveTwice(key, first, second string) string {
	d.t.Helper()
	ctx := testContext(d.t)
	form := must(d.Get(ctx, "stock", key))
	must(d.Save(ctx, "stock", form, []byte(first)))
	must(d.Save(ctx, "stock", form, []byte(second)))
	return string(must(d.Get(ctx, "stock", key)).Value)
}

func TestADeviceMergesByAPluginsOwnRules(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea", "rice", "jam")
	sha := activateRules(t, n, `{"/n":"own"}`)
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	d.awaitOnlyModule(sha)
	d.disconnect()
	d.restart()
	shown := d.saveTwice("tea", `{"n":7,"a":1}`, `{"n":9,"b":1}`)
	require.Equal(t, `{"n":6,"a":1,"b":1}`, shown)
	require.NoError(t, d.deliverTo(n))
	require.Equal(t, shown, string(must(n.Get(ctx, "stock", "tea")).Value))

	// The next version replaces it, and is fetched again after it has been damaged.
	sha = activateRules(t, n, `{"/n":"min"}`)
	file := d.awaitOnlyModule(sha)
	d.disconnect()
	overwrite(t, file, "damaged")
	require.JSONEq(t, `{"n":9,"a":1}`, d.saveTwice("rice", `{"n":10,"a":1}`, `{"n":9}`), "json-merge stands in")
	require.NoError(t, d.deliverTo(n))
	d.awaitOnlyModule(sha)
	d.disconnect()
	require.Equal(t, `{"n":7}`, d.saveTwice("jam", `{"n":7}`, `{"n":9}`))
}

func TestADeviceDownloadsTheBuiltInHandlerOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea")
	sha := must(n.InstallPlugin(ctx, "json-merge", must(os.ReadFile(inRepo("testdata/handlers/json-merge-0.2.0.wasm"))), kv.Limits{})).SHA256
	require.Equal(t, sha, must(n.Activate(ctx, "stock", sha)).SHA256)
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	d.awaitOnlyModule(sha)
	d.disconnect()
	d.restart()
	shown := d.saveTwice("tea", `{"n":7,"a":1}`, `{"n":9,"b":1}`)
	require.JSONEq(t, `{"n":6,"a":1,"b":1}`, shown)
	require.NoError(t, d.deliverTo(n))
	require.Equal(t, shown, string(must(n.Get(ctx, "stock", "tea")).Value))
}

func TestADeviceThatCannotDownloadAPluginLeavesTheMergeToTheCluster(t *testing.T) {
	t.Parallel()
	n := open(t, local(t, "a"))
	createStock(t, n, "tea")
	logger, logged := captureLog()
	d := openDevice(t, n, kvnode.ReplicaConfig{Logger: logger})
	var numDownloads atomic.Int32
	d.link.intercept.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
		if !strings.HasSuffix(r.URL.Path, "/module") {
			return false
		}
		if r.Header.Get("Accept-Encoding") != "gzip" {
			t.Error("the device does not ask for a compressed module")
		}
		if numDownloads.Add(1) == 1 {
			_, _ = w.Write(rulesplugin.Module(`{"/n":"max"}`)) // not the one that was asked for
		} else {
			w.WriteHeader(http.StatusForbidden)
		}
		return true
	}))
	activateRules(t, n, `{"/n":"own"}`)
	await(t, func() bool { return numDownloads.Load() >= 2 })
	d.disconnect()
	require.JSONEq(t, `{"n":9,"a":1,"b":1}`, d.saveTwice("tea", `{"n":7,"a":1}`, `{"n":9,"b":1}`), "neither save is hidden")
	require.ErrorContains(t, d.deliverTo(n), "the writes are delivered, but the device cannot download the plugin of table stock")
	awaitStock(t, "tea", 6, n, d)
	require.Equal(t, 1, strings.Count(logged(), "cannot download a handler"))

	d.link.intercept.Store(nil)
	require.NoError(t, d.deliverTo(n))
	d.disconnect()
	require.JSONEq(t, `{"n":3}`, d.saveTwice("tea", `{"n":5}`, `{"n":4}`), "the plugin has arrived by then")
}

func TestADeviceRunsARuleWithinTheLimitsOfItsTable(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "loop", "allocate", "work")
	sha := must(n.InstallPlugin(ctx, "shop", rulesplugin.Greedy(), kv.Limits{Fuel: 200_000_000})).SHA256
	must(n.ActivateWith(ctx, "stock", sha, kv.Activation{Config: new("")}))
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	require.NoError(t, d.deliverTo(n))
	d.disconnect()
	for task, want := range map[string]string{"loop": "loop", "allocate": "allocate", "work": "rest"} {
		shown := d.saveTwice(task, `{"n":7,"task":"rest","a":1}`, `{"n":9,"task":"`+task+`","b":1}`)
		require.JSONEq(t, `{"n":6,"task":"`+want+`","a":1,"b":1}`, shown, task)
	}
}

func TestAModuleIsServedInTheFormThatIsAskedFor(t *testing.T) {
	t.Parallel()
	n := open(t, local(t, "a"))
	createStock(t, n)
	sha, installed := activateRules(t, n, `{"/n":"own"}`), rulesplugin.Module(`{"/n":"own"}`)
	forms := map[string][]byte{"*/*": installed, httpwire.TypeMetered + ", application/wasm": must(metered.Build(installed))}
	for accept, want := range forms {
		for encoding, isGzipped := range map[string]bool{"identity": false, "gzip;q=0": false, "br, gzip": true} {
			r := must(http.NewRequestWithContext(testContext(t), http.MethodGet, "http://"+n.HTTPAddr()+"/v1/plugins/"+sha+"/module", nil))
			r.Header.Set("Accept", accept)
			r.Header.Set("Accept-Encoding", encoding)
			answer, err := http.DefaultClient.Do(r)
			require.NoError(t, err)
			body := must(io.ReadAll(answer.Body))
			require.NoError(t, answer.Body.Close())
			require.Equal(t, isGzipped, answer.Header.Get("Content-Encoding") == "gzip", encoding)
			if isGzipped {
				require.Less(t, len(body), len(want)/2)
				body = must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(body)))))
			}
			require.True(t, bytes.Equal(want, body), "%s as %s", accept, encoding)
		}
	}
}

func TestAnEndUserDownloadsOnlyTheRulesOrBuiltInHandlerOfATableThatTheyMayRead(t *testing.T) {
	t.Parallel()
	ctx, app := testContext(t), newSharingApp(t, "")
	n := open(t, app.config("a"))
	createStock(t, n)
	eve, builtIn := app.as("eve", n), must(n.Table(ctx, "stock")).Active.SHA256
	module := must(eve.ExportPlugin(ctx, builtIn))
	whole := must(n.InstallPlugin(ctx, "own", pluginlimits.Declared{MaxValueBytes: 1000}.Embed(module), kv.Limits{})).SHA256
	must(n.Activate(ctx, "stock", whole))
	require.ErrorIs(t, errOf(eve.ExportPlugin(ctx, whole)), access.ErrForbidden)

	sha := activateRules(t, n, `{"/n":"own"}`)
	require.Equal(t, rulesplugin.Module(`{"/n":"own"}`), must(eve.ExportPlugin(ctx, sha)))
	require.ErrorIs(t, errOf(eve.ExportPlugin(ctx, "shop")), access.ErrForbidden, "the name may mean a later version")

	must(n.CreateTable(ctx, "payroll", kv.TableOptions{Handler: "shop"}))
	must(n.Rollback(ctx, "stock"))
	require.ErrorIs(t, errOf(eve.ExportPlugin(ctx, sha)), access.ErrForbidden)
}
