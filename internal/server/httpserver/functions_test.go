package httpserver_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// callEchoStore replies to a call with a description of it. The plugins "refuse" and "trap" fail,
// with the argument as the reason.
type callEchoStore struct{ *resttest.Store }

func (callEchoStore) HasConsistentTables() bool { return true }

func (s callEchoStore) CallCommand(ctx context.Context, table string, c kv.FunctionCall, o kv.WriteOptions) (kv.FunctionResult, error) {
	return s.echo(ctx, fmt.Sprintf("command ack=%s on %s", o.Ack, table), c)
}

func (s callEchoStore) CallQuery(ctx context.Context, table string, c kv.FunctionCall) (kv.FunctionResult, error) {
	return s.echo(ctx, "query on "+table, c)
}

func (callEchoStore) echo(ctx context.Context, verb string, c kv.FunctionCall) (kv.FunctionResult, error) {
	if c.Plugin == "refuse" || c.Plugin == "trap" {
		return kv.FunctionResult{}, &kv.FunctionError{Trapped: c.Plugin == "trap", Reason: string(c.Arg), SHA256: "ab"}
	}
	o := kv.CallOptionsOf(ctx)
	o.Report(kv.VersionInfo{Version: 7})
	reply := fmt.Appendf(nil, "%s: %s %s %s if_exists=%t local=%t once=%s", verb, c.Plugin, c.Keys, c.Arg, c.IfExists, o.Local, strings.TrimSpace(o.IdempotencyKey))
	return kv.FunctionResult{Reply: reply, SHA256: "ab"}, nil
}

func simpleCall() kv.FunctionCall { return kv.FunctionCall{Plugin: "p", Keys: []string{"k"}} }

func TestCallReachesTheStoreUnchangedAlsoThroughANodeThatIsNotReady(t *testing.T) {
	t.Parallel()
	ready, starting := start(t, callEchoStore{resttest.New(t)}), callEchoStore{resttest.New(t)}
	starting.SetReady(false, ready)
	for _, addr := range []string{ready, start(t, starting)} {
		var versions []uint64
		ctx := kv.WithCallOptions(t.Context(), kv.CallOptions{Local: true, IdempotencyKey: "id", Report: func(v kv.VersionInfo) { versions = append(versions, v.Version) }})
		client := newClient(t, addr)
		result, err := client.CallCommand(ctx, "t", kv.FunctionCall{Plugin: "p@2", Keys: []string{"<é>", "\xff"}, Arg: []byte("\xfe"), IfExists: true}, kv.WithAck(kv.AckAll))
		require.NoError(t, err)
		require.Equal(t, kv.FunctionResult{Reply: []byte("command ack=all on t: p@2 [<é> \xff] \xfe if_exists=true local=false once=id"), SHA256: "ab"}, result)
		result, err = client.CallQuery(ctx, "t", kv.FunctionCall{Plugin: "p", Keys: []string{"k"}, Arg: []byte("x")})
		require.NoError(t, err)
		require.Equal(t, "query on t: p [k] x if_exists=false local=true once=", string(result.Reply))
		require.Equal(t, []uint64{7, 7}, versions)
	}
}

func TestRefusalsAndTrapsKeepTheirReasonAndModule(t *testing.T) {
	t.Parallel()
	addr := start(t, callEchoStore{resttest.New(t)})
	for plugin, code := range map[string]string{"refuse": "refused", "trap": "trapped"} {
		got := do(t, addr, http.MethodPost, "/v1/tables/t/call", `{"plugin":"`+plugin+`","keys":["k"]}`)
		require.Equal(t, http.StatusUnprocessableEntity, got.status)
		require.Equal(t, code, got.code(t))

		_, err := newClient(t, addr).CallCommand(t.Context(), "t", kv.FunctionCall{Plugin: plugin, Keys: []string{"k"}, Arg: []byte("sold\nout")})
		var failure *kv.FunctionError
		require.ErrorAs(t, err, &failure)
		require.Equal(t, &kv.FunctionError{Trapped: plugin == "trap", Reason: "sold\nout", SHA256: "ab"}, failure)
	}
}

func TestMalformedCallsAreRefused(t *testing.T) {
	t.Parallel()
	addr := start(t, callEchoStore{resttest.New(t)})
	const valid = `{"plugin":"p","keys":["a",{"key":"b"},{"key_base64":"Yw=="}],"arg_base64":"eA=="}`
	require.Contains(t, do(t, addr, http.MethodPost, "/v1/tables/t/call", valid).body, "p [a b c] x")
	for _, fields := range []string{
		`"key":"k"`, `"keys":"k"`, `"keys":[1]`, `"keys":[null]`, `"keys":[{}]`, `"keys":["\ud800"]`, `"keys":[{"key":"a","key":"b"}]`,
		`"keys":[{"key":"a","value":"b"}]`, `"keys":["a"],"keys":["b"]`, `"keys":["k"],"arg":{"take":2}`,
		`"keys":["k"],"arg":"x","arg_base64":"eA=="`, `"keys":["k"],"if_exists":null`,
	} {
		require.Equal(t, "bad_request", do(t, addr, http.MethodPost, "/v1/tables/t/call", `{"plugin":"p",`+fields+`}`).code(t), fields)
	}
	for _, target := range []string{"call?ttl=1h", "call?read=local", "call?ack=most", "query?ack=all"} {
		require.Equal(t, "bad_request", do(t, addr, http.MethodPost, "/v1/tables/t/"+target, valid).code(t), target)
	}
	require.Equal(t, "bad_request", do(t, addr, http.MethodPost, "/v1/tables/t/call", valid, "If-Match", `"1"`).code(t))
	require.Equal(t, "bad_call", do(t, addr, http.MethodPost, "/v1/tables/t/call", valid+strings.Repeat(" ", 7<<20)).code(t))

	_, err := newPlainClient(t, addr).CallCommand(t.Context(), "t", simpleCall(), kv.IfAbsent())
	require.ErrorIs(t, err, kv.ErrBadCall, "the client must not drop a condition")
}

func TestLargestCallFitsInABodyEvenIfEveryByteIsEscaped(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	call := kv.FunctionCall{Plugin: "p", Arg: make([]byte, kv.MaxCallBytes)}
	for i := range kv.MaxCallKeys {
		call.Keys = append(call.Keys, strings.Repeat("\x00", kv.MaxKeyBytes-i))
	}
	result, err := newPlainClient(t, start(t, callEchoStore{resttest.New(t)})).CallCommand(t.Context(), "t", call)
	require.NoError(t, err)
	require.Greater(t, len(result.Reply), kv.MaxCallBytes)
}

func TestCommandThatMayHaveArrivedIsNotRepeatedButAQueryIs(t *testing.T) {
	t.Parallel()
	ctx := kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: "id"}) // an eventual table would ignore it
	spare := newFakeNode(t, accepting, func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, `{"reply":"r"}`) })
	for _, does := range []http.HandlerFunc{dies, refusesWith("outcome_unknown"), refusesWith("trapped")} {
		first := newFakeNode(t, accepting, does)
		_, err := patientClient(t, first.URL, spare.URL).CallCommand(ctx, "t", simpleCall())
		require.Error(t, err)
		require.Equal(t, []int{1, 0}, []int{int(first.asked.Load()), int(spare.asked.Load())})
	}
	result, err := patientClient(t, newFakeNode(t, accepting, dies).URL, spare.URL).CallQuery(ctx, "t", simpleCall())
	require.NoError(t, err)
	require.Equal(t, "r", string(result.Reply))
}
