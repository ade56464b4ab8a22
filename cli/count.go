package cli

import (
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/schollz/progressbar/v3"
)

// redrawEvery is how often a count is drawn. What ends sooner shows none.
const redrawEvery = 500 * time.Millisecond

// counter is how much of something is done, shown on a terminal alone. Safe for concurrent use.
type counter struct {
	done atomic.Int64
	// stop takes it off the screen, and waits for the goroutine that draws it.
	stop func()
}

// newCounter begins to count entries up to a total, 0 when that is not known.
func (sh *shell) newCounter(what string, total int) *counter {
	return startCounter(sh.screen, int64(total), func(done int64) string { return what + ": " + plural(int(done), "key") })
}

// newByteCounter is newCounter for bytes.
func (sh *shell) newByteCounter(what string, total int64) *counter {
	return startCounter(sh.screen, total, func(done int64) string { return fmt.Sprintf("%s: %.1f MiB", what, float64(done)/(1<<20)) })
}

// newExportCounter counts entries that go to stdout. It is shown only if that is a file: behind a pipe
// may be a program that writes to the same terminal.
func (sh *shell) newExportCounter() *counter {
	if _, isFile := sizeOf(sh.stdout); !isFile {
		return startCounter(nil, 0, nil)
	}
	return sh.newCounter("exporting", 0)
}

// startCounter draws on a screen, if there is one, also while nothing moves: the time shows that it lives.
func startCounter(screen io.Writer, total int64, describe func(done int64) string) *counter {
	if screen == nil {
		return &counter{stop: func() {}}
	}
	var drawing sync.WaitGroup
	ended := make(chan struct{})
	b := &counter{stop: sync.OnceFunc(func() {
		close(ended)
		drawing.Wait()
	})}
	drawing.Go(func() { b.draw(newBar(screen, total), total, describe, ended) })
	return b
}

func (b *counter) draw(bar *progressbar.ProgressBar, total int64, describe func(int64) string, ended <-chan struct{}) {
	for began := time.Now(); ; {
		select {
		case <-ended:
			_ = bar.Clear() // a bar that cannot be drawn stops nothing
			return
		case <-time.After(redrawEvery):
		}
		done := b.done.Load()
		bar.Describe(fmt.Sprintf("%s, %s", describe(done), time.Since(began).Truncate(time.Second)))
		if total > 0 {
			_ = bar.Set64(min(done, total-1)) // a full bar is not drawn again
		}
	}
}

// newBar returns a spinner where the total is not known.
func newBar(screen io.Writer, total int64) *progressbar.ProgressBar {
	if total <= 0 {
		total = -1
	}
	return progressbar.NewOptions64(
		total, progressbar.OptionSetWriter(screen), progressbar.OptionSetWidth(20), progressbar.OptionSetPredictTime(false),
		progressbar.OptionSetElapsedTime(false), progressbar.OptionSetSpinnerChangeInterval(0),
	)
}

func (b *counter) set(done int) { b.done.Store(int64(done)) }

// countingReader counts what is read.
type countingReader struct {
	io.Reader

	bar *counter
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.bar.done.Add(int64(n))
	return n, err
}

// sizeOf returns the bytes of a stream that is a regular file.
func sizeOf(stream any) (size int64, isFile bool) {
	if file, ok := stream.(*os.File); ok {
		if about, err := file.Stat(); err == nil && about.Mode().IsRegular() {
			return about.Size(), true
		}
	}
	return 0, false
}
