package readreplica

// What a replica does differently if package kvnode has given it a data directory. Package device has
// the rules.

import (
	"context"
	"errors"
	"iter"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/recentsaves"
	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var _ device.Transport = (*cores)(nil)

// deviceHandle gives package kvnode access to the device.
type deviceHandle = device.Handle

// Push implements device.Transport.
func (c *cores) Push(ctx context.Context, addr string, r push.Request) ([]push.Answer, error) {
	client, err := c.identifiedClient(&c.current, addr)
	if err != nil {
		return nil, err
	}
	answers, err := push.Via(client).Send(ctx, r)
	return answers, markTooLarge(err)
}

// Lost implements device.Transport.
func (c *cores) Lost(ctx context.Context, addr string, r lost.Request) ([]lost.Answer, error) {
	client, err := c.identifiedClient(&c.bulk, addr)
	if err != nil {
		return nil, err
	}
	return push.Via(client).SendLost(ctx, r)
}

// Module implements device.Transport.
func (c *cores) Module(ctx context.Context, addr, sha string) ([]byte, error) {
	client, err := c.identifiedClient(&c.bulk, addr)
	if err != nil {
		return nil, err
	}
	return client.ExportPlugin(ctx, sha)
}

func markTooLarge(err error) error {
	if errors.Is(err, rest.ErrRequestTooLarge) {
		return reword.As(err.Error(), err, device.ErrPushTooLarge)
	}
	return err
}

// putAtDevice queues a put, or forwards it after the pending writes of its keys.
func (r *Replica) putAtDevice(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	switch queues, err := r.device.Queues(ctx, table, o); {
	case err != nil:
		return kv.Written{}, err
	case queues:
		return r.device.Put(ctx, table, kvs, o)
	}
	keys := make([]string, len(kvs))
	for i := range kvs {
		keys[i] = kvs[i].Key
	}
	written, err := r.writeAfterPending(ctx, table, keys, o, func(c *rest.Client, opts []rest.WriteOption) (kv.Written, error) {
		return c.Put(ctx, table, kvs, opts...)
	})
	if o.Internal.IsSave() {
		err = r.device.ExplainSave(table, err)
	}
	return written, err
}

// deleteAtDevice is like putAtDevice.
func (r *Replica) deleteAtDevice(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	switch queues, err := r.device.Queues(ctx, table, o); {
	case err != nil:
		return kv.Written{}, err
	case queues:
		return r.device.Delete(ctx, table, keys, o)
	}
	return r.writeAfterPending(ctx, table, keys, o, func(c *rest.Client, opts []rest.WriteOption) (kv.Written, error) {
		return c.Delete(ctx, table, keys, opts...)
	})
}

// writeKey is writeWith for a write of one key that is never queued.
func (r *Replica) writeKey(ctx context.Context, table, key string, opts []kv.WriteOption, call writeCall) (kv.Written, error) {
	if r.device == nil {
		return r.writeWith(ctx, table, opts, call)
	}
	return r.writeAfterPending(ctx, table, []string{key}, kv.GatherOptions(opts...), call)
}

func (r *Replica) writeAfterPending(ctx context.Context, table string, keys []string, o kv.WriteOptions, call writeCall) (kv.Written, error) {
	err := r.device.AwaitKeys(ctx, table, keys)
	if err == nil && len(keys) == 1 {
		o, err = r.device.OptionsForCore(ctx, table, keys[0], o)
	}
	if err != nil {
		return kv.Written{}, err
	}
	return r.writeWith(ctx, table, []kv.WriteOption{func(to *kv.WriteOptions) { *to = o }}, call)
}

// awaitKeys waits until the pending writes of some keys are delivered, if the replica is a device.
func (r *Replica) awaitKeys(ctx context.Context, table string, keys ...string) error {
	if r.device == nil {
		return nil
	}
	return r.device.AwaitKeys(ctx, table, keys)
}

// awaitTable is awaitKeys for all keys of a table.
func (r *Replica) awaitTable(ctx context.Context, table string) error {
	if r.device == nil {
		return nil
	}
	return r.device.AwaitTable(ctx, table)
}

// watchAtDevice starts a watch of the copy. It returns nil if the watch has to be forwarded.
func (r *Replica) watchAtDevice(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	if r.device == nil {
		return nil, nil
	}
	if isServed, err := r.device.ServesWatch(ctx, table); err != nil || !isServed {
		return nil, err
	}
	changes, err := r.device.Watch(ctx, table, p, since)
	return recentsaves.IdentifyChanges(changes), err
}

// tableAtDevice describes a table as the core has it or, failing that, as the device does.
func (r *Replica) tableAtDevice(ctx context.Context, name string) (kv.TableInfo, error) {
	atCore := func(ctx context.Context) (kv.TableInfo, error) {
		return forward(ctx, r, func(c *rest.Client) (kv.TableInfo, error) { return c.Table(ctx, name) })
	}
	own, isKnown := r.device.Table(name)
	switch {
	case !isKnown:
		return atCore(ctx)
	case !follower.MayForward(ctx) || !r.device.MayAskCore(name):
		return own, nil
	}
	asking, cancel := context.WithTimeout(ctx, device.DescribeTimeout)
	defer cancel()
	if info, err := atCore(asking); err == nil || errors.Is(err, kv.ErrNoTable) {
		return info, err
	}
	return own, nil
}

// describeDevice adds a device's queue to its status.
func (r *Replica) describeDevice(status *kv.ReadReplicaStatus) {
	status.Pending, status.Hidden = new(r.device.Summary()), r.device.Hidden()
	if err := r.device.LoginProblem(); err != nil {
		status.Problem = err.Error() + "; " + status.Problem
	}
	if err := r.device.Problem(); err != nil {
		status.Problem, status.NeedsOperator = err.Error(), true
	}
}
