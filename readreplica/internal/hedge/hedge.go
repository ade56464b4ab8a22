// Package hedge repeats a request that stays unanswered, without giving up the earlier attempts. A load balancer may
// have passed the request to a frozen server. But the link may also be slow, and then a timeout would never let it finish.
package hedge

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
)

// Attempts is how often a request is sent at most.
const Attempts = 3

// The delay between attempts is twice what the last answer took, within these bounds.
const minDelay, maxDelay = 2 * time.Second, 8 * time.Second

// gracePeriod begins with the second attempt. The error of a repetition counts only after it, so that a quick 502 does
// not cancel a slow answer. It has to end, because the first attempt may never do so.
const gracePeriod = 8 * time.Second

// Link sends the requests of one network path. The zero value is ready, and safe for concurrent use.
type Link struct{ latency atomic.Int64 }

// Request makes one attempt, counted from 0. It must return soon after ctx is done.
type Request func(ctx context.Context, attempt int) (io.ReadCloser, error)

// Do returns the result of the attempt that ends first, and cancels the others. sendTime is added to each delay.
func (l *Link) Do(ctx context.Context, sendTime time.Duration, request Request) (io.ReadCloser, error) {
	var running sync.WaitGroup
	defer running.Wait()
	undecided, decide := context.WithCancel(context.WithoutCancel(ctx))
	defer decide()
	var hasWinner atomic.Bool
	var winner io.ReadCloser
	var failure error
	delay := sendTime + min(max(2*time.Duration(l.latency.Load()), minDelay), maxDelay)
	graceEnd := time.Now().Add(delay + gracePeriod)
	try := func(attempt int) {
		ctx, cancel := context.WithCancel(ctx)
		keep := context.AfterFunc(undecided, cancel)
		began := time.Now()
		body, err := request(ctx, attempt)
		if err != nil && attempt > 0 {
			wait.Sleep(ctx, time.Until(graceEnd))
		}
		if hasWinner.Swap(true) {
			if err == nil {
				_ = body.Close() // nothing was written
			}
			return
		}
		defer decide()
		failure = err
		if err == nil {
			keep()
			l.latency.Store(int64(time.Since(began)))
			winner = response{body, cancel}
		}
	}
	for attempt := 0; attempt < Attempts && undecided.Err() == nil; attempt++ {
		running.Go(func() { try(attempt) })
		select {
		case <-undecided.Done():
		case <-time.After(delay):
		}
	}
	<-undecided.Done()
	return winner, failure
}

type response struct {
	io.ReadCloser

	cancel func()
}

func (r response) Close() error {
	defer r.cancel()
	return r.ReadCloser.Close()
}
