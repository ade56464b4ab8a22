package plain

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// lookAfter is for how long a request may go on before anybody looks whether its client is gone.
const lookAfter = 100 * time.Millisecond

// lookout notices that a client leaves while its request is under way. That takes a goroutine which
// reads, so it is done only for the request that a timer happens to find. The timer is not stopped
// between requests, since setting one may wake a thread.
type lookout struct {
	conn net.Conn
	gone func()

	mu     sync.Mutex // guards what follows
	isBusy bool
	timer  *time.Timer // nil unless it runs
	seen   chan []byte // nil unless somebody reads
}

func (l *lookout) begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isBusy = true
	if l.timer == nil {
		l.timer = time.AfterFunc(lookAfter, l.look)
	}
}

// end returns what was read of the next request. The caller sets the deadline of its own next read.
func (l *lookout) end() []byte {
	l.mu.Lock()
	seen := l.seen
	l.isBusy, l.seen = false, nil
	l.mu.Unlock()
	if seen == nil {
		return nil
	}
	interrupt(l.conn.SetReadDeadline)
	return <-seen
}

func (l *lookout) look() {
	seen := l.claim()
	if seen == nil {
		return
	}
	next := make([]byte, 1)
	n, err := l.conn.Read(next)
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		l.gone()
	}
	seen <- next[:n]
}

// claim takes over the reading, and returns where to report; nil if no request is under way.
func (l *lookout) claim() chan<- []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timer = nil
	if l.isBusy {
		l.seen = make(chan []byte, 1)
		_ = l.conn.SetReadDeadline(time.Time{})
	}
	return l.seen
}

// interrupt ends the calls that wait for a connection, by a deadline that has passed.
func interrupt(setDeadline func(time.Time) error) { _ = setDeadline(time.Unix(1, 0)) }
