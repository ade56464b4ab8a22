// Package wait has the pause that a context can interrupt, pauses that double, the retry loop, and waiting for bytes.
// It uses the runtime's timers. Code with an injected clock takes the pauses, and waits on that instead.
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

// NextPause returns the pause that follows the last one, which is 0 at first. Pauses double from first to longest.
func NextPause(last, first, longest time.Duration) time.Duration {
	return min(max(2*last, first), longest)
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
