package systemtest_test

import (
	"encoding/json"
	"net/http"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func siblingsOf(key string, values ...string) kv.KV {
	entry := kv.KV{Key: key}
	for _, value := range values {
		entry.Siblings = append(entry.Siblings, kv.Version{Value: []byte(value)})
	}
	return entry
}

func TestConsoleAPIListsConflictsByGroup(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "kept", kv.TableOptions{}))
	must(n.CreateTable(ctx, "busy", kv.TableOptions{Unresolved: kv.LWW}))
	must(n.CreateTable(ctx, "docs", kv.TableOptions{Handler: "json-merge", Schema: kv.NoSchema}))
	must(n.Put(ctx, "kept", []kv.KV{siblingsOf("kept", "1", "2")}))
	for key, edit := range map[string]string{"failed": "{", "overlap": `{"a":2}`, "merged": `{"b":1}`} {
		must(n.Put(ctx, "docs", oneKey(key, "{}")))
		base := kv.WithContext(must(n.Get(ctx, "docs", key)).Context)
		must(n.Put(ctx, "docs", oneKey(key, `{"a":1}`), base))
		must(n.Put(ctx, "docs", oneKey(key, edit), base))
		must(n.Get(ctx, "docs", key))
	}
	var many []kv.KV
	for i := range 1100 { // more than are read at a time
		many = append(many, siblingsOf(strconv.Itoa(i), "1", "2"))
	}
	must(n.Put(ctx, "busy", many))
	await(t, func() bool { return len(must(n.Conflicts(ctx, kv.Briefly()))) >= 1104 }, "the journal")
	await(t, func() bool { return must(n.Status(ctx)).Undecided == 2 }, "the count")

	for path, want := range map[string][]string{
		"conflicts?group=undecided":            {"failed", "kept"},
		"conflicts?group=undecided&limit=1":    {"failed"},
		"conflicts?group=other&table=docs":     {"merged"},
		"tables/docs/conflicts?undecided=true": {"failed"},
		"tables/busy/conflicts?undecided=true": nil,
		"conflicts?group=undecided&table=busy": nil,
		"conflicts?group=other&table=kept":     nil,
	} {
		var page struct {
			Conflicts []struct {
				Key string `json:"key"`
			} `json:"conflicts"`
		}
		response := sendRaw(t, n, "GET /v1/"+path)
		require.Equal(t, http.StatusOK, response.status, path)
		require.NoError(t, json.Unmarshal([]byte(response.body), &page))
		var keys []string
		for _, c := range page.Conflicts {
			keys = append(keys, c.Key)
		}
		require.Equal(t, want, keys, path)
	}
	for _, group := range []string{"", "faild"} {
		require.Equal(t, http.StatusBadRequest, sendRaw(t, n, "GET /v1/conflicts?group="+group).status)
	}
}

func TestConsoleAPIRefusesToReplayWithBadRules(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "docs", kv.TableOptions{Handler: "json-merge"}))
	for _, plugin := range []string{"", "max"} {
		_, err := clientOf(t, n).Replay(ctx, kv.ReplayQuery{Table: "docs", Plugin: plugin, HandlerConfig: new(`{"/a":"summ"}`)})
		require.ErrorIs(t, err, kv.ErrBadOption, plugin)
	}
}

func TestEveryNodeReportsTheWholeSizeOfAContentTable(t *testing.T) {
	t.Parallel()
	ctx, root := testContext(t), t.TempDir()
	a := open(t, quietContent(t, root, "a"))
	b := open(t, quietContent(t, root, "b", a.RouteAddr()))
	awaitConverged(t, a, b)
	createContent(t, a, "media", 1)
	const size = 100_000
	setKey(t, a, "media", "k", string(noise("k", size)))
	atA, atB := must(a.Table(ctx, "media")), must(clientOf(t, b).Table(ctx, "media"))
	require.InDelta(t, size, atA.TotalBytes, 1000)
	require.Equal(t, atA.TotalBytes, atB.TotalBytes)
	require.InDelta(t, size, atA.Bytes+atB.Bytes, 1000)
}
