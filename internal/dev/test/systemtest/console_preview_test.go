package systemtest_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// previewsOf returns the preview of each key in a listing or in a level of the tree.
func previewsOf(t *testing.T, body string) string {
	t.Helper()
	type entry struct {
		Key     string
		Preview json.RawMessage
	}
	var page struct {
		Entries  []entry
		Children []struct{ Entry *entry }
	}
	require.NoError(t, json.Unmarshal([]byte(body), &page), body)
	for _, child := range page.Children {
		if child.Entry != nil {
			page.Entries = append(page.Entries, *child.Entry)
		}
	}
	previews := map[string]json.RawMessage{}
	for _, e := range page.Entries {
		previews[e.Key] = e.Preview
	}
	return string(must(json.Marshal(previews)))
}

func TestConsoleAPIPreviewsTheKeysOfATree(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	for table, o := range map[string]kv.TableOptions{"set": {}, "ordered": {Type: kv.OrderedSet}} {
		must(n.CreateTable(ctx, table, o))
		for _, key := range []string{"a", "b", "b/1", "b/2", "c", "d/", "d/1", "e"} {
			must(n.Put(ctx, table, oneKey(key, key+"-value")))
		}
		for query, want := range map[string]string{
			"limit=5":   `{"a":{"value":"a-v","size":7},"b":{"value":"b-v","size":7},"c":{"value":"c-v","size":7}}`,
			"from=d":    `{"e":{"value":"e-v","size":7}}`,
			"prefix=d/": `{"d/":{"value":"d/-","size":8},"d/1":{"value":"d/1","size":9}}`,
			"prefix=f":  `{}`,
		} {
			body := sendRaw(t, n, "GET /v1/tables/"+table+"/tree?preview=3&"+query).body
			require.JSONEq(t, want, previewsOf(t, body), "%s %s", table, query)
		}
	}
}

func TestConsoleAPIPreviewsLeaveLargeValuesOut(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "t", kv.TableOptions{}))
	large := strings.Repeat("€", 100_000)
	must(n.Put(ctx, "t", []kv.KV{
		{Key: "text", Value: []byte(large)},
		{Key: "binary", Value: []byte("\xff\xff\xff" + large)},
		{Key: "empty", Value: []byte{}},
		{Key: "siblings", Siblings: []kv.Version{{Value: []byte(large + "a")}, {Value: []byte(large + "b")}}},
	}))
	for _, route := range []string{"scan", "entries", "tree"} {
		body := sendRaw(t, n, "GET /v1/tables/t/"+route+"?preview=5").body
		require.Less(t, len(body), 2000, route)
		require.JSONEq(t, `{
			"text": {"value": "€", "size": 300000},
			"binary": {"value_base64": "////4oI=", "size": 300003},
			"empty": {"value": "", "size": 0},
			"siblings": {"value": "€", "size": 300001, "num_siblings": 2}
		}`, previewsOf(t, body), route)
		for _, query := range []string{"preview=0", "preview=4097", "preview=", "preview=5&keys_only=true"} {
			require.Equal(t, http.StatusBadRequest, sendRaw(t, n, "GET /v1/tables/t/"+route+"?"+query).status, query)
		}
	}
}
