package data

// An import parses the next rows while the node stores a batch. The user must not notice that: after a failure, nothing
// is said about rows that the import has not reached. So the parser's notes travel with its entries.

import (
	"iter"
	"sync"
)

// aheadBytes limits the rows that are handed over at once, together with batchEntries.
const aheadBytes = 1 << 20

// parsed is an entry or an error, unless it is a note.
type parsed struct {
	item importEntry
	err  error
	// note prints it.
	note func()
}

// readAhead yields the same as entries, which it runs on another goroutine and waits for. So entries must not wait for
// input, as from a pipe.
func (l *layout) readAhead(entries iter.Seq2[importEntry, error]) iter.Seq2[importEntry, error] {
	return func(yield func(importEntry, error) bool) {
		p := &aheadParser{runs: make(chan []parsed), stopped: make(chan struct{})}
		notef := l.notef
		l.notef = func(format string, args ...any) {
			p.run = append(p.run, parsed{note: func() { notef(format, args...) }})
		}
		var parser sync.WaitGroup
		parser.Go(func() { p.parse(entries) })
		p.replay(yield)
		close(p.stopped)
		parser.Wait()
		l.notef = notef
	}
}

// aheadParser hands over runs of rows.
type aheadParser struct {
	runs    chan []parsed
	stopped chan struct{}

	// These belong to the goroutine of parse. spare is the run before, which replay has finished with once it takes run.
	run, spare []parsed
	size       int
}

func (p *aheadParser) parse(entries iter.Seq2[importEntry, error]) {
	defer close(p.runs)
	for item, err := range entries {
		p.run = append(p.run, parsed{item: item, err: err})
		p.size += item.size
		if isFull := len(p.run) >= batchEntries || p.size >= aheadBytes; isFull && !p.handOver() {
			return
		}
	}
	p.handOver()
}

// handOver reports whether more is wanted.
func (p *aheadParser) handOver() bool {
	select {
	case p.runs <- p.run:
	case <-p.stopped:
		return false
	}
	clear(p.spare)
	p.run, p.spare = p.spare[:0], p.run
	p.size = 0
	return true
}

func (p *aheadParser) replay(yield func(importEntry, error) bool) {
	for run := range p.runs {
		for i := range run {
			if next := &run[i]; next.note != nil {
				next.note()
			} else if !yield(next.item, next.err) {
				return
			}
		}
	}
}
