package rest

import (
	"context"
	"errors"

	"github.com/kvnode/kvnode/internal/util/caller"
	"github.com/kvnode/kvnode/kv"
)

// Modify reads a key, and writes the result of fn with the context of that read; see [kv.Modify],
// whose options it takes. If a response is lost, it repeats the write in a way that cannot count twice,
// at the other addresses too. Written.Previous holds only the key.
func (c *Client) Modify(ctx context.Context, table, key string, fn kv.UpdateFunc, opts ...kv.WriteOption) (kv.Written, error) {
	return kv.Modify(ctx, keyStore{Client: c}, table, key, fn, opts...)
}

// Save writes value as an edit of the entry seen, however old that is; see [kv.Save], whose options it takes.
// It also tries the other addresses if a node lacks the version that was read. If no node's release has
// saves, the error is kv.ErrOldMembers.
func (c *Client) Save(ctx context.Context, table string, seen kv.Entry, value []byte, opts ...kv.WriteOption) (kv.Entry, error) {
	return kv.Save(ctx, keyStore{Client: c, hasNoBase: !seen.Exists()}, table, seen, value, opts...)
}

// lacksSave reports whether a node of an earlier release has refused a save.
func lacksSave(err error) bool {
	return isBadRequestWith(err, headerSave+" is not a header")
}

// keyStore is a Client that takes the write options of package kv.
type keyStore struct {
	*Client

	// hasNoBase is set for a save of an absent key.
	hasNoBase bool
}

var _ kv.KeyStore = keyStore{}

// Put implements kv.KeyStore.
func (s keyStore) Put(ctx context.Context, table string, kvs []kv.KV, opts ...kv.WriteOption) (kv.Written, error) {
	return s.attempt(ctx, opts, func(o []WriteOption) (kv.Written, error) { return s.Client.Put(ctx, table, kvs, o...) })
}

// Delete implements kv.KeyStore.
func (s keyStore) Delete(ctx context.Context, table string, keys []string, opts ...kv.WriteOption) (kv.Written, error) {
	return s.attempt(ctx, opts, func(o []WriteOption) (kv.Written, error) { return s.Client.Delete(ctx, table, keys, o...) })
}

// attempt makes one attempt of a write. If a node fails a repetition or a save, the client moves on to the
// next, which may know the first attempt or have the version that was read.
func (s keyStore) attempt(ctx context.Context, opts []kv.WriteOption, write func([]WriteOption) (kv.Written, error)) (kv.Written, error) {
	o := kv.GatherOptions(opts...)
	options := deleteOptionsOf(o)
	if o.TTL != nil {
		options = append(options, WithTTL(*o.TTL))
	}
	if o.Base != nil {
		options = append(options, WithBase(*o.Base))
	}
	node, _ := s.nodes.current()
	written, err := write(options)
	asksForBase := o.Base == nil && errors.Is(err, kv.ErrStaleContext) && !s.hasNoBase
	isStuckSave := caller.SaveOf(ctx) != caller.NoSave && (errors.Is(err, kv.ErrStaleContext) || errors.Is(err, kv.ErrNotAcknowledged))
	isFailedRetry := err != nil && kv.CallOptionsOf(ctx).Retry > 0
	if (isStuckSave || isFailedRetry) && !asksForBase {
		s.nodes.skip(node)
	}
	return written, err
}
