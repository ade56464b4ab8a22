package systemtest_test

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
)

func TestConsoleAPIListsKeysAsATree(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	for table, o := range map[string]kv.TableOptions{"set": {}, "ordered": {Type: kv.OrderedSet}} {
		must(n.CreateTable(ctx, table, o))
		for _, key := range []string{"a", "a/1", "a/2", "a0", "a:", "a:b/c", "\xff"} {
			must(n.Put(ctx, table, oneKey(key, "v")))
		}
		for query, want := range map[string]string{
			"limit=2":   `{"children":[{"key":"a"},{"key":"a/","folder":true}],"next":{"key":"a0"}}`,
			"from=a0":   `{"children":[{"key":"a0"},{"key":"a:","folder":true},{"key_base64":"/w=="}]}`,
			"prefix=a:": `{"children":[{"key":"a:"},{"key":"a:b/","folder":true}]}`,
			"prefix=a/": `{"children":[{"key":"a/1"},{"key":"a/2"}]}`,
			"prefix=b":  `{"children":[]}`,
		} {
			require.JSONEq(t, want, sendRaw(t, n, "GET /v1/tables/"+table+"/tree?"+query).body, "%s %s", table, query)
		}
	}
	require.Equal(t, http.StatusNotFound, sendRaw(t, n, "GET /v1/tables/none/tree").status)
}

func TestConsoleAPIReplaysAModuleWithoutInstallingIt(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "t", kv.TableOptions{Handler: "lww"}))
	sendRaw(t, n, `POST /v1/tables/t/entries {"entries":[{"key":"poison","siblings":[{"value":"left"},{"value":"right"}]}]}`)
	must(n.Get(ctx, "t", "poison"))

	require.Contains(t, sendRaw(t, n, "POST /v1/tables/t/replay "+string(examples.Trap())).body, `"verdict":"trap"`)
	require.Equal(t, kv.Resolved, must(n.Get(ctx, "t", "poison")).State)
	require.Len(t, must(n.Plugins(ctx)), 1)
	require.Contains(t, sendRaw(t, n, "POST /v1/tables/t/replay text").body, "bad_module")

	brief := sendRaw(t, n, "GET /v1/conflicts?brief=true").body
	require.Contains(t, brief, `"versions":[]`)
	require.NotContains(t, brief, `"value":`)
}

func TestConsoleAPIDescribesTheUserAndTheMembers(t *testing.T) {
	t.Parallel()
	cfg, writer := local(t, "a"), newTokenUser("anna", "write")
	cfg.UsersFile = fileWith(t, usersText(newTokenUser("root", "admin"), writer))
	n, login := open(t, cfg), "Authorization: Bearer "+writer.token
	require.JSONEq(t, `{"name":"anna","role":"write","metrics":true}`, sendRaw(t, n, "GET /v1/user", login).body)
	require.Equal(t, http.StatusBadRequest, sendRaw(t, n, "GET /v1/user?table=", login).status)
	require.Equal(t, []string{`Bearer realm="kvnode"`}, sendRaw(t, n, "GET /v1/user", "X-Requested-With: x").header.Values("WWW-Authenticate"))
	expired := sendRaw(t, n, "GET /v1/user", "Authorization: Bearer expired", "Sec-Fetch-Mode: cors")
	require.Equal(t, []string{`Bearer realm="kvnode"`}, expired.header.Values("WWW-Authenticate"))
	require.Contains(t, sendRaw(t, n, "GET /v1/cluster/health?status=true", login).body, "memory_bytes")
	require.NotContains(t, sendRaw(t, n, "GET /v1/cluster/health", login).body, "memory_bytes")
}

func TestConsoleAPIListsOpenConflictsInPages(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	for table, o := range map[string]kv.TableOptions{"set": {Handler: "lww"}, "ordered": {Type: kv.OrderedSet}, "files": {Copies: 1}} {
		o.Deletes = kv.VisibleDeletes
		must(n.CreateTable(ctx, table, o))
		request := "GET /v1/tables/" + table + "/conflicts?limit=2"
		require.JSONEq(t, `{"conflicts":[]}`, sendRaw(t, n, request).body)
		for _, key := range []string{"a", "b", "c", "deleted"} {
			must(n.Put(ctx, table, oneKey(key, "base")))
			base := kv.WithContext(must(n.Get(ctx, table, key)).Context)
			must(n.Put(ctx, table, oneKey(key, "left"), base))
			switch key {
			case "a", "c":
				must(n.Put(ctx, table, oneKey(key, "right"), base))
			case "deleted":
				must(n.Delete(ctx, table, []string{key}, base))
			}
		}

		type conflict struct {
			Key string `json:"key"`
		}
		var first, second struct {
			Conflicts []conflict `json:"conflicts"`
			Next      string     `json:"next"`
		}
		require.NoError(t, json.Unmarshal([]byte(sendRaw(t, n, request).body), &first))
		require.NoError(t, json.Unmarshal([]byte(sendRaw(t, n, request+"&after="+first.Next).body), &second))
		require.ElementsMatch(t, []conflict{{"a"}, {"c"}, {"deleted"}}, append(first.Conflicts, second.Conflicts...), table)
		require.Empty(t, second.Next)
		require.Equal(t, http.StatusBadRequest, sendRaw(t, n, request+"&after=x").status)
	}
}

func TestConsoleAPIBoundsTheValuesOfAReplay(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "t", kv.TableOptions{Handler: "lww"}))
	for i := range 40 {
		key := strconv.Itoa(i)
		must(n.Put(ctx, "t", oneKey(key, "base")))
		base := kv.WithContext(must(n.Get(ctx, "t", key)).Context)
		for _, letter := range []string{"a", "b"} {
			must(n.Put(ctx, "t", oneKey(key, strings.Repeat(letter, 60_000)), base))
		}
		must(n.Get(ctx, "t", key))
	}
	body := sendRaw(t, n, "POST /v1/tables/t/replay "+string(examples.Union())).body
	require.Equal(t, 40, strings.Count(body, `"changed":true`))
	require.InDelta(t, 4<<20, len(body), 200_000)
}
