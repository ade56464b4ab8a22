package steady

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/stopwatch"
)

// refreshInterval is how long a reading serves while the system's clock does not jump.
const refreshInterval = time.Second

// System has the clocks of a machine.
type System interface {
	// Now is like time.Now, and includes a monotonic reading.
	Now() time.Time
	// Uptime returns how long the machine has been awake, and how long asleep, since some fixed time.
	Uptime() (awake, asleep time.Duration)
}

type machine struct{ *stopwatch.Stopwatch }

func (machine) Now() time.Time { return time.Now() }

// Machine returns the clocks of this machine.
func Machine() System { return machine{stopwatch.Start()} }

// Clock is the wall clock of a node. It is safe for concurrent use.
type Clock struct {
	system  System
	changed chan struct{}

	mu   sync.Mutex // held while last is replaced
	last atomic.Pointer[reading]
}

// reading is the state at one time. It is immutable.
type reading struct {
	state  State
	uptime time.Duration
	// followed is the latest time of the system that the node has followed, and awake the machine's time awake by then.
	followed time.Time
	awake    time.Duration
}

// Start returns a clock that continues from the state of an earlier process.
func Start(system System, earlier State) *Clock {
	c := &Clock{system: system, changed: make(chan struct{}, 1)}
	now := system.Now()
	awake, asleep := system.Uptime()
	c.last.Store(&reading{state: earlier.started(now.UnixMilli()), uptime: awake + asleep, followed: now, awake: awake})
	return c
}

// Now is time.Now without the jumps that the node ignores. Its monotonic reading is the system's.
func (c *Clock) Now() time.Time {
	now, _ := c.read()
	return now
}

// Earliest returns the time by which to measure the age of something that is kept for a period. It is never after Now, and
// has no monotonic reading.
func (c *Clock) Earliest(period time.Duration) time.Time {
	now, r := c.read()
	return time.UnixMilli(now.UnixMilli() - r.state.lag(period))
}

// IsIgnoringJump reports whether the node's time differs from the system's.
func (c *Clock) IsIgnoringJump() bool { return c.State().ignored != 0 }

// State returns what the next process needs. An outdated one only delays removals, unless Changed has signaled since.
func (c *Clock) State() State {
	_, r := c.read()
	return r.state
}

// Changed signals, to one receiver, that the node has followed a jump, or has begun or ceased to ignore one.
func (c *Clock) Changed() <-chan struct{} { return c.changed }

// read usually takes no lock, since every write calls it.
func (c *Clock) read() (time.Time, *reading) {
	last := c.last.Load()
	now := c.system.Now()
	byWall := now.UnixMilli() - last.state.Time
	isRecent := now.Sub(last.followed) < refreshInterval && abs(byWall) < refreshInterval.Milliseconds()
	if isRecent && last.state.ignored == 0 {
		return now, last
	}
	return c.refresh()
}

func (c *Clock) refresh() (time.Time, *reading) {
	c.mu.Lock()
	defer c.mu.Unlock()
	last, now := c.last.Load(), c.system.Now()
	awake, asleep := c.system.Uptime()
	next := &reading{uptime: awake + asleep, followed: now, awake: awake}
	next.state = last.state.advanced(next.uptime.Milliseconds()-last.uptime.Milliseconds(), now.UnixMilli())
	wasIgnoring, isIgnoring := last.state.ignored != 0, next.state.ignored != 0
	if isIgnoring {
		next.followed, next.awake = last.followed, last.awake
		now = last.followed.Add(awake - last.awake)
	}
	c.last.Store(next)
	if isIgnoring != wasIgnoring || next.state.LastJump != last.state.LastJump {
		select {
		case c.changed <- struct{}{}:
		default: // a signal is already waiting
		}
	}
	return now, next
}
