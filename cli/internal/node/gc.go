package node

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/kvnode/kvnode/cli/internal/earlygc"
)

const (
	// minHeadroom is the minimum number of bytes that may be allocated between collections.
	minHeadroom = 32 << 20
	// defaultPercent is Go's default GOGC.
	defaultPercent = 100
	// maxPercent limits how far a small, fast-growing heap can overshoot before GOGC is adjusted.
	maxPercent = 400
	// devicePercent takes its place at a device, whose memory is scarcer than its processor time.
	devicePercent = 50
	// A node is idle when it allocates less than idleBytes in an idleInterval.
	idleBytes    = 1 << 20
	idleInterval = time.Second
	// releaseSamples is the number of samples after which a large heap is collected and returned to
	// the OS unconditionally. Dropping a table creates garbage without allocating, so nothing else
	// would trigger that.
	releaseSamples = 45
)

// heapStats are the runtime's heap metrics, in bytes.
type heapStats struct {
	live      uint64 // after the last collection
	scanned   uint64 // the part with pointers, which determines the cost of a collection
	allocated uint64 // since the process began
	held      uint64 // objects, garbage, and free memory not yet returned to the OS
	total     uint64 // held, and the rest of what counts towards the soft limit
}

func readHeap() heapStats {
	samples := []metrics.Sample{ // read together, so that they are consistent
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/scan/heap:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(samples)
	at := func(i int) uint64 { return samples[i].Value.Uint64() }
	return heapStats{live: at(0), scanned: at(1), allocated: at(2), held: at(3) + at(4), total: at(5) - at(6)}
}

func runtimeMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// headroom returns how many bytes may be allocated before the next collection.
func (h heapStats) headroom() uint64 { return max(minHeadroom, h.live/8, min(h.scanned, h.live)/2) }

// percent returns the headroom as a GOGC value.
func (h heapStats) percent() int { return int(min(maxPercent, 100*h.headroom()/max(h.live, 1))) }

// gcTuner adjusts GOGC for a process that runs one node. By default the heap may double between
// collections. That is too little headroom for a small heap, and too much for a large one that is
// mostly keys and values, which are cheap to mark. Near the memory limit, the soft limit takes over.
// A fixed low GOGC would not do, because it makes a small heap collect constantly.
type gcTuner struct {
	// percent is the current GOGC, which the tuner keeps at or below ceiling.
	percent, ceiling int
	isPercentFixed   bool
	limit            *softLimit
	// lastAllocated is the total allocation at the last sample. released is the total allocation
	// when the node last released memory for being idle.
	lastAllocated, released uint64
	// numSamples counts the samples since memory was last released.
	numSamples int
}

// tuneGC tunes the collector for a process with that much memory, or 0 for no limit, until stop is
// called. It leaves alone what is already configured.
func tuneGC(limit *softLimit, processBytes int64, ceiling int) (stop func()) {
	if limit == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	t := &gcTuner{percent: defaultPercent, ceiling: ceiling, isPercentFixed: isPercentConfigured(), limit: limit}
	limit.set(processBytes)
	t.adjust(readHeap())
	go func() {
		defer close(ended)
		t.run(ctx)
	}()
	return func() {
		cancel()
		<-ended
		limit.set(0)
		if !t.isPercentFixed {
			debug.SetGCPercent(defaultPercent)
		}
	}
}

// isPercentConfigured reports whether the operator, or a program that calls cli.Run, has set GOGC.
func isPercentConfigured() bool {
	earlygc.End()
	return os.Getenv("GOGC") != "" || runtimeMetric("/gc/gogc:percent") != defaultPercent
}

// gcCeiling returns the highest GOGC that suits the process.
func (c configuration) gcCeiling() int {
	if c.isDevice() {
		return devicePercent
	}
	return maxPercent
}

func (t *gcTuner) run(ctx context.Context) {
	collected, sample := nextCollection(), nextSample()
	for {
		select {
		case <-collected:
			collected = nextCollection()
			t.adjust(readHeap())
		case <-sample:
			h := readHeap()
			t.limit.adjust(h)
			if !t.isPercentFixed && (t.hasBecomeIdle(h) || t.isOverdue(h)) {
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

// nextSample fires on a whole second, when the node's other timers wake the process anyway.
func nextSample() <-chan time.Time {
	return time.After(time.Until(time.Now().Round(idleInterval).Add(idleInterval)))
}

// adjust sets the soft limit and GOGC for this heap. That stops the world, so changes to GOGC of up to
// 10 % are skipped.
func (t *gcTuner) adjust(h heapStats) {
	t.limit.adjust(h)
	if want := min(h.percent(), t.ceiling); !t.isPercentFixed && max(want-t.percent, t.percent-want) > t.percent/10 {
		t.percent = want
		debug.SetGCPercent(want)
	}
}

// hasBecomeIdle reports whether the node is idle after allocating enough to make a collection
// worthwhile.
func (t *gcTuner) hasBecomeIdle(h heapStats) bool {
	isIdle := h.allocated-t.lastAllocated < idleBytes
	t.lastAllocated = h.allocated
	if !isIdle || h.allocated-t.released < h.headroom()/2 {
		return false
	}
	t.released, t.numSamples = h.allocated, 0
	return true
}

// isOverdue reports whether the heap is large and has not been released for releaseSamples samples.
func (t *gcTuner) isOverdue(h heapStats) bool {
	if t.numSamples++; t.numSamples < releaseSamples || h.held < 2*minHeadroom {
		return false
	}
	t.numSamples = 0
	return true
}
