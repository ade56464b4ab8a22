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
	epoch, judge uint64
	position     changes.Position
}

func (t watchToken) text(table string) string {
	b := binary.AppendUvarint(make([]byte, 0, 256), t.epoch)
	return backend.WatchToken.Wrap(table, t.position.AppendBinary(binary.BigEndian.AppendUint64(b, t.judge)))
}

func parseWatchToken(table, text string) (watchToken, error) {
	b, err := backend.WatchToken.Unwrap(table, text)
	if err != nil {
		return watchToken{}, err
	}
	if epoch, n := binary.Uvarint(b); n > 0 && len(b) >= n+8 {
		if position, err := changes.ParsePosition(b[n+8:]); err == nil {
			return watchToken{epoch: epoch, judge: binary.BigEndian.Uint64(b[n:]), position: position}, nil
		}
	}
	return watchToken{}, fmt.Errorf("%w: no watch has given it", kv.ErrBadToken)
}

// noJudge is equal to nothing that judgeOf returns.
const noJudge = 0

// judgeOf stands for all that decides what a table shows of siblings, and is the same at all nodes.
func (g *ground) judgeOf(t *table) uint64 {
	t = g.space.current(t)
	rec, _ := g.space.handler(t)
	r := viewRules{rec, t.options.Unresolved, t.options.Deletes, g.space.understands(releaseTwo)}
	return t.views.judge.of(r, func() uint64 { return xxh3.Hash(fmt.Append(nil, r.handler, r.unresolved, r.deletes, r.knowsNew)) | 1 })
}

// rejudge has the watchers of a table look whether judgeOf has changed.
func (s *space) rejudge(t *table) {
	s.rejudged.Add(1)
	t.log.Wake()
}

// eraOf names the dead incarnations with what counts of them, in whatever order these are listed.
func eraOf(seals []catalogue.Retirement) (name uint64) {
	var b []byte
	for _, s := range seals {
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

// turnLogs begins the era of the known seals in the tables that have exactly what these say.
func (c *closing) turnLogs() {
	if c.isTurned || c.era == 0 || !c.boot.ready || c.stopped {
		return
	}
	c.isTurned = true
	for _, t := range c.space.sortedTables() {
		switch {
		case t.options.Local: // no seal speaks of it
			t.log.Turn(eraOf(nil), func(clock.Actor) bool { return false })
		case len(c.postponed) == 0 && t.hasAllOfTheDead():
			t.log.Turn(c.era, func(a clock.Actor) bool {
				_, isDead := c.sealed[a]
				return isDead
			})
		default:
			c.isTurned = false
		}
	}
}

// withdrawLogs keeps watchers from going on between other nodes and this one while it lags. What replaced its values of
// incarnations that are over no longer names them: it shows both, which no mutation tells a watcher.
func (c *closing) withdrawLogs() {
	if len(c.postponed) == 0 {
		return
	}
	for _, t := range c.space.sortedTables() {
		if !t.options.Local {
			t.log.Withdraw(c.cfg.Actor)
		}
	}
}

func (t *table) hasAllOfTheDead() bool {
	has := true
	for _, p := range t.parts {
		p.look(func(r *replica.Replica) { has = has && r.HasAllOfTheDead() })
	}
	return has
}
