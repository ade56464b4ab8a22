package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Errors for what the store lacks. Both wrap kv.ErrUnsupported.
var (
	// ErrNotImplemented means that the store does not implement the optional interface of a verb.
	ErrNotImplemented = fmt.Errorf("%w: this server's store does not implement the operation", kv.ErrUnsupported)
	// ErrNoExpiry refuses a write with a time to live or an expiry time that the store would ignore.
	ErrNoExpiry = fmt.Errorf("%w: this server's store cannot expire keys", kv.ErrUnsupported)
)

var (
	errNoOrderOrTTL   = fmt.Errorf("%w: this server's store supports neither order nor ttl", kv.ErrBadOption)
	errNoStrongTables = fmt.Errorf("%w: consistency: this server's store has no strong tables", kv.ErrBadOption)
	errNoOwnedTables  = fmt.Errorf("%w: owned: this server's store has no owned tables", kv.ErrBadOption)
	errNoCopies       = fmt.Errorf("%w: copies: this server's store has no content tables", kv.ErrBadOption)
	errNoShards       = fmt.Errorf("%w: shards: this server's store has no sharded tables", kv.ErrBadOption)
	errNoMergeModes   = fmt.Errorf("%w: merge: this server's store has no merge modes", kv.ErrBadOption)
	errNoConfigs      = fmt.Errorf("%w: handler configuration: this server's store has none", kv.ErrBadOption)
	errNoBags         = fmt.Errorf("%w: type: this server's store has no bags", kv.ErrBadOption)
)

// existenceAttempts is how often an emulated kv.IfPresent or kv.IfAbsent is tried while other
// writers keep changing the key.
const existenceAttempts = 16

// fullStore is kv.Store with all of its optional interfaces.
type fullStore interface {
	kv.Store
	Eraser
	kv.BackupRestorer
	kv.ClusterAccepter
	kv.ContentStore
	kv.Explainer
	kv.FunctionCaller
	kv.HandlerConfigurer
	kv.HistoryStore
	kv.Indexer
	kv.InteractiveTransactor
	kv.MergeActivator
	kv.PluginExporter
	kv.ReadReplicaLister
	kv.Recoverer
	kv.Remover
	kv.Resumer
	kv.Scanner
	kv.ShardManager
	kv.SiteLister
	kv.StrongTableReporter
	kv.TableAlterer
	kv.Transactor
	kv.Transformer
	kv.Updater
	kv.VoterManager
}

// completeStore is a fullStore made from any kv.Store. Each optional interface is either the store
// itself or notImplemented.
type completeStore struct {
	kv.Store
	Eraser
	kv.BackupRestorer
	kv.ClusterAccepter
	kv.ContentStore
	kv.Explainer
	kv.FunctionCaller
	kv.HandlerConfigurer
	kv.HistoryStore
	kv.Indexer
	kv.InteractiveTransactor
	kv.MergeActivator
	kv.PluginExporter
	kv.ReadReplicaLister
	kv.Recoverer
	kv.Remover
	kv.Resumer
	kv.Scanner
	kv.ShardManager
	kv.SiteLister
	kv.StrongTableReporter
	kv.TableAlterer
	kv.Transactor
	kv.Transformer
	kv.Updater
	kv.VoterManager
}

func complete(store kv.Store) completeStore {
	return completeStore{
		Store:                 store,
		Eraser:                optional[Eraser](store),
		BackupRestorer:        optional[kv.BackupRestorer](store),
		ClusterAccepter:       optional[kv.ClusterAccepter](store),
		ContentStore:          optional[kv.ContentStore](store),
		Explainer:             optional[kv.Explainer](store),
		FunctionCaller:        optional[kv.FunctionCaller](store),
		HandlerConfigurer:     optional[kv.HandlerConfigurer](store),
		HistoryStore:          optional[kv.HistoryStore](store),
		Indexer:               optional[kv.Indexer](store),
		InteractiveTransactor: optional[kv.InteractiveTransactor](store),
		MergeActivator:        optional[kv.MergeActivator](store),
		PluginExporter:        optional[kv.PluginExporter](store),
		ReadReplicaLister:     optional[kv.ReadReplicaLister](store),
		Recoverer:             optional[kv.Recoverer](store),
		Remover:               optional[kv.Remover](store),
		Resumer:               optional[kv.Resumer](store),
		Scanner:               optional[kv.Scanner](store),
		ShardManager:          optional[kv.ShardManager](store),
		SiteLister:            optional[kv.SiteLister](store),
		StrongTableReporter:   optional[kv.StrongTableReporter](store),
		TableAlterer:          optional[kv.TableAlterer](store),
		Transactor:            optional[kv.Transactor](store),
		Transformer:           optional[kv.Transformer](store),
		Updater:               optional[kv.Updater](store),
		VoterManager:          optional[kv.VoterManager](store),
	}
}

// optional returns the store as the interface I, or notImplemented if it is not one.
func optional[I any](store kv.Store) I {
	if implementation, ok := store.(I); ok {
		return implementation
	}
	fallback, _ := any(notImplemented{}).(I) // it implements all of them
	return fallback
}

func isImplemented(optional any) bool {
	_, isMissing := optional.(notImplemented)
	return !isMissing
}

func (s *completeStore) supports(verb Verb) bool {
	optional := map[Verb]any{
		Backup: s.BackupRestorer, Restore: s.BackupRestorer,
		AcceptCluster: s.ClusterAccepter,
		ContentStatus: s.ContentStore, CheckContent: s.ContentStore,
		Erase:       s.Eraser,
		Explain:     s.Explainer,
		CallCommand: s.FunctionCaller, CallQuery: s.FunctionCaller,
		History: s.HistoryStore, Undo: s.HistoryStore,
		AddIndex: s.Indexer, DropIndex: s.Indexer,
		BeginSession: s.InteractiveTransactor,
		ExportPlugin: s.PluginExporter,
		ReadReplicas: s.ReadReplicaLister,
		Recover:      s.Recoverer, Adopt: s.Recoverer,
		Remove:  s.Remover,
		GetMany: s.Scanner, Scan: s.Scanner, Count: s.Scanner, DeleteMatching: s.Scanner,
		Shards: s.ShardManager, SplitShard: s.ShardManager, MergeShard: s.ShardManager,
		Sites:      s.SiteLister,
		AlterTable: s.TableAlterer,
		Txn:        s.Transactor,
		Transform:  s.Transformer, CancelTransform: s.Transformer,
		Incr: s.Updater, Expire: s.Updater, Persist: s.Updater,
		Voters: s.VoterManager, SetVoters: s.VoterManager,
	}
	return isImplemented(optional[verb])
}

// Put implements kv.Store. A store that is not a kv.Updater would silently ignore expiry and the
// conditions on existence. For such a store, Put refuses expiry and emulates the conditions. One
// that is not a kv.Remover has no bags, and would write an empty value instead of KV.Values.
func (s *completeStore) Put(ctx context.Context, table string, kvs []kv.KV, opts ...kv.WriteOption) (kv.Written, error) {
	if !isImplemented(s.Remover) && slices.ContainsFunc(kvs, hasValues) {
		return kv.Written{}, ErrNotImplemented
	}
	if isImplemented(s.Updater) {
		return s.Store.Put(ctx, table, kvs, opts...)
	}
	o := kv.GatherOptions(opts...)
	switch {
	case o.TTL != nil && *o.TTL != kv.Forever, slices.ContainsFunc(kvs, hasExpiry):
		return kv.Written{}, ErrNoExpiry
	case o.Exists == nil:
		return s.Store.Put(ctx, table, kvs, opts...)
	case len(kvs) != 1:
		return kv.Written{}, ErrNotImplemented
	}
	return s.writeIfExists(ctx, table, kvs[0].Key, *o.Exists, func(condition kv.WriteOption) (kv.Written, error) {
		return s.Store.Put(ctx, table, kvs, append(slices.Clip(opts), condition)...)
	})
}

// Delete implements kv.Store, and emulates the conditions on existence as Put does.
func (s *completeStore) Delete(ctx context.Context, table string, keys []string, opts ...kv.WriteOption) (kv.Written, error) {
	if isImplemented(s.Updater) {
		return s.Store.Delete(ctx, table, keys, opts...)
	}
	o := kv.GatherOptions(opts...)
	switch {
	case o.Exists == nil:
		return s.Store.Delete(ctx, table, keys, opts...)
	case len(keys) != 1:
		return kv.Written{}, ErrNotImplemented
	}
	return s.writeIfExists(ctx, table, keys[0], *o.Exists, func(condition kv.WriteOption) (kv.Written, error) {
		return s.Store.Delete(ctx, table, keys, append(slices.Clip(opts), condition)...)
	})
}

// writeIfExists emulates kv.IfPresent (wanted is true) and kv.IfAbsent with a read followed by a
// compare-and-swap.
func (s *completeStore) writeIfExists(ctx context.Context, table, key string, wanted bool, write func(condition kv.WriteOption) (kv.Written, error)) (kv.Written, error) {
	for attempt := 1; ; attempt++ {
		e, err := s.Get(ctx, table, key)
		switch exists := err == nil; {
		case !exists && !errors.Is(err, kv.ErrNotFound):
			return kv.Written{}, err
		case exists && !wanted:
			return kv.Written{}, fmt.Errorf("%w: the key exists", kv.ErrConflict)
		case !exists && wanted:
			return kv.Written{}, fmt.Errorf("%w: the key does not exist", kv.ErrConflict)
		}
		written, err := write(func(o *kv.WriteOptions) { o.Exists, o.Context, o.Unchanged = nil, e.Context, true })
		if !errors.Is(err, kv.ErrConflict) || attempt == existenceAttempts {
			return written, err
		}
	}
}

// hasExpiry reports whether a value, or one of its siblings, has an expiry time.
func hasExpiry(item kv.KV) bool {
	return !item.Expires.IsZero() || slices.ContainsFunc(item.Siblings, func(v kv.Version) bool { return !v.Expires.IsZero() })
}

func hasValues(item kv.KV) bool { return len(item.Values) > 0 }

// Scan implements kv.Scanner.
func (s *completeStore) Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	if !s.understands(q) {
		return failed[kv.Entry](ErrNotImplemented)
	}
	return s.Scanner.Scan(ctx, table, q)
}

// Count implements kv.Scanner.
func (s *completeStore) Count(ctx context.Context, table string, q kv.Query) (int, error) {
	if !s.understands(q) {
		return 0, ErrNotImplemented
	}
	return s.Scanner.Count(ctx, table, q)
}

// understands reports whether the store can answer a query. One that is not a kv.Indexer would
// ignore Query.Index, and select all keys. The same goes for Query.Content.
func (s *completeStore) understands(q kv.Query) bool {
	return isImplemented(s.Scanner) && (q.Index.IsZero() || isImplemented(s.Indexer)) && (q.Content == "" || isImplemented(s.ContentStore))
}

// Txn implements kv.Transactor.
func (s *completeStore) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	if !s.knowsSteps(t) {
		return kv.TxnResult{}, ErrNotImplemented
	}
	return s.Transactor.Txn(ctx, t)
}

// Converse implements kv.InteractiveTransactor.
func (s *completeStore) Converse(ctx context.Context, run func(kv.TxnPart) error) (uint64, error) {
	return s.InteractiveTransactor.Converse(ctx, func(part kv.TxnPart) error {
		return run(func(t kv.Txn) (kv.TxnResult, error) {
			if !s.knowsSteps(t) {
				return kv.TxnResult{}, ErrNotImplemented
			}
			return part(t)
		})
	})
}

// knowsSteps reports whether the store has all operations of a transaction. kv.OpRemove was added
// together with kv.Remover, and kv.OpScan with kv.Indexer.
func (s *completeStore) knowsSteps(t kv.Txn) bool {
	isUnknown := func(step kv.Step) bool {
		return step.Op == kv.OpRemove && !isImplemented(s.Remover) || step.Op == kv.OpScan && !isImplemented(s.Indexer)
	}
	return !slices.ContainsFunc(t.Then, isUnknown) && !slices.ContainsFunc(t.Else, isUnknown)
}

// page uses Match, which every store has, if the query needs nothing more, and otherwise Scan.
func (s *completeStore) page(ctx context.Context, table string, q kv.Query, take func(kv.Entry) error) (next string, err error) {
	if q != (kv.Query{Pattern: q.Pattern, AnyOrder: true}) || q.JSONKey != "" {
		if !s.understands(q) {
			return "", ErrNotImplemented
		}
		return backend.EachOfPage(ctx, s.Scanner, table, q, take)
	}
	for e, err := range s.Match(ctx, table, q.Pattern) {
		if err == nil {
			err = take(e)
		}
		if err != nil {
			return "", err
		}
	}
	return "", nil
}

// subscribe starts a watch. A store that is not a kv.Resumer predates Pattern.JSONKey too, and would
// ignore it.
func (s *completeStore) subscribe(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	switch {
	case since != "":
		return s.WatchSince(ctx, table, p, since)
	case p.JSONKey != "" && !isImplemented(s.Resumer):
		return nil, ErrNotImplemented
	}
	return s.Watch(ctx, table, p), nil
}

// normalize returns table options in the form that the store understands, and refuses those that it
// would ignore.
func (s *completeStore) normalize(o kv.TableOptions) (kv.TableOptions, error) {
	o.Storage = o.Storage.Canonical()
	if !isImplemented(s.Updater) && (cmp.Or(o.Order, kv.AnyOrder) != kv.AnyOrder || cmp.Or(o.TTL, kv.NoTTL) != kv.NoTTL) {
		return o, errNoOrderOrTTL
	}
	base, unknown := kinds.ParseConsistency(o)
	switch traits := kinds.TraitsOf(&o); {
	case traits.Has(kinds.ManyValues) && !isImplemented(s.Remover):
		return o, errNoBags
	case traits.Has(kinds.References) && !isImplemented(s.ContentStore):
		return o, errNoCopies
	case traits.Has(kinds.KeyRanges) && !isImplemented(s.ShardManager):
		return o, errNoShards
	case o.Merge != "" && !isImplemented(s.MergeActivator):
		return o, errNoMergeModes
	case o.HandlerConfig != nil && !isImplemented(s.HandlerConfigurer):
		return o, errNoConfigs
	case isImplemented(s.Transactor):
	case traits.Has(kinds.OwnedKeys):
		return o, errNoOwnedTables
	case o.WatchPrevious, base == kinds.Strong, unknown != nil:
		return o, errNoStrongTables
	default:
		o.Consistency = ""
	}
	return o, nil
}

// notImplemented implements every optional interface of kv.Store by returning ErrNotImplemented.
type notImplemented struct{}

// The embedded Store makes the compiler check that no optional interface is forgotten.
var _ fullStore = struct {
	kv.Store
	notImplemented
}{}

func (notImplemented) HasConsistentTables() bool { return false }

func (notImplemented) ActivateAs(context.Context, string, string, kv.MergeMode) (kv.Handler, error) {
	return kv.Handler{}, errNoMergeModes
}

func (notImplemented) ActivateWith(context.Context, string, string, kv.Activation) (kv.Handler, error) {
	return kv.Handler{}, errNoConfigs
}

func (notImplemented) Scan(context.Context, string, kv.Query) iter.Seq2[kv.Entry, error] {
	return failed[kv.Entry](ErrNotImplemented)
}

func (notImplemented) WatchSince(context.Context, string, kv.Pattern, string) (iter.Seq2[kv.Change, error], error) {
	return nil, ErrNotImplemented
}

func (notImplemented) Converse(context.Context, func(kv.TxnPart) error) (uint64, error) {
	return 0, ErrNotImplemented
}

func (notImplemented) GetMany(context.Context, string, []string) ([]kv.Entry, error) {
	return nil, ErrNotImplemented
}

func (notImplemented) Count(context.Context, string, kv.Query) (int, error) {
	return 0, ErrNotImplemented
}

func (notImplemented) Explain(context.Context, string, string) (kv.Explanation, error) {
	return kv.Explanation{}, ErrNotImplemented
}

func (notImplemented) DeleteMatching(context.Context, string, kv.Pattern, ...kv.WriteOption) (int, error) {
	return 0, ErrNotImplemented
}

func (notImplemented) Incr(context.Context, string, string, int64, ...kv.WriteOption) (kv.Counted, error) {
	return kv.Counted{}, ErrNotImplemented
}

func (notImplemented) Expire(context.Context, string, string, time.Duration, ...kv.WriteOption) (kv.Written, error) {
	return kv.Written{}, ErrNotImplemented
}

func (notImplemented) Persist(context.Context, string, string, ...kv.WriteOption) (kv.Written, error) {
	return kv.Written{}, ErrNotImplemented
}

func (notImplemented) CallCommand(context.Context, string, kv.FunctionCall, ...kv.WriteOption) (kv.FunctionResult, error) {
	return kv.FunctionResult{}, ErrNotImplemented
}

func (notImplemented) CallQuery(context.Context, string, kv.FunctionCall) (kv.FunctionResult, error) {
	return kv.FunctionResult{}, ErrNotImplemented
}

func (notImplemented) Backup(context.Context, io.Writer, ...kv.BackupOption) error {
	return ErrNotImplemented
}

func (notImplemented) Restore(context.Context, io.ReadSeeker, ...kv.RestoreOption) (kv.Restored, error) {
	return kv.Restored{}, ErrNotImplemented
}

func (notImplemented) ExportPlugin(context.Context, string) ([]byte, error) {
	return nil, ErrNotImplemented
}

func (notImplemented) Voters(context.Context) (kv.Voters, error) {
	return kv.Voters{}, ErrNotImplemented
}

func (notImplemented) ReadReplicas(context.Context) ([]kv.ReadReplica, error) {
	return nil, ErrNotImplemented
}

func (notImplemented) Sites(context.Context) ([]kv.SiteStatus, error) {
	return nil, ErrNotImplemented
}

func (notImplemented) SetVoters(context.Context, []string) error {
	return ErrNotImplemented
}

func (notImplemented) Recover(context.Context, []string) (kv.Recovery, error) {
	return kv.Recovery{}, ErrNotImplemented
}

func (notImplemented) Adopt(context.Context) ([]kv.RestoredTable, error) {
	return nil, ErrNotImplemented
}

func (notImplemented) AcceptCluster(context.Context) error { return ErrNotImplemented }

func (notImplemented) AlterTable(context.Context, string, kv.TableOptions) (kv.TableInfo, error) {
	return kv.TableInfo{}, ErrNotImplemented
}

func (notImplemented) Txn(context.Context, kv.Txn) (kv.TxnResult, error) {
	return kv.TxnResult{}, ErrNotImplemented
}

func (notImplemented) Remove(context.Context, string, string, []byte, ...kv.WriteOption) (kv.Removal, error) {
	return kv.Removal{}, ErrNotImplemented
}

func (notImplemented) AddIndex(context.Context, string, kv.Index) (kv.Job, error) {
	return kv.Job{}, ErrNotImplemented
}

func (notImplemented) DropIndex(context.Context, string, string) error {
	return ErrNotImplemented
}

func (notImplemented) Transform(context.Context, string, kv.Transform) (kv.Job, error) {
	return kv.Job{}, ErrNotImplemented
}

func (notImplemented) CancelTransform(context.Context, string) error {
	return ErrNotImplemented
}

func (notImplemented) PutFrom(context.Context, string, string, io.Reader, ...kv.WriteOption) (kv.Written, error) {
	return kv.Written{}, ErrNotImplemented
}

func (notImplemented) OpenValue(context.Context, string, string) (io.ReadSeekCloser, error) {
	return nil, ErrNotImplemented
}

func (notImplemented) ContentStatus(context.Context) ([]kv.ContentStatus, error) {
	return nil, ErrNotImplemented
}

func (notImplemented) CheckContent(context.Context, string) (kv.ContentCheck, error) {
	return kv.ContentCheck{}, ErrNotImplemented
}

func (notImplemented) Shards(context.Context, string) ([]kv.Shard, error) {
	return nil, ErrNotImplemented
}

func (notImplemented) SplitShard(context.Context, string, string) error {
	return ErrNotImplemented
}

func (notImplemented) MergeShard(context.Context, string, string) error {
	return ErrNotImplemented
}
