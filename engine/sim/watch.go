package sim

import (
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/engine"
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
	sub, err := n.driver.Watch(table, engine.Pattern{})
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
func describe(e engine.Entry) string {
	dots := make([]string, len(e.Siblings))
	for i, v := range e.Siblings {
		dots[i] = v.Dot
	}
	return fmt.Sprintf("%.40q deleted %v of %v", e.Value, e.Deleted, dots)
}

// lookAtWatches polls the node's watches. A watch ends when its table is dropped.
func (n *node) lookAtWatches() {
	var left []*watch
	for _, w := range n.watches {
		if n.lookAt(w) {
			left = append(left, w)
		}
	}
	n.watches = left
}

func (n *node) lookAt(w *watch) bool {
	changes, err := w.sub.Changes()
	switch {
	case errors.Is(err, engine.ErrNoTable) && n.isTableGone(w):
		return false
	case err != nil:
		n.w.fail("%s ends the watch of %s: %w", n.name, w.table, err)
		return false
	case n.isTableGone(w):
		return true // the client has yet to see the end that follows these changes
	}
	for _, c := range changes {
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
		n.lookAtWatches()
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
