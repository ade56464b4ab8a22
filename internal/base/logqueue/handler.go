package logqueue

import (
	"context"
	"log/slog"
)

// Wrap returns a logger that passes its records to l through a queue, and that queue. A logger
// from Wrap or [Queue.Logger] has a queue already, and is returned as it is.
func Wrap(l *slog.Logger) (*slog.Logger, *Queue) {
	if h, ok := l.Handler().(handler); ok {
		return l, h.queue
	}
	q := new(Queue)
	q.logger = slog.New(handler{Handler: l.Handler(), queue: q, mayBlock: true})
	return q.logger, q
}

// Logger returns a logger for a handler that writes to a [Queue.Writer] of q. The queue reports its
// losses to that logger.
func (q *Queue) Logger(h slog.Handler) *slog.Logger {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.logger = slog.New(handler{Handler: h, queue: q})
	return q.logger
}

// handler is a slog.Handler whose lines go through a queue.
type handler struct {
	slog.Handler

	queue *Queue
	// mayBlock is set if the inner handler does not write through the queue itself.
	mayBlock bool
}

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	if !h.mayBlock {
		return h.Handler.Handle(ctx, r)
	}
	bytes := len(r.Message)
	for a := range r.Attrs {
		bytes += len(a.Key) + len(a.Value.String())
	}
	r = r.Clone()
	h.queue.add(bytes, func() error { return h.Handler.Handle(context.WithoutCancel(ctx), r) })
	return nil
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.Handler = h.Handler.WithAttrs(attrs)
	return h
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler {
	h.Handler = h.Handler.WithGroup(name)
	return h
}
