package plain

import (
	"context"
	"sync/atomic"
	"time"
)

// monitor runs Client.AwaitFailure for a request that is slow. It serves one request after another,
// so that a prompt one costs only the resetting of a timer.
type monitor struct {
	client *Client
	// abort unblocks the request once the server has failed.
	abort   func()
	failure atomic.Pointer[error]

	timer   *time.Timer
	isArmed bool
	// The timer's goroutine sends the function that ends it on begun, and signals ended last.
	begun chan context.CancelFunc
	ended chan struct{}
}

// start begins to monitor a request, unless timeout is zero. The caller must call stop.
func (m *monitor) start(timeout time.Duration) {
	m.isArmed = timeout > 0
	switch {
	case !m.isArmed:
	case m.timer == nil:
		m.begun, m.ended = make(chan context.CancelFunc, 1), make(chan struct{}, 1)
		m.timer = time.AfterFunc(timeout, m.run)
	default:
		m.timer.Reset(timeout)
	}
}

func (m *monitor) run() {
	ctx, cancel := context.WithCancel(context.Background())
	m.begun <- cancel
	if err := m.client.AwaitFailure(ctx); err != nil {
		m.failure.Store(&err)
		m.abort()
	}
	m.ended <- struct{}{}
}

// stop waits for the timer's goroutine, if there is one. It returns false if that has called abort.
func (m *monitor) stop() bool {
	if m.isArmed && !m.timer.Stop() {
		cancel := <-m.begun
		cancel()
		<-m.ended
	}
	m.isArmed = false
	return !m.hasAborted()
}

func (m *monitor) hasAborted() bool { return m.failure.Load() != nil }

// explain replaces the error of an aborted request with the reason.
func (m *monitor) explain(err error) error {
	if err != nil && m.hasAborted() {
		return *m.failure.Load()
	}
	return err
}
