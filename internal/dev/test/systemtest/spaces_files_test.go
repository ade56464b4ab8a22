package systemtest_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// annasFile is large enough to be stored in a chunk.
func annasFile() string { return strings.Repeat("a photo ", 100) }

// hasFile reports whether a key has annasFile, and will keep it.
func hasFile(ctx context.Context, c *rest.Client, table, key string) bool {
	e, err := c.Get(ctx, table, key)
	return err == nil && string(e.Value) == annasFile() && e.Expires.IsZero()
}

// waysToDestroy has each request that removes or replaces a file, if its user may write the key.
func waysToDestroy(ctx context.Context, c *rest.Client, table string, read kv.Entry) map[string]func() error {
	key, other, past := read.Key, read.Key+"-new", time.Now().Add(-time.Hour)
	put := func(item kv.KV, opts ...rest.WriteOption) func() error {
		return func() error { return errOf(c.Put(ctx, table, []kv.KV{item}, opts...)) }
	}
	batch := func(item kv.KV) func() error {
		return func() error { return errOf(c.Put(ctx, table, append(oneKey(other, "1"), item))) }
	}
	remove := func(keys []string, opts ...rest.WriteOption) func() error {
		return func() error { return errOf(c.Delete(ctx, table, keys, opts...)) }
	}
	junk, same := kv.KV{Key: key, Value: []byte("junk")}, kv.KV{Key: key, Value: []byte(annasFile())}
	return map[string]func() error{
		"delete":                remove([]string{key}),
		"delete with a context": remove([]string{key}, rest.WithContext(read.Context)),
		"delete if unchanged":   remove([]string{key}, rest.IfUnchanged(read.Context)),
		"delete in a batch":     remove([]string{other, key}),
		"put":                   put(junk),
		"put with a context":    put(junk, rest.WithContext(read.Context)),
		"put if unchanged":      put(junk, rest.IfUnchanged(read.Context)), // as a browser recovers a lost file
		"put in a batch":        batch(junk),
		"time to live":          put(same, rest.WithTTL(time.Hour)),
		"expiry in a batch":     batch(kv.KV{Key: key, Value: same.Value, Expires: past}),
		"upload":                func() error { return errOf(c.PutFrom(ctx, table, key, bytes.NewReader(make([]byte, 1000)))) },
	}
}

// aimAtKey turns the result of requestsForHiddenKey into requests about one key of a space, and leaves out the reads.
func aimAtKey(allRoutes map[string]string, space rest.Space, table, key string) map[string]string {
	requests, aim := maps.Clone(allRoutes), strings.NewReplacer("stock", table, hiddenKey, key)
	for route, request := range requests {
		requests[route] = requestForSpace(route, aim.Replace(request), space, "x")
	}
	requests["POST /v1/push/lost"] += fmt.Sprintf(` {"recover":true,"entries":[{"table":%q,"key_base64":%q,"value_base64":"MQ=="}]}`,
		table, base64.StdEncoding.EncodeToString([]byte(key)))
	maps.DeleteFunc(requests, func(route, _ string) bool { return strings.HasPrefix(route, "GET") })
	return requests
}

func openFiles(t *testing.T) (context.Context, *sharingApp, *kvnode.Node) {
	t.Helper()
	ctx, app, n := openSharing(t, "")
	must(n.CreateTable(ctx, "files", kv.TableOptions{Copies: 1}))
	return ctx, app, n
}

func TestAWriterCannotDestroyAnothersFile(t *testing.T) {
	t.Parallel()
	ctx, app, n := openFiles(t)
	must(n.CreateTable(ctx, "photos", kv.TableOptions{Copies: 1}))
	space, anna, ben := app.share(n, "ben", "writer"), app.as("anna", n), app.as("ben", n)
	for i, way := range slices.Sorted(maps.Keys(waysToDestroy(ctx, ben, "", kv.Entry{}))) {
		for _, c := range []struct {
			table, uploader string
			isKept          bool
		}{{"files", "anna", true}, {"files", "ben", false}, {"photos", "anna", true}, {"photos", "ben", false}} {
			key := fmt.Sprint(space.Prefix, c.uploader, "/", i)
			must(app.as(c.uploader, n).Put(ctx, c.table, oneKey(key, annasFile())))
			err := waysToDestroy(ctx, ben, c.table, must(ben.Get(ctx, c.table, key)))[way]()
			require.Equal(t, c.isKept, hasFile(ctx, anna, c.table, key), "%s: %v: %v", way, c, err)
			if c.isKept {
				require.ErrorContains(t, err, "is not its author", way)
			}
		}
	}
}

func TestAWriterAddsFilesAnywhereInASharedTable(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	must(n.CreateTable(ctx, "photos", kv.TableOptions{Copies: 1}))
	space, anna, ben := app.share(n, "ben", "writer"), app.as("anna", n), app.as("ben", n)
	for name, put := range waysToPut(ctx, ben, "photos") {
		require.NoError(t, put(space.Prefix+name, annasFile()), name)
		must(anna.Put(ctx, "photos", oneKey(space.Prefix+name, "an owner replaces any file")))
		require.Error(t, put(space.Prefix+name, "junk"), name)
		must(anna.Delete(ctx, "photos", []string{space.Prefix + name}))
	}

	key := space.Prefix + "photo"
	body, sender := io.Pipe()
	uploaded := make(chan error, 1)
	go func() { uploaded <- errOf(ben.PutFrom(ctx, "photos", key, body)) }()
	must(sender.Write(make([]byte, 2<<20)))
	must(anna.Put(ctx, "photos", oneKey(key, annasFile())))
	require.NoError(t, sender.Close())
	require.ErrorIs(t, <-uploaded, access.ErrForbidden)
	require.True(t, hasFile(ctx, anna, "photos", key), "an upload that began earlier has replaced it")

	key = space.Prefix + "contested"
	must(n.Put(ctx, "photos", []kv.KV{{Key: key, New: true, Siblings: []kv.Version{{Value: []byte("old"), Stamp: 1}, {Value: []byte(annasFile()), Stamp: 2}}}}))
	conflict := must(anna.Get(ctx, "photos", key)).Conflict
	retryUntil(t, nil, func() error { return errOf(n.Conflict(ctx, conflict)) })
	require.ErrorIs(t, errOf(ben.Resolve(ctx, conflict, kv.Resolution{Delete: true})), access.ErrForbidden)
}

func TestNoRouteLetsAMemberDestroyAnothersFile(t *testing.T) {
	t.Parallel()
	ctx, app, n := openFiles(t)
	space, anna := app.share(n, "ben", "writer", "eve", "reader"), app.as("anna", n)
	key := space.AuthorPrefix + "photo"
	// The newer sibling is what readers get, so a resolution could pick the other.
	must(n.Put(ctx, "files", []kv.KV{{Key: key, New: true, Siblings: []kv.Version{{Value: []byte("old"), Stamp: 1}, {Value: []byte(annasFile()), Stamp: 2}}}}))
	read := must(anna.Get(ctx, "files", key))
	retryUntil(t, nil, func() error { return errOf(n.Conflict(ctx, read.Conflict)) })
	classes, allRoutes := classifyRoutes(), requestsForHiddenKey(t, read.Conflict)
	for _, who := range []string{"ben", "eve"} {
		for route, request := range aimAtKey(allRoutes, space, "files", key) {
			got := sendRaw(t, n, request, "Authorization: Bearer "+app.issuer.Token(t, who, nil))
			if rankOf(leastRoleFor(route, classes[route])) >= rankOf("writer") || classes[route] == closed {
				require.Equal(t, http.StatusForbidden, got.status, "%s: %s", route, got.body)
			}
			require.True(t, hasFile(ctx, anna, "files", key), route)
		}
		// A move is a push that names its source, and then a delete of that.
		moved := " 0:" + base64.StdEncoding.EncodeToString([]byte(key))
		for _, w := range []push.Write{{Key: key, IsDelete: true}, {Key: key, Value: []byte("1")}, {Key: space.Prefix + who + "/1", Context: moved}} {
			w.Table = "files"
			require.Equal(t, kv.BlockedForbidden, pushAlone(ctx, app.as(who, n), w).Reason)
		}
		require.True(t, hasFile(ctx, anna, "files", key))
	}
}

func TestAnOwnerDeletesAndErasesTheFilesOfOthers(t *testing.T) {
	t.Parallel()
	ctx, app, n := openFiles(t)
	space, anna, ben := app.share(n, "ben", "writer"), app.as("anna", n), app.as("ben", n)
	ofBen, elsewhere := space.Prefix+"ben/", must(ben.Spaces().Create(ctx, rest.SpaceOptions{})).AuthorPrefix+"1"
	for _, key := range []string{ofBen + "1", ofBen + "2", ofBen + "3", space.Prefix + "from-when-the-table-was-shared", elsewhere} {
		must(n.Put(ctx, "files", oneKey(key, annasFile())))
	}
	require.ErrorIs(t, errOf(anna.Put(ctx, "files", oneKey(ofBen+"1", "in his name"))), access.ErrForbidden)
	require.ErrorIs(t, errOf(anna.Delete(ctx, "files", []string{ofBen + "1", elsewhere})), access.ErrForbidden)
	require.ErrorIs(t, errOf(anna.Delete(ctx, "files", []string{elsewhere})), access.ErrForbidden)
	must(anna.Delete(ctx, "files", []string{ofBen + "3"})) // one key has a route of its own, which browsers use
	must(anna.Delete(ctx, "files", []string{ofBen + "1", space.Prefix + "from-when-the-table-was-shared"}))
	require.Equal(t, 1, must(anna.Count(ctx, "files", kv.Query{Prefix: space.Prefix})))
	must(anna.ErasePrefix(ctx, "files", ofBen))
	require.Zero(t, must(anna.Count(ctx, "files", kv.Query{Prefix: space.Prefix})))
	require.True(t, hasFile(ctx, ben, "files", elsewhere))
}
