package strong

// Watches.
//
// A watcher reads changes from the shard's change log (see shard.View.Changes), on any replica.
// This file decides when it is worth looking. If a watcher simply waited for the shard's next
// version, every write to any table would wake it, usually for nothing. Instead it registers the
// spans that it cares about, and stays registered between its calls. After each step, the changed
// keys are matched against the watches of their table, and only those that match are answered.
//
// Each reply also says up to which version nothing relevant has changed. The watcher skips that
// part of the change log, so heavy traffic on other keys cannot make it fall behind the log's
// compaction.
//
// Invariant: a relevant change is never missed, but a wake-up may be spurious. When the changed
// keys are not known, as after a snapshot or a new registration, the watch is treated as touched.

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/strong/shard"
)

const (
	// watchInterval is the longest that a call with a Watch waits, so that its caller soon notices
	// a stale replica.
	watchInterval = 2 * time.Second
	// watchTTL is how long a Watch stays registered without a call.
	watchTTL = 10 * time.Second
)

// Watch is a registration of interest in some keys. A call with a Watch is a local read that first
// waits, for at most two seconds, until one of the keys has changed since the previous such call. A
// Watch serves one call at a time, on one node.
type Watch struct {
	spans []shard.Span

	// The remaining fields belong to the event loop.
	isRegistered bool
	// isTouched says that a watched key may have changed since the last reply. If so, the change
	// came after the version in unchanged.
	isTouched bool
	unchanged shard.Version
	// waiter is the waiting call, if its id is not 0. due is when that call is answered at the
	// latest or, without a call, when the registration expires.
	waiter waiter
	due    time.Duration
}

// NewWatch returns a watch on the spans, each of which must lie within one table.
func NewWatch(spans ...shard.Span) *Watch { return &Watch{spans: slices.Clone(spans)} }

// watches holds the watches registered with one shard.
type watches struct {
	admission *admission
	all       []*Watch
	byTable   map[shard.Table][]watchedSpan
	// ready are the watches whose call is answered as soon as the replica has a view.
	ready []*Watch
}

type watchedSpan struct {
	shard.Span
	watch *Watch
}

func (ws *watches) add(call waiter, w *Watch, now time.Duration) {
	if !w.isRegistered {
		if ws.byTable == nil {
			ws.byTable = map[shard.Table][]watchedSpan{}
		}
		for _, s := range w.spans {
			ws.byTable[s.From.Table()] = append(ws.byTable[s.From.Table()], watchedSpan{s, w})
		}
		ws.all = append(ws.all, w)
		w.isRegistered, w.isTouched, w.unchanged = true, true, 0 // earlier changes were not tracked
	}
	if w.waiter, w.due = call, now+watchInterval; w.isTouched {
		ws.ready = append(ws.ready, w)
	}
}

// touch records that a watched key may have changed after the version unchanged.
func (ws *watches) touch(w *Watch, unchanged shard.Version) {
	if w.isTouched {
		return
	}
	if w.isTouched, w.unchanged = true, unchanged; w.waiter.id != 0 {
		ws.ready = append(ws.ready, w)
	}
}

// serve matches the replica's latest changes against the watches, and answers the calls that are
// ready.
func (ws *watches) serve(g *group) {
	isComplete := g.replica.TakeChanged(func(k shard.Key, v shard.Version) {
		for _, s := range ws.byTable[k.Table()] {
			if s.Has(k) {
				ws.touch(s.watch, v-1)
			}
		}
	})
	for i := 0; !isComplete && i < len(ws.all); i++ {
		ws.touch(ws.all[i], 0)
	}
	ws.ready = slices.DeleteFunc(ws.ready, func(w *Watch) bool { return w.waiter.id == 0 || ws.answer(w, g) })
}

// answer replies to a watch's waiting call. It returns false if the local replica has no view yet.
func (ws *watches) answer(w *Watch, g *group) bool {
	reply := g.localReply()
	if reply.View == nil {
		return false
	}
	if reply.Unchanged = reply.View.Version(); w.isTouched {
		reply.Unchanged = w.unchanged
	}
	ws.admission.reply(w.waiter, reply)
	w.waiter, w.isTouched, w.due = waiter{}, false, g.host.Now.Mono+watchTTL
	return true
}

// tick readies the calls that have waited for watchInterval, and drops expired registrations.
func (ws *watches) tick(now time.Duration) {
	hasExpired := false
	for _, w := range ws.all {
		switch {
		case now < w.due:
		case w.waiter.id == 0:
			w.isRegistered, hasExpired = false, true
		default:
			ws.ready, w.due = append(ws.ready, w), now+watchTTL
		}
	}
	if !hasExpired {
		return
	}
	ws.all = slices.DeleteFunc(ws.all, func(w *Watch) bool { return !w.isRegistered })
	for t, spans := range ws.byTable {
		if ws.byTable[t] = slices.DeleteFunc(spans, func(s watchedSpan) bool { return !s.watch.isRegistered }); len(ws.byTable[t]) == 0 {
			delete(ws.byTable, t)
		}
	}
}

func (ws *watches) abandon(which func(waiter) bool, cause error) {
	for _, w := range ws.all {
		if w.waiter.id != 0 && which(w.waiter) {
			ws.admission.reply(w.waiter, Reply{Err: cause})
			w.waiter, w.due = waiter{}, 0
		}
	}
	ws.ready = slices.DeleteFunc(ws.ready, func(w *Watch) bool { return w.waiter.id == 0 })
}
