package contentkind

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/features/content/source"
)

// clearance is one check for last copies. It scans all content tables, so it runs apart from the
// requests that wait for it, and later ones use its result.
type clearance struct {
	// members is the membership at its start.
	members []source.Member
	// isAutomatic is set if it was started for --forget-after.
	isAutomatic bool
	// done is closed once err is set, and until, the time at which the result no longer counts.
	done  chan struct{}
	err   error
	until time.Time
}

// covers reports whether the members are the same, except that some which were down may be gone.
func (c *clearance) covers(members []source.Member) bool {
	remaining := slices.DeleteFunc(slices.Clone(c.members), func(m source.Member) bool { return !m.IsConnected && !slices.Contains(members, m) })
	return slices.Equal(remaining, members)
}

// clearances runs one check at a time. It is safe for concurrent use.
type clearances struct {
	members func() []source.Member
	last    atomic.Pointer[clearance]
	// waiting has room for the one check that may be unfinished.
	waiting chan *clearance
}

func newClearances(members func() []source.Member) *clearances {
	return &clearances{members: members, waiting: make(chan *clearance, 1)}
}

// current returns the check that is running or still counts, or else starts one. A failure counts only
// if isAutomatic is set, since an operator may just have removed its cause. It never waits.
func (s *clearances) current(isAutomatic bool) *clearance {
	for {
		last, members := s.last.Load(), s.members()
		if last != nil && (!isClosed(last.done) || time.Now().Before(last.until) && last.covers(members) && (last.err == nil || isAutomatic)) {
			return last
		}
		if next := (&clearance{members: members, isAutomatic: isAutomatic, done: make(chan struct{})}); s.last.CompareAndSwap(last, next) {
			s.waiting <- next
			return next
		}
	}
}

// result waits for a check of the present members. The error is that of await.
func (s *clearances) result(ctx context.Context, await func(context.Context, <-chan struct{}) error) (*clearance, error) {
	for {
		c := s.current(false)
		if err := await(ctx, c.done); err != nil {
			return nil, err
		}
		if c.covers(s.members()) {
			return c, nil
		}
	}
}

// serve makes the checks until ctx is done. A failure counts for pause, and a success the longer the
// longer it took, which leaves time to repeat a request that has timed out.
func (s *clearances) serve(ctx context.Context, pause time.Duration, check func(ctx context.Context, isAutomatic bool) error) {
	const minValidity, validityPerCheck = time.Minute, 10
	for {
		select {
		case <-ctx.Done():
			return
		case c := <-s.waiting:
			began, validity := time.Now(), pause
			if c.err = check(ctx, c.isAutomatic); c.err == nil {
				validity = minValidity + validityPerCheck*time.Since(began)
			}
			c.until = time.Now().Add(validity)
			close(c.done)
		}
	}
}
