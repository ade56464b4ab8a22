package cli_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli"
	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestBenchCleansUpOrReportsLeftovers(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		args string
		// instead handles the requests with this method in place of the node.
		method string
		// The node itself answers the first spared of them. With isApplied it also applies the
		// rest, but its responses are lost.
		spared     int32
		isApplied  bool
		instead    func(w http.ResponseWriter, r *http.Request, interrupt func())
		code, left int
		said       string
	}{
		"as a table":   {args: "--time 4ms", said: `(?m)^all +latency +4 +0 `},
		"as JSON":      {args: "--time 4ms --output json", said: `(?s)"put": ?\{\s*"requests": ?2,.*"p999_ns": ?[1-9]`},
		"short values": {args: "--time 4ms --value-bytes 1", said: `(?m)^get +latency +2 +0 `},
		"interrupted": {
			args: "--time 1h", method: http.MethodGet, said: "interrupted",
			instead: func(_ http.ResponseWriter, r *http.Request, interrupt func()) { interrupt(); <-r.Context().Done() },
		},
		"wrong values": {
			args: "--time 4ms", method: http.MethodGet, code: rest.ExitError, said: "2 of 4 requests failed.*does not have the value",
			instead: func(w http.ResponseWriter, _ *http.Request, _ func()) {
				w.Header().Set("ETag", `"x"`)
				w.Header().Set("Content-Type", "application/octet-stream")
				_, _ = io.WriteString(w, "wrong")
			},
		},
		"the drop fails": {
			args: "--time 4ms", method: http.MethodDelete, spared: 1, code: rest.ExitUnavailable, left: 1, said: "(?s)P99.*kvnode table drop bench-[0-9a-f]{16}",
			instead: func(http.ResponseWriter, *http.Request, func()) { panic(http.ErrAbortHandler) },
		},
		"no right to drop": {
			args: "--time 4ms", method: http.MethodDelete, code: rest.ExitDenied, said: "no table was created",
			instead: func(w http.ResponseWriter, _ *http.Request, _ func()) {
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(http.StatusForbidden)
				_, _ = io.WriteString(w, `{"code":"forbidden","message":"not allowed"}`)
			},
		},
		"the answer to create is lost": {
			method: http.MethodPut, isApplied: true, code: rest.ExitUnavailable, said: "create table bench-",
			instead: func(http.ResponseWriter, *http.Request, func()) { panic(http.ErrAbortHandler) },
		},
		"create may be under way": {
			method: http.MethodPut, code: rest.ExitUnavailable, said: "kvnode table drop bench-[0-9a-f]{16}",
			instead: func(http.ResponseWriter, *http.Request, func()) { panic(http.ErrAbortHandler) },
		},
		"no other node": {args: "--ack one --timeout 2s", code: rest.ExitUnavailable, said: "write the keys"},
		"a wrong level": {args: "--ack most", code: rest.ExitUsage, said: "most"},
		"no rate":       {args: "--rate 0", code: rest.ExitUsage, said: "--rate must be between 1 and 1000000, not 0"},
		"no time":       {args: "--time 0s", code: rest.ExitUsage, said: "positive duration"},
		"too much data": {args: "--value-bytes 8000000", code: rest.ExitUsage, said: "256 MiB.*fewer --keys"},
		"a table":       {args: "bench", code: rest.ExitUsage, said: "bench"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := resttest.New(t)
			_, err := store.CreateTable(t.Context(), "bench", kv.TableOptions{})
			require.NoError(t, err)
			server, err := httpserver.NewServer(httpserver.Config{Store: store})
			require.NoError(t, err)
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			var seen atomic.Int32
			node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == tc.method && seen.Add(1) > tc.spared {
					if tc.isApplied {
						server.ServeHTTP(httptest.NewRecorder(), r)
					}
					tc.instead(w, r, interrupt)
					return
				}
				server.ServeHTTP(w, r)
			}))
			defer node.Close()

			var said bytes.Buffer
			code := cli.Run(ctx, strings.Fields("kvnode bench --keys 40 --addr "+node.URL+" "+tc.args), strings.NewReader(""), &said, &said)
			require.Equal(t, tc.code, code, said.String())
			require.Regexp(t, tc.said, said.String())
			tables, err := store.Tables(t.Context())
			require.NoError(t, err)
			require.Len(t, tables, 1+tc.left)
			require.Equal(t, "bench", tables[0].Name)
			require.Zero(t, tables[0].Keys)
		})
	}
}
