package readreplica

// A replica has no copy of a content table, and forwards every call on one to its core.

import (
	"context"
	"io"

	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var (
	_ kv.ContentStore    = (*Replica)(nil)
	_ kv.SiblingOpener   = (*Replica)(nil)
	_ kv.ContentVerifier = (*Replica)(nil)
	_ kv.ForceForgetter  = (*Replica)(nil)
)

// PutFrom writes a value of any size at the core; see [rest.Client.PutFrom]. Only ctx limits how
// long that may take.
func (r *Replica) PutFrom(ctx context.Context, table, key string, value io.Reader, opts ...kv.WriteOption) (kv.Written, error) {
	short, long, err := valueio.ReadHead(value, kv.MaxValueBytes)
	switch {
	case err != nil:
		return kv.Written{}, err
	case long == nil:
		return r.Put(ctx, table, []kv.KV{{Key: key, Value: short}}, opts...)
	}
	return r.writeKey(ctx, table, key, opts, func(c *rest.Client, o []rest.WriteOption) (kv.Written, error) {
		return c.PutFrom(ctx, table, key, long, o...)
	})
}

// OpenValue opens a value of any size for reading; see [rest.Client.OpenValue].
func (r *Replica) OpenValue(ctx context.Context, table, key string) (io.ReadSeekCloser, error) {
	reader, err := r.follower.Read(ctx, table)
	switch {
	case err != nil:
		return nil, err
	case !reader.HasCopy():
		return forward(ctx, r, func(c *rest.Client) (io.ReadSeekCloser, error) { return c.OpenValue(ctx, table, key) })
	}
	value, err := reported(ctx, reader).Value(key)
	if err != nil {
		return nil, err
	}
	return valueio.FromBytes(value), nil
}

// OpenSibling opens one version of a key of a content table at the core; see [kv.SiblingOpener].
func (r *Replica) OpenSibling(ctx context.Context, table, key, dot string) (io.ReadSeekCloser, error) {
	return forward(ctx, r, func(c *rest.Client) (io.ReadSeekCloser, error) { return c.OpenSibling(ctx, table, key, dot) })
}

// ContentStatus describes the chunk store of each member; see [kv.ContentStore].
func (r *Replica) ContentStatus(ctx context.Context) ([]kv.ContentStatus, error) {
	return forward(ctx, r, func(c *rest.Client) ([]kv.ContentStatus, error) { return c.ContentStatus(ctx) })
}

// CheckContent finds the keys of a content table whose chunks lack copies.
func (r *Replica) CheckContent(ctx context.Context, table string) (kv.ContentCheck, error) {
	return forward(ctx, r, func(c *rest.Client) (kv.ContentCheck, error) { return c.CheckContent(ctx, table) })
}

// VerifyContent is CheckContent, but has the nodes read their copies; see [kv.ContentVerifier].
func (r *Replica) VerifyContent(ctx context.Context, table string) (kv.ContentCheck, error) {
	return forward(ctx, r, func(c *rest.Client) (kv.ContentCheck, error) { return c.VerifyContent(ctx, table) })
}

// ForceForget is Forget, but accepts that values of content tables are lost with the member.
func (r *Replica) ForceForget(ctx context.Context, member string) error {
	_, err := r.write(ctx, anyTable, func(c *rest.Client) error { return c.ForceForget(ctx, member) })
	return err
}
