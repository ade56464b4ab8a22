package systemtest_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const untyped = "application/octet-stream"

func typeOf(t *testing.T, s kv.KeyStore, table, key string) string {
	t.Helper()
	return must(s.Get(t.Context(), table, key)).Content.Type
}

func typedVersion(value []byte, mediaType string) kv.Version {
	return kv.Version{Value: value, Content: &kv.Content{Type: mediaType}}
}

func TestContentTypesOnOneNode(t *testing.T) {
	t.Parallel()
	n := open(t, local(t, "a"))
	for table, test := range map[string]func(*testing.T, *kvnode.Node, string){
		"sizes": typeComesBackWithAnyValue, "active": noValueRunsInABrowser, "given": onlyValidAndChosenTypesAreStored,
		"rewrites": rewritesKeepTheType, "siblings": eachSiblingCanBeDownloaded, "clients": ownClientsGetOctets,
	} {
		t.Run(table, func(t *testing.T) {
			must(n.CreateTable(t.Context(), table, kv.TableOptions{Copies: 2, Deletes: kv.VisibleDeletes}))
			test(t, n, table)
		})
	}
}

func typeComesBackWithAnyValue(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	r, path := serveReplica(t, kvnode.ReplicaConfig{Name: "r", Follow: []string{n.HTTPAddr()}}), "/v1/tables/"+table+"/keys/k"
	require.NoError(t, r.AwaitTables(t.Context(), table))
	for _, size := range []int{0, 128, 129, chunkBytes + 1} {
		value := noise(table, size)
		want := contentOf(value)
		want.Type = "image/png"
		for _, server := range []httpServer{n, r} {
			require.Equal(t, http.StatusOK, sendRaw(t, server, "PUT "+path+" "+string(value), "Content-Type: Image/PNG").status)
			require.Equal(t, string(value), sendRaw(t, server, "GET "+path).body)
			for _, got := range []rawResponse{sendRaw(t, server, "GET "+path), sendRaw(t, server, "HEAD "+path)} {
				require.Equal(t, "image/png", got.header.Get("Content-Type"))
				require.Empty(t, got.header.Get("Content-Disposition"))
			}
		}
		for _, s := range []kv.ContentStore{n, r} {
			must(s.PutFrom(t.Context(), table, "k", bytes.NewReader(value), kv.WithContentType("image/png")))
			from := must(s.OpenValue(t.Context(), table, "k"))
			require.Equal(t, want, kv.ContentOf(from))
			require.True(t, bytes.Equal(value, must(readAll(from, nil))))
		}
		listed := must(n.ScanPage(t.Context(), table, kv.Query{Content: want.Hash})).Entries
		require.Equal(t, want, listed[0].Content)
		requireHidden(t, listed, value)
	}
	part := sendRaw(t, n, "GET "+path, "Range: bytes=1-2")
	require.Equal(t, http.StatusPartialContent, part.status)
	require.Equal(t, "image/png", part.header.Get("Content-Type"))
	require.Equal(t, "application/json", sendRaw(t, n, "GET "+path, "Range: bytes=9999999-").header.Get("Content-Type"))

	omitted := must(n.ScanPage(t.Context(), table, kv.Query{})).Entries[0].KV()
	require.Error(t, errOf(n.Put(t.Context(), table, []kv.KV{omitted})), "it would empty the key")
	sendRaw(t, n, "PUT "+path+" another")
	require.Empty(t, typeOf(t, n, table, "k"), "a put replaces the type with the value")
}

func noValueRunsInABrowser(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	path := "/v1/tables/" + table + "/keys/site/%22page%0A"
	for mediaType, inBrowser := range map[string]string{
		"text/html": "text/html", "image/svg+xml": "image/svg+xml", "application/x-unknown": "application/x-unknown",
		"text/javascript": untyped, "application/ecmascript": untyped,
	} {
		sendRaw(t, n, "PUT "+path+" <script>alert(1)</script>", "Content-Type: "+mediaType)
		require.Equal(t, mediaType, sendRaw(t, n, "GET "+path).header.Get("Content-Type"))
		for _, extra := range []string{"Accept: */*", "Range: bytes=1-"} {
			got := sendRaw(t, n, "GET "+path, "User-Agent: Mozilla/5.0", extra).header
			require.Equal(t, inBrowser, got.Get("Content-Type"))
			require.Equal(t, "nosniff", got.Get("X-Content-Type-Options"))
			require.Equal(t, "attachment; filename*=utf-8''%22page%0A", got.Get("Content-Disposition"))
			require.True(t, strings.HasPrefix(got.Get("Content-Security-Policy"), "sandbox; default-src 'none'"))
		}
	}
}

func onlyValidAndChosenTypesAreStored(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	path := "/v1/tables/" + table + "/keys/k"
	for _, byDefault := range []string{untyped, "application/x-www-form-urlencoded", "application/x-www-form-urlencoded; charset=UTF-8"} {
		require.Equal(t, http.StatusOK, sendRaw(t, n, "PUT "+path+" v", "Content-Type: "+byDefault).status)
		require.Empty(t, typeOf(t, n, table, "k"))
	}
	sendRaw(t, n, "PUT "+path+"?content_type=text/csv&expires=2100-01-01T00:00:00Z v", "Content-Type: text/html")
	for _, got := range []rawResponse{
		sendRaw(t, n, "PUT "+path+" w", "Content-Type: png"),
		sendRaw(t, n, "PUT "+path+" w", "Content-Type: a/"+strings.Repeat("b", kv.MaxContentTypeBytes)),
		sendRaw(t, n, "PUT "+path+" w", "Content-Type: image/png", "Content-Type: text/html"),
		sendRaw(t, n, "PUT "+path+"?content_type= w"),
		sendRaw(t, n, "PUT "+path+"?content_type=a/b%0D%0AX:1 w"),
		sendRaw(t, n, "POST /v1/tables/"+table+`/entries {"entries":[{"key":"k","value":"w","content":{"type":"*/*"}}]}`),
	} {
		require.Equal(t, http.StatusBadRequest, got.status, got.body)
	}
	require.Equal(t, "text/csv", typeOf(t, n, table, "k"))

	ctx, c := t.Context(), clientOf(t, n)
	must(n.CreateTable(ctx, "ordinary", kv.TableOptions{}))
	require.Equal(t, http.StatusOK, sendRaw(t, n, "PUT /v1/tables/ordinary/keys/k v", "Content-Type: png").status)
	require.ErrorIs(t, errOf(c.PutFrom(ctx, "ordinary", "k", strings.NewReader("w"), rest.WithContentType("a/b"))), kv.ErrUnsupported)
	require.ErrorIs(t, errOf(n.PutFrom(ctx, "ordinary", "k", strings.NewReader("w"), kv.WithContentType("a/b"))), kv.ErrUnsupported)
	must(c.Put(ctx, "ordinary", []kv.KV{must(c.Get(ctx, table, "k")).KV()}))
	require.Equal(t, untyped, sendRaw(t, n, "GET /v1/tables/ordinary/keys/k").header.Get("Content-Type"))
}

func rewritesKeepTheType(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	ctx, c := t.Context(), clientOf(t, n)
	grow := kv.UpdateFunc(func(e kv.Entry) ([]byte, error) { return append(noise(table, 50), e.Value...), nil })
	must(c.Put(ctx, table, []kv.KV{{Key: "k", Value: []byte("v"), ContentType: "a/b"}, {Key: "l", ContentType: "c/d"}}))
	for name, rewrite := range map[string]func() (kv.Written, error){
		"update":        func() (kv.Written, error) { return n.Update(ctx, table, "k", grow) },
		"modify":        func() (kv.Written, error) { return n.Modify(ctx, table, "k", grow) },
		"remote modify": func() (kv.Written, error) { return c.Modify(ctx, table, "k", grow) },
		"expire":        func() (kv.Written, error) { return n.Expire(ctx, table, "k", time.Hour) },
		"copy":          func() (kv.Written, error) { return c.Put(ctx, table, []kv.KV{must(c.Get(ctx, table, "k")).KV()}) },
	} {
		require.NotContains(t, string(must(json.Marshal(must(rewrite())))), "/2t2cmVm", name)
		require.Equal(t, "a/b", typeOf(t, n, table, "k"), name)
	}
	require.Len(t, must(n.Get(ctx, table, "k")).Value, 151)
	require.Equal(t, "c/d", typeOf(t, n, table, "l"))

	resolved := func(second string, r kv.Resolution) string {
		must(c.Put(ctx, table, []kv.KV{{Key: "k", Siblings: []kv.Version{typedVersion([]byte("v"), "a/b"), typedVersion([]byte("w"), second)}}}))
		must(n.Resolve(ctx, must(n.Get(ctx, table, "k")).Conflict, r))
		return typeOf(t, n, table, "k")
	}
	require.Equal(t, "a/b", resolved("c/d", kv.Resolution{Pick: 1}))
	require.Equal(t, "a/b", resolved("a/b", kv.Resolution{Value: []byte("x")}))
	require.Empty(t, resolved("c/d", kv.Resolution{Value: []byte("x")}))
}

func eachSiblingCanBeDownloaded(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	ctx, r := t.Context(), serveReplica(t, kvnode.ReplicaConfig{Name: "r", Follow: []string{n.HTTPAddr()}})
	require.NoError(t, r.AwaitTables(ctx, table))
	written := []kv.Version{typedVersion(noise(table, chunkBytes+1), "text/html"), typedVersion([]byte("small"), ""), {Deleted: true}}
	must(n.Put(ctx, table, []kv.KV{{Key: "k", Siblings: written}}))
	e, _ := n.Get(ctx, table, "k")
	require.Len(t, e.Siblings, 3)
	for _, s := range []kv.SiblingOpener{n, clientOf(t, n), r, r.client} {
		for i, v := range written[:2] {
			from := must(s.OpenSibling(ctx, table, "k", e.Siblings[i].Dot))
			require.Equal(t, v.Content.Type, kv.ContentOf(from).Type)
			require.True(t, bytes.Equal(v.Value, must(readAll(from, nil))))
		}
		require.ErrorIs(t, errOf(s.OpenSibling(ctx, table, "k", e.Siblings[2].Dot)), kv.ErrNotFound)
	}
	get := "GET /v1/tables/" + table + "/keys/k?sibling=" + url.QueryEscape(e.Siblings[0].Dot)
	part := sendRaw(t, n, get, "Range: bytes=-3")
	require.Equal(t, string(written[0].Value[chunkBytes-2:]), part.body)
	require.Equal(t, "attachment; filename=k", part.header.Get("Content-Disposition"))
	require.Empty(t, part.header.Get("Kvnode-Context"))
	require.Equal(t, http.StatusNotModified, sendRaw(t, n, get, "If-None-Match: "+part.header.Get("ETag")).status)
	require.Equal(t, http.StatusBadRequest, sendRaw(t, n, get+"&siblings=true").status)
	must(n.Resolve(ctx, e.Conflict, kv.Resolution{Pick: 2}))
	require.Equal(t, http.StatusNotFound, sendRaw(t, n, get).status)
}

// Released clients refuse any other type.
func ownClientsGetOctets(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	require.NoError(t, n.Set(t.Context(), table, "k", []byte(`[{"value":"a"}]`), kv.WithContentType("application/json")))
	for _, header := range []string{"User-Agent: kvnode", "Kvnode-Base: true"} {
		got := sendRaw(t, n, "GET /v1/tables/"+table+"/keys/k", header).header
		require.Equal(t, untyped, got.Get("Content-Type"))
		require.Equal(t, "application/json", got.Get("Kvnode-Content-Type"))
		require.Equal(t, "Accept, User-Agent, Kvnode-Base", got.Get("Vary"))
	}
	inQuery := "GET /v1/tables/" + table + "/keys?key=k"
	require.Equal(t, "application/json", sendRaw(t, n, inQuery, "Accept: */*").header.Get("Content-Type"), "as curl asks")
	require.Len(t, must(clientOf(t, n).Value(t.Context(), table, "k")), 15)
}

func TestContentTypesSurviveCollectionARestartAndABackup(t *testing.T) {
	t.Parallel()
	ctx, large := testContext(t), noise("large", chunkBytes+1)
	cfg := configWithDir(t, "a", t.TempDir())
	cfg.Content, cfg.ReadyWait = eagerContent(), 50*time.Millisecond
	n := open(t, cfg)
	createContent(t, n, "media", 2)
	must(n.Put(ctx, "media", []kv.KV{
		{Key: "large", Value: large, ContentType: "video/mp4"},
		{Key: "both", Siblings: []kv.Version{typedVersion([]byte("v"), "a/b"), typedVersion([]byte("v"), "c/d")}},
		{Key: "garbage", Value: noise("garbage", 200), ContentType: "a/b"},
	}))
	must(n.Delete(ctx, "media", []string{"garbage"}))
	awaitChunks(t, n, 2)
	closeNode(t, n)
	n = open(t, cfg)
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	joined, restored := open(t, configWithDir(t, "b", t.TempDir(), n.RouteAddr())), open(t, configWithDir(t, "c", t.TempDir()))
	must(restored.Restore(ctx, bytes.NewReader(backup.Bytes())))
	awaitChunks(t, n, 4)
	for _, node := range []*kvnode.Node{n, joined, restored} {
		requireContent(t, node, "media", "large", large)
		require.Equal(t, "video/mp4", typeOf(t, node, "media", "large"))
		both := must(node.Get(ctx, "media", "both")).Siblings
		require.Equal(t, []string{"a/b", "c/d"}, []string{both[0].Content.Type, both[1].Content.Type})
	}
	again := must(restored.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreMerge)))
	require.Equal(t, []kv.RestoredTable{{Name: "media", Equal: 2}}, again.Tables)
}

//nolint:gochecknoglobals // a flag of the test binary.
var writeContentTypes = flag.String("write-content-types", "", "write a data directory with content types there, for testdata/content")

func TestDataDirectoryWithContentTypesOpens(t *testing.T) {
	t.Parallel()
	items := []kv.KV{
		{Key: "chunked", Value: bytes.Repeat([]byte("a chunk\n"), 20), ContentType: "text/csv"},
		{Key: "inline", Value: []byte("hello"), ContentType: "text/plain; charset=utf-8"},
	}
	if dir := *writeContentTypes; dir != "" {
		n := open(t, asSample(configWithDir(t, "a", dir)))
		createContent(t, n, "media", 1)
		must(n.Put(t.Context(), "media", items))
		closeNode(t, n)
		closeNode(t, open(t, asSample(configWithDir(t, "a", dir)))) // a start flushes the write-ahead log into an sstable
		require.NoError(t, os.RemoveAll(filepath.Join(dir, "cache")))
		require.NoError(t, os.RemoveAll(filepath.Join(dir, "members.json")))
	}
	cfg := asSample(configWithDir(t, "a", t.TempDir()))
	cfg.ReadyWait = 100 * time.Millisecond
	require.NoError(t, os.CopyFS(cfg.DataDir, os.DirFS(inRepo("testdata/content/2"))))
	n := open(t, cfg)
	for _, item := range items {
		require.Equal(t, item, must(n.Get(t.Context(), "media", item.Key)).KV())
	}
}
