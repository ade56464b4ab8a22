package engine

import (
	"cmp"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

// lossTracker is a Disk that remembers lost data until an operator has dealt with that.
type lossTracker interface {
	// Loss says what is lost, and what to do. It is empty if nothing is.
	Loss() string
	// NoteLostHistory is called on a Spare that could not get the histories, before it is installed.
	NoteLostHistory(cause error) error
}

// CheckNoLoss refuses a backup while data is known to be lost. It would look complete, and replace a good one.
// The error is ErrNotReady, so that a client tries its other nodes.
func (e *Engine) CheckNoLoss() error {
	tracker, ok := e.shared.cfg.Disk.(lossTracker)
	if !ok {
		return nil
	}
	if loss := tracker.Loss(); loss != "" {
		return reword.As("the node makes no backup while it lacks data: "+loss, kv.ErrNotReady)
	}
	return nil
}

// scanRecorder keeps the first error of a disk's scans.
type scanRecorder struct {
	Disk

	err error
}

func (r *scanRecorder) Scan(from, until []byte, yield func(key, value []byte) bool) error {
	err := r.Disk.Scan(from, until, yield)
	r.err = cmp.Or(r.err, err)
	return err
}
