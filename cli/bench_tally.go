package cli

import (
	"cmp"
	"sync"
	"time"

	"github.com/kvnode/kvnode/plugins/gauge"
)

// benchStats is what a load has measured.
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

// requestStats are those of one kind of request.
type requestStats struct {
	// Requests counts all that were due. Missed ones were still waiting when the run ended.
	Requests int64 `json:"requests"`
	Failed   int64 `json:"failed"`
	Missed   int64 `json:"missed"`
	// Latency counts from when a request was due, Service from when it was sent.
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

func (t *benchRecorder) add(isGet bool, latency, service time.Duration, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.firstError = cmp.Or(t.firstError, err)
	for _, r := range t.kindsLocked(isGet) {
		r.requests++
		r.latency.Add(uint64(latency))
		r.service.Add(uint64(service))
		if err != nil {
			r.failed++
		}
	}
}

func (t *benchRecorder) miss(isGet bool, n int64, waited time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.kindsLocked(isGet) {
		r.requests += n
		r.missed += n
		r.latency.AddMany(uint64(waited), uint64(n))
	}
}

func (t *benchRecorder) kindsLocked(isGet bool) [2]*requestRecorder {
	if isGet {
		return [2]*requestRecorder{&t.get, &t.all}
	}
	return [2]*requestRecorder{&t.put, &t.all}
}

func (t *benchRecorder) stats(elapsed time.Duration) benchStats {
	t.mu.Lock()
	defer t.mu.Unlock()
	return benchStats{
		Elapsed: elapsed, PerSecond: float64(t.all.requests-t.all.failed-t.all.missed) / max(elapsed, 1).Seconds(),
		Get: t.get.stats(), Put: t.put.stats(), All: t.all.stats(), firstError: t.firstError,
	}
}

func (r *requestRecorder) stats() requestStats {
	return requestStats{r.requests, r.failed, r.missed, percentilesOf(&r.latency), percentilesOf(&r.service)}
}

func percentilesOf(h *gauge.Histogram) percentiles {
	at := func(percent float64) time.Duration { return time.Duration(h.Quantile(percent)) }
	return percentiles{at(50), at(90), at(99), at(99.9), at(100)}
}
