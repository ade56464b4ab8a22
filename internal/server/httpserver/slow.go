package httpserver

import (
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/server/gateway"
)

const (
	// slowCheckInterval is how often a blocked transfer is checked.
	slowCheckInterval = 500 * time.Millisecond
	// A client is slow if, at its recent rate, it would need more than slowTransferTime to transfer as
	// many bytes as its request holds.
	slowTransferTime = 16 * time.Second
	// slowWindow is the time over which the rate is measured. A request with less than modestBytes,
	// such as a download, gets modestSlowWindow.
	slowWindow       = 2 * time.Second
	modestSlowWindow = 10 * time.Second
	modestBytes      = 128 << 10
)

// slowClientGuard interrupts the transfers of one request if its client is slow while the node refuses
// other work. As long as there is room for everybody, only the usual timeouts apply.
type slowClientGuard struct {
	admission *gateway.Admission

	mu    sync.Mutex // guards the fields below
	timer *time.Timer
	// setDeadline is that of the read or write in progress, and nil if there is none.
	setDeadline   func(time.Time) error
	since         time.Time     // the start of that read or write, or of the window if that is later
	blocked       time.Duration // in earlier reads and writes of the window
	moved, held   int64
	numRefused    uint64 // by the node, when the timer was set
	isTimerSet    bool
	isInterrupted bool
}

// guardTransfer is called before a read of the body or a write of the response, and end on its result
// afterwards. It returns nil if the request holds too little to matter.
func (rw *responseWriter) guardTransfer(isWrite bool) *slowClientGuard {
	held := rw.heldBytes()
	if held <= gateway.RequestBytes || rw.server.config.Memory.Bytes() == 0 {
		return nil
	}
	if rw.guard == nil {
		rw.guard = &slowClientGuard{admission: rw.server.admission}
	}
	if isWrite {
		rw.guard.begin(held, rw.controller.SetWriteDeadline)
	} else {
		rw.guard.begin(held, rw.controller.SetReadDeadline)
	}
	return rw.guard
}

func (g *slowClientGuard) begin(held int64, setDeadline func(time.Time) error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.held, g.setDeadline, g.since = held, setDeadline, time.Now()
	if !g.isTimerSet {
		g.setTimerLocked(g.admission.NumRefusals())
	}
}

// end notes that n bytes were transferred, and reports whether the request has to give up. g may be nil.
func (g *slowClientGuard) end(n int) (isInterrupted bool) {
	if g == nil {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.blocked, g.moved = g.blocked+time.Since(g.since), g.moved+int64(n)
	isInterrupted, g.isInterrupted, g.setDeadline = g.isInterrupted, false, nil
	return isInterrupted
}

// stop stops the timer, which would otherwise outlive the request. g may be nil.
func (g *slowClientGuard) stop() {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.timer.Stop()
	g.isTimerSet = false
}

func (g *slowClientGuard) setTimerLocked(numRefused uint64) {
	g.timer, g.isTimerSet, g.numRefused = time.AfterFunc(slowCheckInterval, g.check), true, numRefused
}

func (g *slowClientGuard) check() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isTimerSet = false; g.setDeadline == nil {
		return
	}
	window := slowWindow
	if g.held < modestBytes {
		window = modestSlowWindow
	}
	now, numRefused := time.Now(), g.admission.NumRefusals()
	switch blocked := g.blocked + now.Sub(g.since); {
	case blocked < window:
	case float64(g.moved)/blocked.Seconds() >= float64(g.held)/slowTransferTime.Seconds():
		g.since, g.blocked, g.moved = now, 0, 0
	case numRefused != g.numRefused:
		g.isInterrupted = true
		_ = g.setDeadline(now) // a writer without deadlines fails once its transfer returns
		return
	}
	g.setTimerLocked(numRefused)
}
