package engine

import (
	"encoding/binary"
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/changes"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
)

// watchToken is what a watcher knows: of which table, how its conflicts were judged, and up to where.
type watchToken struct {
	epoch, rulesHash uint64
	position         changes.Position
}

func (t watchToken) text(table string) string {
	b := binary.AppendUvarint(make([]byte, 0, 256), t.epoch)
	return backend.WatchToken.Wrap(table, t.position.AppendBinary(binary.BigEndian.AppendUint64(b, t.rulesHash)))
}

func parseWatchToken(table, text string) (watchToken, error) {
	b, err := backend.WatchToken.Unwrap(table, text)
	if err != nil {
		return watchToken{}, err
	}
	if epoch, n := binary.Uvarint(b); n > 0 && len(b) >= n+8 {
		if position, err := changes.ParsePosition(b[n+8:]); err == nil {
			return watchToken{epoch: epoch, rulesHash: binary.BigEndian.Uint64(b[n:]), position: position}, nil
		}
	}
	return watchToken{}, fmt.Errorf("%w: no watch has given it", kv.ErrBadToken)
}

// unknownRules is equal to nothing that viewRulesHash returns.
const unknownRules = 0

// viewRulesHash stands for all that decides what a table shows of siblings, and is the same at all nodes.
func (en *env) viewRulesHash(t *table) uint64 {
	t = en.store.current(t)
	rec, _ := en.store.handler(t)
	r := viewRules{rec, t.options.Unresolved, t.options.Deletes, en.store.understands(releaseTwo)}
	return t.views.rulesHash.of(r, func() uint64 { return xxh3.Hash(fmt.Append(nil, r.handler, r.unresolved, r.deletes, r.knowsNew)) | 1 })
}

// invalidateViews has the watchers of a table look whether viewRulesHash has changed.
func (s *store) invalidateViews(t *table) {
	s.viewsVersion.Add(1)
	t.log.Wake()
}

// eraOf names the dead incarnations with what counts of them, in whatever order these are listed.
func eraOf(records []catalogue.Retirement) (name uint64) {
	var b []byte
	for _, s := range records {
		id := s.Actor.Bytes()
		name += xxh3.Hash(id[:])
		for _, e := range s.Entries {
			b = append(append(append(b[:0], id[:]...), e.ID.Table...), byte(e.ID.Index))
			for _, n := range e.Known {
				b = binary.AppendUvarint(b, n)
			}
			name += xxh3.Hash(b)
		}
	}
	return name | 1
}

// startLogEra begins the era of the known seals in the tables that have exactly what these say.
func (rt *retirement) startLogEra() {
	if rt.isEraStarted || rt.era == 0 || !rt.boot.ready || rt.stopped {
		return
	}
	rt.isEraStarted = true
	for _, t := range rt.store.sortedTables() {
		switch {
		case t.options.Local: // no seal speaks of it
			t.log.Turn(eraOf(nil), func(clock.Actor) bool { return false })
		case len(rt.deferred) == 0 && t.hasAllFinalized():
			t.log.Turn(rt.era, func(a clock.Actor) bool {
				_, isDead := rt.recorded[a]
				return isDead
			})
		default:
			rt.isEraStarted = false
		}
	}
}

// suspendResumption keeps watchers from going on between other nodes and this one while it lags. What replaced its values of
// incarnations that are over no longer names them: it shows both, which no mutation tells a watcher.
func (rt *retirement) suspendResumption() {
	if len(rt.deferred) == 0 {
		return
	}
	for _, t := range rt.store.sortedTables() {
		if !t.options.Local {
			t.log.Withdraw(rt.cfg.Actor)
		}
	}
}

func (t *table) hasAllFinalized() bool {
	has := true
	for _, p := range t.parts {
		p.view(func(r *replica.Replica) { has = has && r.HasAllOfTheDead() })
	}
	return has
}
