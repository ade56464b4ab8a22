package member

import (
	"context"
	"time"
)

// stuckInterval is how long the steps of jobs must keep failing before that is logged as a warning,
// and the time between two such warnings. It is much longer than an election.
const stuckInterval = 30 * time.Second

// jobRunner is the background task that takes the steps of index builds and transforms.
type jobRunner struct {
	member *Member
	// warnAt is when the next warning is due, or 0 if the latest steps have succeeded.
	warnAt time.Duration
}

// run takes steps for as long as any succeeds, and the member leads the data group.
func (r *jobRunner) run(ctx context.Context) {
	m := r.member
	for m.cfg.Functions != nil && m.leadsData(ctx) {
		hasProgressed, err := m.StepJobs(ctx, m.cfg.Functions)
		if r.report(m.node.Now(), err); !hasProgressed {
			return
		}
	}
	r.warnAt = 0
}

// report logs the outcome of a round of steps. A failure that lasts needs an operator, because a
// table is read-only during its transform.
func (r *jobRunner) report(now time.Duration, err error) {
	r.member.logFailure("jobs", err)
	switch {
	case err == nil:
		r.warnAt = 0
	case r.warnAt == 0:
		r.warnAt = now + stuckInterval
	case now >= r.warnAt:
		r.warnAt = now + stuckInterval
		r.member.cfg.Logger.Warn("job is stuck, and is retried until it is cancelled", "error", err)
	}
}
