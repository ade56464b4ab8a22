package shell

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/logqueue"
)

// stallTimeout is how long a message waits for stderr before the command continues without it.
const stallTimeout = time.Second

// StderrGuard keeps a blocked stderr, such as a pipe that nobody reads, from stopping a command. A write
// normally waits, so that messages keep their place among the other output. Once one has stalled, they are
// queued until stderr has caught up. It is safe for concurrent use.
type StderrGuard struct {
	queue     logqueue.Queue
	queued    io.Writer
	isStalled atomic.Bool
}

// GuardStderr returns a StderrGuard that writes to stderr.
func GuardStderr(stderr io.Writer) *StderrGuard {
	g := new(StderrGuard)
	g.queued = g.queue.Writer(stderr)
	return g
}

// Write implements io.Writer.
func (g *StderrGuard) Write(p []byte) (int, error) {
	isBehind := g.isStalled.Load() && g.queue.Drained() != nil
	n, err := g.queued.Write(p)
	if !isBehind {
		ctx, cancel := context.WithTimeout(context.Background(), stallTimeout)
		defer cancel()
		g.isStalled.Store(!g.await(ctx))
	}
	return n, err
}

// Flush waits until all messages are written or ctx is done, and says how many did not fit the queue.
func (g *StderrGuard) Flush(ctx context.Context) {
	if g.await(ctx) && g.queue.Dropped() > 0 {
		_, _ = fmt.Fprintf(g, "kvnode: warning: messages dropped because stderr was blocked: %d\n", g.queue.Dropped())
	}
}

func (g *StderrGuard) await(ctx context.Context) bool {
	drained := g.queue.Drained()
	if drained == nil {
		return true
	}
	select {
	case <-drained:
		return true
	case <-ctx.Done():
		return false
	}
}
