package conformance_test

import (
	"errors"

	"github.com/kvnode/kvnode/kv"
)

// functionVerbs use testdata/modules/functions.wasm, which is installed as calc.
func functionVerbs() []verb {
	calc := func(arg string, keys ...string) kv.FunctionCall {
		return kv.FunctionCall{Plugin: "calc", Keys: keys, Arg: []byte(arg)}
	}
	reply := func(r kv.FunctionResult, err error) (any, error) { return string(r.Reply), err }
	return []verb{{
		name: "call a command", method: "CallCommand", command: "call $TABLE calc n add$SPACE1", want: "^42$", after: "a=apple b=berry n=42",
		shared: func(f *fixture, s store) (any, error) {
			return reply(s.CallCommand(f.ctx, f.table, calc("add 1", "n")))
		},
	}, {
		name: "call a command on several keys", spansKeyGroups: true, method: "CallCommand", command: "call $TABLE calc a --with-key b del", want: "^apple$", after: "n=41",
		shared: func(f *fixture, s store) (any, error) {
			return reply(s.CallCommand(f.ctx, f.table, calc("del", "a", "b")))
		},
	}, {
		name: "call a command on all keys", method: "CallCommand", command: "call $TABLE calc --all add$SPACE1", after: "a=apple b=berry n=42",
		shared: func(f *fixture, s store) (any, error) {
			return kv.CallAll(f.ctx, s, f.table, kv.RangeCall{Plugin: "calc", Arg: []byte("add 1")})
		},
	}, {
		name: "call a command once, under an idempotency key", method: "CallCommand", after: "a=apple b=berry n=42",
		command: "call $TABLE calc n add$SPACE1 --idempotency-key $TABLE; call $TABLE calc n add$SPACE1 --idempotency-key $TABLE",
		shared: func(f *fixture, s store) (any, error) {
			ctx := kv.WithCallOptions(f.ctx, kv.CallOptions{IdempotencyKey: f.table})
			return nil, errors.Join(errOf(s.CallCommand(ctx, f.table, calc("add 1", "n"))), errOf(s.CallCommand(ctx, f.table, calc("add 1", "n"))))
		},
	}, {
		name: "call a query", method: "CallQuery", command: "query $TABLE calc a get", want: "^apple$",
		shared: func(f *fixture, s store) (any, error) { return reply(s.CallQuery(f.ctx, f.table, calc("get", "a"))) },
	}, {
		name: "call a query on several keys", spansKeyGroups: true, method: "CallQuery", command: "query $TABLE calc a --with-key b get", want: "^apple,berry$",
		shared: func(f *fixture, s store) (any, error) {
			return reply(s.CallQuery(f.ctx, f.table, calc("get", "a", "b")))
		},
	}}
}
