package httpserver_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// transactional is a store that accepts every transaction.
type transactional struct{ *resttest.Store }

func (transactional) Txn(context.Context, kv.Txn) (kv.TxnResult, error) { return kv.TxnResult{}, nil }

func TestRequestIsRefusedWhenIgnoringAPartWouldChangeItsMeaning(t *testing.T) {
	t.Parallel()
	store, _ := table(t)
	addr := start(t, transactional{Store: store})
	const tbl, key, cond = "/v1/tables/t", "/v1/tables/t/keys/k", `{"table":"t","key":"k","exists":true`
	tag := do(t, addr, http.MethodPut, key, "kept").header.Get("ETag")
	for _, c := range []struct{ request, body, header, says string }{
		{"POST /v1/txn", `{"if":[` + cond + `}],"if":[]}`, "", `"if" is given more than once`},
		{"POST /v1/txn", `{"if":[` + cond + `}],"IF":[]}`, "", `"if" is given more than once`},
		{"POST /v1/txn", `{"if":[` + cond + `,"min":1,"Min":0}]}`, "", `if[0]: field "min"`},
		{"POST /v1/txn", `{"if":[` + cond + `,"min":null}]}`, "", "if[0].min"},
		{"POST /v1/txn", `{"if":[` + cond + `,"value":null}]}`, "", "if[0].value"},
		{"POST /v1/txn", `{"then":[{"op":"incr","table":"t","key":"k","by":null}]}`, "", "then[0].by"},
		{"POST /v1/txn", `{"then":[{"op":"incr","table":"t","key":"k","ttl":""}]}`, "", "then[0].ttl"},
		{"POST " + tbl + "/entries", `{"entries":[{"key":"a","key":"k","value":""}]}`, "", "more than once"},
		{"POST " + tbl + "/entries", `{"entries":[{"key":"k","value":"","deleted":true}]}`, "", "deleted"},
		{"PATCH " + tbl, `{"ttl":"1s","TTL":"none"}`, "", "more than once"},

		{"GET " + key + "?siblings", "", "", "siblings=true"},
		{"PUT " + key + "?previous", "", "", "previous=true"},
		{"PUT " + key + "?ack=", "", "", "ack is"},
		{"GET /v1/conflicts?open", "", "", "open=true"},
		{"GET /v1/backup?tables=", "", "", "tables"},
		{"POST /v1/restore?mode=replace&tables=,", "", "", "tables"},
		{"PUT /v1/plugins/p?fuel=", "", "", "fuel"},
		{"PUT /v1/plugins/p?reset=", "", "", "reset"},
		{"POST " + tbl + "/entries/delete-matching?key=*&json_key=", "", "", "json_key"},

		{"PUT " + key, "", "If-Match:", "If-Match is empty"},
		{"DELETE " + key, "", "If-Match: ", "If-Match is empty"},
		{"PUT " + key, "", "If-None-Match:", "If-None-Match is empty"},
		{"PUT " + key, "", "Idempotency-Key:", "Idempotency-Key is empty"},
		{"PUT " + key, "", "Idempotency-Key:a\nIdempotency-Key:b", "more than once"},
		{"PUT " + key, "x", "Content-Range:bytes 0-0/4", "Content-Range"},
		{"PUT " + key, "", "If-Unmodified-Since:Sat, 01 Jan 2000 00:00:00 GMT", "If-Match"},
		{"PUT " + key, "", "Kvnode-Ttl-Ms:1000", "?ttl="},
		{"PUT " + key, "", "Kvnode-Contex:abc", "Kvnode-Contex"},
		{"POST " + tbl + "/incr?key=n", "", "If-Match:", "If-Match"},
		{"DELETE " + tbl, "", "If-Match:" + tag, "If-Match"},
		{"DELETE " + tbl + "/entries", "", "If-Match:" + tag, "If-Match"},
		{"PUT " + tbl, "", "If-None-Match:*", "If-None-Match"},
		{"HEAD " + tbl + "/watch", "", "Last-Event-ID:now\nLast-Event-ID:start", ""},

		{"DELETE " + key, `{"version":1}`, "", "no body"},
		{"DELETE " + tbl, `{"keys":[]}`, "", "no body"},
		{"GET " + tbl + "/scan", `{"prefix":"a"}`, "", "no body"},
		{"POST " + tbl + "/handler/rollback", `{"plugin":"p"}`, "", "no body"},
		{"POST /v1/txn/sessions/s/commit", `{"if":[]}`, "", "no body"},
		{
			"PUT /v1/plugins/p", strings.Repeat("--b\r\nContent-Disposition: form-data; name=\"module\"\r\n\r\nm\r\n", 2) + "--b--\r\n",
			"Content-Type:multipart/form-data; boundary=b", "more than once",
		},
	} {
		t.Run(c.request+" "+c.header, func(t *testing.T) {
			method, target, _ := strings.Cut(c.request, " ")
			var headers []string
			for line := range strings.Lines(c.header) {
				name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
				headers = append(headers, name, value)
			}
			got := do(t, addr, method, target, c.body, headers...)
			require.Equal(t, http.StatusBadRequest, got.status, got.body)
			require.Contains(t, strings.ReplaceAll(got.body, `\"`, `"`), c.says)
		})
	}
	require.Equal(t, tag, do(t, addr, http.MethodGet, key, "").header.Get("ETag"), "nothing was written")
}

func TestWhatChangesNoMeaningIsAccepted(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	const key = "/v1/tables/t/keys/k"
	require.Equal(t, http.StatusOK, do(t, addr, http.MethodPut, key, "\x1f\x8b", "Content-Encoding", "gzip", "X-Trace", "").status)
	require.Equal(t, "\x1f\x8b", do(t, addr, http.MethodGet, key, "", "If-None-Match", "", "Range", "bytes=0-0").body)
	require.Equal(t, http.StatusOK, do(t, addr, http.MethodGet, "/v1/tables/t/scan?key=&value=&prefix=&after=", "").status)
	require.Equal(t, http.StatusOK, do(t, addr, http.MethodDelete, key, "{}").status)
	require.Equal(t, http.StatusOK, do(t, addr, http.MethodPost, "/v1/tables/t/entries", `{"Entries":[{"Key":"k","Value":"v","expires":null}]}`).status)
	_, err := newPlainClient(t, addr).Put(t.Context(), "t", []kv.KV{{Key: "k", Value: []byte("w")}}, rest.WithContext(""), rest.WithAck(""))
	require.NoError(t, err, "in Go the zero value is no option")
	e, err := store.Get(t.Context(), "t", "k")
	require.NoError(t, err)
	require.Equal(t, "w", string(e.Value))
}

func TestEmptyContextHasSeenNothingAndReplacesNothing(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	const key = "/v1/tables/t/keys/k"
	require.Equal(t, http.StatusOK, do(t, addr, http.MethodPut, key, "first", "Kvnode-Context", "").status)
	require.Equal(t, http.StatusPreconditionFailed, do(t, addr, http.MethodPut, key, "second", "Kvnode-Context", "").status)
	require.Equal(t, http.StatusPreconditionFailed, do(t, addr, http.MethodDelete, key, "", "Kvnode-Context", `""`).status)
	require.Equal(t, "first", do(t, addr, http.MethodGet, key, "").body)
}

func TestReadHonoursIfMatch(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	const key = "/v1/tables/t/keys/k"
	old := do(t, addr, http.MethodPut, key, "1").header.Get("ETag")
	require.Equal(t, "1", do(t, addr, http.MethodGet, key, "", "If-Match", old).body)
	do(t, addr, http.MethodPut, key, "2")
	require.Equal(t, http.StatusPreconditionFailed, do(t, addr, http.MethodGet, key, "", "If-Match", old).status)
}
