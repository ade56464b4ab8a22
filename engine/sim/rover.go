package sim

import (
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
)

// roamingWatcher is a watcher that moves from node to node with its last resume token, even in the
// middle of a batch, across splits and after crashes. Whenever it has caught up, it must know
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
		r.look()
	}
}

func (r *roamingWatcher) leave() {
	r.sub.Close()
	r.sub = nil
}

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
	switch r.sub, err = r.driver.WatchSince(r.table, engine.Pattern{}, r.token, others); {
	case err == nil:
		r.w.counts[CountMove]++
		r.w.note("%s: a watcher of %s comes", r.at.name, r.table)
	case !errors.Is(err, engine.ErrNotReady) && !errors.Is(err, engine.ErrNoTable):
		r.w.fail("%s refuses the token of a watcher of %s: %w", r.at.name, r.table, err)
	}
}

func (r *roamingWatcher) look() {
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
