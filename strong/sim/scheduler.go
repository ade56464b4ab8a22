package sim

import (
	"context"
	"time"

	"github.com/kvnode/kvnode/strong"
)

var _ strong.Scheduler = (*process)(nil)

// Go implements strong.Scheduler.
func (p *process) Go(do func()) { p.n.w.spawn(do) }

// Await implements strong.Scheduler. The simulation cannot be woken by a channel, so it polls every
// virtual millisecond.
func (p *process) Await(ctx context.Context, done <-chan struct{}, timeout time.Duration) {
	for deadline := p.Now() + timeout; p.Now() < deadline && ctx.Err() == nil; p.n.w.sleep(ms) {
		select {
		case <-done:
			return
		default:
		}
	}
}
