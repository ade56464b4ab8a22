// Package wait has the pause that a context can interrupt, and the retry loop that is made of it. Both
// use the runtime's timers. Code with an injected clock waits on that instead.
package wait

import (
	"context"
	"time"
)

// Sleep waits for d or until ctx is done, and reports whether ctx is still active.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Retry calls try until it succeeds. After each failure, policy says whether to try again and how long
// to pause first. If it declines, or ctx is done, Retry returns the error of the last attempt.
func Retry(ctx context.Context, try func() error, policy func(err error) (pause time.Duration, again bool)) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		if pause, again := policy(err); !again || !Sleep(ctx, pause) {
			return err
		}
	}
}

// KeepCause wraps the attempts of one Retry. An attempt that outlasts ctx then returns the error of the
// one before it, which says more than a timeout.
func KeepCause(ctx context.Context, try func() error) func() error {
	var last error
	return func() error {
		if err := try(); last == nil || ctx.Err() == nil {
			last = err
		}
		return last
	}
}
