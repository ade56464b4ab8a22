// Package logqueue keeps a slow, blocked or broken log from delaying a node.
//
// Nodes log from their event loops. If the reader of a pipe stops reading, or a log file's disk
// hangs, a direct write would stop the node with it. So callers only append a line to a [Queue],
// and one goroutine writes the lines in order. A line that finds the queue full, or whose write
// fails, is dropped and counted. When the log works again, one warning says how many are missing.
package logqueue

import (
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"
)

const (
	// maxBytes limits the queued lines, each of which counts as its length plus lineOverhead.
	maxBytes     = 4 << 20
	lineOverhead = 256
	// flushTimeout bounds how long Flush waits for a log that does not keep up.
	flushTimeout = time.Second
)

// Queue holds the lines that wait to be written. The zero value is an empty queue. It is safe for
// concurrent use. Its goroutine runs only while there are lines.
type Queue struct {
	mu    sync.Mutex
	lines []line
	bytes int // size of lines, plus the line being written
	// drained is closed when the goroutine exits. It is nil while no goroutine runs.
	drained chan struct{}
	// dropped counts the lost lines, and reported those that a warning has already covered.
	dropped, reported uint64
	logger            *slog.Logger
}

type line struct {
	bytes int
	write func() error
}

// Writer returns a writer that queues each write to w as one line. It never blocks or fails.
func (q *Queue) Writer(w io.Writer) io.Writer { return writer{queue: q, to: w} }

// Dropped is the number of lines that were lost.
func (q *Queue) Dropped() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dropped
}

// Drained returns a channel that is closed once the queue is empty, or nil if it is empty now.
func (q *Queue) Drained() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.drained
}

// Flush waits until the queue is empty, for a second at most.
func (q *Queue) Flush() {
	drained := q.Drained()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-time.After(flushTimeout):
	}
}

func (q *Queue) add(bytes int, write func() error) {
	bytes += lineOverhead
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes+bytes > maxBytes {
		q.dropped++
		return
	}
	q.lines, q.bytes = append(q.lines, line{bytes: bytes, write: write}), q.bytes+bytes
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.drain()
	}
}

func (q *Queue) drain() {
	for l, ok := q.next(); ok; l, ok = q.next() {
		if lost, logger := q.finish(l, l.write()); lost > 0 {
			logger.Warn("log lines were dropped because the log was blocked or failed", "lines", lost)
		}
	}
}

// next dequeues the first line. It returns false if there is none, and the goroutine must then
// exit.
func (q *Queue) next() (line, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == 0 {
		close(q.drained)
		q.lines, q.drained = nil, nil
		return line{}, false
	}
	first := q.lines[0]
	q.lines[0], q.lines = line{}, q.lines[1:]
	return first, true
}

// finish accounts for a write. Once the log has caught up, it returns the losses to report.
func (q *Queue) finish(l line, err error) (lost uint64, logger *slog.Logger) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.bytes -= l.bytes
	switch {
	case err != nil:
		q.dropped++
	case len(q.lines) == 0 && q.logger != nil:
		lost, q.reported = q.dropped-q.reported, q.dropped
	}
	return lost, q.logger
}

type writer struct {
	queue *Queue
	to    io.Writer
}

// Write implements io.Writer.
func (w writer) Write(p []byte) (int, error) {
	text := slices.Clone(p)
	w.queue.add(len(text), func() error {
		_, err := w.to.Write(text)
		return err
	})
	return len(p), nil
}
