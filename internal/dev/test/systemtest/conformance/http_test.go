package conformance_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// TestIndexesBagsAndTransformsOverHTTP covers what one row for each verb does not: the requests as
// people type them, and the arguments that are difficult to encode.
func TestIndexesBagsAndTransformsOverHTTP(t *testing.T) {
	t.Parallel()
	node, client := start(t)
	for table, test := range map[string]func(*fixture){
		"jobs": testJobRequests, "index": testIndexRequests, "bag": testBagRequests, "queries": testQueriesOfTheClient, "values": testValuesOfTheClient,
	} {
		t.Run(table, func(t *testing.T) {
			t.Parallel()
			test(&fixture{T: t, ctx: t.Context(), node: node, client: client, table: table})
		})
	}
}

// expect sends a request, which is "METHOD TARGET [BODY]", and checks the status and a part of the
// response. A target is relative to the table, unless it starts with /v1.
func (f *fixture) expect(request string, status int, part string, headers ...string) {
	f.Helper()
	method, rest, _ := strings.Cut(f.expand(request), " ")
	target, body, _ := strings.Cut(rest, " ")
	if !strings.HasPrefix(target, "/v1") {
		target = "/v1/tables/" + f.table + target
	}
	req, err := http.NewRequestWithContext(f.ctx, method, "http://"+f.node.HTTPAddr()+target, strings.NewReader(body))
	require.NoError(f, err)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := http.DefaultTransport.RoundTrip(req)
	require.NoError(f, err)
	defer func() { _ = resp.Body.Close() }()
	got, err := io.ReadAll(resp.Body)
	require.NoError(f, err)
	require.Equal(f, status, resp.StatusCode, "%s: %s", request, got)
	require.Contains(f, string(got), part, request)
}

func testJobRequests(f *fixture) {
	f.expect(`PUT /v1/tables/$TABLE {"consistency":"strong"}`, 200, `"name"`)
	f.expect(`PUT /v1/tables/$TABLE {"consistency":"strong"}`, 200, `"existed":true`)
	f.expect(`PUT /v1/tables/other0`, 200, `"existed":true`)
	f.expect(`PUT /keys/n 1`, 200, "")
	f.expect(`POST /transform {"plugin":"calc","arg":"add 1"}`, 202, `"state":"running"`, "Idempotency-Key", "once")
	f.expect(`POST /transform?wait=true {"plugin":"calc","arg":"add 1"}`, 200, `"state":"done"`, "Idempotency-Key", "once")
	f.expect(`POST /transform?wait=true {"plugin":"calc","arg":"refuse no"}`, 422, `"code":"refused"`)
	require.Equal(f, "n=2", f.contents())

	f.expect(`POST /entries {"entries":[{"key":"a","value":"{\"a/b\":1}"},{"key":"b","value":"{\"a/b\":1}"}]}`, 200, "")
	f.expect(`GET /indexes`, 200, `{"indexes":[]}`)
	f.expect(`PUT /indexes/a%2Fb?wait=true {"unique":true}`, 409, `"code":"duplicate"`)
	_, err := f.await(f.client.AddIndex(f.ctx, f.table, kv.Index{Field: "a/b"}))
	require.NoError(f, err)
	f.expect(`PUT /indexes/a%2Fb`, 200, `"existed":true`)
	f.expect(`PUT /indexes/a%2Fb {"unique":true}`, 409, `"code":"index_exists"`)
	f.expect(`GET /indexes`, 200, `[{"field":"a/b","unique":false,"ready":true,"rows":2,`)
	f.expect(`DELETE /indexes/a%2Fb`, 204, "")
	f.expect(`DELETE /indexes/a%2Fb`, 404, `"code":"no_index"`)
	for _, request := range []string{
		`PUT /indexes/x {"unique":null}`, `PUT /indexes/x {"field":"y"}`, `PUT /indexes/x?wait`, `POST /transform`, `POST /transform {"plugin":"calc","keys":["n"]}`,
	} {
		f.expect(request, 400, `"code":"bad_request"`)
	}
}

// indexScalars creates a table with an index on x, in which the keys a to g have ascending values.
func (f *fixture) indexScalars() {
	require.NoError(f, errOf(f.node.CreateTable(f.ctx, f.table, kv.TableOptions{Consistency: kv.Strong})))
	var kvs []kv.KV
	for i, x := range []string{`null`, `true`, `7`, `9007199254740993`, `""`, `"7"`, `"a&b +"`} {
		kvs = append(kvs, kv.KV{Key: string(rune('a' + i)), Value: []byte(`{"x":` + x + `}`)})
	}
	require.NoError(f, errOf(f.node.Put(f.ctx, f.table, kvs)))
	f.expect(`PUT /indexes/x?wait=true`, 200, `"state":"done"`)
}

func testIndexRequests(f *fixture) {
	f.indexScalars()
	for query, key := range map[string]string{"equal=": "e", "to=false": "a", "equal=7": "c", "equal=%227%22": "f", "from=8&to=%22%22": "d", "from=a": "g"} {
		f.expect("GET /scan?keys_only=true&index=x&"+query, 200, `{"entries":[{"key":"`+key+`"}]}`)
	}
	f.expect("GET /scan?index=x&equal=null", 400, "as if it were missing")
	f.expect("GET /count?index=x&equal=null", 400, "as if it were missing")
	f.expect(`POST /v1/txn {"then":[{"op":"scan","table":"$TABLE","query":{"index":"x","equal":null}}]}`, 400, "as if it were missing")
	for query, key := range map[string]string{`"to":false`: "a", `"equal":""`: "e", `"from":8,"to":""`: "d"} {
		f.expect(`POST /v1/txn {"then":[{"op":"scan","table":"$TABLE","query":{"keys_only":true,"index":"x",`+query+`}}]}`, 200, `"pages":[{"entries":[{"key":"`+key+`"}]}]`)
	}
	f.expect(`POST /v1/txn {"then":[{"op":"scan","table":"$TABLE","query":{"from":"g","keys_only":true}}]}`, 200, `"pages":[{"entries":[{"key":"g"}]}]`)
	for query, code := range map[string]string{"equal=7": "bad_request", "index=": "bad_index", "index=x&to=": "bad_request", "index=x&equal=1&from=1": "bad_index"} {
		f.expect("GET /count?"+query, 400, code)
	}
	for _, step := range []string{
		`"op":"scan","query":{"equal":7}`, `"op":"scan","query":{"index":""}`, `"op":"scan","query":{"from":7}`, `"op":"scan","query":{"prefix":null}`,
		`"op":"scan","query":{"index":"x","equal":[7]}`, `"op":"scan","key":"a"`, `"op":"del","key":"a","query":{"limit":1}`, `"op":"remove","key":"a"`,
	} {
		f.expect(`POST /v1/txn {"then":[{"table":"$TABLE",`+step+`}]}`, 400, `"code":"bad_`)
	}
}

func testBagRequests(f *fixture) {
	f.expect(`PUT /v1/tables/$TABLE {"consistency":"strong","type":"bag"}`, 200, "")
	f.expect(`POST /entries {"entries":[{"key":"k","values":[{"value":"v"},{"value":""},{"value_base64":"/w=="}]}]}`, 200, "")
	for range 10 { // the connection moves to the fast path
		f.expect(`GET /keys/k`, 200, `[{"value":""},{"value":"v"},{"value_base64":"/w=="}]`)
		f.expect(`DELETE /keys/k?value=other`, 200, `"removed":false`)
	}
	f.expect(`DELETE /keys/k?value=`, 200, `"removed":true`)
	f.expect(`DELETE /keys?key=k&value=%FF&previous=true`, 200, `"values":[{"value":"v"},{"value_base64":"/w=="}]`)
	f.expect(`DELETE /keys/k?value=v`, 412, `"code":"conflict"`, "If-Match", `"1"`)
	for _, fields := range []string{`"values":[]`, `"values":[{}]`, `"values":["v"]`, `"value":"v","values":[{"value":"w"}]`, `"absent":true,"values":[{"value":"w"}]`} {
		f.expect(`POST /entries {"entries":[{"key":"k",`+fields+`}]}`, 400, `"code":"bad_request"`)
	}
	require.Equal(f, "k=v", f.contents())
}

// testQueriesOfTheClient compares the client with the library, in scans and in transactions.
func testQueriesOfTheClient(f *fixture) {
	f.indexScalars()
	queries := []kv.Query{
		{Index: kv.IndexQuery{Field: "x", From: false, To: "8"}, Reverse: true, Limit: 2},
		{Index: kv.IndexQuery{Field: "x", From: kv.Null{}}, Key: "[b-f]", Value: "*7*"},
		{Index: kv.IndexQuery{Field: "x", From: kv.Null{}}, Prefix: "c", KeysOnly: true},
		{From: "c", To: "\xff", Limit: 3},
	}
	for _, x := range []any{kv.Null{}, true, 7, json.Number("9007199254740993"), "", "7", "a&b +"} {
		queries = append(queries, kv.Query{Index: kv.IndexQuery{Field: "x", Equal: x}})
	}
	for i := 0; i < len(queries); i++ {
		q := queries[i]
		want, err := f.node.ScanPage(f.ctx, f.table, q)
		require.NoError(f, err)
		require.NotEmpty(f, want.Entries, q)
		scanned, err := f.client.ScanPage(f.ctx, f.table, q)
		require.NoError(f, err)
		result, err := f.client.Txn(f.ctx, kv.Txn{Then: []kv.Step{{Op: kv.OpScan, Table: f.table, Query: q}}})
		require.NoError(f, err)
		for _, got := range []kv.Page{scanned, result.Pages[0]} {
			require.Equal(f, []string{pairs(want.Entries), want.Next}, []string{pairs(got.Entries), got.Next}, q)
		}
		if q.After = want.Next; q.After != "" {
			queries = append(queries, q)
		}
	}
	for q, want := range map[kv.Query]error{
		{Index: kv.IndexQuery{Field: "x", Equal: nil}}:                 kv.ErrBadIndex,
		{Index: kv.IndexQuery{Equal: 7}}:                               kv.ErrBadIndex,
		{Index: kv.IndexQuery{Field: "x", Equal: struct{}{}}}:          kv.ErrBadIndex,
		{Index: kv.IndexQuery{Field: "x", Equal: (*string)(nil)}}:      kv.ErrBadIndex,
		{Index: kv.IndexQuery{Field: "x", From: kv.Null{}}, From: "c"}: kv.ErrBadPattern,
		{Index: kv.IndexQuery{Field: "y", From: kv.Null{}}}:            kv.ErrNoIndex,
	} {
		for _, s := range []store{f.node, f.client} {
			require.ErrorIs(f, errOf(s.Count(f.ctx, f.table, q)), want, q)
			require.ErrorIs(f, errOf(s.Txn(f.ctx, kv.Txn{Then: []kv.Step{{Op: kv.OpScan, Table: f.table, Query: q}}})), want, q)
		}
	}
}

func testValuesOfTheClient(f *fixture) {
	require.NoError(f, errOf(f.client.CreateTable(f.ctx, f.table, kv.TableOptions{Consistency: kv.Strong, Type: kv.Bag})))
	values := [][]byte{{}, []byte("v"), bytes.Repeat([]byte{0xff}, 512<<10)} // the last is too large for a URL
	require.NoError(f, errOf(f.client.Put(f.ctx, f.table, []kv.KV{{Key: "k", Values: values}})))
	for _, stale := range []kv.WriteOption{kv.IfAbsent(), kv.IfUnchanged("1"), kv.WithContext("1")} {
		require.ErrorIs(f, errOf(f.client.Remove(f.ctx, f.table, "k", nil, stale)), kv.ErrConflict)
	}
	missed, err := f.client.Remove(f.ctx, f.table, "k", []byte("other"))
	require.NoError(f, err)
	require.False(f, missed.Removed)
	require.Empty(f, missed.Contexts)
	for i, value := range values {
		removal, err := f.client.Remove(f.ctx, f.table, "k", value, kv.IfUnchanged(f.entry("k").Context))
		require.NoError(f, err)
		require.True(f, removal.Removed)
		require.Equal(f, values[i:], removal.Previous[0].Values)
	}
	require.Equal(f, "empty", f.contents())
}
