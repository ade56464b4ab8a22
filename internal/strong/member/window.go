package member

// A value is copied several times on its way through the log, at every replica, and no replica can
// refuse it. So a small node bounds the large writes that it has proposed and not yet applied, for all
// its shards together.

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

const (
	// windowBytes is the unscaled size of a writeWindow. That is 8 MiB at the smallest limit.
	windowBytes = 256 << 20
	// unboundedWindowBytes is what a strong.Node admits anyway, so a larger window would add nothing.
	unboundedWindowBytes = 64 << 20
	// smallWriteBytes is the size up to which a write bypasses the window.
	smallWriteBytes = 16 << 10
	// windowTimeout is how long a write waits for the window.
	windowTimeout = 300 * time.Millisecond
)

var errWindowFull = fmt.Errorf("%w: the node has no memory free for more large writes now (see --max-memory)", kv.ErrOverloaded)

// writeWindow bounds the bytes of the large writes in progress. One write always fits. It is safe for
// concurrent use.
type writeWindow struct {
	limit *memlimit.Limit
	bytes wait.Budget
}

// call makes a call to a node, once the window has room for it.
func (w *writeWindow) call(ctx context.Context, node *strong.Node, call strong.Call) strong.Reply {
	if bytes := w.sizeOf(call.Request); bytes > 0 {
		if err := w.acquire(ctx, bytes); err != nil {
			return strong.Reply{Err: err}
		}
		defer w.bytes.Release(bytes)
	}
	return node.Call(ctx, call)
}

// sizeOf returns the share of the window that a request needs, or 0.
func (w *writeWindow) sizeOf(r *shard.Request) int64 {
	if r == nil || w.limit.Scale(windowBytes) >= unboundedWindowBytes {
		return 0
	}
	if size := r.Size(); size > smallWriteBytes {
		return int64(size)
	}
	return 0
}

func (w *writeWindow) acquire(ctx context.Context, bytes int64) error {
	waiting, cancel := context.WithTimeout(ctx, windowTimeout)
	defer cancel()
	if w.bytes.Acquire(waiting, bytes, w.limit.Scale(windowBytes)) != nil {
		return cmp.Or(ctx.Err(), errWindowFull)
	}
	return nil
}
