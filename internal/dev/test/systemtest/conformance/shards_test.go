package conformance_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
)

// shardedOptions has a minimum that keeps the fixture's two shards from merging.
func shardedOptions() kv.TableOptions {
	return kv.TableOptions{Consistency: kv.Strong, Shards: kv.ShardPolicy{Min: 2, Max: 4, Separator: "/"}}
}

func (f *fixture) isSharded() bool { return !f.kind.options.Shards.IsZero() }

func hasShards(n int) func(*fixture) bool {
	return func(f *fixture) bool {
		shards, err := f.node.Shards(f.ctx, f.table)
		return err == nil && len(shards) == n
	}
}

func shardVerbs() []verb {
	return []verb{{
		name: "change the limits of shards", method: "AlterTable", command: "table alter $TABLE --shards 2..8", isOption: true,
		shared: func(f *fixture, s store) (any, error) {
			return s.AlterTable(f.ctx, f.table, kv.TableOptions{Shards: kv.ShardPolicy{Max: 8}})
		},
		check: func(f *fixture) bool { return f.info().Options.Shards.Max == 8 },
	}, {
		name: "list shards", method: "Shards", command: "table shards $TABLE", want: `\bb\b.*\bb\b`,
		shared: func(f *fixture, s store) (any, error) { return s.Shards(f.ctx, f.table) },
	}, {
		name: "split a shard", method: "SplitShard", command: "table shards $TABLE split n", check: hasShards(3),
		shared: func(f *fixture, s store) (any, error) { return nil, s.SplitShard(f.ctx, f.table, "n") },
	}, {
		name: "merge two shards", method: "MergeShard", command: "table shards $TABLE merge n", check: hasShards(2),
		prepare: func(f *fixture) error { return f.node.SplitShard(f.ctx, f.table, "n") },
		shared:  func(f *fixture, s store) (any, error) { return nil, s.MergeShard(f.ctx, f.table, "n") },
	}}
}

// keyGroupVerbs are the verbs that are limited to one key group. Each deletes both keys of the group g/.
func keyGroupVerbs() []verb {
	txn := func(f *fixture) kv.Txn {
		return kv.Txn{Then: []kv.Step{{Op: kv.OpDelete, Table: f.table, Key: "g/1"}, {Op: kv.OpDelete, Table: f.table, Key: "g/2"}}}
	}
	return []verb{{
		method: "Transact", library: func(f *fixture) (any, error) {
			return nil, f.node.Transact(f.ctx, func(tx *kvnode.Tx) error {
				return errors.Join(tx.Delete(f.table, "g/1"), tx.Delete(f.table, "g/2"))
			}, kvnode.InKeyGroup(f.table, "g/"))
		},
	}, {
		method: "Txn", command: "txn del $TABLE g/1 del $TABLE g/2",
		shared: func(f *fixture, s store) (any, error) { return s.Txn(f.ctx, txn(f)) },
	}, {
		method: "Converse", shared: func(f *fixture, s store) (any, error) {
			ctx := kv.WithCallOptions(f.ctx, kv.CallOptions{KeyGroup: kv.KeyGroup{Table: f.table, Key: "g/"}})
			return s.Converse(ctx, func(part kv.TxnPart) error { return errOf(part(txn(f))) })
		},
	}, {
		method: "CallCommand", command: "call $TABLE calc g/1 --with-key g/2 del",
		shared: func(f *fixture, s store) (any, error) {
			return s.CallCommand(f.ctx, f.table, kv.FunctionCall{Plugin: "calc", Keys: []string{"g/1", "g/2"}, Arg: []byte("del")})
		},
	}}
}

func TestShardedTables(t *testing.T) {
	t.Parallel()
	node, client := start(t)
	replica, err := kvnode.OpenReplica(t.Context(), kvnode.ReplicaConfig{Follow: []string{node.HTTPAddr()}, HTTP: "127.0.0.1:0", Tables: []string{"*"}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, replica.Close(context.WithoutCancel(t.Context()))) })
	tests := map[string]func(*fixture){"requests": testShardRequests, "replica": testReplicaForwardsShardedTable}
	for _, v := range keyGroupVerbs() {
		v.after, v.prepare = seeded, func(f *fixture) error { return errOf(node.Put(f.ctx, f.table, []kv.KV{{Key: "g/1"}, {Key: "g/2"}})) }
		for _, via := range v.interfaces() {
			tests[v.method+"-"+via.name] = func(f *fixture) { require.Equal(f, works, f.try(v, via.call)) }
		}
	}
	for table, test := range tests {
		t.Run(table, func(t *testing.T) {
			t.Parallel()
			test(&fixture{T: t, ctx: t.Context(), node: node, replica: replica, client: client, kind: kind{options: shardedOptions()}, table: table})
		})
	}
}

func testShardRequests(f *fixture) {
	for _, kind := range []string{``, `"local":true,`, `"copies":2,`, `"owned":"15s",`} {
		f.expect(`PUT /v1/tables/$TABLE {`+kind+`"shards":{"max":4}}`, 400, "--consistency strong")
	}
	for _, policy := range []string{
		`null`, `{}`, `4`, `{"max":0}`, `{"max":4,"Max":5}`, `{"max":4,"size":1}`, `{"max":4,"separator":""}`, `{"max":4,"bytes":0}`, `{"max":4,"keys":null}`,
	} {
		f.expect(`PUT /v1/tables/$TABLE {"consistency":"strong","shards":`+policy+`}`, 400, `"code":"bad_request"`)
	}
	f.expect(`PUT /v1/tables/$TABLE {"consistency":"strong","shards":{"min":2,"max":4}}`, 200, `"max":4`)
	for _, target := range []string{
		"/shards/split", "/shards/split?key=", "/shards/merge?key=a&key=b", "/shards/split?key=a&timeout_ms=soon",
		"/v1/txn/sessions?key=a", "/v1/txn/sessions?table=$TABLE", "/v1/txn/sessions?table=&key=",
	} {
		f.expect("POST "+target, 400, `"code":"bad_`)
	}
	f.expect(`POST /shards/merge?key=a`, 400, `"code":"unsupported"`, "Idempotency-Key", "once")
	f.expect(`POST /shards/split?key=%FF`, 204, "")
	f.expect(`GET /shards`, 200, `"from":"","to_base64":"/w=="`)
}

func testReplicaForwardsShardedTable(f *fixture) {
	f.seed()
	require.NoError(f, f.replica.AwaitTables(f.ctx, f.table))
	all, err := collect(f.replica.Scan(kv.WithCallOptions(f.ctx, kv.CallOptions{Local: true}), f.table, kv.Query{}))
	require.NoError(f, err)
	require.Equal(f, seeded, all)
	require.ErrorIs(f, f.replica.View(f.ctx, func(v *readreplica.View) error { return errOf(v.Get(f.table, "a")) }), kv.ErrUnsupported)
	require.NoError(f, errors.Join(f.replica.SplitShard(f.ctx, f.table, "n"), f.replica.MergeShard(f.ctx, f.table, "b")))
	shards, err := f.replica.Shards(f.ctx, f.table)
	require.NoError(f, err)
	require.Equal(f, "n", shards[0].To)
}
