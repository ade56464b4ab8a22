package node

import (
	"context"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// minHeadroom is the garbage that may gather between collections however small the heap is, in bytes.
	minHeadroom = 32 << 20
	// defaultPercent is Go's own GOGC.
	defaultPercent = 100
	// maxPercent bounds how far a small heap that grows fast overshoots before the pace follows.
	maxPercent = 400
	// A node is idle when it allocates less than idleBytes in an idleInterval.
	idleBytes    = 1 << 20
	idleInterval = time.Second
	// releaseSamples is after how many looks a large heap is collected and returned to the system in any
	// case: a drop turns it into garbage without allocating anything.
	releaseSamples = 45
)

// heapStats are what the runtime says of the heap, in bytes.
type heapStats struct {
	live      uint64 // after the last collection
	scanned   uint64 // the part that has pointers, which is what a collection costs
	allocated uint64 // since the process began
	held      uint64 // objects, garbage, and free memory that the system has not got back
}

func readHeap() heapStats {
	return heapStats{
		live: runtimeMetric("/gc/heap/live:bytes"), scanned: runtimeMetric("/gc/scan/heap:bytes"),
		allocated: runtimeMetric("/gc/heap/allocs:bytes"),
		held:      runtimeMetric("/memory/classes/heap/objects:bytes") + runtimeMetric("/memory/classes/heap/free:bytes"),
	}
}

func runtimeMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// headroom is how much garbage may gather before the next collection.
func (h heapStats) headroom() uint64 { return max(minHeadroom, h.live/8, min(h.scanned, h.live)/2) }

// percent is room as a value of GOGC.
func (h heapStats) percent() int { return int(min(maxPercent, 100*h.headroom()/max(h.live, 1))) }

// gcTuner fits Go's collector to a process that is one node. By default the heap doubles
// between collections: too little while it is small, and too much once it is mostly keys and values,
// which are cheap to mark.
type gcTuner struct {
	percent int
	// What had been allocated at the last look, and when memory was last given back.
	lastAllocated, released uint64
	// numSamples counts the looks since then.
	numSamples int
}

// tuneGC sets the pace until stop is called, unless somebody else has chosen one.
func tuneGC() (stop func()) {
	if isGCConfigured() {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	p := &gcTuner{percent: defaultPercent}
	p.adjust(readHeap())
	go func() {
		defer close(ended)
		p.run(ctx)
	}()
	return func() {
		cancel()
		<-ended
		debug.SetGCPercent(defaultPercent)
	}
}

// isGCConfigured says whether the operator has set the collector, or a program that calls Run.
func isGCConfigured() bool {
	return os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" ||
		runtimeMetric("/gc/gogc:percent") != defaultPercent || runtimeMetric("/gc/gomemlimit:bytes") != math.MaxInt64
}

func (p *gcTuner) run(ctx context.Context) {
	collected, sample := nextCollection(), nextSample()
	for {
		select {
		case <-collected:
			collected = nextCollection()
			p.adjust(readHeap())
		case <-sample:
			if h := readHeap(); p.hasBecomeIdle(h) || p.isOverdue(h) {
				debug.FreeOSMemory()
			}
			sample = nextSample()
		case <-ctx.Done():
			return
		}
	}
}

// nextCollection returns a channel that is closed after the next collection.
func nextCollection() <-chan struct{} {
	done := make(chan struct{})
	runtime.AddCleanup(new(*byte), func(c chan struct{}) { close(c) }, done)
	return done
}

// nextSample comes on a full second, when the node's other timers wake the process anyway.
func nextSample() <-chan time.Time {
	return time.After(time.Until(time.Now().Round(idleInterval).Add(idleInterval)))
}

// adjust sets the pace for this heap. That stops the world, so small changes are left out.
func (p *gcTuner) adjust(h heapStats) {
	if want := h.percent(); max(want-p.percent, p.percent-want) > p.percent/10 {
		p.percent = want
		debug.SetGCPercent(want)
	}
}

// hasBecomeIdle says whether the node is idle after enough work to be worth a collection.
func (p *gcTuner) hasBecomeIdle(h heapStats) bool {
	isIdle := h.allocated-p.lastAllocated < idleBytes
	p.lastAllocated = h.allocated
	if !isIdle || h.allocated-p.released < h.headroom()/2 {
		return false
	}
	p.released, p.numSamples = h.allocated, 0
	return true
}

// isOverdue says whether a heap that is worth it has not been returned for releaseSamples.
func (p *gcTuner) isOverdue(h heapStats) bool {
	if p.numSamples++; p.numSamples < releaseSamples || h.held < 2*minHeadroom {
		return false
	}
	p.numSamples = 0
	return true
}
