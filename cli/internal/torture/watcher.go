package torture

import (
	"context"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
)

// watchedKeys matches all keys but poisonKey. Watching that key would run the handler for a reader,
// and if that call trapped first, there would be no restart.
const watchedKeys = "k*"

// watcher follows the changes of one table at one node.
type watcher struct {
	run   *run
	node  *node
	table string

	mu sync.Mutex // guards what follows
	// last is the last state seen of each key. complete means that it covers every key, as the
	// watch has been open since the previous checkpoint.
	last     map[string][]string
	alive    bool
	complete bool
}

// work watches until ctx is done, reconnecting after errors.
func (w *watcher) work(ctx context.Context) {
	for ctx.Err() == nil {
		w.watch(ctx)
		w.forget()
		backOff(ctx)
	}
}

func (w *watcher) watch(ctx context.Context) {
	api, err := w.node.awaitClient(ctx)
	if err != nil {
		return
	}
	changes, err := api.Watch(ctx, w.table, kv.Pattern{Key: watchedKeys})
	if err != nil {
		return
	}
	w.begin()
	for change, err := range changes {
		if err != nil {
			return
		}
		w.take(change.Entry)
	}
}

func (w *watcher) begin() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last, w.alive, w.complete = map[string][]string{}, true, false
}

func (w *watcher) forget() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last, w.alive, w.complete = nil, false, false
}

func (w *watcher) take(e kv.Entry) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last[e.Key] = ids(e)
}

// differs looks for a key whose last watched state is not the agreed one, and reports whether it
// found one. It finds none if the watch has broken.
func (w *watcher) differs(agreed map[ledger.Place][]string) (key string, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for key, seen := range w.last {
		if !slices.Equal(seen, agreed[ledger.Place{Table: w.table, Key: key}]) {
			return key, true
		}
	}
	for p, held := range agreed {
		if w.complete && w.follows(p) && !slices.Equal(w.last[p.Key], held) {
			return p.Key, true
		}
	}
	return "", false
}

func (w *watcher) follows(p ledger.Place) bool { return p.Table == w.table && p.Key != poisonKey }

// rebase sets the watcher's state to that of a checkpoint. It reports whether the watch has been
// open since the previous one.
func (w *watcher) rebase(agreed map[ledger.Place][]string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.alive {
		return false
	}
	before := w.complete
	w.complete = true
	for p, held := range agreed {
		if w.follows(p) {
			w.last[p.Key] = held
		}
	}
	return before
}
