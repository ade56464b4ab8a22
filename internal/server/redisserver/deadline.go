package redisserver

// The deadlines of commands.
//
// The commands of one read share a deadline. A long pipeline needs two exceptions. While its commands
// succeed quickly, the deadline moves forward, or a healthy node would refuse some in the middle. Once
// one has failed slowly, the deadline stays, or the client would wait again for every read.

import (
	"context"
	"time"

	"github.com/kvnode/kvnode/internal/features/redis"
)

const (
	// deadlineStep is the time during which commands share one deadline, and so one timer.
	deadlineStep = 100 * time.Millisecond
	slowAfter    = redis.Timeout / 4
	// maxRefusalTime is how long after its deadline the rest of a pipeline is refused without a try.
	maxRefusalTime = time.Second
)

type deadline struct {
	ctx     context.Context //nolint:containedctx // it is shared to save a timer for each command
	cancel  context.CancelFunc
	renewAt time.Time
}

// contextAt returns the context for commands that were read at a time.
func (s *Server) contextAt(now time.Time) context.Context {
	d := s.deadline.Load()
	if d == nil || now.After(d.renewAt) {
		d = &deadline{renewAt: now.Add(deadlineStep)}
		d.ctx, d.cancel = context.WithDeadline(s.ctx, now.Add(redis.Timeout)) // its timer releases it
		s.deadline.Store(d)
	}
	return d.ctx
}

func (c *conn) restartTimeout() {
	c.readAt, c.hasFailedSlowly = time.Now(), false
	c.ctx = c.server.contextAt(c.readAt)
}

func (c *conn) noteRead(continuesPipeline bool) {
	if !continuesPipeline || !c.hasFailedSlowly || time.Since(c.readAt) > redis.Timeout+maxRefusalTime {
		c.restartTimeout()
	}
}

func (c *conn) noteSuccess() {
	if waited := time.Since(c.readAt); waited > deadlineStep && waited < slowAfter {
		c.sendReplies() // so that the client sees the progress too
		c.restartTimeout()
	}
}

func (c *conn) noteFailure() { c.hasFailedSlowly = time.Since(c.readAt) >= slowAfter }
