package engine

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/kv"
)

// maxLogLines bounds the lines that are kept. Each has at most a few KiB.
const maxLogLines = 2000

// Log keeps the most recent lines that a node's handlers have logged. Safe for concurrent use. The
// zero value is not usable; see NewLog.
type Log struct {
	mu    sync.Mutex
	lines []kv.LogLine
	first uint64        // the number of lines[0], which is how many were evicted
	news  chan struct{} // closed and replaced when a line is added
}

// NewLog returns an empty log.
func NewLog() *Log { return &Log{news: make(chan struct{})} }

// Add adds a line.
func (l *Log) Add(line kv.LogLine) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.lines) == maxLogLines {
		l.lines = slices.Delete(l.lines, 0, maxLogLines/10)
		l.first += maxLogLines / 10
	}
	l.lines = append(l.lines, line)
	close(l.news)
	l.news = make(chan struct{})
}

// Lines yields the stored lines that choose selects, oldest first. With follow it continues with
// new lines, and ends with the context's error. A reader that falls behind misses lines. It is told
// so by ErrOverloaded, which does not end the iteration.
func (l *Log) Lines(ctx context.Context, follow bool, choose func(kv.LogLine) bool) iter.Seq2[kv.LogLine, error] {
	return func(yield func(kv.LogLine, error) bool) {
		next, news, more := l.yield(0, choose, yield)
		for more && follow {
			select {
			case <-news:
			case <-ctx.Done():
				yield(kv.LogLine{}, fmt.Errorf("follow the log: %w", ctx.Err()))
				return
			}
			next, news, more = l.yield(next, choose, yield)
		}
	}
}

// yield passes the selected lines to a reader, starting at the given line number. If some of them
// were evicted, it passes an error first. It returns the next number, a channel that is closed when
// a line is added, and whether the reader wants more.
func (l *Log) yield(from uint64, choose func(kv.LogLine) bool, hand func(kv.LogLine, error) bool) (next uint64, news <-chan struct{}, more bool) {
	lines, first, news := l.from(from)
	if lost := first - from; from > 0 && lost > 0 && !hand(kv.LogLine{}, fmt.Errorf("%w: %d lines lost", kv.ErrOverloaded, lost)) {
		return 0, nil, false
	}
	for _, line := range lines {
		if choose(line) && !hand(line, nil) {
			return 0, nil, false
		}
	}
	return first + uint64(len(lines)), news, true
}

// from returns a copy of the lines numbered next or higher, the number of the first of them, and a
// channel that is closed when a line is added.
func (l *Log) from(next uint64) (lines []kv.LogLine, first uint64, news <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	first = max(next, l.first)
	return slices.Clone(l.lines[first-l.first:]), first, l.news
}
