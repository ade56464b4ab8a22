// Package readshare lets pipelined reads share one linearizable view.
//
// A server answers the requests of a connection one after another, so each pipelined read of a strong
// table would wait for a quorum check of its own. But a view that was requested after a read arrived
// has every write that was acknowledged before that read began. The view that the first read of a
// batch obtains is therefore valid for all reads that had arrived by then.
//
// The server keeps a [Batch] for each connection, and passes it in the contexts of those reads. The
// store obtains its views through [Get]. This complements the read batches of package strong, which
// group only reads that are waiting at the same time.
//
// Invariant: a read shares only a view that was requested after the read arrived. To keep this true,
// the server calls [Batch.Reset] whenever it receives more input.
package readshare

import (
	"context"
	"sync"
	"time"
)

// maxHoldTime limits how long a batch keeps a view. A view prevents storage from freeing old data,
// and a client may be slow to accept its responses.
const maxHoldTime = 100 * time.Millisecond

// View is a reference-counted snapshot. Share adds a reference, and Close releases one.
type View[V any] interface {
	Share() V
	Close()
}

// Batch holds the view for reads that arrived together. The zero value is ready to use. It is safe for
// concurrent use.
type Batch struct {
	mu        sync.Mutex // guards the fields below
	numResets uint64
	numViews  uint64
	source    any
	view      interface{ Close() } // nil if the batch holds none
	expiry    *time.Timer          // releases view
}

type contextKey struct{}

// NewContext returns a context whose reads belong to the batch.
func NewContext(ctx context.Context, b *Batch) context.Context {
	return context.WithValue(ctx, contextKey{}, b)
}

// IsInBatch reports whether the context's reads belong to a batch.
func IsInBatch(ctx context.Context) bool { return ctx.Value(contextKey{}) != nil }

// Get returns the view that the context's batch has from the source, or else calls request for a new
// one. The source must be comparable. Errors are not shared. The caller must close the view.
func Get[V View[V]](ctx context.Context, source any, request func() (V, error)) (V, error) {
	b, isInBatch := ctx.Value(contextKey{}).(*Batch)
	if !isInBatch {
		return request()
	}
	b.mu.Lock()
	if view, ok := b.view.(V); ok && b.source == source {
		defer b.mu.Unlock()
		return view.Share(), nil
	}
	numResets := b.numResets
	b.mu.Unlock()

	view, err := request()

	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil && b.view == nil && b.numResets == numResets {
		b.source, b.view, b.expiry = source, view.Share(), time.AfterFunc(maxHoldTime, b.Reset)
		b.numViews++
	}
	return view, err
}

// Reset releases the view, so that the next read requests a new one.
func (b *Batch) Reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.numResets++
	if b.view != nil {
		b.expiry.Stop()
		b.view.Close()
		b.source, b.view = nil, nil
	}
}

// NumViews returns how many views the batch has held. It grows during a read that obtains the view
// for the others.
func (b *Batch) NumViews() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.numViews
}
