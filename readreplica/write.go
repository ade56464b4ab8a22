package readreplica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/jwtclaims"
	"github.com/kvnode/kvnode/internal/features/owned"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/recentsaves"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var (
	_ kv.Updater               = (*Replica)(nil)
	_ kv.Transactor            = (*Replica)(nil)
	_ kv.InteractiveTransactor = (*Replica)(nil)
	_ kv.FunctionCaller        = (*Replica)(nil)
)

// Put writes one or more keys at the core, and waits until the copy has them; see [kv.Store].
//
// In a selected owned table the keys must start with Config.Name and a slash. A put or delete that
// reaches no core returns kv.ErrNotAcknowledged, and is delivered later.
//
// A device, which is a kvnode.Replica with a data directory, instead queues a put or delete in a
// three-way table unless it has a condition, or a level other than kv.AckLocal; see kv.Written.Pending.
func (r *Replica) Put(ctx context.Context, table string, kvs []kv.KV, opts ...kv.WriteOption) (kv.Written, error) {
	switch isOwned, err := r.isOwned(ctx, table); {
	case err != nil:
		return kv.Written{}, err
	case isOwned && kv.GatherOptions(opts...).Internal.IsSave():
		return kv.Written{}, kinds.RefuseSave(table)
	case isOwned && len(kvs) > 0:
		return r.owner.Write(ctx, table, owned.Put(kvs, opts...))
	case r.device != nil:
		return r.putAtDevice(ctx, table, kvs, kv.GatherOptions(opts...))
	}
	return r.writeWith(ctx, table, opts, func(c *rest.Client, o []rest.WriteOption) (kv.Written, error) {
		return c.Put(ctx, table, kvs, o...)
	})
}

// Delete removes one or more keys; see [kv.Store].
func (r *Replica) Delete(ctx context.Context, table string, keys []string, opts ...kv.WriteOption) (kv.Written, error) {
	switch isOwned, err := r.isOwned(ctx, table); {
	case err != nil:
		return kv.Written{}, err
	case isOwned && len(keys) > 0:
		return r.owner.Write(ctx, table, owned.Delete(keys, opts...))
	case r.device != nil:
		return r.deleteAtDevice(ctx, table, keys, kv.GatherOptions(opts...))
	}
	return r.writeWith(ctx, table, opts, func(c *rest.Client, o []rest.WriteOption) (kv.Written, error) {
		return c.Delete(ctx, table, keys, o...)
	})
}

// DeleteMatching deletes the keys that a pattern selects; see [kv.Scanner].
func (r *Replica) DeleteMatching(ctx context.Context, table string, p kv.Pattern, opts ...kv.WriteOption) (int, error) {
	o, err := clientOptions(kv.GatherOptions(opts...))
	if err == nil {
		err = r.awaitTable(ctx, table)
	}
	if err != nil {
		return 0, err
	}
	return change(ctx, r, table, func(c *rest.Client) (int, error) { return c.DeleteMatching(ctx, table, p, o...) })
}

// Incr adds to the integer at a key. It is sent only once; see [rest.Client.Incr].
func (r *Replica) Incr(ctx context.Context, table, key string, by int64, opts ...kv.WriteOption) (kv.Counted, error) {
	var number int64
	written, err := r.writeKey(ctx, table, key, opts, func(c *rest.Client, o []rest.WriteOption) (kv.Written, error) {
		counted, err := c.Incr(ctx, table, key, by, o...)
		number = counted.Number
		return counted.Written, err
	})
	return kv.Counted{Written: written, Number: number}, err
}

// Expire sets a key's time to live; see [kv.Updater].
func (r *Replica) Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...kv.WriteOption) (kv.Written, error) {
	return r.writeKey(ctx, table, key, opts, func(c *rest.Client, o []rest.WriteOption) (kv.Written, error) {
		return c.Expire(ctx, table, key, ttl, o...)
	})
}

// Persist removes a key's expiry time; see [kv.Updater].
func (r *Replica) Persist(ctx context.Context, table, key string, opts ...kv.WriteOption) (kv.Written, error) {
	return r.writeKey(ctx, table, key, opts, func(c *rest.Client, o []rest.WriteOption) (kv.Written, error) {
		return c.Persist(ctx, table, key, o...)
	})
}

// Modify reads a key from the copy, and writes the result of fn at the core, with the context of that
// read; see [kv.Modify].
func (r *Replica) Modify(ctx context.Context, table, key string, fn kv.UpdateFunc, opts ...kv.WriteOption) (kv.Written, error) {
	return kv.Modify(jwtclaims.WithAuthor(ctx, &jwtclaims.Author{}), r, table, key, fn, opts...)
}

// Save writes value as an edit of the entry seen, however old that is; see [kv.Save].
//
// A device queues the save of an entry that was read at it, and forwards that of a node's entry.
func (r *Replica) Save(ctx context.Context, table string, seen kv.Entry, value []byte, opts ...kv.WriteOption) (kv.Entry, error) {
	return r.saves.Save(jwtclaims.WithAuthor(ctx, &jwtclaims.Author{}), r, table, seen, value, opts...)
}

// Apply merges the change from base to value into a key. It is a Save that names no version, so each call counts. A nil base
// makes it a creation.
func (r *Replica) Apply(ctx context.Context, table, key string, base, value []byte, opts ...kv.WriteOption) (kv.Entry, error) {
	return r.Save(ctx, table, recentsaves.EntryOfBase(key, base), value, opts...)
}

// Update replaces the value of a key with the result of fn. It reads the key at the core, and writes it
// on condition that it is unchanged. After a conflict it calls fn again, until ctx is done, or for 5 s
// if ctx has no deadline. The key keeps its expiry time unless kv.WithTTL is given.
//
// It takes no condition and no idempotency key, and cannot update a bag. It refuses a key with
// unresolved siblings where a node does; see kv.AllowUnresolved.
func (r *Replica) Update(ctx context.Context, table, key string, fn kv.UpdateFunc, opts ...kv.WriteOption) (kv.Written, error) {
	o := kv.GatherOptions(opts...)
	switch {
	case o.Context != "" || o.Unchanged || o.Exists != nil:
		return kv.Written{}, fmt.Errorf("%w: an update takes no context or condition", kv.ErrBadContext)
	case kv.CallOptionsOf(ctx).IdempotencyKey != "":
		return kv.Written{}, fmt.Errorf("%w: an update at a replica takes no idempotency key: use Txn", kv.ErrUnsupported)
	}
	if err := r.awaitKeys(ctx, table, key); err != nil {
		return kv.Written{}, err
	}
	return r.writeKeys(ctx, table, func(c *rest.Client) (kv.Written, error) {
		retries, cancel := withDefaultTimeout(ctx)
		defer cancel()
		for {
			written, isConflict, err := tryUpdate(ctx, c, table, key, fn, o)
			if !isConflict || retries.Err() != nil {
				return written, err
			}
		}
	})
}

// tryUpdate is one attempt of an update. It tells a conflict apart from an equal error of fn.
func tryUpdate(ctx context.Context, c *rest.Client, table, key string, fn kv.UpdateFunc, o kv.WriteOptions) (_ kv.Written, isConflict bool, _ error) {
	e, err := c.Get(kv.WithCallOptions(ctx, kv.CallOptions{}), table, key)
	switch {
	case err != nil && !errors.Is(err, kv.ErrNotFound):
		return kv.Written{}, false, err
	case len(e.Values) > 0:
		return kv.Written{}, false, fmt.Errorf("%w: an update needs one value for each key, and %s is a bag: use Converse", kv.ErrUnsupported, table)
	case e.State == kv.Unavailable:
		return kv.Written{}, false, fmt.Errorf("%w: the key has siblings that its handler cannot resolve right now", kv.ErrNotReady)
	}
	if err := checkResolved(ctx, c, table, e, o); err != nil {
		return kv.Written{}, false, err
	}
	options := append(previousOption(ctx), rest.IfUnchanged(e.Context), rest.WithAck(o.Ack))
	item := kv.KV{Key: key, ContentType: cmp.Or(o.ContentType, e.Content.MediaType())}
	var written kv.Written
	switch item.Value, err = fn(e); {
	case errors.Is(err, kv.ErrLeaveKey):
		return kv.Written{Previous: []kv.Entry{e}, Contexts: []string{e.Context}}, false, nil
	case errors.Is(err, kv.ErrDeleteKey):
		written, err = c.Delete(ctx, table, []string{key}, options...)
	case err != nil:
		return kv.Written{}, false, err
	case e.Type.IsCollection():
		return kv.Written{}, false, fmt.Errorf("%w: key %.64q is a %s, and would become a string: change it with a Redis client", kv.ErrUnsupported, key, e.Type)
	default:
		if o.TTL != nil {
			options = append(options, rest.WithTTL(*o.TTL))
		} else if e.Exists() {
			item.Expires, item.Persistent = e.Expires, e.Persistent
		}
		written, err = c.Put(ctx, table, []kv.KV{item}, options...)
	}
	return written, errors.Is(err, kv.ErrConflict), err
}

// checkResolved refuses to update an unresolved key of a table in which a node would refuse it.
func checkResolved(ctx context.Context, c *rest.Client, table string, e kv.Entry, o kv.WriteOptions) error {
	if o.AllowUnresolved || !tablerules.IsUnresolved(e) {
		return nil
	}
	info, err := c.Table(kv.WithCallOptions(ctx, kv.CallOptions{}), table)
	if h := info.Active; h != nil && (h.Merge == kv.MergeThreeWay || h.Plugin == tablerules.JSONMergeHandler) {
		return tablerules.RefuseUnresolved(e)
	}
	return err
}

// Txn runs a transaction on strong tables at the core; see [kv.Transactor]. Its result cannot report a
// late sync. To be certain to read its writes, give its Version as kv.CallOptions.AtLeast. The
// Version of a transaction on a sharded table is valid only for that table.
func (r *Replica) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	return change(ctx, r, anyTable, func(c *rest.Client) (kv.TxnResult, error) { return c.Txn(ctx, t) })
}

// Converse runs an interactive transaction, all of it at one core; see [rest.Client.Converse].
func (r *Replica) Converse(ctx context.Context, run func(kv.TxnPart) error) (version uint64, err error) {
	return change(ctx, r, anyTable, func(c *rest.Client) (uint64, error) { return c.Converse(ctx, run) })
}

// CallCommand runs a plugin's command at the core; see [kv.FunctionCaller].
func (r *Replica) CallCommand(ctx context.Context, table string, call kv.FunctionCall, opts ...kv.WriteOption) (kv.FunctionResult, error) {
	if err := r.awaitKeys(ctx, table, call.Keys...); err != nil {
		return kv.FunctionResult{}, err
	}
	return change(ctx, r, table, func(c *rest.Client) (kv.FunctionResult, error) { return c.CallCommand(ctx, table, call, opts...) })
}

// CallQuery runs a plugin's query at the core; see [kv.FunctionCaller].
func (r *Replica) CallQuery(ctx context.Context, table string, call kv.FunctionCall) (kv.FunctionResult, error) {
	if err := r.awaitKeys(ctx, table, call.Keys...); err != nil {
		return kv.FunctionResult{}, err
	}
	return forward(ctx, r, func(c *rest.Client) (kv.FunctionResult, error) { return c.CallQuery(ctx, table, call) })
}

// writeCall is a write at a core that takes options.
type writeCall func(*rest.Client, []rest.WriteOption) (kv.Written, error)

// writeWith is writeKeys for a call that takes options.
func (r *Replica) writeWith(ctx context.Context, table string, opts []kv.WriteOption, call writeCall) (kv.Written, error) {
	o, err := clientOptions(kv.GatherOptions(opts...))
	if err != nil {
		return kv.Written{}, err
	}
	return r.writeKeys(ctx, table, func(c *rest.Client) (kv.Written, error) { return call(c, append(o, previousOption(ctx)...)) })
}

// clientOptions converts write options to those of a client.
func clientOptions(o kv.WriteOptions) ([]rest.WriteOption, error) {
	options := []rest.WriteOption{rest.WithAck(o.Ack), rest.WithContentType(o.ContentType)}
	if o.Internal != (caller.WriteOptions{}) {
		options = append(options, rest.WithInternal(o.Internal))
	}
	if o.TTL != nil {
		options = append(options, rest.WithTTL(*o.TTL))
	}
	if o.Base != nil {
		options = append(options, rest.WithBase(*o.Base))
	}
	switch {
	case o.Exists != nil && (o.Context != "" || o.Unchanged):
		return nil, fmt.Errorf("%w: a condition on existence takes no context", kv.ErrBadContext)
	case o.Unchanged && o.Context == "":
		return nil, fmt.Errorf("%w: a key that is absent from a replica has no context: use IfAbsent", kv.ErrBadContext)
	case o.Unchanged:
		return append(options, rest.IfUnchanged(o.Context)), nil
	case o.Exists == nil:
		return append(options, rest.WithContext(o.Context)), nil
	case *o.Exists && o.AllowUnresolved:
		return append(options, rest.IfPresent(), rest.AllowUnresolved()), nil
	case *o.Exists:
		return append(options, rest.IfPresent()), nil
	default:
		return append(options, rest.IfAbsent()), nil
	}
}

// previousOption asks for kv.Written.Previous, which a kv.Store returns by default.
func previousOption(ctx context.Context) []rest.WriteOption {
	if kv.CallOptionsOf(ctx).OmitPrevious {
		return nil
	}
	return []rest.WriteOption{rest.WithPrevious()}
}
