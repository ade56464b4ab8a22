package cli

import (
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"
)

// progressLineInterval is the pause between two lines where there is no terminal.
const progressLineInterval = time.Second

// progress says how far something is: as a bar on a terminal, and otherwise as a line a second. Safe for concurrent use.
type progress struct {
	sh *shell

	mu   sync.Mutex // guards what follows
	bar  *progressbar.ProgressBar
	last time.Time
}

// barSteps is the resolution of the bar.
const barSteps = 1000

// newProgress begins to count what is named.
func (sh *shell) newProgress(what string) *progress {
	p := &progress{sh: sh, last: time.Now()}
	if isTerminal(sh.stderr) {
		p.bar = progressbar.NewOptions(
			barSteps, progressbar.OptionSetWriter(sh.stderr), progressbar.OptionSetDescription(what), progressbar.OptionSetWidth(20),
			progressbar.OptionThrottle(100*time.Millisecond), progressbar.OptionClearOnFinish(), progressbar.OptionSetPredictTime(false),
		)
	}
	return p
}

// update says which part is done, from 0 to 1, and what happens.
func (p *progress) update(part float64, what string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	switch {
	case p.bar != nil:
		p.bar.Describe(truncate(what))
		_ = p.bar.Set(int(min(part, 1) * (barSteps - 1))) // a bar that cannot be drawn stops nothing
	case now.Sub(p.last) >= progressLineInterval:
		p.last = now
		p.sh.notef("%s", what)
	}
}

// stop takes the bar away.
func (p *progress) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bar != nil {
		_ = p.bar.Finish()
	}
}
