package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/strong/check"
	"github.com/kvnode/kvnode/kv"
)

const (
	// stay is how long the watcher stays on a node once the watch is open. It leaves earlier if it
	// has received a certain number of changes, even in the middle of a transaction. That number is
	// random, and at most maxTaken.
	stay     = 300 * time.Millisecond
	maxTaken = 60
)

var errBehind = errors.New("the watcher is not told of the last transaction")

// watcher follows the bank, at one node after the other. It belongs to one goroutine at a time.
type watcher struct {
	*recorder
	latency time.Duration // see Config.Latency
	// token is the resume token. It is empty until the initial listing is complete, and again after
	// the change log is compacted past it.
	token string
	// isResuming means that the current watch has delivered nothing yet.
	isResuming bool
	// from is the version after which the watcher must see every change. changes holds those seen
	// so far.
	from    uint64
	changes []account
	feed    check.Feed[string]
}

// visit watches at one node for a while.
func (w *watcher) visit(ctx context.Context, c caller) error {
	return w.follow(ctx, c, stay+w.latency, func() bool { return false })
}

// follow is visit with a given length. It ends early if isDone returns true after a change.
func (w *watcher) follow(ctx context.Context, c caller, length time.Duration, isDone func() bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	leave := time.AfterFunc(pick(c.rand, length, length, length, callTimeout), cancel)
	defer leave.Stop()
	changes, err := c.api.WatchSince(ctx, w.table(bankTable), kv.Pattern{}, cmp.Or(w.token, kv.SinceStart))
	if err != nil {
		return w.end(err)
	}
	leave.Reset(length)
	w.count(countMoves)
	w.isResuming = true
	most := len(w.changes) + 1 + c.rand.IntN(maxTaken)
	for change, err := range changes {
		if err != nil && ctx.Err() == nil {
			return w.end(err)
		}
		if err != nil {
			break
		}
		if w.take(change); len(w.changes) == most || isDone() {
			break
		}
	}
	return nil
}

// end handles the error that ended a watch.
func (w *watcher) end(err error) error {
	if errors.Is(err, kv.ErrCompacted) {
		w.token = ""
	}
	return err
}

func (w *watcher) take(c kv.Change) {
	if w.isResuming && c.Mark == kv.Restarted { // the change log does not reach back to the token
		if w.token != "" {
			w.count(countRestarts)
		}
		w.token = ""
	}
	switch w.isResuming = false; {
	case w.token == "" && c.Mark == "" && w.isAccount(c.Entry.Key):
		w.from = max(w.from, w.versionOf(c.Entry))
		return
	case w.token == "" && c.Mark != kv.Synced:
		return
	case c.Mark == kv.Restarted:
		w.fail("a watch restarted midway without reporting that the change log was compacted")
	case c.Mark == "" && w.isAccount(c.Entry.Key):
		a := w.accountOf(c.Entry)
		if err := w.feed.Take(check.Change[string]{Key: a.key, Version: a.version, Value: string(c.Entry.Value)}, w.from); err != nil {
			w.fail("%w", err)
		}
		w.changes = append(w.changes, a)
		w.count(countChanges)
	}
	w.token = c.Token
}

// catchUp succeeds once the watcher has seen all changes of a transaction that wrote every account.
func (w *watcher) catchUp(ctx context.Context, c caller, version uint64) error {
	if w.has(version) {
		return nil
	}
	// A token from before some splits and merges takes many round trips to resume.
	if err := w.follow(ctx, c, stay+20*w.latency, func() bool { return w.has(version) }); err != nil || w.has(version) {
		return err
	}
	return fmt.Errorf("%w, version %d", errBehind, version)
}

func (w *watcher) has(version uint64) bool {
	if w.from >= version || len(w.changes) == 0 {
		return w.from >= version
	}
	last := w.changes[len(w.changes)-1]
	return last.version >= version && last.key == w.accountNames()[numAccounts-1]
}

// forget drops a round's changes. A change older than them is still detected as out of order.
func (w *watcher) forget() {
	for _, a := range w.changes {
		w.from = max(w.from, a.version)
	}
	w.changes, w.feed = nil, check.Feed[string]{}
}
