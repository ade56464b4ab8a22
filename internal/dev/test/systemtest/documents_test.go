package systemtest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
)

type getter interface {
	Get(ctx context.Context, table, key string) (kv.Entry, error)
}

// awaitDocument waits until the key k of a table is resolved to a value.
func awaitDocument(t *testing.T, at getter, table string, want []byte) {
	t.Helper()
	retryUntil(t, nil, func() error {
		e, err := at.Get(t.Context(), table, "k")
		if err == nil && (!bytes.Equal(e.Value, want) || e.State != kv.Single && e.State != kv.Resolved) {
			err = fmt.Errorf("the key is %s (%s) with the value %.200s, want %.200s", e.State, e.Reason, e.Value, want)
		}
		return err
	})
}

func TestDocumentOfOneMiBMergesAfterTenWritesOnEachSideOfASplit(t *testing.T) {
	testsize.SkipUnlessFull(t) // smaller documents merge at the short size
	testsize.SkipUnderRace(t)
	t.Parallel()
	type record struct {
		ID     int    `json:"id"`
		Editor string `json:"editor"`
		Text   string `json:"text"`
	}
	ctx, l := testContext(t), lab(t, nil, "x", "y")
	records := make([]record, 1<<20/128)
	for i := range records {
		records[i] = record{ID: i, Text: strings.Repeat("a", 100)}
	}
	original := must(json.Marshal(records))
	require.Greater(t, len(original), 1<<20)
	must(l.Node("x").CreateTable(ctx, "docs", kv.TableOptions{Handler: "json-merge"}))
	require.NoError(t, l.Node("x").Set(ctx, "docs", "k", original))

	l.Cut([]string{"x"}, []string{"y"})
	for side, name := range []string{"x", "y"} {
		for i := range 10 {
			id := 800*i + side
			records[id].Editor = name
			must(l.Node(name).Modify(ctx, "docs", "k", func(e kv.Entry) ([]byte, error) {
				return bytes.Replace(e.Value, fmt.Appendf(nil, `"id":%d,"editor":"`, id), fmt.Appendf(nil, `"id":%d,"editor":"%s`, id, name), 1), nil
			}, kv.WithAck(kv.AckLocal)))
		}
	}
	l.Heal()
	for _, name := range []string{"x", "y"} {
		awaitDocument(t, l.Node(name), "docs", must(json.Marshal(records)))
	}
}

func TestHandlerConfigurationReachesReadReplicasAndSurvivesARestart(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), t.TempDir()
	n := open(t, onDisk(t, "a", dir))
	r := openReplica(t, readreplica.Config{Cores: []string{n.HTTPAddr()}})
	require.NoError(t, r.AwaitReady(ctx))
	must(r.CreateTable(ctx, "votes", kv.TableOptions{Handler: "json-merge", HandlerConfig: new(`{"":"max"}`)}))
	must(n.Put(ctx, "votes", oneKey("k", "10")))
	seen := must(n.Get(ctx, "votes", "k")).Context
	for _, value := range []string{"13", "11"} {
		must(n.Put(ctx, "votes", oneKey("k", value), kv.WithContext(seen)))
	}
	awaitDocument(t, r, "votes", []byte("13"))

	long := `{"":"sum"}`
	long += strings.Repeat("\t", kv.MaxHandlerConfigBytes-len(long))
	require.Equal(t, long, must(r.ActivateWith(ctx, "votes", "json-merge", kvnode.Activation{Config: &long})).Config)
	awaitDocument(t, r, "votes", []byte("14"))

	closeNode(t, n)
	awaitDocument(t, open(t, onDisk(t, "a", dir)), "votes", []byte("14"))
}

func TestHandlerOfARedisTableGetsItsConfiguration(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, nil, "x")
	n := l.Node("x")
	must(n.CreateTable(ctx, "0", kv.TableOptions{Type: kv.Redis, Handler: "json-merge", HandlerConfig: new(`{"/n":"max"}`)}))
	must(n.Put(ctx, "0", []kv.KV{{Key: "k", New: true, Siblings: []kv.Version{{Value: []byte(`{"n":3}`), Stamp: 1}, {Value: []byte(`{"n":2}`), Stamp: 2}}}}))
	awaitDocument(t, n, "0", []byte(`{"n":3}`))
	must(n.AlterTable(ctx, "0", kv.TableOptions{HandlerConfig: new(`{"/n":"sum"}`)}))
	awaitDocument(t, n, "0", []byte(`{"n":5}`))
}
