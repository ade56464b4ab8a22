package strong

// Waiting for changes of some keys.
//
// A watcher that waited for the shard's next version would be woken by every write to any table, and would
// read the change log to find nothing. So it registers the keys that it wants, and stays registered between
// its calls. The step compares each changed key with the watches of its table, and answers only those that it
// concerns. The answer also says how much of the change log has nothing for the watcher, who then cannot fall
// out of that log because others are busy.

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/strong/shard"
)

const (
	// watchInterval is how long a Watch waits at most. So its caller soon sees when the copy has become stale.
	watchInterval = 2 * time.Second
	// watchTTL is how long a Watch stays registered without a call.
	watchTTL = 10 * time.Second
)

// Watch is a watcher's interest in some keys. A call with it is a local read that first waits until one of
// them has changed since the last such call, for two seconds at most. It serves one call at a time, at one node.
type Watch struct {
	spans []shard.Span

	// The step owns the rest.
	isRegistered bool
	// With isTouched something may have changed since the last reply, but nothing up to the version unchanged.
	isTouched bool
	unchanged shard.Version
	// waiter is the call that waits, unless its id is 0. due is when it is answered, or else the registration ends.
	waiter waiter
	due    time.Duration
}

// NewWatch returns a watch of some spans, each of which lies within one table.
func NewWatch(spans ...shard.Span) *Watch { return &Watch{spans: slices.Clone(spans)} }

// watches are those that are registered with a shard.
type watches struct {
	admission *admission
	all       []*Watch
	byTable   map[shard.Table][]watchedSpan
	// ready have a call that is to be answered as soon as the replica has a view.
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
		w.isRegistered, w.isTouched, w.unchanged = true, true, 0 // nobody has looked so far
	}
	if w.waiter, w.due = call, now+watchInterval; w.isTouched {
		ws.ready = append(ws.ready, w)
	}
}

// touch notes that something may have changed for a watch after a version.
func (ws *watches) touch(w *Watch, unchanged shard.Version) {
	if w.isTouched {
		return
	}
	if w.isTouched, w.unchanged = true, unchanged; w.waiter.id != 0 {
		ws.ready = append(ws.ready, w)
	}
}

// serve takes what the replica has changed since the last time, and answers the calls that are ready.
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

// tick makes the calls ready that have waited long enough, and forgets the watches that nobody calls with.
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
