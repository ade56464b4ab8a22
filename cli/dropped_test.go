package cli_test

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/porttest"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// member is a node on disk that a test stops and starts.
type member struct {
	*kvnode.Node

	t      *testing.T
	config kvnode.Config
}

// startPair returns two connected members.
func startPair(t *testing.T) (a, b *member) {
	t.Helper()
	start := func(name string, join ...string) *member {
		m := &member{t: t, config: kvnode.Config{
			Name: name, Cluster: t.Name(), HTTP: porttest.Reserve(t), Route: porttest.Reserve(t), Join: join,
			DataDir: t.TempDir(), Storage: kvnode.OnDisk, ReadyWait: 200 * time.Millisecond,
		}}
		m.start()
		t.Cleanup(m.stop)
		return m
	}
	a = start("a")
	b = start("b", a.config.Route)
	a.awaitHealth(rest.ExitDone, "")
	return a, b
}

func (m *member) start() {
	var err error
	m.Node, err = kvnode.Open(m.t.Context(), m.config)
	require.NoError(m.t, err)
	require.NoError(m.t, m.AwaitReady(m.t.Context()))
}

func (m *member) stop() { require.NoError(m.t, m.Close(context.WithoutCancel(m.t.Context()))) }

// run runs a command that must succeed at this member, and returns all that it prints.
func (m *member) run(args ...string) string {
	out, said, code := run(m.t, append(args, "--addr", m.config.HTTP, "--timeout", "1m"))
	require.Zero(m.t, code, said)
	return out + said
}

func (m *member) awaitHealth(wantedCode int, text string) {
	require.Eventually(m.t, func() bool {
		out, _, code := run(m.t, []string{"cluster", "health", "--addr", m.config.HTTP})
		return code == wantedCode && strings.Contains(out, text) && !strings.Contains(out, "the only member")
	}, time.Minute, 50*time.Millisecond)
}

func TestOrderThatADropHasNotSeenIsSetAsideAndCanBeImported(t *testing.T) {
	t.Parallel()
	a, b := startPair(t)
	for _, table := range []string{"orders", "other"} {
		a.run("table", "create", table)
	}
	a.run("put", "orders", "old", "1")
	require.Equal(t, "table orders cleared\n", a.run("table", "clear", "orders"))
	a.run("put", "orders", "old", "2")

	b.stop()
	require.Contains(t, a.run("table", "clear", "other"), "warning: not connected: b;")
	request, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, "http://"+a.config.HTTP+"/v1/tables/other", nil)
	require.NoError(t, err)
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	require.Equal(t, "b", response.Header.Get("Kvnode-Absent"))
	require.Contains(t, a.run("table", "drop", "orders"), "warning: not connected: b;")
	a.run("table", "create", "orders")
	a.stop()
	b.start()
	b.run("put", "orders", "17", "2 pears")
	a.start()
	a.awaitHealth(rest.ExitError, "kvnode put TABLE --from FILE")

	b.stop()
	b.start()
	files, err := filepath.Glob(filepath.Join(b.config.DataDir, "dropped", "*"))
	require.NoError(t, err)
	require.Len(t, files, 1)
	a.awaitHealth(rest.ExitError, files[0])
	a.run("put", "orders", "--from", files[0])
	require.Equal(t, "17\n", a.run("match", "orders", "*", "--keys-only"))
	require.NoError(t, os.Remove(files[0]))
	a.awaitHealth(rest.ExitDone, "")

	a.run("put", "orders", "--from", "../internal/features/dropped/testdata/1/orders.jsonl")
	for key, want := range map[string]string{"17": "2 pears", "text": `{"a":"<b>"}`, "empty": "", "\xff": "\xfe"} {
		e, err := b.Get(t.Context(), "orders", key)
		require.NoError(t, err)
		require.Equal(t, want, string(e.Value))
	}
	e, err := b.Get(t.Context(), "orders", "both")
	require.NoError(t, err)
	require.Len(t, e.Siblings, 2)
}

func TestSetAsideWritesOfOtherKindsOfTableCanBeImported(t *testing.T) {
	t.Parallel()
	a, b := startPair(t)
	tables := map[string]kvnode.TableOptions{"redis": {Type: kv.Redis}, "media": {Copies: 1}, "documents": {Handler: "json-merge"}}
	createAll := func() {
		for name, o := range tables {
			_, err := a.CreateTable(t.Context(), name, o)
			require.NoError(t, err)
		}
	}
	createAll()
	b.run("put", "documents", "k", `{"x":0,"y":0}`)
	b.stop()
	for name := range tables {
		a.run("table", "drop", name)
	}
	createAll()
	a.stop()
	b.start()
	b.run("put", "redis", "k", "a string")
	b.run("put", "media", "k", "small", "--content-type", "text/plain")
	read, err := b.Get(t.Context(), "documents", "k")
	require.NoError(t, err)
	b.run("put", "documents", "k", `{"x":1,"y":0}`, "--context", read.Context)
	b.run("put", "documents", "k", `{"x":0,"y":1}`, "--context", read.Context)
	before := map[string]kvnode.Entry{}
	for name := range tables {
		before[name], err = b.Get(t.Context(), name, "k")
		require.NoError(t, err)
	}
	a.start()
	for name, want := range before {
		a.awaitHealth(rest.ExitError, name+"-")
		files, err := filepath.Glob(filepath.Join(b.config.DataDir, "dropped", name+"-*"))
		require.NoError(t, err)
		a.run("put", name, "--from", files[0])
		got, err := a.Get(t.Context(), name, "k")
		require.NoError(t, err)
		require.Equal(t, string(want.Value), string(got.Value))
		require.Equal(t, want.Type, got.Type)
		require.Equal(t, want.Content, got.Content)
	}
}
