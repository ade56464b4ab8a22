package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// maxWatches limits the watches on one node.
const maxWatches = 3

// watch is a watch of one table on one node, with what its client last saw of each key.
type watch struct {
	table string
	epoch uint64
	sub   *engine.Subscription
	last  map[string]string
}

// watch starts a watch, whose client first reads every key once.
func (n *node) watch(table string) {
	sub, err := n.driver.Watch(table, kv.Pattern{})
	if err != nil {
		return // not ready, or no such table
	}
	n.w.counts[CountWatch]++
	w := &watch{table: table, epoch: n.table(table).Epoch, sub: sub, last: map[string]string{}}
	for _, key := range keys() {
		e, _, _ := n.read(table, key)
		w.last[key] = describe(e)
	}
	n.watches = append(n.watches, w)
}

// describe summarizes what a reader sees of a key.
func describe(e kv.Entry) string {
	dots := make([]string, len(e.Siblings))
	for i, v := range e.Siblings {
		dots[i] = v.Dot
	}
	return fmt.Sprintf("%.40q deleted %v of %v", e.Value, e.Deleted, dots)
}

// pollWatches polls each watch of the node. A watch ends when its table is dropped.
func (n *node) pollWatches() {
	var left []*watch
	for _, w := range n.watches {
		if n.pollWatch(w) {
			left = append(left, w)
		}
	}
	n.watches = left
}

// pollWatch checks and records the new changes of a watch, and reports whether the watch continues.
func (n *node) pollWatch(w *watch) bool {
	changes, err := w.sub.Changes()
	switch {
	case errors.Is(err, kv.ErrNoTable) && n.isTableGone(w):
		return false
	case err != nil:
		n.w.fail("%s ends the watch of %s: %w", n.name, w.table, err)
		return false
	case n.isTableGone(w):
		return true // the table was dropped after these changes; a later poll reports that
	}
	for _, c := range slices.DeleteFunc(changes, func(c kv.Change) bool { return isRestoredKey(c.Entry.Key) }) {
		n.w.counts[CountChange]++
		n.checkEntry(w.table, c.Entry)
		if gone := len(c.Entry.Siblings) == 0 || c.Entry.Deleted; gone != c.Deleted {
			n.w.fail("%s tells a watcher that %s/%s is gone: %v; it sees %s", n.name, w.table, c.Entry.Key, c.Deleted, describe(c.Entry))
		}
		w.last[c.Entry.Key] = describe(c.Entry)
	}
	return true
}

// isTableGone reports whether the watched table has been dropped.
func (n *node) isTableGone(w *watch) bool {
	epoch, isLive := n.driver.TableEpoch(w.table)
	return epoch != w.epoch || !isLive
}

// checkWatches checks that every watcher has seen the newest state of every key.
func (w *world) checkWatches() {
	for _, n := range w.staying() {
		if w.err != nil {
			return
		}
		n.pollWatches()
		for _, watch := range n.watches {
			if !n.isTableGone(watch) {
				n.checkWatch(watch)
			}
		}
	}
}

func (n *node) checkWatch(w *watch) {
	for _, key := range keys() {
		e, _, err := n.read(w.table, key)
		if now := describe(e); n.w.err == nil && w.last[key] != now {
			n.w.fail("a watcher of %s at %s last saw of %s %s, a reader sees %s: %v", w.table, n.name, key, w.last[key], now, err)
		}
	}
}

// roamingWatcher is a watcher that keeps moving to another node, where it continues from its last
// resume token. It may move in the middle of a batch of changes, across a network split, or because
// its node has crashed. Whenever it has caught up, it must know
// exactly what its node holds. It has its own random source and runs no handler, so it does not
// affect the history.
type roamingWatcher struct {
	w     *world
	rand  *rand.Rand
	table string
	token string
	knows map[string][]clock.Dot

	at     *node
	driver *engine.Driver
	sub    *engine.Subscription // nil while it is between nodes
}

// stepWatchers lets each roaming watcher take a step.
func (w *world) stepWatchers() {
	if w.roamingWatchers == nil {
		for i, table := range tables() {
			r := rand.New(rand.NewPCG(w.options.Seed, uint64(i)))
			w.roamingWatchers = append(w.roamingWatchers, &roamingWatcher{w: w, rand: r, table: table, token: kv.SinceStart, knows: map[string][]clock.Dot{}})
		}
	}
	for _, r := range w.roamingWatchers {
		r.step()
	}
}

func (r *roamingWatcher) step() {
	if r.sub != nil && (!r.at.isUp() || r.at.driver != r.driver || r.rand.IntN(16) == 0) {
		r.leave()
	}
	if r.sub == nil && r.rand.IntN(6) == 0 {
		r.arrive()
	}
	if r.sub != nil && r.rand.IntN(3) == 0 {
		r.poll()
	}
}

func (r *roamingWatcher) leave() {
	r.sub.Close()
	r.sub = nil
}

// arrive resumes the watch at a random running node.
func (r *roamingWatcher) arrive() {
	up := r.w.up()
	if len(up) == 0 {
		return
	}
	r.at = up[r.rand.IntN(len(up))]
	r.driver = r.at.driver
	var others []*engine.Driver
	for _, n := range up {
		others = append(others, n.driver)
	}
	var err error
	switch r.sub, err = r.driver.WatchSince(r.table, kv.Pattern{}, r.token, others); {
	case err == nil:
		r.w.counts[CountMove]++
		r.w.note("%s: a watcher of %s comes", r.at.name, r.table)
	case !errors.Is(err, kv.ErrNotReady) && !errors.Is(err, kv.ErrNoTable):
		r.w.fail("%s refuses the token of a watcher of %s: %w", r.at.name, r.table, err)
	}
}

// poll reads the pending changes. Sometimes it stops early and leaves the node. Otherwise it has
// caught up, and checks that it knows what the node holds.
func (r *roamingWatcher) poll() {
	stays := true
	err := r.sub.Keys(func(key string, mark kv.WatchMark, token string) bool {
		if r.token = token; mark == kv.Restarted {
			r.w.counts[CountReset]++
			clear(r.knows)
		} else if slices.Contains(keys(), key) {
			r.knows[key], stays = r.held(key), r.rand.IntN(8) > 0
		}
		r.w.note("%s: the watcher of %s is given %s%s %v", r.at.name, r.table, key, mark, r.knows[key])
		return stays
	})
	if err != nil || !stays {
		r.leave()
		return
	}
	for _, key := range keys() {
		if held := r.held(key); !slices.Equal(held, r.knows[key]) {
			r.w.fail("a watcher of %s that has moved to %s last saw of %s %v, the node holds %v", r.table, r.at.name, key, r.knows[key], held)
		}
	}
}

// held returns the dots of a key's versions, or nil if the key is absent.
func (r *roamingWatcher) held(key string) (dots []clock.Dot) {
	if versions := r.sub.Versions(key); !replica.IsAbsent(versions) {
		for _, v := range versions {
			dots = append(dots, v.Dot)
		}
	}
	return dots
}
