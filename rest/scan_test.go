package rest_test

import (
	"bufio"
	"iter"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// populated returns a checked client and the address of a table t in which each key is its value.
func populated(t *testing.T, keys ...string) (*rest.Client, string) {
	t.Helper()
	store, addr := table(t)
	for _, key := range keys {
		_, err := store.Put(t.Context(), "t", []kv.KV{{Key: key, Value: []byte(key)}})
		require.NoError(t, err)
	}
	return newClient(t, addr), addr
}

func TestEveryPartOfAQueryReachesTheStore(t *testing.T) {
	t.Parallel()
	client, _ := populated(t, "a", "b1", "b2", "b\xff", "c", `["user", 7]`, `["shop",7]`)
	for want, q := range map[string]kv.Query{
		"b1 b2 b\xff": {Prefix: "b"},
		"b2 b1":       {From: "b1", To: "b\xff", Reverse: true, KeysOnly: true},
		"b2":          {Pattern: kv.Pattern{Key: "b*", Value: "*2", Deleted: true}},
		`["user", 7]`: {Pattern: kv.Pattern{JSONKey: `["user","_"]`}, AnyOrder: true},
	} {
		n, err := client.Count(t.Context(), "t", q)
		require.NoError(t, err)
		var keys []string
		for q.Limit = 1; len(keys) == 0 || q.After != ""; {
			page, err := client.ScanPage(t.Context(), "t", q)
			require.NoError(t, err)
			require.Len(t, page.Entries, 1)
			require.Equal(t, q.KeysOnly, page.Entries[0].Value == nil)
			keys, q.After = append(keys, page.Entries[0].Key), page.Next
		}
		require.Equal(t, want, strings.Join(keys, " "))
		require.Len(t, keys, n)
	}
	page := do(t, strings.TrimPrefix(client.Addr(), "http://"), http.MethodGet, "/v1/tables/t/scan?from=a&limit=2&keys_only=true", "")
	require.Regexp(t, `^\{"entries":\[\{"key":"a"\},\{"key":"b1"\}\],"next":"p[\w-]+"\}\n$`, page.body)
}

func TestSeveralKeysAreReadDeletedAndExplained(t *testing.T) {
	t.Parallel()
	client, _ := populated(t, "a", "b1", "b2")
	n, err := client.DeleteMatching(t.Context(), "t", kv.Pattern{Key: "b*"}, rest.WithAck(kv.AckLocal))
	require.NoError(t, err)
	require.Equal(t, 2, n)
	entries, err := client.GetMany(t.Context(), "t", []string{"b1", "a", "a"})
	require.NoError(t, err)
	require.Len(t, entries, 3)
	for _, e := range entries {
		require.Equal(t, e.Key == "a", e.Exists())
		require.NotEmpty(t, e.Context)
		x, err := client.Explain(t.Context(), "t", e.Key)
		require.NoError(t, err)
		require.Equal(t, e, x.Entry)
		require.Len(t, x.Members[0].Has, len(e.Siblings))
	}
}

func TestReadsThatMakeNoSenseAreRefusedBeforeAnyEntry(t *testing.T) {
	t.Parallel()
	client, addr := populated(t, "a", "b")
	page, err := client.ScanPage(t.Context(), "t", kv.Query{Limit: 1})
	require.NoError(t, err)
	for request, code := range map[string]string{
		"GET scan?limit=ten":                       "bad_request",
		"GET scan?keys_only":                       "bad_request",
		"GET entries?reverse=":                     "bad_request",
		"GET scan?limit=-1":                        "bad_pattern",
		"GET scan?from=b&to=a":                     "bad_pattern",
		"GET count?json_key=[user]":                "bad_pattern",
		"GET scan?after=a":                         "bad_token",
		"GET scan?reverse=true&after=" + page.Next: "bad_token",
		"GET watch?since=" + page.Next:             "bad_token",
		"GET watch?since=":                         "bad_token",
		"GET explain":                              "bad_request",
		"POST entries/delete-matching":             "bad_pattern",
	} {
		method, target, _ := strings.Cut(request, " ")
		require.Equal(t, code, do(t, addr, method, "/v1/tables/t/"+target, "").code(t), request)
	}
}

func TestABrowserResumesByLastEventID(t *testing.T) {
	t.Parallel()
	client, addr := populated(t, "a")
	changes, err := client.WatchSince(t.Context(), "t", kv.Pattern{}, kv.SinceStart)
	require.NoError(t, err)
	next, stop := iter.Pull2(changes)
	var last kv.Change
	for _, mark := range []kv.WatchMark{kv.Restarted, "", kv.Synced} {
		last, err, _ = next()
		require.NoError(t, err)
		require.Equal(t, mark, last.Mark)
	}
	stop()
	_, err = client.Delete(t.Context(), "t", []string{"a"})
	require.NoError(t, err)

	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+"/v1/tables/t/watch?since=start", nil)
	require.NoError(t, err)
	req.Header.Set("Accept", "text/event-stream")
	req.Header.Set("Last-Event-ID", last.Token)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer func() { _ = resp.Body.Close() }()
	var events strings.Builder
	for lines := bufio.NewScanner(resp.Body); lines.Scan() && lines.Text() != "event: synced"; {
		events.WriteString(lines.Text() + "\n")
	}
	require.Regexp(t, `^event: ready\ndata: .*\n\nevent: delete\ndata: .*"key":"a".*\nid: w[\w-]+\n\n$`, events.String())
}
