package cli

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
	// leastRoom is the garbage that may gather between collections however small the heap is, in bytes.
	leastRoom = 32 << 20
	// defaultPercent is Go's own GOGC.
	defaultPercent = 100
	// mostPercent bounds how far a small heap that grows fast overshoots before the pace follows.
	mostPercent = 400
	// A node is idle when it allocates less than idleBytes in an idleInterval.
	idleBytes    = 1 << 20
	idleInterval = time.Second
	// releaseLooks is after how many looks a large heap is collected and returned to the system in any
	// case: a drop turns it into garbage without allocating anything.
	releaseLooks = 45
)

// heapFigures are what the runtime says of the heap, in bytes.
type heapFigures struct {
	live      uint64 // after the last collection
	scanned   uint64 // the part that has pointers, which is what a collection costs
	allocated uint64 // since the process began
	held      uint64 // objects, garbage, and free memory that the system has not got back
}

func readHeap() heapFigures {
	return heapFigures{
		live: runtimeFigure("/gc/heap/live:bytes"), scanned: runtimeFigure("/gc/scan/heap:bytes"),
		allocated: runtimeFigure("/gc/heap/allocs:bytes"),
		held:      runtimeFigure("/memory/classes/heap/objects:bytes") + runtimeFigure("/memory/classes/heap/free:bytes"),
	}
}

func runtimeFigure(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// room is how much garbage may gather before the next collection.
func (h heapFigures) room() uint64 { return max(leastRoom, h.live/8, min(h.scanned, h.live)/2) }

// percent is room as a value of GOGC.
func (h heapFigures) percent() int { return int(min(mostPercent, 100*h.room()/max(h.live, 1))) }

// collectorPace fits Go's collector to a process that is one node. By default the heap doubles
// between collections: too little while it is small, and too much once it is mostly keys and values,
// which are cheap to mark.
type collectorPace struct {
	percent int
	// What had been allocated at the last look, and when memory was last given back.
	looked, released uint64
	// numLooks counts the looks since then.
	numLooks int
}

// paceCollector sets the pace until stop is called, unless somebody else has chosen one.
func paceCollector() (stop func()) {
	if isPaceChosen() {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	p := &collectorPace{percent: defaultPercent}
	p.follow(readHeap())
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

// isPaceChosen says whether the operator has set the collector, or a program that calls Run.
func isPaceChosen() bool {
	return os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" ||
		runtimeFigure("/gc/gogc:percent") != defaultPercent || runtimeFigure("/gc/gomemlimit:bytes") != math.MaxInt64
}

func (p *collectorPace) run(ctx context.Context) {
	collected, look := nextCollection(), nextLook()
	for {
		select {
		case <-collected:
			collected = nextCollection()
			p.follow(readHeap())
		case <-look:
			if h := readHeap(); p.hasComeToRest(h) || p.isOverdue(h) {
				debug.FreeOSMemory()
			}
			look = nextLook()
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

// nextLook comes on a full second, when the node's other timers wake the process anyway.
func nextLook() <-chan time.Time {
	return time.After(time.Until(time.Now().Round(idleInterval).Add(idleInterval)))
}

// follow sets the pace for this heap. That stops the world, so small changes are left out.
func (p *collectorPace) follow(h heapFigures) {
	if want := h.percent(); max(want-p.percent, p.percent-want) > p.percent/10 {
		p.percent = want
		debug.SetGCPercent(want)
	}
}

// hasComeToRest says whether the node is idle after enough work to be worth a collection.
func (p *collectorPace) hasComeToRest(h heapFigures) bool {
	isIdle := h.allocated-p.looked < idleBytes
	p.looked = h.allocated
	if !isIdle || h.allocated-p.released < h.room()/2 {
		return false
	}
	p.released, p.numLooks = h.allocated, 0
	return true
}

// isOverdue says whether a heap that is worth it has not been returned for releaseLooks.
func (p *collectorPace) isOverdue(h heapFigures) bool {
	if p.numLooks++; p.numLooks < releaseLooks || h.held < 2*leastRoom {
		return false
	}
	p.numLooks = 0
	return true
}
