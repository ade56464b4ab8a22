package engine

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// sealsFrame tells which incarnations its sender knows to be closed.
type sealsFrame struct {
	_     struct{} `cbor:",toarray"`
	Seals []catalogue.ReportedRetirement
}

// sealsPatience is the pause before a member is asked again which incarnations it knows to be closed.
const sealsPatience = 200 * time.Millisecond

// sealsSettled is how long after members have told each other of closed incarnations there may still be versions that lost mutations had removed.
const sealsSettled = 30 * time.Second

// knowsSeals says whether this node knows all that the member knows to be closed: what the member sends then means the same here. Else its clocks may
// claim mutations that only this node has, and would have to make again first; the member is asked.
func (c *closing) knowsSeals(member clock.Actor, digest uint64) bool {
	p, ok := c.members.peers[member]
	switch {
	case !ok:
		return false
	case digest == 0 || digest == p.covered:
		return true
	case digest == c.digest && (p.covered != 0 || c.hasSameCatalogue(p)): // else both may have closed the same ones, and differently
		p.covered = digest
		return true
	}
	c.compared = c.now
	c.askSeals(p)
	return false
}

// hasHeardSeals says whether a member has told which incarnations it knows to be closed. Else it is asked: it may have closed one without mutations that are here, and
// its clock claims these all the same.
func (c *closing) hasHeardSeals(member clock.Actor) bool {
	p, ok := c.members.peers[member]
	if !ok || p.told {
		return true
	}
	c.askSeals(p)
	return false
}

// hasSameCatalogue says whether the member last said that its catalogue is as this node's.
func (c *closing) hasSameCatalogue(p *peer) bool {
	return slices.Contains(p.hello.Tables, digestOf("", 0, []*partition{c.space.catalogue}))
}

// askSeals asks a member which incarnations it knows to be closed, unless it was asked just now.
func (c *closing) askSeals(p *peer) {
	if c.now.Sub(p.asked) >= sealsPatience {
		p.asked = c.now
		c.send(p.actor, LaneFast, c.codec.frame(frameAskSeals, askSealsFrame{}))
	}
}

// askSealsFrame asks which incarnations the receiver knows to be closed.
type askSealsFrame struct{}

// onAskSeals answers a member that asks. It may know of some that are not known here, and not say so before this node knows them: what it lacks until
// this node has made that again it cannot take. What a loner has closed concerns nobody else: it answers, and that is all.
func (c *closing) onAskSeals(from clock.Actor, _ askSealsFrame) error {
	var seals []catalogue.ReportedRetirement
	if !c.boot.loner {
		seals = c.space.tellable()
	}
	c.noteCompared(seals)
	c.send(from, LaneFast, c.codec.frame(frameSeals, sealsFrame{Seals: seals}))
	if p, ok := c.members.peers[from]; ok && p.covered == 0 && (!p.told || c.digest != 0) { // two that know of none would ask each other for ever
		c.askSeals(p)
	}
	return nil
}

// noteCompared remembers when records were told last, if there were any.
func (c *closing) noteCompared(told []catalogue.ReportedRetirement) {
	if len(told) > 0 {
		c.compared = c.now
	}
}

// onSeals learns which incarnations a member knows to be closed, and makes again what only this node has of them, before it takes data from the member.
func (c *closing) onSeals(from clock.Actor, f sealsFrame) error {
	if c.boot.loner {
		c.boot.found(c.members.peers[from])
		return nil
	}
	c.noteCompared(f.Seals)
	news := false
	seals := make([]catalogue.Retirement, len(f.Seals))
	for i, s := range f.Seals {
		news = c.space.tell(s) || news
		seals[i] = s.Seal
	}
	if news {
		c.noteSeals()
	}
	if p, ok := c.members.peers[from]; ok && !c.stopped {
		p.covered, p.told, p.nextSync = c.digestSeals(seals), true, c.now
		c.boot.advance()
	}
	return nil
}

// Reissued is mutations of a key of a table that a node has made again, because they were of a closed incarnation.
type Reissued struct {
	Table         string
	Epoch         uint64
	replica.Again //nolint:staticcheck // The embedded field keeps its released name.
}

// madeAgain sends what a replica has made again.
func (c *closing) madeAgain(p *partition, again []replica.Reissued) {
	if len(again) == 0 {
		return
	}
	keys := make([]string, len(again))
	for i, m := range again {
		keys[i] = m.Key
		c.again = append(c.again, Reissued{Table: p.id.Table, Epoch: p.id.Epoch, Again: m})
	}
	c.space.touch(p)
	c.outgoing.changed(p, keys)
}

// noteSeals does what the records of dead incarnations say.
func (c *closing) noteSeals() {
	c.space.forgetTold()
	seals := c.space.seals()
	if slices.ContainsFunc(seals, func(s catalogue.Retirement) bool { return s.Actor == c.cfg.Actor }) {
		c.reincarnate(reasonAway)
		return
	}
	if !c.stopped && c.boot.isOvertaken() {
		c.boot.giveUp()
		return
	}
	c.learnSealed(seals)
	c.postponed = nil
	for _, s := range seals {
		if s.Retired {
			c.retire(s)
		} else {
			c.seal(s)
		}
	}
	c.withdrawLogs()
	switch {
	case len(c.postponed) == 0:
	case !c.boot.ready:
		c.boot.takeAllAnew()
	case c.boot.anyAhead() && c.boot.mayStartAnew():
		c.boot.startAnew(reasonAway)
	}
}

// reasonAway is why a node goes on as another incarnation that comes back to others.
const reasonAway = "the other members have closed this incarnation while it was away"

// reincarnate ends an incarnation that the others have given up while it was away, or that lacks what they know: the next one catches up with them, and
// makes again what only this one had.
func (c *closing) reincarnate(reason string) {
	if c.stopped {
		return
	}
	c.stopped = true
	c.report(Event{Kind: EventRestart, Attrs: []slog.Attr{slog.String("reason", reason)}})
	c.members.sayBye()
	c.do(Restart{Reason: reason})
}

// seal closes the entries of a dead incarnation, also in tables that have come since.
func (c *closing) seal(s catalogue.Retirement) {
	keys := 0
	entries := s.ByPartition()
	for _, p := range c.everyPartition() {
		var again []replica.Reissued
		var err error
		p.change(func(r *replica.Replica) {
			again, err = r.Seal(s.Actor, entries[p.id])
			again = append(again, r.Narrow(s.Actor, entries[p.id])...)
		})
		if err != nil {
			c.report(Event{Kind: EventError, Table: p.id.Table, Err: err})
		}
		keys += len(again)
		c.madeAgain(p, again)
	}
	if keys > 0 {
		c.report(Event{Kind: EventRestored, Peer: s.Actor.Short(), Attrs: []slog.Attr{slog.Int("keys", keys)}})
	}
}

// retire removes what is left of a dead incarnation. A node that was away from the agreement lacks what the others know, of that incarnation and of what
// replaced its values: it takes everything anew from a ready member that knows it first. While there is none it shows what it has.
func (c *closing) retire(s catalogue.Retirement) {
	if _, done := c.retired[s.Actor]; done {
		return
	}
	missed := c.missesAnyOf(s)
	if at := c.sealedAt(s); c.closed[s.Actor] != at {
		c.closed[s.Actor] = at
		c.seal(s) // makes again what does not count
	}
	if missed {
		c.postponed = append(c.postponed, s.Actor)
	} else {
		c.removeRetired([]catalogue.Retirement{s})
	}
}

// retirePostponed retires the incarnations that were over before this node came, now that it has all that a member has. What that one has not removed may stand
// nowhere else.
func (c *closing) retirePostponed(donor clock.Actor) {
	c.postponed = nil
	named := c.namedBy(donor)
	c.removeRetired(slices.DeleteFunc(c.space.seals(), func(s catalogue.Retirement) bool {
		if _, done := c.retired[s.Actor]; done || !s.Retired {
			return true
		}
		_, stays := named[s.Actor]
		if stays = stays && c.missesAnyOf(s); stays {
			c.postponed = append(c.postponed, s.Actor)
		}
		return stays
	}))
}

func (c *closing) removeRetired(seals []catalogue.Retirement) {
	if len(seals) == 0 {
		return
	}
	for _, s := range seals {
		c.retired[s.Actor] = struct{}{}
		delete(c.closed, s.Actor)
		c.report(Event{Kind: EventRetired, Peer: s.Actor.Short()})
	}
	c.isTurned = false
	c.space.setRetired(c.retired)
	c.members.former = slices.DeleteFunc(c.members.former, c.space.isRetired)
	parts := c.everyPartition()
	for _, s := range seals {
		for _, p := range parts {
			var changed []string
			p.change(func(r *replica.Replica) { changed = r.Retire(s.Actor) })
			c.outgoing.changed(p, changed)
		}
	}
}

// missesAnyOf says whether this node lacks mutations of the incarnation, or what replaced its values.
func (c *closing) missesAnyOf(s catalogue.Retirement) bool {
	misses := func(p *partition, counts clock.Entry) (misses bool) {
		p.look(func(r *replica.Replica) { misses = r.NumVersions(s.Actor) > 0 || !r.Entry(s.Actor).Covers(counts) })
		return misses
	}
	if misses(c.space.catalogue, s.Of(c.space.catalogue.id)) {
		return true // the usual case: every incarnation has written there
	}
	entries := s.ByPartition()
	return slices.ContainsFunc(c.everyPartition(), func(p *partition) bool { return misses(p, entries[p.id]) })
}

// learnSealed notes which incarnations have a record, and drops what is remembered of those whose record is gone.
func (c *closing) learnSealed(seals []catalogue.Retirement) {
	kept := map[clock.Actor]struct{}{}
	for _, s := range seals {
		kept[s.Actor] = struct{}{}
		delete(c.fenced, s.Actor) // the record fences it from now on
		if _, known := c.sealed[s.Actor]; !known {
			c.report(Event{Kind: EventClosed, Peer: s.Actor.Short()})
		}
	}
	c.sealed = kept
	c.digest = c.digestSeals(seals)
	c.era, c.isTurned = eraOf(seals), false
	before := len(c.retired)
	maps.DeleteFunc(c.retired, func(a clock.Actor, _ struct{}) bool {
		_, still := kept[a]
		return !still
	})
	if len(c.retired) < before {
		c.space.setRetired(c.retired)
	}
}

func (c *closing) digestSeals(seals []catalogue.Retirement) uint64 {
	if len(seals) == 0 {
		return 0
	}
	var b []byte
	for _, s := range seals {
		id := s.Actor.Bytes()
		b = append(b, id[:]...)
		if s.Retired {
			b = append(b, 1)
		}
	}
	return xxh3.Hash(b)
}

// parseClock reads a peer's clock, without the incarnations that are over here.
func (c *closing) parseClock(b []byte) (clock.Clock, error) {
	out, rest, err := clock.ParseClock(b)
	switch {
	case err != nil:
		return clock.Clock{}, err
	case len(rest) > 0:
		return clock.Clock{}, errors.Join(errFrame, errors.New("bytes after a clock"))
	}
	c.dropRetired(&out)
	return out, nil
}

func (c *closing) dropRetired(k *clock.Clock) {
	for _, a := range k.Actors() {
		if _, over := c.retired[a]; over {
			k.Drop(a)
		}
	}
}
