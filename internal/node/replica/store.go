package replica

import (
	"context"
	"crypto/tls"
	"io"
	"time"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/node/router/eventualkind"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

// serverStore is the replica as its HTTP server uses it.
type serverStore struct{ Verbs }

var _ gateway.Store = serverStore{}

func (s serverStore) Follower() *follower.Follower { return s.process.follower }
func (s serverStore) Device() *device.Device       { return device.Of(s.Replica) }
func (s serverStore) CoreTLS() *tls.Config         { return s.process.CoreTLS() }
func (s serverStore) CoreProxy() string            { return s.process.cfg.Client.Proxy }
func (s serverStore) HasCertificate() bool         { return s.process.cfg.Files.Follow.Cert != "" }

func (s serverStore) Status(ctx context.Context) (kv.Status, error) { return s.process.Status(ctx) }

// IsPlainTable needs no core for a table that the replica knows. Requests for the others are forwarded.
func (s serverStore) IsPlainTable(ctx context.Context, table string) (bool, error) {
	t, isKnown, err := s.process.follower.Describe(ctx, table)
	return isKnown && kinds.IsPlain(t.Options), err
}

// HasConsistentTables reports whether a read without options may come from the copy of a strong table.
func (s serverStore) HasConsistentTables() bool { return s.process.cfg.Client.ReadLocal }

// The methods of gateway.Writer pass their options on in the form that package readreplica takes.

func (s serverStore) Put(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	return s.Verbs.Put(ctx, table, kvs, eventualkind.WithOptions(o))
}

func (s serverStore) PutFrom(ctx context.Context, table, key string, value io.Reader, o kv.WriteOptions) (kv.Written, error) {
	return s.Verbs.PutFrom(ctx, table, key, value, eventualkind.WithOptions(o))
}

func (s serverStore) Delete(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	return s.Verbs.Delete(ctx, table, keys, eventualkind.WithOptions(o))
}

func (s serverStore) DeleteMatching(ctx context.Context, table string, p kv.Pattern, o kv.WriteOptions) (int, error) {
	return s.Verbs.DeleteMatching(ctx, table, p, eventualkind.WithOptions(o))
}

func (s serverStore) Remove(ctx context.Context, table, key string, value []byte, o kv.WriteOptions) (kv.Removal, error) {
	return s.Verbs.Remove(ctx, table, key, value, eventualkind.WithOptions(o))
}

func (s serverStore) Erase(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	return s.Verbs.Erase(ctx, table, keys, eventualkind.WithOptions(o))
}

func (s serverStore) ErasePrefix(ctx context.Context, table, prefix string, o kv.WriteOptions) (int, error) {
	return s.Verbs.ErasePrefix(ctx, table, prefix, eventualkind.WithOptions(o))
}

func (s serverStore) Incr(ctx context.Context, table, key string, by int64, o kv.WriteOptions) (kv.Counted, error) {
	return s.Verbs.Incr(ctx, table, key, by, eventualkind.WithOptions(o))
}

func (s serverStore) Expire(ctx context.Context, table, key string, ttl time.Duration, o kv.WriteOptions) (kv.Written, error) {
	return s.Verbs.Expire(ctx, table, key, ttl, eventualkind.WithOptions(o))
}

func (s serverStore) CallCommand(ctx context.Context, table string, c kv.FunctionCall, o kv.WriteOptions) (kv.FunctionResult, error) {
	return s.Verbs.CallCommand(ctx, table, c, eventualkind.WithOptions(o))
}
