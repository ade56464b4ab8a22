package engine

import (
	"context"

	"github.com/kvnode/kvnode/internal/model/push"
)

// Push is Engine.Push. The writes are applied at once, and a later Step, or Close, calls answered. If there
// is an error, nothing has been applied, and answered is not called.
func (d *Driver) Push(user string, writes []push.Write, answered func([]push.Answer)) error {
	b := &pushBatch{}
	for _, w := range writes { // one at a time, since nothing else empties the queue of inputs
		if _, err := d.Call(func(ctx context.Context, e *Engine) error {
			one, err := e.applyPush(ctx, user, []push.Write{w})
			if err == nil {
				b.answers, b.waiters = append(b.answers, one.answers...), append(b.waiters, one.waiters...)
			}
			return err
		}, nil); err != nil {
			return err
		}
	}
	b.done = func() { answered(b.answers) }
	d.pending = append(d.pending, b)
	return nil
}
