package httpserver_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/internal/dev/test/proptest"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestJSONCarriesAnyBytes(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		bytes := rapid.OneOf(rapid.SliceOf(rapid.Byte()), rapid.Map(rapid.String(), func(s string) []byte { return []byte(s) }))
		want := kv.Entry{Key: string(bytes.Draw(t, "key")), Value: bytes.Draw(t, "value"), Context: "c", State: kv.Kept}
		for _, value := range rapid.SliceOfN(bytes, 0, 3).Draw(t, "siblings") {
			want.Siblings = append(want.Siblings, kv.Version{Value: value, Stamp: 1 << 63, Dot: "d"})
		}
		if rapid.Bool().Draw(t, "deleted") {
			want.Siblings = append(want.Siblings, kv.Version{Deleted: true, Dot: "e"})
		}
		raw, err := json.Marshal(httpwire.NewEntryJSON(want))
		require.NoError(t, err)
		var body httpwire.EntryJSON
		require.NoError(t, json.Unmarshal(raw, &body))
		got, err := body.Entry()
		require.NoError(t, err)
		require.Equal(t, want, got)
	})
}

func TestTextThatJSONWouldRepairIsRefused(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	for _, c := range []struct {
		key  string
		code string
	}{
		{`"\ud800"`, "bad_request"},
		{`"\udc00x"`, "bad_request"},
		{`"\ud800\u0041"`, "bad_request"},
		{`"a\\\ud83d"`, "bad_request"},
		{"\"\xff\"", "bad_request"},
		{`1`, "bad_request"},
		{`null`, "bad_request"},
		{`"a", "key_base64": "YQ=="`, "bad_request"},
		{`"a", "kye": "b"`, "bad_request"},
	} {
		body := fmt.Sprintf(`{"entries":[{"value":"v","key":%s}]}`, c.key)
		got := do(t, addr, http.MethodPost, "/v1/tables/t/entries", body, "Content-Type", "application/json")
		require.Equal(t, http.StatusBadRequest, got.status, c.key)
		require.Equal(t, c.code, got.code(t), c.key)
	}
	for escaped, key := range map[string]string{`\ud83d\ude00`: "😀", `\ufffd`: "\ufffd", `\\ud800`: `\ud800`, `\u0000`: "\x00"} {
		body := fmt.Sprintf(`{"entries":[{"key":"%s","value":""}]}`, escaped)
		got := do(t, addr, http.MethodPost, "/v1/tables/t/entries", body, "Content-Type", "application/json; charset=utf-8")
		require.Equal(t, http.StatusOK, got.status, got.body)
		require.Equal(t, http.StatusOK, do(t, addr, http.MethodGet, rest.KeyPath("t", key), "").status, escaped)
	}
}

// windows is ASCII text as PowerShell saves it: in UTF-16, with a byte order mark.
func windows(text string) string {
	return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"
}

func TestBodyMayComeInTheEncodingsOfWindows(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	for _, c := range []struct{ body, value string }{
		{"\ufeff{\"entries\":[\r\n{\"key\":\"k\",\"value\":\"\ufeffé\"}]}\r\n", "\ufeffé"}, // a mark within a value is part of it
		{windows(`{"entries":[{"key":"k","value":"\u00e9"}]}`), "é"},
	} {
		got := do(t, addr, http.MethodPost, "/v1/tables/t/entries", c.body, "Content-Type", "application/json")
		require.Equal(t, http.StatusOK, got.status, got.body)
		e, err := store.Get(t.Context(), "t", "k")
		require.NoError(t, err)
		require.Equal(t, c.value, string(e.Value))
	}
	require.Equal(t, http.StatusOK, do(t, addr, http.MethodPut, "/v1/tables/t/keys/raw", windows("x")).status)
	require.Equal(t, windows("x"), do(t, addr, http.MethodGet, "/v1/tables/t/keys/raw", "").body, "a value that is given raw is bytes")
}

func TestABatchIsWhollyRightOrRefused(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	for _, c := range []struct{ target, body, contentType, code string }{
		{"entries", `{"entries":[{"key":"a","value":"1"},{"key":"b"}]}`, "application/json", "bad_request"},
		{"entries", `{"entries":[{"value":"1"}]}`, "application/json", "bad_request"},
		{"entries", `{"entries":[{"key":"a","value":"1"},{"key":"","value":"1"}]}`, "application/json", "bad_key"},
		{"entries", `{"entries":[]} {}`, "application/json", "bad_request"},
		{"entries", ``, "application/json", "bad_request"},
		{"entries", `{"entries":[]}`, "text/plain", "bad_media_type"},
		{"entries", `{"entries":[` + strings.Repeat(`{"key":"a","value":""},`, kv.MaxBatch) + `{"key":"a","value":""}]}`, "application/json", "request_too_large"},
		{"entries/delete", `{"keys":[{}]}`, "application/json", "bad_request"},
		{"entries/delete", `{"keys":"a"}`, "application/json", "bad_request"},
	} {
		got := do(t, addr, http.MethodPost, "/v1/tables/t/"+c.target, c.body, "Content-Type", c.contentType)
		require.Equal(t, c.code, got.code(t), "%.100s", c.body)
	}
	got := do(t, addr, http.MethodPost, "/v1/tables/t/entries", `{"entries":[]}`, "Content-Type", "application/json", "If-Match", `"a"`)
	require.Equal(t, "bad_request", got.code(t), "a condition on many keys")
	require.JSONEq(t, `{"entries":[]}`, do(t, addr, http.MethodGet, "/v1/tables/t/entries", "").body, "nothing was written")
}

func TestSiblingsAreWrittenWhereAnEntryHasNoValue(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	client := newClient(t, addr)
	conflict := kv.KV{Key: "k", Siblings: []kv.Version{{Value: []byte("1")}, {}, {Value: []byte("\xff")}}, Base: &kv.Version{Value: []byte("0")}}
	for _, kvs := range [][]kv.KV{{conflict}, {{Key: "other", Value: []byte("v")}, conflict}} {
		_, err := client.Put(t.Context(), "t", kvs)
		require.NoError(t, err)
		e, err := store.Get(t.Context(), "t", "k")
		require.NoError(t, err)
		require.Len(t, e.Siblings, 3)
		require.Equal(t, "\xff", string(e.Value))
	}
	for _, c := range []struct {
		body   string
		status int
	}{
		{`{"key":"k","value":"v","siblings":[{"value":"1"},{"value":"2"}],"base":{"value":"0"}}`, http.StatusOK}, // an entry that is written back as it was read stores its value
		{`{"key":"k","siblings":[{"value":"1"},{}]}`, http.StatusBadRequest},
	} {
		got := do(t, addr, http.MethodPost, "/v1/tables/t/entries", `{"entries":[`+c.body+`]}`, "Content-Type", "application/json")
		require.Equal(t, c.status, got.status, got.body)
		e, err := store.Get(t.Context(), "t", "k")
		require.NoError(t, err)
		require.Equal(t, "v", string(e.Value))
		require.Len(t, e.Siblings, 1)
	}
}

func TestManyEntriesAreWrittenAndDeletedAtOnce(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	client := newClient(t, addr)
	kvs := []kv.KV{{Key: "a", Value: []byte("1")}, {Key: "\xff", Value: []byte("\xfe")}, {Key: "empty"}}
	first, err := client.Put(t.Context(), "t", kvs, rest.WithAck(kv.AckAll), rest.WithPrevious())
	require.NoError(t, err)
	require.Len(t, first.Contexts, 3)
	require.Equal(t, []kv.Entry{{Key: "a"}, {Key: "\xff"}, {Key: "empty"}}, first.Previous, "they were absent")
	second, err := client.Delete(t.Context(), "t", []string{"a", "\xff", "empty", "never"}, rest.WithPrevious())
	require.NoError(t, err)
	require.Equal(t, "1", string(second.Previous[0].Value))
	require.Equal(t, "\xfe", string(second.Previous[1].Value))
	require.Empty(t, second.Previous[2].Value)
	require.Len(t, second.Previous[2].Siblings, 1)
	require.Empty(t, second.Previous[3].Siblings)
}

func TestMatchStreamsWhatMatches(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	client := newClient(t, addr)
	_, err := client.Put(t.Context(), "t", []kv.KV{
		{Key: "a1", Value: []byte("x")}, {Key: "a2", Value: []byte("y")}, {Key: "b1", Value: []byte("x")},
	})
	require.NoError(t, err)
	require.Equal(t, []string{"a1", "a2"}, keysOf(t, client, kv.Pattern{Key: "a*"}))
	require.Equal(t, []string{"a1"}, keysOf(t, client, kv.Pattern{Key: "a*", Value: "x"}))
	require.Equal(t, []string{"a1", "b1"}, keysOf(t, client, kv.Pattern{Key: "*", Value: "x"}))
	require.Equal(t, keysOf(t, client, kv.Pattern{Key: "*"}), keysOf(t, client, kv.Pattern{}), "an empty pattern matches everything")

	document := do(t, addr, http.MethodGet, "/v1/tables/t/entries", "")
	require.Equal(t, "application/json", document.header.Get("Content-Type"))
	var body httpwire.EntriesJSON
	require.NoError(t, json.Unmarshal([]byte(document.body), &body))
	require.Len(t, body.Entries, 3)
	lines := do(t, addr, http.MethodGet, "/v1/tables/t/entries", "", "Accept", "application/x-ndjson")
	require.Equal(t, 3, strings.Count(lines.body, "\n"))
	empty := do(t, addr, http.MethodGet, "/v1/tables/t/entries?key=no", "", "Accept", "application/x-ndjson")
	require.Equal(t, http.StatusOK, empty.status)
	require.Empty(t, empty.body)
}

func keysOf(t *testing.T, client *rest.Client, p kv.Pattern) []string {
	t.Helper()
	var keys []string
	for e, err := range client.Match(t.Context(), "t", p) {
		require.NoError(t, err)
		keys = append(keys, e.Key)
	}
	slices.Sort(keys) // a set has no order
	return keys
}

func TestAMatchThatFailsIsNeverTakenForAWholeOne(t *testing.T) {
	t.Parallel()
	store, _ := table(t)
	_, err := store.Put(t.Context(), "t", []kv.KV{{Key: "a", Value: make([]byte, 64<<10)}}, kv.WriteOptions{})
	require.NoError(t, err)
	addr := start(t, failing{store})
	var keys []string
	var failure error
	for e, err := range newClient(t, addr).Match(t.Context(), "t", kv.Pattern{Key: "*"}) {
		if err != nil {
			failure = err
			continue
		}
		keys = append(keys, e.Key)
	}
	require.Equal(t, []string{"a"}, keys)
	require.ErrorIs(t, failure, kv.ErrOverloaded)

	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+"/v1/tables/t/entries", http.NoBody)
	require.NoError(t, err)
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err == nil {
		err = errors.Join(json.NewDecoder(resp.Body).Decode(&httpwire.EntriesJSON{}), resp.Body.Close())
	}
	require.Error(t, err, "a document that cannot be finished is cut")

	early := do(t, addr, http.MethodGet, "/v1/tables/u/entries", "")
	require.Equal(t, http.StatusNotFound, early.status, "an error before the first entry is a status")
	for _, err := range newClient(t, addr).Match(t.Context(), "t", kv.Pattern{Key: `\`}) {
		require.ErrorIs(t, err, kv.ErrBadPattern)
	}
}

func TestJSONOfAnotherKindIsNamedInWordsOfJSON(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	for body, want := range map[string]string{`{"entries":["a"]}`: `entries[0]: want an object, not "a"`, `[]`: "want an object, not []", ``: "the body is empty"} {
		got := do(t, addr, http.MethodPost, "/v1/tables/t/entries", body, "Content-Type", "application/json")
		require.Equal(t, http.StatusBadRequest, got.status)
		var answer struct{ Message string }
		require.NoError(t, json.Unmarshal([]byte(got.body), &answer))
		require.Contains(t, answer.Message, want)
		require.NotContains(t, answer.Message, "Go ")
	}
}

// populated returns a checked client and the address of a table t in which each key is its value.
func populated(t *testing.T, keys ...string) (*rest.Client, string) {
	t.Helper()
	store, addr := table(t)
	for _, key := range keys {
		_, err := store.Put(t.Context(), "t", []kv.KV{{Key: key, Value: []byte(key)}}, kv.WriteOptions{})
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
		e.ReadID = 0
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

func TestATableIsNotClearedByARequestThatNamesKeys(t *testing.T) {
	t.Parallel()
	_, addr := populated(t, "a", "b")
	for _, request := range [][2]string{{"", `{"keys":[{"key":"a"}]}`}, {"", `["a"]`}, {"", "key=a"}, {"?key=a", ""}} {
		refusal := do(t, addr, http.MethodDelete, "/v1/tables/t/entries"+request[0], request[1])
		require.Contains(t, refusal.body, "POST .../entries/delete", request)
		require.Equal(t, "bad_request", refusal.code(t))
	}
	require.JSONEq(t, `{"count":2}`, do(t, addr, http.MethodGet, "/v1/tables/t/count", "").body)
	for _, body := range []string{"", "{ }\n", "null"} {
		require.Empty(t, do(t, addr, http.MethodDelete, "/v1/tables/t/entries", body).body)
	}
	require.JSONEq(t, `{"count":0}`, do(t, addr, http.MethodGet, "/v1/tables/t/count", "").body)
}

func TestAPrefixToDeleteIsPlainText(t *testing.T) {
	t.Parallel()
	_, addr := populated(t, "a", "b*1", "b2")
	const target = "/v1/tables/t/entries/delete-matching?"
	for _, query := range []string{"prefix=", "prefix=b&key=*"} {
		require.Equal(t, "bad_request", do(t, addr, http.MethodPost, target+query, "").code(t), query)
	}
	require.JSONEq(t, `{"count":1}`, do(t, addr, http.MethodPost, target+"prefix=b*", "").body)
}
