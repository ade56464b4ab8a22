package conformance_test

import (
	"errors"

	"github.com/kvnode/kvnode/kv"
)

func bagVerbs() []verb {
	several := []kv.KV{{Key: "a", Values: [][]byte{[]byte("avocado"), []byte("acorn")}}}
	addAvocado := func(f *fixture) error { // only a bag keeps apple then, so put that last
		return errOf(f.node.Put(f.ctx, f.table, []kv.KV{{Key: "a", Value: []byte("avocado")}, {Key: "a", Value: []byte("apple")}}))
	}
	const removed, removedFromBag = "b=berry n=41", "a=avocado b=berry n=41"
	return []verb{{
		name: "add several values to a key", method: "Put", after: "a=acorn+apple+avocado b=berry n=41",
		library: func(f *fixture) (any, error) { return f.node.Put(f.ctx, f.table, several) },
		http:    func(f *fixture) (any, error) { return f.client.Put(f.ctx, f.table, several) },
	}, {
		name: "remove an exact value", method: "Remove", command: "del $TABLE a --value apple", prepare: addAvocado, after: removed, afterInBag: removedFromBag,
		shared: func(f *fixture, s store) (any, error) { return s.Remove(f.ctx, f.table, "a", []byte("apple")) },
	}, {
		name: "remove an exact value in a transaction", method: "Txn", command: "txn remove $TABLE a apple", prepare: addAvocado, after: removed, afterInBag: removedFromBag,
		shared: func(f *fixture, s store) (any, error) {
			return s.Txn(f.ctx, kv.Txn{Then: []kv.Step{{Op: kv.OpRemove, Table: f.table, Key: "a", Value: []byte("apple")}}})
		},
	}}
}

func indexVerbs() []verb {
	const oslo = `{"city":"Oslo"}`
	inOslo := kv.Query{Index: kv.IndexQuery{Field: "city", Equal: "Oslo"}}
	addUsers := func(f *fixture) error {
		return errOf(f.node.Put(f.ctx, f.table, []kv.KV{{Key: "u", Value: []byte(oslo)}, {Key: "v", Value: []byte(`{"city":"Bern"}`)}}))
	}
	addIndex := func(f *fixture) error {
		return errors.Join(addUsers(f), errOf(f.await(f.node.AddIndex(f.ctx, f.table, kv.Index{Field: "city"}))))
	}
	return []verb{{
		name: "add an index", method: "AddIndex", command: "table index add $TABLE city", prepare: addUsers,
		shared: func(f *fixture, s store) (any, error) {
			return f.await(s.AddIndex(f.ctx, f.table, kv.Index{Field: "city"}))
		},
		check: func(f *fixture) bool { return f.info().Indexes[0].Ready && f.info().Indexes[0].Rows == 2 },
	}, {
		name: "add a unique index", method: "AddIndex", command: "table index add $TABLE city --unique", prepare: addUsers,
		shared: func(f *fixture, s store) (any, error) {
			return f.await(s.AddIndex(f.ctx, f.table, kv.Index{Field: "city", Unique: true}))
		},
		check: func(f *fixture) bool {
			return errors.Is(f.node.Set(f.ctx, f.table, "w", []byte(oslo)), kv.ErrDuplicate)
		},
	}, {
		name: "index the elements of an array", method: "AddIndex", command: "table index add $TABLE tags --each",
		prepare: func(f *fixture) error { return f.node.Set(f.ctx, f.table, "u", []byte(`{"tags":["go","db"]}`)) },
		shared: func(f *fixture, s store) (any, error) {
			return f.await(s.AddIndex(f.ctx, f.table, kv.Index{Field: "tags", Each: true}))
		},
		check: func(f *fixture) bool { return f.info().Indexes[0].Each && f.info().Indexes[0].Rows == 2 },
	}, {
		name: "drop an index", method: "DropIndex", command: "table index drop $TABLE city", prepare: addIndex,
		shared: func(f *fixture, s store) (any, error) { return nil, s.DropIndex(f.ctx, f.table, "city") },
		check:  func(f *fixture) bool { return len(f.info().Indexes) == 0 },
	}, {
		name: "read an index", method: "Scan", command: "scan $TABLE --index city", prepare: addIndex, want: "Bern.*Oslo",
		shared: func(f *fixture, s store) (any, error) {
			return collect(s.Scan(f.ctx, f.table, kv.Query{Index: kv.IndexQuery{Field: "city", From: kv.Null{}}}))
		},
	}, {
		name: "count by an index", method: "Count", command: "scan $TABLE --count --index city --equal Oslo", prepare: addIndex, want: `^1\b`,
		shared: func(f *fixture, s store) (any, error) { return s.Count(f.ctx, f.table, inOslo) },
	}, {
		name: "read an index in a transaction", method: "Txn", prepare: addIndex, want: "^u=" + oslo + "$",
		shared: func(f *fixture, s store) (any, error) {
			result, err := s.Txn(f.ctx, kv.Txn{Then: []kv.Step{{Op: kv.OpScan, Table: f.table, Query: inOslo}}})
			if err != nil {
				return nil, err
			}
			return pairs(result.Pages[0].Entries), nil
		},
	}}
}

func transformVerbs() []verb {
	return []verb{{
		name: "transform all values", method: "Transform", command: "table transform $TABLE calc set$SPACEx", after: "a=x b=x n=x",
		shared: func(f *fixture, s store) (any, error) {
			return f.await(s.Transform(f.ctx, f.table, kv.Transform{Plugin: "calc", Arg: []byte("set x")}))
		},
	}, {
		// No transform is running, because a test could not keep it from finishing first.
		name: "cancel a transform", method: "CancelTransform", command: "table transform $TABLE --cancel", wantErr: kv.ErrNoTransform,
		shared: func(f *fixture, s store) (any, error) { return nil, s.CancelTransform(f.ctx, f.table) },
	}}
}

// await waits for a job, unless starting it has failed.
func (f *fixture) await(job kv.Job, err error) (kv.Job, error) {
	if err != nil {
		return job, err
	}
	return f.client.AwaitJob(f.ctx, job, nil)
}
