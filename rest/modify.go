package rest

import (
	"context"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/internal/base/jwtclaims"
	"github.com/kvnode/kvnode/internal/model/recentsaves"
	"github.com/kvnode/kvnode/kv"
)

// Modify reads a key, and writes the result of fn with the context of that read; see [kv.Modify],
// whose options it takes. If a response is lost, it repeats the write in a way that cannot count twice,
// at the other addresses too. Written.Previous holds only the key.
func (c *Client) Modify(ctx context.Context, table, key string, fn kv.UpdateFunc, opts ...kv.WriteOption) (kv.Written, error) {
	if c.tokenFunc() != nil {
		ctx = jwtclaims.WithAuthor(ctx, &jwtclaims.Author{})
	}
	return kv.Modify(ctx, &keyStore{client: c}, table, key, fn, opts...)
}

// Save writes value as an edit of the entry seen, however old that is; see [kv.Save], whose options it takes.
// It also tries the other addresses if a node lacks the version that was read.
func (c *Client) Save(ctx context.Context, table string, seen kv.Entry, value []byte, opts ...kv.WriteOption) (kv.Entry, error) {
	store := &keyStore{client: c, hasNoBase: !seen.Exists(), source: seen.Value}
	if c.tokenFunc() == nil {
		return c.saves.Save(ctx, store, table, seen, value, opts...)
	}
	givenKey := kv.CallOptionsOf(ctx).IdempotencyKey
	author := c.authors.of(givenKey)
	saved, err := c.saves.Save(jwtclaims.WithAuthor(ctx, author), store, table, seen, value, opts...)
	// A key that the caller has chosen is not remembered, because another user may choose the same.
	if unconfirmed, ok := errors.AsType[*kv.UnconfirmedSaveError](err); ok && givenKey == "" {
		c.authors.add(unconfirmed.IdempotencyKey, author)
	}
	return saved, err
}

// Apply merges the change from base to value into a key. It is a Save that names no version, so each call counts. A nil base
// makes it a creation.
func (c *Client) Apply(ctx context.Context, table, key string, base, value []byte, opts ...kv.WriteOption) (kv.Entry, error) {
	return c.Save(ctx, table, recentsaves.EntryOfBase(key, base), value, opts...)
}

// keyStore is a Client that takes the write options of package kv, for one call of Modify or Save.
type keyStore struct {
	client *Client

	// hasNoBase is set for a save of an absent key.
	hasNoBase bool
	// source is the value that was read, against which a put is sent as a patch. It is nil once a node has refused that.
	source []byte
}

var _ kv.KeyStore = (*keyStore)(nil)

// Get implements kv.KeyStore.
func (s *keyStore) Get(ctx context.Context, table, key string) (e kv.Entry, err error) {
	e, s.source, err = s.client.getAndRemember(ctx, table, key) // a copy, because the caller's function may change e.Value in place
	if e.Content != nil {
		s.source = nil // content tables take no patches
	}
	return e, err
}

// Put implements kv.KeyStore.
func (s *keyStore) Put(ctx context.Context, table string, kvs []kv.KV, opts ...kv.WriteOption) (kv.Written, error) {
	written, err := s.attempt(ctx, opts, func(o []WriteOption) (kv.Written, error) { return s.put(ctx, table, kvs, o) })
	if err == nil && len(written.Contexts) == 1 {
		s.client.remembered.put(tableKey{table, kvs[0].Key}, written.Contexts[0], kvs[0].Value)
	}
	return written, err
}

// put sends a patch if that is worth it. A node refuses one before it writes or notes anything, so the whole value
// then follows as the same attempt. A repetition is always whole, because its age would be wrong by then.
func (s *keyStore) put(ctx context.Context, table string, kvs []kv.KV, opts []WriteOption) (kv.Written, error) {
	isLarge := min(len(s.source), len(kvs[0].Value)) >= patch.MinBytes
	if !isLarge || kv.CallOptionsOf(ctx).Retry > 0 || gather(opts).base != nil {
		return s.client.Put(ctx, table, kvs, opts...)
	}
	if p := patch.Make(s.source, kvs[0].Value, patch.XXH3); p != nil {
		written, err := s.client.Put(ctx, table, kvs, append(slices.Clip(opts), func(o *writeOptions) { o.patch = p })...)
		if !errors.Is(err, ErrBadPatch) {
			return written, err
		}
	}
	s.source = nil
	return s.client.Put(ctx, table, kvs, opts...)
}

// Delete implements kv.KeyStore.
func (s *keyStore) Delete(ctx context.Context, table string, keys []string, opts ...kv.WriteOption) (kv.Written, error) {
	return s.attempt(ctx, opts, func(o []WriteOption) (kv.Written, error) { return s.client.Delete(ctx, table, keys, o...) })
}

// attempt makes one attempt of a write. If a node fails a repetition or a save, the client moves on to the
// next, which may know the first attempt or have the version that was read.
func (s *keyStore) attempt(ctx context.Context, opts []kv.WriteOption, write func([]WriteOption) (kv.Written, error)) (kv.Written, error) {
	o := kv.GatherOptions(opts...)
	options := deleteOptionsOf(o)
	if o.TTL != nil {
		options = append(options, WithTTL(*o.TTL))
	}
	if o.Base != nil {
		options = append(options, WithBase(*o.Base))
	}
	if o.Internal.IsSave() {
		options = append(options, WithInternal(o.Internal))
	}
	node, _ := s.client.nodes.current()
	written, err := write(options)
	asksForBase := o.Base == nil && errors.Is(err, kv.ErrStaleContext) && !s.hasNoBase
	isStuckSave := o.Internal.IsSave() && (errors.Is(err, kv.ErrStaleContext) || errors.Is(err, kv.ErrNotAcknowledged))
	isFailedRetry := err != nil && kv.CallOptionsOf(ctx).Retry > 0
	if (isStuckSave || isFailedRetry) && !asksForBase {
		s.client.nodes.skip(node)
	}
	return written, err
}
