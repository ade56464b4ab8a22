package rest_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestJSONCarriesAnyBytes(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		bytes := rapid.OneOf(rapid.SliceOf(rapid.Byte()), rapid.Map(rapid.String(), func(s string) []byte { return []byte(s) }))
		want := kv.Entry{Key: string(bytes.Draw(t, "key")), Value: bytes.Draw(t, "value"), Context: "c", State: kv.Kept}
		for _, value := range rapid.SliceOfN(bytes, 0, 3).Draw(t, "siblings") {
			want.Siblings = append(want.Siblings, kv.Version{Value: value, Stamp: 1 << 63, Dot: "d"})
		}
		if rapid.Bool().Draw(t, "deleted") {
			want.Siblings = append(want.Siblings, kv.Version{Deleted: true, Dot: "e"})
		}
		raw, err := json.Marshal(rest.NewEntryJSON(want))
		require.NoError(t, err)
		var body rest.EntryJSON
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
		{`{"key":"k","value":"v","siblings":[{"value":"1"},{"value":"2"}],"base":{"value":"0"}}`, http.StatusOK}, // who writes back what was read means the value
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

// TestNodesOfTheFirstReleaseAreToldFromLater holds the client against what the first release answers.
func TestNodesOfTheFirstReleaseAreToldFromLater(t *testing.T) {
	t.Parallel()
	for _, message := range []string{
		`bad request: entry 0: bad request: key "k" has neither value nor value_base64`, `bad request: json: unknown field "base"`,
		`bad request: unknown query parameter "deleted"; known here: ["key" "value"]`,
	} {
		old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusBadRequest)
			_ = json.NewEncoder(w).Encode(rest.ErrorJSON{Code: "bad_request", Message: message})
		}))
		client, err := rest.NewClient(old.URL)
		require.NoError(t, err)
		if strings.Contains(message, "deleted") {
			for _, wrong := range client.Match(t.Context(), "t", kv.Pattern{Deleted: true}) {
				err = wrong
			}
		} else {
			_, err = client.Put(t.Context(), "t", []kv.KV{{Key: "k", Siblings: []kv.Version{{Value: []byte("1")}, {Value: []byte("2")}}}})
		}
		require.ErrorIs(t, err, rest.ErrOlderNode, message)
		_, err = client.Put(t.Context(), "t", []kv.KV{{Key: "k"}, {Key: "l"}})
		require.ErrorIs(t, err, rest.ErrBadRequest, "other mistakes stay what they are")
		client.Close()
		old.Close()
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
	var body rest.EntriesJSON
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
	slices.Sort(keys) // those of a set come as they come
	return keys
}

func TestAMatchThatFailsIsNeverTakenForAWholeOne(t *testing.T) {
	t.Parallel()
	store, _ := table(t)
	_, err := store.Put(t.Context(), "t", []kv.KV{{Key: "a", Value: make([]byte, 64<<10)}})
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
		err = errors.Join(json.NewDecoder(resp.Body).Decode(&rest.EntriesJSON{}), resp.Body.Close())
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
