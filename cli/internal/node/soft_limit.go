package node

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/cli/internal/sysmem"
	"github.com/kvnode/kvnode/internal/base/format/units"
)

const (
	// assumedOutside is the memory outside the Go runtime where the process cannot be measured.
	assumedOutside = 48 << 20
	// offHeapStep is how much more than they have is set aside for plugins, so that Go's limit need
	// not change with each page that they take.
	offHeapStep = 4 << 20
	// largeValuesBytes widens the margin, for the large values that are allocated during a collection.
	largeValuesBytes = 16 << 20
	// collectionPause is the time between the collections that find out whether a shortage has passed.
	collectionPause = 50 * time.Millisecond
)

// softLimit sets Go's soft memory limit so that the whole process stays within --max-memory. The Go
// runtime gets what is left by:
//
//   - a margin, for the collector's overshoot and the kernel's memory for the process;
//   - what is resident outside the runtime, such as the program's code and Pebble's cache, which is
//     measured every second and after each collection;
//   - the memory of WebAssembly instances, which grows too fast for that, and is announced beforehand.
//
// If GOMEMLIMIT is lower, the runtime gets that instead. That changes only how often it collects, and
// not what the node admits.
//
// It never gets so little that the collector would run all the time, given the live heap without work in
// progress (see [baseline]). If a burst of work comes close to the limit, the node admits no more large
// requests until that has passed. A softLimit is safe for concurrent use, and a nil one does nothing.
type softLimit struct {
	// ceiling is GOMEMLIMIT, or math.MaxInt64.
	ceiling int64

	isShort, isCollecting atomic.Bool
	// hasAdmitted and hasHeldBack record the answers of IsShortOfMemory since the last measurement.
	hasAdmitted, hasHeldBack atomic.Bool
	// maxObjects is the size of the heap's objects, garbage included, at which the runtime is at its
	// limit. It is 0 while the heap is far from that.
	maxObjects atomic.Uint64

	mu       sync.Mutex // guards the fields below
	baseline baseline
	// processBytes is the limit of the whole process, or 0.
	processBytes int64
	outside      int64 // without offHeap
	// offHeap is the memory of WebAssembly instances. offHeapAllowed is what is set aside for them.
	offHeap, offHeapAllowed int64
	applied                 int64 // Go's limit, unless ceiling is lower
}

// newSoftLimit returns nil if a program that calls cli.Run has set Go's limit.
func newSoftLimit() *softLimit {
	ceiling := goMemLimit()
	if debug.SetMemoryLimit(-1) != ceiling {
		return nil
	}
	return &softLimit{ceiling: ceiling, outside: assumedOutside, applied: math.MaxInt64}
}

// goMemLimit returns the value of GOMEMLIMIT, which is math.MaxInt64 if it is off or not set.
func goMemLimit() int64 {
	bytes, err := units.ParseBytes(os.Getenv("GOMEMLIMIT"))
	if err != nil {
		return math.MaxInt64
	}
	return bytes
}

// set changes the limit of the process. Zero removes it.
func (s *softLimit) set(processBytes int64) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.processBytes = processBytes
	s.applyLocked(readHeap())
}

// adjust measures the process, and corrects Go's limit.
func (s *softLimit) adjust(h heapStats) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.processBytes == 0 {
		return
	}
	if r, ok := sysmem.ReadResident(); ok {
		s.noteResidentLocked(r, h)
	}
	s.offHeapAllowed = s.offHeap + offHeapStep
	s.applyLocked(h)
}

// noteResidentLocked updates outside. It cannot tell how much of offHeap is resident, so it keeps the
// previous figure as far as that is consistent with the measurement.
func (s *softLimit) noteResidentLocked(r sysmem.Resident, h heapStats) {
	measured := r.Mapped + max(0, r.Private-int64(h.total))
	s.outside = max(measured-s.offHeap, min(s.outside, measured))
}

// AddOffHeap is called before WebAssembly instances take memory, and with a negative number when they
// have freed it. If the runtime holds garbage that is in the way, it first returns that to the system.
func (s *softLimit) AddOffHeap(bytes int64) {
	if s != nil && s.setAside(bytes) {
		debug.FreeOSMemory()
	}
}

// setAside reports whether the runtime holds considerably more than its limit afterwards.
func (s *softLimit) setAside(bytes int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.offHeap += bytes; s.offHeap <= s.offHeapAllowed || s.processBytes == 0 {
		return false
	}
	s.offHeapAllowed = s.offHeap + offHeapStep
	h := readHeap()
	s.applyLocked(h)
	return int64(h.total)-s.applied > s.processBytes/64
}

// IsShortOfMemory reports whether the last collection has left too little room for garbage, or the
// present one is behind. If so, it starts another, since a node that refuses its large requests may not
// allocate enough to cause one. Each call counts as a large request that is admitted or held back.
func (s *softLimit) IsShortOfMemory() bool {
	if s == nil {
		return false
	}
	if !s.isShort.Load() && !s.isOverLimit() {
		s.hasAdmitted.Store(true)
		return false
	}
	s.hasHeldBack.Store(true)
	if s.isCollecting.CompareAndSwap(false, true) {
		time.AfterFunc(collectionPause, func() {
			runtime.GC()
			s.adjust(readHeap())
			s.isCollecting.Store(false)
		})
	}
	return true
}

func (s *softLimit) isOverLimit() bool {
	most := s.maxObjects.Load()
	return most > 0 && runtimeMetric("/memory/classes/heap/objects:bytes") > most
}

// applyLocked sets Go's limit. That stops the world, so small changes are skipped.
func (s *softLimit) applyLocked(h heapStats) {
	want := int64(math.MaxInt64)
	isShort, maxObjects := false, int64(0)
	if s.processBytes > 0 {
		want, isShort = s.chooseLocked(time.Now(), h)
		if h.needed() > want/2 {
			maxObjects = want - (h.needed() - int64(h.live))
		}
	}
	s.isShort.Store(isShort)
	s.maxObjects.Store(uint64(max(maxObjects, 0)))
	if max(want-s.applied, s.applied-want) > s.processBytes/256 {
		s.applied = want
		debug.SetMemoryLimit(min(want, s.ceiling))
	}
}

// chooseLocked adds a measurement to the baseline. It returns Go's limit, and whether a burst of work is close to it.
func (s *softLimit) chooseLocked(now time.Time, h heapStats) (limit int64, isShort bool) {
	if s.hasAdmitted.Swap(false) {
		s.baseline.admittedAt = now
	}
	if s.hasHeldBack.Swap(false) {
		s.baseline.heldBackAt = now
	}
	recent, lasting := s.baseline.note(now, h.live)
	steady := h
	steady.live = lasting
	limit = steady.softLimitFor(s.processBytes, s.outside+s.offHeapAllowed)
	return limit, h.isShort(recent, s.processBytes, limit)
}

// softLimitFor returns Go's limit for this heap, in a process that has other memory too.
func (h heapStats) softLimitFor(processBytes, otherBytes int64) int64 {
	needed := h.needed()
	// The further the process is above its limit, as after opening too large a data directory, the less
	// collecting can help.
	excess := needed + otherBytes - processBytes
	garbage := max(processBytes/32, minHeadroom/4, min(excess, int64(h.headroom())))
	floor := (needed + garbage) / 97 * 100 // the runtime aims 3 % below its limit
	margin := processBytes/16 + min(processBytes/32, largeValuesBytes)
	return max(floor, processBytes-margin-otherBytes)
}

// needed returns what the runtime would have without garbage.
func (h heapStats) needed() int64 { return int64(h.total - min(h.held, h.total) + h.live) }

// isShort reports whether a burst of work has taken the heap close to Go's limit.
func (h heapStats) isShort(recentLive uint64, processBytes, softLimit int64) bool {
	margin := processBytes / 16
	return int64(h.live-recentLive) > margin && h.needed() > softLimit-margin
}
