package lock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

// maxRenewInterval makes a holder with a long time to live notice soon that its key was deleted.
const maxRenewInterval = 5 * time.Second

var errRemoved = fmt.Errorf("%w: its key was deleted or overwritten, or has expired", kv.ErrLockLost)

// held implements [kv.Lock].
type held struct {
	key    Key
	record record
	ttl    time.Duration

	ctx     context.Context //nolint:containedctx // it is the lifetime of the lock
	end     context.CancelCauseFunc
	renewer sync.WaitGroup // ends with ctx; Release waits for it
	release func() error

	mu sync.Mutex // guards the fields below
	// renewed is when the latest successful renewal was sent. failure is the error of a renewal
	// that has failed since, if any.
	renewed time.Time
	failure error
	// timer ends ctx when the lock counts as lost, even if a renewal never returns.
	timer *time.Timer
}

// hold starts renewing a record that was written by a request sent at the given time.
func hold(ctx context.Context, k Key, r record, ttl time.Duration, sent time.Time) *held {
	l := &held{key: k, record: r, ttl: ttl, renewed: sent}
	l.ctx, l.end = context.WithCancelCause(context.WithoutCancel(ctx))
	l.release = sync.OnceValue(l.free)
	l.timer = time.AfterFunc(l.timeLeftLocked(), func() { _ = l.Err() })
	l.renewer.Go(func() { l.keepAlive(sent) })
	return l
}

func (l *held) Token() uint64 { return l.record.Token }

func (l *held) Condition() kv.Condition { return l.key.has(l.record) }

func (l *held) Context() context.Context { return l.ctx }

func (l *held) Release() error { return l.release() }

func (l *held) Expires() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.renewed.Add(l.ttl)
}

func (l *held) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.errLocked()
}

func (l *held) errLocked() error {
	if l.ctx.Err() == nil && l.timeLeftLocked() <= 0 {
		reason := "this process was paused, or no node responded"
		if l.failure != nil {
			reason = l.failure.Error() // not wrapped: whether a renewal was applied is no longer of interest
		}
		l.end(fmt.Errorf("%w: it was not renewed for %v: %s", kv.ErrLockLost, time.Since(l.renewed).Round(time.Millisecond), reason))
	}
	return context.Cause(l.ctx)
}

// timeLeftLocked returns the time until the lock counts as lost. The rest of the time to live is
// for the holder to stop its work, and for clocks that run at different rates.
func (l *held) timeLeftLocked() time.Duration { return l.ttl - l.ttl/5 - time.Since(l.renewed) }

// keepAlive renews the lock until it is lost or released. sent is when it was first written.
func (l *held) keepAlive(sent time.Time) {
	defer l.timer.Stop()
	interval := min(l.ttl/5, maxRenewInterval)
	var delays backoff
	for delay := interval - time.Since(sent); wait.Sleep(l.ctx, delay) && l.Err() == nil; {
		sent = time.Now()
		ok, err := l.key.writeIf(l.ctx, requestTime(l.ttl), l.Condition(), l.key.put(l.record, l.ttl))
		switch {
		case ok:
			l.extend(sent)
			delay, delays = interval-time.Since(sent), backoff{}
		case err == nil:
			l.end(errRemoved)
		case l.isFinal(err):
			l.end(fmt.Errorf("%w: %s", kv.ErrLockLost, err.Error()))
		default:
			l.noteFailure(err)
			delay = min(delays.next(), interval/4)
			delays.grow()
		}
	}
}

// isFinal reports whether the table is gone, or the embedded node has stopped. After any other
// error the lock is still valid, and a later renewal may succeed.
func (l *held) isFinal(err error) bool {
	return errors.Is(err, kv.ErrNoTable) || errors.Is(err, kv.ErrUnsupported) || errors.Is(err, kv.ErrClosed) && !l.key.Store.IsTemporary(err)
}

// extend records a successful renewal. A lock that already counts as lost stays lost.
func (l *held) extend(sent time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.errLocked() == nil {
		l.renewed, l.failure = sent, nil
		l.timer.Reset(l.timeLeftLocked())
	}
}

func (l *held) noteFailure(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failure = err
}

// free ends the lock's context, and only then deletes its key.
func (l *held) free() error {
	_ = l.Err() // notices a loss that the timer has not reported yet
	l.end(nil)
	l.renewer.Wait()
	ctx, tries, removed := context.WithoutCancel(l.ctx), 0, false
	if lost := l.Err(); errors.Is(lost, kv.ErrLockLost) {
		_, _ = l.key.remove(ctx, cleanupTime, l.record) // a renewal may have been applied after all
		return lost
	}
	err := l.key.retry(ctx, func() (err error) {
		tries++
		removed, err = l.key.remove(ctx, requestTime(l.ttl), l.record)
		return err
	})
	switch {
	case errors.Is(err, kv.ErrNoTable), err == nil && !removed && tries == 1: // an earlier try may have removed it
		return errRemoved
	case err != nil:
		return fmt.Errorf("release the lock, which will expire instead: %w", err)
	}
	return nil
}
