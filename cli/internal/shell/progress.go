package shell

import (
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/schollz/progressbar/v3"
)

// redrawEvery is the redraw interval of a Counter. Faster operations show no progress.
const redrawEvery = 500 * time.Millisecond

// Counter shows the progress of a transfer, on a terminal only. It is safe for concurrent use.
type Counter struct {
	done atomic.Int64
	// Stop erases the counter and waits for the goroutine that draws it.
	Stop func()
}

// NewCounter starts a counter of keys. total is 0 if it is unknown.
func (sh *Shell) NewCounter(what string, total int) *Counter {
	return StartCounter(sh.Screen, int64(total), func(done int64) string { return what + ": " + Plural(int(done), "key") })
}

// NewByteCounter starts a counter of bytes. total is 0 if it is unknown.
func (sh *Shell) NewByteCounter(what string, total int64) *Counter {
	return StartCounter(sh.Screen, total, func(done int64) string { return fmt.Sprintf("%s: %.1f MiB", what, float64(done)/(1<<20)) })
}

// NewExportCounter starts a counter of the keys written to stdout. It is shown only if stdout is a
// file, because a program at the end of a pipe may write to the same terminal.
func (sh *Shell) NewExportCounter() *Counter {
	if _, isFile := SizeOf(sh.Stdout); !isFile {
		return StartCounter(nil, 0, nil)
	}
	return sh.NewCounter("exporting", 0)
}

// StartCounter starts a counter on screen, which may be nil. It redraws even without progress, so
// that the elapsed time shows that the command is alive.
func StartCounter(screen io.Writer, total int64, describe func(done int64) string) *Counter {
	if screen == nil {
		return &Counter{Stop: func() {}}
	}
	var drawing sync.WaitGroup
	ended := make(chan struct{})
	b := &Counter{Stop: sync.OnceFunc(func() {
		close(ended)
		drawing.Wait()
	})}
	drawing.Go(func() { b.draw(newBar(screen, total), total, describe, ended) })
	return b
}

func (b *Counter) draw(bar *progressbar.ProgressBar, total int64, describe func(int64) string, ended <-chan struct{}) {
	for began := time.Now(); ; {
		select {
		case <-ended:
			_ = bar.Clear() // drawing errors are harmless
			return
		case <-time.After(redrawEvery):
		}
		done := b.done.Load()
		bar.Describe(fmt.Sprintf("%s, %s", describe(done), time.Since(began).Truncate(time.Second)))
		if total > 0 {
			_ = bar.Set64(min(done, total-1)) // a full bar would never be redrawn
		}
	}
}

// newBar returns a progress bar, or a spinner if the total is unknown.
func newBar(screen io.Writer, total int64) *progressbar.ProgressBar {
	if total <= 0 {
		total = -1
	}
	return progressbar.NewOptions64(
		total, progressbar.OptionSetWriter(screen), progressbar.OptionSetWidth(20), progressbar.OptionSetPredictTime(false),
		progressbar.OptionSetElapsedTime(false), progressbar.OptionSetSpinnerChangeInterval(0),
	)
}

// Set sets the amount that is done.
func (b *Counter) Set(done int) { b.done.Store(int64(done)) }

// CountingReader adds the bytes that it reads to a Counter.
type CountingReader struct {
	io.Reader

	Bar *Counter
}

// Read implements io.Reader.
func (r *CountingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.Bar.done.Add(int64(n))
	return n, err
}

// SizeOf returns the size of a stream that is a regular file.
func SizeOf(stream any) (size int64, isFile bool) {
	if file, ok := stream.(*os.File); ok {
		if about, err := file.Stat(); err == nil && about.Mode().IsRegular() {
			return about.Size(), true
		}
	}
	return 0, false
}

// progressLineInterval is the interval between progress lines if stderr is not a terminal.
const progressLineInterval = time.Second

// Progress reports on a long run: as a bar on a terminal, and otherwise as one line per second. It
// is safe for concurrent use.
type Progress struct {
	sh *Shell

	mu   sync.Mutex // guards what follows
	bar  *progressbar.ProgressBar
	last time.Time
}

// barSteps is the resolution of the bar.
const barSteps = 1000

// NewProgress starts a Progress with the given label.
func (sh *Shell) NewProgress(what string) *Progress {
	p := &Progress{sh: sh, last: time.Now()}
	if IsTerminal(sh.Stderr) {
		p.bar = progressbar.NewOptions(
			barSteps, progressbar.OptionSetWriter(sh.Stderr), progressbar.OptionSetDescription(what), progressbar.OptionSetWidth(20),
			progressbar.OptionThrottle(100*time.Millisecond), progressbar.OptionClearOnFinish(), progressbar.OptionSetPredictTime(false),
		)
	}
	return p
}

// Update sets the completed fraction, from 0 to 1, and the status text.
func (p *Progress) Update(part float64, what string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	switch {
	case p.bar != nil:
		p.bar.Describe(Truncate(what))
		_ = p.bar.Set(int(min(part, 1) * (barSteps - 1))) // drawing errors are harmless
	case now.Sub(p.last) >= progressLineInterval:
		p.last = now
		p.sh.Notef("%s", what)
	}
}

// Stop erases the bar.
func (p *Progress) Stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bar != nil {
		_ = p.bar.Finish()
	}
}
