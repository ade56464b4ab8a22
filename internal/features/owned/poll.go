package owned

import (
	"context"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
)

const (
	// pollInterval is the pause between two checks of the tables. slowInterval applies instead
	// after an error, and while there is no owned table.
	pollInterval = 100 * time.Millisecond
	slowInterval = time.Second
	// A check of many rows is followed by a pause of pauseFactor times its duration, so that it
	// takes a small share of one processor. maxPause limits that for a check that was only waiting.
	pauseFactor = 10
	maxPause    = 5 * time.Second
)

// poll repeats pass on a goroutine until stop is called, which waits for it. It reports the first
// error of each series.
func poll(pass func(context.Context) (hasTables bool, _ error), report func(error)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for hasFailed := false; ctx.Err() == nil; {
			start, pause := time.Now(), pollInterval
			hasTables, err := pass(ctx)
			if err != nil && !hasFailed && ctx.Err() == nil {
				report(err)
			}
			if hasFailed = err != nil; hasFailed || !hasTables {
				pause = slowInterval
			}
			wait.Sleep(ctx, max(pause, min(pauseFactor*time.Since(start), maxPause)))
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
