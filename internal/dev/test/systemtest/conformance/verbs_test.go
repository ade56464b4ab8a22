package conformance_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// call runs a verb on the fixture's table.
type call func(f *fixture) (result any, err error)

// verb is one row of the published table.
type verb struct {
	name   string
	method string // of kvnode.Node

	// prepare runs after the table has been seeded. It may fail with ErrUnsupported.
	prepare func(f *fixture) error

	// shared stands for both library and http, where the node and the client have the same signature.
	shared        func(f *fixture, s store) (any, error)
	library, http call
	command       string // with the placeholders of fixture.expand

	want    string // a regular expression for the result, or for the command's output
	wantErr error
	after   string // the table's contents afterwards; empty means unchanged
	check   func(f *fixture) bool
	// afterInBag replaces after for a bag, in which a put adds a value.
	afterInBag string
	// isOption says that the row is about a table option, which a kind may reject with ErrBadOption.
	isOption bool
	// spansKeyGroups says that the verb is atomic, and that its keys are in several key groups.
	spansKeyGroups bool
}

// makeThreeWay gives the table a three-way handler, if its kind can have one.
func makeThreeWay(f *fixture) error {
	_, err := f.node.ActivateAs(f.ctx, f.table, "first", kv.MergeThreeWay)
	if errors.Is(err, kv.ErrBadOption) {
		return nil
	}
	return err
}

// startHistory gives the table a history with one creation, if its kind can have one.
func startHistory(f *fixture) error {
	if !reflect.DeepEqual(f.kind.options, kv.TableOptions{Storage: kv.OnDisk}) {
		return nil // see TestTablesWithoutAHistoryRefuseItsVerbs
	}
	if err := f.node.DropTable(f.ctx, f.table); err != nil {
		return err
	}
	if _, err := f.node.CreateTable(f.ctx, f.table, kv.TableOptions{Documents: true, History: "1d"}); err != nil {
		return err
	}
	return f.node.Set(f.ctx, f.table, "n", []byte("41"))
}

type via struct {
	name string
	call call
}

// interfaces returns the ways in which the verb can be called.
func (v verb) interfaces() []via {
	all := []via{{"library", v.library}, {"http", v.http}}
	if v.shared != nil {
		all[0].call = func(f *fixture) (any, error) { return v.shared(f, f.node) }
		all[1].call = func(f *fixture) (any, error) { return v.shared(f, f.client) }
	}
	if overHTTP := all[1].call; overHTTP != nil {
		all = append(all, via{"replica", func(f *fixture) (any, error) {
			f.useReplica()
			return overHTTP(f)
		}})
	}
	if v.command != "" {
		all = append(all, via{"command", func(f *fixture) (any, error) {
			var stdout any
			var err error
			for line := range strings.SplitSeq(v.command, ";") {
				if err == nil {
					stdout, err = f.command(line)
				}
			}
			return stdout, err
		}})
	}
	return slices.DeleteFunc(all, func(v via) bool { return v.call == nil })
}

// synopsis returns the command's name and its first flag, without operands.
func (v verb) synopsis() string {
	line, _, _ := strings.Cut(v.command, ";")
	line, _, _ = strings.Cut(line, " -- ")
	name, _, _ := strings.Cut(line, " $")
	if strings.HasPrefix(name, "txn ") {
		return "txn"
	}
	if _, flags, ok := strings.Cut(line, " --"); ok && !strings.Contains(name, "--") {
		name += " --" + strings.Fields(flags)[0]
	}
	return name
}

// store is the methods that *kvnode.Node and *rest.Client have with the same signature.
type store interface {
	kv.FunctionCaller
	kv.HandlerConfigurer
	kv.Indexer
	kv.MergeActivator
	kv.Remover
	kv.ShardManager
	kv.Transformer

	CreateTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error)
	AlterTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error)
	Tables(ctx context.Context) ([]kv.TableInfo, error)
	Table(ctx context.Context, name string) (kv.TableInfo, error)
	ClearTable(ctx context.Context, name string) error
	DropTable(ctx context.Context, name string) error
	Backup(ctx context.Context, w io.Writer, opts ...kv.BackupOption) error

	Get(ctx context.Context, table, key string) (kv.Entry, error)
	GetMany(ctx context.Context, table string, keys []string) ([]kv.Entry, error)
	Match(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Entry, error]
	Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error]
	ScanPage(ctx context.Context, table string, q kv.Query) (kv.Page, error)
	Count(ctx context.Context, table string, q kv.Query) (int, error)
	WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error)

	Modify(ctx context.Context, table, key string, fn kv.UpdateFunc, opts ...kv.WriteOption) (kv.Written, error)
	Save(ctx context.Context, table string, seen kv.Entry, value []byte, opts ...kv.WriteOption) (kv.Entry, error)

	OpenValue(ctx context.Context, table, key string) (io.ReadSeekCloser, error)
	kv.SiblingOpener
	kv.ContentVerifier
	CheckContent(ctx context.Context, table string) (kv.ContentCheck, error)

	Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error)
	Converse(ctx context.Context, run func(kv.TxnPart) error) (uint64, error)
	kv.Locker

	Explain(ctx context.Context, table, key string) (kv.Explanation, error)
	Conflicts(ctx context.Context, opts ...kv.JournalOption) ([]kv.Conflict, error)
	Settle(ctx context.Context, table string, keys ...string) (kv.Settlement, error)
	Replay(ctx context.Context, q kv.ReplayQuery) ([]kv.Replayed, error)
	Activate(ctx context.Context, table, plugin string) (kv.Handler, error)
	Rollback(ctx context.Context, table string) (kv.Handler, error)
	Disable(ctx context.Context, table string) (kv.Handler, error)
	ActivateShadow(ctx context.Context, table, plugin string) (kv.Handler, error)
	Shadow(ctx context.Context, table string) (kv.ShadowReport, error)
	EndShadow(ctx context.Context, table string) (kv.ShadowReport, error)
}

func verbs() []verb {
	return slices.Concat(tableVerbs(), writeVerbs(), updateVerbs(), readVerbs(), watchPreviousVerbs(), transactionVerbs(),
		contentVerbs(), bagVerbs(), indexVerbs(), functionVerbs(), transformVerbs(), shardVerbs(), lockVerbs(), conflictVerbs(), handlerVerbs())
}

func tableVerbs() []verb {
	drop := func(f *fixture) error { return f.node.DropTable(f.ctx, f.table) }
	backUp := func(f *fixture, s store) (any, error) {
		var file bytes.Buffer
		err := s.Backup(f.ctx, &file, kv.BackupTables(f.table))
		return nil, errors.Join(err, os.WriteFile(f.file, file.Bytes(), 0o600))
	}
	restore := func(f *fixture) (any, error) { return f.node.Restore(f.ctx, f.backup()) }
	hasItsKind := func(f *fixture) bool { // creating is idempotent only with the same options
		return errOf(f.node.CreateTable(f.ctx, f.table, f.kind.options)) == nil
	}
	return []verb{{
		name: "create a table", method: "CreateTable", command: "table create $TABLE $KIND", prepare: drop, after: "empty", check: hasItsKind,
		shared: func(f *fixture, s store) (any, error) { return s.CreateTable(f.ctx, f.table, f.kind.options) },
	}, {
		name: "list tables", method: "Tables", command: "table ls", want: `$TABLE\b`,
		shared: func(f *fixture, s store) (any, error) { return s.Tables(f.ctx) },
	}, {
		name: "describe a table", method: "Table", command: "table info $TABLE", want: `(?i)$TABLE\b.*keys\W+3\b`,
		shared: func(f *fixture, s store) (any, error) { return s.Table(f.ctx, f.table) },
	}, {
		name: "change a table's options", method: "AlterTable", command: "table alter $TABLE --ack quorum",
		shared: func(f *fixture, s store) (any, error) {
			return s.AlterTable(f.ctx, f.table, kv.TableOptions{Ack: kv.AckQuorum})
		},
		check: func(f *fixture) bool { return f.info().Options.Ack == kv.AckQuorum },
	}, {
		name: "change a table's time to live", isOption: true, method: "AlterTable", command: "table alter $TABLE --ttl 1h",
		shared: func(f *fixture, s store) (any, error) {
			return s.AlterTable(f.ctx, f.table, kv.TableOptions{TTL: "1h"})
		},
		check: func(f *fixture) bool { return f.info().Options.TTL == "1h" },
	}, {
		name: "clear a table", method: "ClearTable", command: "table clear $TABLE", after: "empty",
		shared: func(f *fixture, s store) (any, error) { return nil, s.ClearTable(f.ctx, f.table) },
	}, {
		name: "clear a table and erase its old values", method: "EraseTable", command: "table clear $TABLE --erase", after: "empty",
		library: func(f *fixture) (any, error) { return nil, f.node.EraseTable(f.ctx, f.table) },
		http:    func(f *fixture) (any, error) { return nil, f.client.EraseTable(f.ctx, f.table) },
	}, {
		name: "drop a table", method: "DropTable", command: "table drop $TABLE", after: "dropped",
		shared: func(f *fixture, s store) (any, error) { return nil, s.DropTable(f.ctx, f.table) },
	}, {
		name: "back up", method: "Backup", command: "backup $FILE $TABLE", shared: backUp,
		check: func(f *fixture) bool { return drop(f) == nil && errOf(restore(f)) == nil && f.contents() == seeded },
	}, {
		name: "restore", method: "Restore", command: "restore $FILE $TABLE", after: seeded, check: hasItsKind,
		prepare: func(f *fixture) error { return errors.Join(errOf(backUp(f, f.node)), drop(f)) },
		library: restore,
		http:    func(f *fixture) (any, error) { return f.client.Restore(f.ctx, f.backup()) },
	}}
}

func writeVerbs() []verb {
	const changed, added = "a=avocado b=berry n=41", "a=apple+avocado b=berry n=41"
	avocado := []kv.KV{{Key: "a", Value: []byte("avocado")}}
	put := func(v verb, option func(*fixture) (kv.WriteOption, rest.WriteOption)) verb {
		v.method = "Put"
		v.library = func(f *fixture) (any, error) {
			o, _ := option(f)
			return f.node.Put(f.ctx, f.table, avocado, o)
		}
		v.http = func(f *fixture) (any, error) {
			_, o := option(f)
			return f.client.Put(f.ctx, f.table, avocado, o)
		}
		return v
	}
	return []verb{
		{
			name: "write keys", method: "Put", command: "put $TABLE a avocado", after: changed, afterInBag: added,
			library: func(f *fixture) (any, error) { return f.node.Put(f.ctx, f.table, avocado) },
			http:    func(f *fixture) (any, error) { return f.client.Put(f.ctx, f.table, avocado) },
		},
		{
			name: "write one key, without a result", method: "Set", after: changed, afterInBag: added,
			library: func(f *fixture) (any, error) { return nil, f.node.Set(f.ctx, f.table, "a", []byte("avocado")) },
		},
		put(verb{name: "write if absent", command: "put $TABLE a avocado --if-absent", wantErr: kv.ErrConflict},
			func(*fixture) (kv.WriteOption, rest.WriteOption) { return kv.IfAbsent(), rest.IfAbsent() }),
		put(verb{name: "write if unchanged", command: "put $TABLE a avocado --if-unchanged $TOKEN", wantErr: kv.ErrConflict, prepare: overwriteA},
			func(f *fixture) (kv.WriteOption, rest.WriteOption) {
				return kv.IfUnchanged(f.token), rest.IfUnchanged(f.token)
			}),
		put(verb{name: "write with a causal context", command: "put $TABLE a avocado --context $TOKEN", after: changed, afterInBag: added},
			func(f *fixture) (kv.WriteOption, rest.WriteOption) {
				return kv.WithContext(f.token), rest.WithContext(f.token)
			}),
		put(verb{name: "write with a time to live", command: "put $TABLE a avocado --ttl 1h", after: changed, afterInBag: added, check: aExpires},
			func(*fixture) (kv.WriteOption, rest.WriteOption) {
				return kv.WithTTL(time.Hour), rest.WithTTL(time.Hour)
			}),
		put(verb{name: "write at the acknowledgement level all", command: "put $TABLE a avocado --ack all", after: changed, afterInBag: added},
			func(*fixture) (kv.WriteOption, rest.WriteOption) {
				return kv.WithAck(kv.AckAll), rest.WithAck(kv.AckAll)
			}),
		{
			name: "delete keys", method: "Delete", command: "del $TABLE a b", after: "n=41",
			library: func(f *fixture) (any, error) { return f.node.Delete(f.ctx, f.table, []string{"a", "b"}) },
			http:    func(f *fixture) (any, error) { return f.client.Delete(f.ctx, f.table, []string{"a", "b"}) },
		},
		{
			name: "delete keys and erase their old values", method: "Erase", command: "del $TABLE a --erase", after: "b=berry n=41",
			library: func(f *fixture) (any, error) { return f.node.Erase(f.ctx, f.table, []string{"a"}) },
			http:    func(f *fixture) (any, error) { return f.client.Erase(f.ctx, f.table, []string{"a"}) },
		},
		{
			name: "erase a prefix", method: "ErasePrefix", command: "del $TABLE --erase --prefix a --yes", after: "b=berry n=41",
			library: func(f *fixture) (any, error) { return f.node.ErasePrefix(f.ctx, f.table, "a") },
			http:    func(f *fixture) (any, error) { return f.client.ErasePrefix(f.ctx, f.table, "a") },
		},
		{
			name: "delete by pattern", method: "DeleteMatching", command: "del $TABLE --prefix a --yes", after: "b=berry n=41",
			library: func(f *fixture) (any, error) { return f.node.DeleteMatching(f.ctx, f.table, kv.Pattern{Key: "a*"}) },
			http:    func(f *fixture) (any, error) { return f.client.DeleteMatching(f.ctx, f.table, kv.Pattern{Key: "a*"}) },
		},
	}
}

func updateVerbs() []verb {
	upper := func(e kv.Entry) ([]byte, error) { return bytes.ToUpper(e.Value), nil }
	twice := func(f *fixture, incr func(context.Context) error) error {
		ctx := kv.WithCallOptions(f.ctx, kv.CallOptions{IdempotencyKey: f.table})
		return errors.Join(incr(ctx), incr(ctx))
	}
	return []verb{{
		name: "edit a value", method: "Modify", command: "edit $TABLE a -- tr a-z A-Z", after: "a=APPLE b=berry n=41",
		shared: func(f *fixture, s store) (any, error) { return s.Modify(f.ctx, f.table, "a", upper) },
	}, {
		name: "save an edit of an earlier read", method: "Save", after: "a=APPLE b=berry n=41", prepare: makeThreeWay,
		shared: func(f *fixture, s store) (any, error) {
			seen, err := s.Get(f.ctx, f.table, "a")
			if err != nil {
				return nil, err
			}
			return s.Save(f.ctx, f.table, seen, []byte("APPLE"))
		},
	}, {
		name: "apply an edit that names no version", method: "Apply", after: "a=apple b=berry c=cherry n=41", prepare: makeThreeWay,
		library: func(f *fixture) (any, error) { return f.node.Apply(f.ctx, f.table, "c", []byte("c"), []byte("cherry")) },
		http: func(f *fixture) (any, error) {
			return f.client.Apply(f.ctx, f.table, "c", []byte("c"), []byte("cherry"))
		},
	}, {
		name: "follow the edits, in a table with a history", method: "Edits", command: "edits $TABLE", want: "create", prepare: startHistory,
		library: func(f *fixture) (any, error) { return f.node.Edits(f.ctx, f.table, kv.EditFeedQuery{}) },
		http:    func(f *fixture) (any, error) { return f.client.Edits(f.ctx, f.table, kv.EditFeedQuery{}) },
	}, {
		name: "update a key with a Go function", method: "Update", after: "a=APPLE b=berry n=41",
		library: func(f *fixture) (any, error) { return f.node.Update(f.ctx, f.table, "a", upper) },
	}, {
		name: "update all keys with a Go function", method: "UpdateAll", after: "a=APPLE b=BERRY n=41",
		library: func(f *fixture) (any, error) { return f.node.UpdateAll(f.ctx, f.table, upper) },
	}, {
		name: "increment", method: "Incr", command: "incr $TABLE n", want: `\b42\b`, after: "a=apple b=berry n=42",
		library: func(f *fixture) (any, error) { return f.node.Incr(f.ctx, f.table, "n", 1) },
		http:    func(f *fixture) (any, error) { return f.client.Incr(f.ctx, f.table, "n", 1) },
	}, {
		name: "increment once, under an idempotency key", method: "Incr", after: "a=apple b=berry n=42",
		command: "incr $TABLE n --idempotency-key $TABLE; incr $TABLE n --idempotency-key $TABLE",
		library: func(f *fixture) (any, error) {
			return nil, twice(f, func(ctx context.Context) error { return errOf(f.node.Incr(ctx, f.table, "n", 1)) })
		},
		http: func(f *fixture) (any, error) {
			return nil, twice(f, func(ctx context.Context) error { return errOf(f.client.Incr(ctx, f.table, "n", 1)) })
		},
	}, {
		name: "set a key's time to live", method: "Expire", command: "expire $TABLE a 1h", check: aExpires,
		library: func(f *fixture) (any, error) { return f.node.Expire(f.ctx, f.table, "a", time.Hour) },
		http:    func(f *fixture) (any, error) { return f.client.Expire(f.ctx, f.table, "a", time.Hour) },
	}, {
		name: "remove a key's time to live", method: "Persist", command: "persist $TABLE a",
		prepare: func(f *fixture) error { return errOf(f.node.Expire(f.ctx, f.table, "a", time.Hour)) },
		library: func(f *fixture) (any, error) { return f.node.Persist(f.ctx, f.table, "a") },
		http:    func(f *fixture) (any, error) { return f.client.Persist(f.ctx, f.table, "a") },
		check:   func(f *fixture) bool { return !aExpires(f) },
	}}
}

func readVerbs() []verb {
	get := func(o kv.CallOptions) func(*fixture, store) (any, error) {
		return func(f *fixture, s store) (any, error) {
			e, err := s.Get(kv.WithCallOptions(f.ctx, o), f.table, "a")
			return textOf(e.Value, e.Values), err
		}
	}
	return []verb{
		{name: "read a key", method: "Get", command: "get $TABLE a", want: "^apple", shared: get(kv.CallOptions{})},
		{name: "read the local replica", method: "Get", command: "get $TABLE a --read local", want: "^apple", shared: get(kv.CallOptions{Local: true})},
		{name: "read at least a version", method: "Get", command: "get $TABLE a --at-least 1", want: "^apple", shared: get(kv.CallOptions{AtLeast: 1})},
		{
			name: "read only a value", method: "Value", want: "^apple$",
			library: func(f *fixture) (any, error) {
				value, _, err := f.node.Value(f.ctx, f.table, "a")
				return string(value), err
			},
			http: func(f *fixture) (any, error) {
				value, err := f.client.Value(f.ctx, f.table, "a")
				return string(value), err
			},
		},
		{
			name: "read several keys", method: "GetMany", command: "get $TABLE b a", want: "berry.*apple",
			shared: func(f *fixture, s store) (any, error) {
				entries, err := s.GetMany(f.ctx, f.table, []string{"b", "a"})
				return pairs(entries), err
			},
		},
		{
			name: "read by pattern", method: "Match", command: "match $TABLE b*", want: `\bb\W+berry`,
			shared: func(f *fixture, s store) (any, error) { return collect(s.Match(f.ctx, f.table, kv.Pattern{Key: "b*"})) },
		},
		{
			name: "scan a range", method: "Scan", command: "scan $TABLE --from b", want: `berry.*\b41\b`,
			shared: func(f *fixture, s store) (any, error) { return collect(s.Scan(f.ctx, f.table, kv.Query{From: "b"})) },
		},
		{
			name: "scan one page", method: "ScanPage", command: "scan $TABLE --limit 2", want: "apple.*berry",
			shared: func(f *fixture, s store) (any, error) {
				page, err := s.ScanPage(f.ctx, f.table, kv.Query{Limit: 2})
				return pairs(page.Entries), err
			},
		},
		{
			name: "count keys", method: "Count", command: "scan $TABLE --count", want: `^3\b`,
			shared: func(f *fixture, s store) (any, error) { return s.Count(f.ctx, f.table, kv.Query{}) },
		},
		{
			name: "watch", method: "Watch", command: "watch $TABLE a --count 1", want: "apple", prepare: keepRewritingA,
			library: func(f *fixture) (any, error) {
				return firstChange(f.node.Watch(f.ctx, f.table, kv.Pattern{Key: "a"}), nil)
			},
			http: func(f *fixture) (any, error) {
				return firstChange(f.client.Watch(f.ctx, f.table, kv.Pattern{Key: "a"}))
			},
		},
		{
			name: "watch from a resume token or the start", method: "WatchSince", command: "watch $TABLE b --since start --count 1", want: "berry",
			shared: func(f *fixture, s store) (any, error) {
				return firstChange(s.WatchSince(f.ctx, f.table, kv.Pattern{Key: "b"}, kv.SinceStart))
			},
		},
	}
}

// watchPreviousVerbs creates a second table, because the option cannot be added to the fixture's.
func watchPreviousVerbs() []verb {
	return []verb{{
		name: "create a table whose watches have previous values", method: "CreateTable", isOption: true, want: "previous apple",
		command: "table create $TABLE.2 --watch-previous $KIND;watch $TABLE.2 --count 2",
		prepare: func(f *fixture) error { return keepRewriting(f, f.table+".2") },
		shared: func(f *fixture, s store) (any, error) {
			options := f.kind.options
			options.WatchPrevious = true
			if _, err := s.CreateTable(f.ctx, f.table+".2", options); err != nil {
				return nil, err
			}
			return firstPrevious(s.WatchSince(f.ctx, f.table+".2", kv.Pattern{}, kv.SinceNow))
		},
	}}
}

func transactionVerbs() []verb {
	const after = "b=berry c=cherry n=41"
	txn := func(f *fixture) kv.Txn {
		return kv.Txn{Then: []kv.Step{{Op: kv.OpDelete, Table: f.table, Key: "a"}, {Op: kv.OpPut, Table: f.table, Key: "c", Value: []byte("cherry")}}}
	}
	return []verb{{
		name: "transaction as a Go function", spansKeyGroups: true, method: "Transact", after: after,
		library: func(f *fixture) (any, error) {
			return nil, f.node.Transact(f.ctx, func(tx *kvnode.Tx) error {
				return errors.Join(tx.Delete(f.table, "a"), tx.Put(f.table, "c", []byte("cherry")))
			})
		},
	}, {
		name: "transaction as one request", spansKeyGroups: true, method: "Txn", command: "txn del $TABLE a put $TABLE c cherry", after: after,
		shared: func(f *fixture, s store) (any, error) { return s.Txn(f.ctx, txn(f)) },
	}, {
		name: "interactive transaction", spansKeyGroups: true, method: "Converse", after: after,
		shared: func(f *fixture, s store) (any, error) {
			return s.Converse(f.ctx, func(part kv.TxnPart) error { return errOf(part(txn(f))) })
		},
	}}
}

func lockVerbs() []verb {
	const record = `{"kvnode_lock":"id","name":"anna","token":"7"}`
	hold := func(f *fixture) error { return f.node.Set(f.ctx, f.table, "l", []byte(record)) }
	return []verb{{
		name: "hold a lock", method: "Lock", command: "lock $TABLE l -- go version",
		shared: func(f *fixture, s store) (any, error) {
			l, err := s.Lock(f.ctx, f.table, "l", kv.LockOptions{})
			if err != nil {
				return nil, err
			}
			return l.Token(), l.Release()
		},
	}, {
		name: "show the holder of a lock", method: "LockHolder", command: "lock show $TABLE l", prepare: hold, want: "anna",
		shared: func(f *fixture, s store) (any, error) { return s.LockHolder(f.ctx, f.table, "l") },
	}, {
		name: "watch the holder of a lock", method: "WatchLock", prepare: hold, want: "anna",
		shared: func(f *fixture, s store) (any, error) {
			next, stop := iter.Pull2(s.WatchLock(f.ctx, f.table, "l"))
			defer stop()
			holder, err, _ := next()
			return holder, err
		},
	}}
}

func conflictVerbs() []verb {
	return []verb{{
		name: "explain a key", method: "Explain", command: "explain $TABLE a", want: "State:single|one version",
		shared: func(f *fixture, s store) (any, error) { return s.Explain(f.ctx, f.table, "a") },
	}, {
		name: "list conflicts", method: "Conflicts", command: "conflict ls --table $TABLE",
		shared: func(f *fixture, s store) (any, error) { return s.Conflicts(f.ctx, kv.OfTable(f.table)) },
	}, {
		name: "settle conflicts", method: "Settle", command: "conflict settle $TABLE --all", prepare: forkA,
		shared: func(f *fixture, s store) (any, error) { return s.Settle(f.ctx, f.table) },
		check:  func(f *fixture) bool { return len(f.entry("a").Siblings) == 1 },
	}, {
		name: "replay conflicts", method: "Replay", command: "conflict replay --table $TABLE", prepare: forkA,
		shared: func(f *fixture, s store) (any, error) { return s.Replay(f.ctx, kv.ReplayQuery{Table: f.table}) },
	}}
}

func handlerVerbs() []verb {
	rules := `{"/n":"sum"}`
	activate := func(f *fixture) error { return errOf(f.node.Activate(f.ctx, f.table, "first")) }
	isActive := func(f *fixture) bool { return f.info().Active != nil && f.info().Active.Plugin == "first" }
	shadow := func(f *fixture) error { return errOf(f.node.ActivateShadow(f.ctx, f.table, "second")) }
	hasShadow := func(f *fixture) bool { return errOf(f.node.Shadow(f.ctx, f.table)) == nil }
	return []verb{{
		name: "activate a handler", method: "Activate", command: "plugin activate $TABLE first", check: isActive,
		shared: func(f *fixture, s store) (any, error) { return s.Activate(f.ctx, f.table, "first") },
	}, {
		name: "merge three-way", method: "ActivateAs", command: "plugin activate $TABLE first --merge three-way", isOption: true,
		shared: func(f *fixture, s store) (any, error) { return s.ActivateAs(f.ctx, f.table, "first", kv.MergeThreeWay) },
		check:  func(f *fixture) bool { return isActive(f) && f.info().Active.Merge == kv.MergeThreeWay },
	}, {
		name: "configure a handler", method: "ActivateWith", command: "plugin activate $TABLE json-merge --handler-config " + rules, isOption: true,
		shared: func(f *fixture, s store) (any, error) {
			return s.ActivateWith(f.ctx, f.table, "json-merge", kv.Activation{Config: &rules})
		},
		check: func(f *fixture) bool { return f.info().Active.Config == rules },
	}, {
		name: "roll a handler back", method: "Rollback", command: "plugin rollback $TABLE", check: isActive,
		prepare: func(f *fixture) error {
			return errors.Join(activate(f), errOf(f.node.Activate(f.ctx, f.table, "second")))
		},
		shared: func(f *fixture, s store) (any, error) { return s.Rollback(f.ctx, f.table) },
	}, {
		name: "disable a handler", method: "Disable", command: "plugin disable $TABLE", prepare: activate,
		shared: func(f *fixture, s store) (any, error) { return s.Disable(f.ctx, f.table) },
		check:  func(f *fixture) bool { return f.info().Active.Disabled },
	}, {
		name: "start a shadow handler", method: "ActivateShadow", command: "plugin activate $TABLE second --shadow", check: hasShadow,
		shared: func(f *fixture, s store) (any, error) { return s.ActivateShadow(f.ctx, f.table, "second") },
	}, {
		name: "report on a shadow handler", method: "Shadow", command: "plugin shadow $TABLE", prepare: shadow, want: "second",
		shared: func(f *fixture, s store) (any, error) { return s.Shadow(f.ctx, f.table) },
	}, {
		name: "stop a shadow handler", method: "EndShadow", command: "plugin activate $TABLE --off --shadow", prepare: shadow,
		shared: func(f *fixture, s store) (any, error) { return s.EndShadow(f.ctx, f.table) },
		check:  func(f *fixture) bool { return !hasShadow(f) },
	}}
}

func aExpires(f *fixture) bool { return f.entry("a").TTL > 0 }

func overwriteA(f *fixture) error { return f.node.Set(f.ctx, f.table, "a", []byte("apricot")) }

// forkA activates a handler and gives the key a two siblings. Both have the same value, so the table's
// contents do not depend on whether the handler runs.
func forkA(f *fixture) error {
	if _, err := f.node.Activate(f.ctx, f.table, "lww"); err != nil {
		return err
	}
	apple := kv.Version{Value: []byte("apple")}
	return errOf(f.node.Put(f.ctx, f.table, []kv.KV{{Key: "a", Siblings: []kv.Version{apple, apple}}}))
}

// keepRewritingA changes the key a, but not its value, until the test is over. A watch thus sees a
// change whenever it starts.
func keepRewritingA(f *fixture) error { return keepRewriting(f, f.table) }

func keepRewriting(f *fixture, table string) error {
	var writer sync.WaitGroup
	f.Cleanup(writer.Wait)
	writer.Go(func() {
		for ttl := time.Hour; f.ctx.Err() == nil; ttl += time.Minute {
			_ = f.node.Set(f.ctx, table, "a", []byte("apple"), kv.WithTTL(ttl)) // fails once the table is dropped
			<-time.After(10 * time.Millisecond)
		}
	})
	return nil
}

func (f *fixture) backup() *bytes.Reader {
	file, _ := os.ReadFile(f.file) // Restore refuses an empty backup
	return bytes.NewReader(file)
}

func errOf[T any](_ T, err error) error { return err }

func pairs(entries []kv.Entry) string {
	var all []string
	for _, e := range entries {
		all = append(all, fmt.Sprintf("%s=%s", e.Key, textOf(e.Value, e.Values)))
	}
	return strings.Join(all, " ")
}

// textOf returns a key's value or, for a bag, its values joined by "+".
func textOf(value []byte, values [][]byte) string {
	return string(value) + string(bytes.Join(values, []byte("+")))
}

func collect(entries iter.Seq2[kv.Entry, error]) (string, error) {
	var all []kv.Entry
	for e, err := range entries {
		if err != nil {
			return "", err
		}
		all = append(all, e)
	}
	return pairs(all), nil
}

// firstPrevious describes the first value that a watch reports as replaced.
func firstPrevious(changes iter.Seq2[kv.Change, error], err error) (any, error) {
	if err != nil {
		return nil, err
	}
	for c, err := range changes {
		if err != nil {
			return nil, err
		}
		if c.Previous != nil && !c.Previous.Absent {
			return "previous " + textOf(c.Previous.Value, c.Previous.Values), nil
		}
	}
	return nil, io.ErrUnexpectedEOF
}

// firstChange returns the value of a watch's first change.
func firstChange(changes iter.Seq2[kv.Change, error], err error) (any, error) {
	if err != nil {
		return nil, err
	}
	for c, err := range changes {
		if err != nil || c.Mark == "" {
			return textOf(c.Entry.Value, c.Entry.Values), err
		}
	}
	return nil, io.ErrUnexpectedEOF
}
