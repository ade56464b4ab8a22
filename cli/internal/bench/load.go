package bench

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/plugintools/gauge"
)

const (
	// benchGrace is how long after the planned end overdue requests are still sent.
	benchGrace = time.Second
	// benchTick is the interval between progress reports.
	benchTick = 100 * time.Millisecond
)

// benchPlan describes an open-loop load. Request i is due at i/Rate regardless of earlier requests,
// and its latency is measured from that time. A stall therefore shows in every request that it
// delays. A closed-loop client would record it only once (coordinated omission).
type benchPlan struct {
	Rate        int           `json:"rate"`
	Time        time.Duration `json:"time_ns"`
	Reads       int           `json:"reads_percent"`
	Connections int           `json:"connections"`
}

func (p benchPlan) due(i int64) time.Duration {
	rate := time.Duration(p.Rate)
	return time.Duration(i)/rate*time.Second + time.Duration(i)%rate*time.Second/rate // split to avoid overflow
}

// isGet spreads the gets evenly among the puts.
func (p benchPlan) isGet(i int64) bool { return int(i%100)*p.Reads%100 < p.Reads }

// run sends requests until the plan is complete or ctx is done, and reports intermediate statistics
// periodically.
func (p benchPlan) run(ctx context.Context, request func(ctx context.Context, isGet bool) error, report func(benchStats)) benchStats {
	l := &benchLoad{benchPlan: p, request: request, began: time.Now()}
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.drive(ctx)
	}()
	for tick := time.Tick(benchTick); ; {
		select {
		case <-tick:
			report(l.recorder.stats(l.now()))
		case <-done:
			return l.finish(ctx.Err() != nil)
		}
	}
}

// benchLoad is one run of a plan.
type benchLoad struct {
	benchPlan

	request  func(ctx context.Context, isGet bool) error
	began    time.Time
	taken    atomic.Int64 // number of requests claimed by workers
	recorder benchRecorder
}

func (l *benchLoad) now() time.Duration { return time.Since(l.began) }

func (l *benchLoad) drive(ctx context.Context) {
	var connections sync.WaitGroup
	for range l.Connections {
		connections.Go(func() { l.work(ctx) })
	}
	l.await(ctx, l.Time)
	connections.Wait()
}

// work is the loop of one connection: it claims the next request whenever it is free.
func (l *benchLoad) work(ctx context.Context) {
	for ctx.Err() == nil && l.now()-benchGrace < l.Time {
		i := l.taken.Add(1) - 1
		due := l.due(i)
		if due >= l.Time || !l.await(ctx, due) {
			return
		}
		sent := l.now()
		err := l.request(ctx, l.isGet(i))
		if now := l.now(); err != nil && ctx.Err() != nil {
			l.recorder.miss(l.isGet(i), 1, now-due)
		} else {
			l.recorder.add(l.isGet(i), now-due, now-sent, err)
		}
	}
}

// await sleeps until deadline, an offset from the start. It returns false if ctx is done first.
func (l *benchLoad) await(ctx context.Context, deadline time.Duration) bool {
	left := deadline - l.now()
	return left <= 0 || wait.Sleep(ctx, left)
}

// finish records the requests that were due but never sent, with the time they have waited, and
// returns the final statistics.
func (l *benchLoad) finish(interrupted bool) benchStats {
	end := l.now()
	until, i := min(end, l.Time), l.taken.Load()
	// There may be billions, so record them in blocks whose waiting times differ by at most 0.1 %.
	for {
		hundreds := int64((until - l.due(i)).Seconds() * float64(l.Rate) / 1000 / 100)
		if hundreds <= 0 {
			break
		}
		l.recorder.miss(true, hundreds*int64(l.Reads), end-l.due(i))
		l.recorder.miss(false, hundreds*int64(100-l.Reads), end-l.due(i))
		i += hundreds * 100
	}
	for ; l.due(i) < until; i++ {
		l.recorder.miss(l.isGet(i), 1, end-l.due(i))
	}
	f := l.recorder.stats(end)
	f.Interrupted = interrupted
	return f
}

// benchStats are the measurements of a run.
type benchStats struct {
	Elapsed     time.Duration `json:"elapsed_ns"`
	Interrupted bool          `json:"interrupted"`
	// PerSecond counts the requests that succeeded.
	PerSecond float64      `json:"per_second"`
	Get       requestStats `json:"get"`
	Put       requestStats `json:"put"`
	All       requestStats `json:"all"`

	firstError error
}

// requestStats are the measurements for one kind of request.
type requestStats struct {
	// Requests counts all requests that were due. Missed counts those still waiting when the run
	// ended.
	Requests int64 `json:"requests"`
	Failed   int64 `json:"failed"`
	Missed   int64 `json:"missed"`
	// Latency is measured from when a request was due, and Service from when it was sent.
	Latency percentiles `json:"latency"`
	Service percentiles `json:"service"`
}

type percentiles struct {
	P50  time.Duration `json:"p50_ns"`
	P90  time.Duration `json:"p90_ns"`
	P99  time.Duration `json:"p99_ns"`
	P999 time.Duration `json:"p999_ns"`
	Max  time.Duration `json:"max_ns"`
}

// benchRecorder counts requests in a fixed amount of memory. Safe for concurrent use.
type benchRecorder struct {
	mu            sync.Mutex // guards what follows
	get, put, all requestRecorder
	firstError    error
}

type requestRecorder struct {
	requests, failed, missed int64
	latency, service         gauge.Histogram
}

func (br *benchRecorder) add(isGet bool, latency, service time.Duration, err error) {
	br.mu.Lock()
	defer br.mu.Unlock()
	br.firstError = cmp.Or(br.firstError, err)
	for _, r := range br.kindsLocked(isGet) {
		r.requests++
		r.latency.Add(uint64(latency))
		r.service.Add(uint64(service))
		if err != nil {
			r.failed++
		}
	}
}

func (br *benchRecorder) miss(isGet bool, n int64, waited time.Duration) {
	br.mu.Lock()
	defer br.mu.Unlock()
	for _, r := range br.kindsLocked(isGet) {
		r.requests += n
		r.missed += n
		r.latency.AddMany(uint64(waited), uint64(n))
	}
}

func (br *benchRecorder) kindsLocked(isGet bool) [2]*requestRecorder {
	if isGet {
		return [2]*requestRecorder{&br.get, &br.all}
	}
	return [2]*requestRecorder{&br.put, &br.all}
}

func (br *benchRecorder) stats(elapsed time.Duration) benchStats {
	br.mu.Lock()
	defer br.mu.Unlock()
	return benchStats{
		Elapsed: elapsed, PerSecond: float64(br.all.requests-br.all.failed-br.all.missed) / max(elapsed, 1).Seconds(),
		Get: br.get.stats(), Put: br.put.stats(), All: br.all.stats(), firstError: br.firstError,
	}
}

func (r *requestRecorder) stats() requestStats {
	return requestStats{r.requests, r.failed, r.missed, percentilesOf(&r.latency), percentilesOf(&r.service)}
}

func percentilesOf(h *gauge.Histogram) percentiles {
	at := func(percent float64) time.Duration { return time.Duration(h.Quantile(percent)) }
	return percentiles{at(50), at(90), at(99), at(99.9), at(100)}
}
