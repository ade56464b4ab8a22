package plain

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// watchAfter is for how long a request may go on before anybody looks whether its client is gone.
const watchAfter = 100 * time.Millisecond

// closeWatcher notices that a client leaves while its request is under way. That takes a goroutine which
// reads, so it is done only for the request that a timer happens to find. The timer is not stopped
// between requests, since setting one may wake a thread.
type closeWatcher struct {
	conn    net.Conn
	onClose func()

	mu        sync.Mutex // guards what follows
	isBusy    bool
	timer     *time.Timer // nil unless it runs
	readAhead chan []byte // nil unless somebody reads
}

func (l *closeWatcher) begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isBusy = true
	if l.timer == nil {
		l.timer = time.AfterFunc(watchAfter, l.watch)
	}
}

// end returns what was read of the next request. The caller sets the deadline of its own next read.
func (l *closeWatcher) end() []byte {
	l.mu.Lock()
	readAhead := l.readAhead
	l.isBusy, l.readAhead = false, nil
	l.mu.Unlock()
	if readAhead == nil {
		return nil
	}
	interrupt(l.conn.SetReadDeadline)
	return <-readAhead
}

func (l *closeWatcher) watch() {
	readAhead := l.claim()
	if readAhead == nil {
		return
	}
	next := make([]byte, 1)
	n, err := l.conn.Read(next)
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		l.onClose()
	}
	readAhead <- next[:n]
}

// claim takes over the reading, and returns where to report; nil if no request is under way.
func (l *closeWatcher) claim() chan<- []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timer = nil
	if l.isBusy {
		l.readAhead = make(chan []byte, 1)
		_ = l.conn.SetReadDeadline(time.Time{})
	}
	return l.readAhead
}

// interrupt ends the calls that wait for a connection, by a deadline that has passed.
func interrupt(setDeadline func(time.Time) error) { _ = setDeadline(time.Unix(1, 0)) }
