package engine

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/record"
	"github.com/kvnode/kvnode/engine/replica"
)

// Core takes all of a node's decisions in one single-threaded step: events in, effects out. It starts no goroutine and reads no clock, except for the dates that it writes down; the same
// events on the same state give the same effects. Step must not be called concurrently; the space that it shares with readers and writers has
// its own locks.
type Core struct {
	ground

	members   membership
	beats     beats
	outgoing  outgoing
	waiting   waiting
	repair    repairs
	audit     audit
	boot      boot
	cases     cases
	closing   closing
	keeper    keeper
	catchUps  catchUps
	home      home
	errands   errands
	sweeper   sweeper
	questions questions
	// receivers take the frames, by kind.
	receivers []receiver

	nextSweep,
	nextTidy,
	nextLate,
	nextClosing time.Time
	// unfinished says that the last step has left work to do: another should follow, with whatever has come by then or nothing.
	unfinished bool

	factsVersion   uint64
	judgingVersion uint64
	modulesVersion uint64
	routes         []string
	handlers       map[string]catalogue.Handler
	// untidied are partitions of local tables that may have pasts to forget.
	untidied []*partition
}

// ground is what all parts of the engine stand on: the configuration, the data, the time of the step under way, and what it wants done. Readers and writers
// use the first group without asking the step; frozen they read under the lock of a write's partitions.
type ground struct {
	cfg     Config
	codec   codec
	space   *space
	journal *journal
	loader  *loader
	// published is what readers and writers may know of the cluster.
	published atomic.Pointer[clusterView]
	// frozen says that this node goes down and takes nothing any more.
	frozen atomic.Bool

	// now is the time of the step, and wall what the wall clock showed then.
	now, wall time.Time
	started   time.Time
	lastTick  time.Time
	nextHello time.Time
	stirred   time.Time // when something happened last; see rest
	leaving   *leaving
	// stopped says that this incarnation is over: another live node has its name, or the others have closed it.
	stopped bool
	out     []Effect
	// again is what the last step made again, reaped the deletes that it ended, and packed whether it has set aside what there was.
	again  []Reissued
	reaped []Reaped
	packed bool
	// moved are the tables that the last step found moved to another epoch.
	moved []Moved
}

// NewCore builds the state machine of one incarnation. The resolver runs handlers for readers too.
func NewCore(cfg Config, resolver Resolver) *Core {
	c := &Core{
		ground:   ground{cfg: cfg, codec: codec{record.NewCodec()}, journal: newJournal()},
		members:  newMembership(),
		outgoing: newOutgoing(),
		waiting:  newWaiting(),
		repair:   newRepairs(),
		audit:    newAudit(),
		boot:     newBoot(),
		cases:    newCases(),
		closing:  newClosing(),
		home:     newHome(),
		errands:  newErrands(),
		handlers: map[string]catalogue.Handler{},
	}
	if cfg.Legacy != nil {
		c.space, c.journal = cfg.Legacy.space, cfg.Legacy.journal
		c.space.adopt(cfg.Actor)
		c.boot = cfg.Legacy.boot()
		c.members.former = append(slices.Clone(cfg.Legacy.former), cfg.Legacy.actor)
		c.cases.seen = maps.Clone(cfg.Legacy.seen)
		c.closing.gone, c.closing.fenced, c.closing.retired = cfg.Legacy.gone, cfg.Legacy.fenced, cfg.Legacy.retired
	} else {
		c.space = newSpace(cfg.Actor)
	}
	c.keeper.disc = cfg.Disk
	if works := cfg.Disk != nil && !cfg.DiskFails; !works || !c.space.hasDisc() {
		c.space.keepOnDisc(works && cfg.Legacy == nil)
	}
	c.introduce()
	c.receivers = c.newReceivers()
	c.loader = newLoader(c.space, resolver, cfg.Now, c.report)
	c.space.clocks.last.CompareAndSwap(nil, &reading{time: cfg.Now().UnixMilli(), at: cfg.Now()})
	c.members.publish()
	return c
}

// introduce gives every part the ground that it stands on, and the neighbours that it needs.
func (c *Core) introduce() {
	g := &c.ground
	c.audit.ground, c.audit.members, c.audit.closing, c.audit.repair = g, &c.members, &c.closing, &c.repair
	c.audit.outgoing = &c.outgoing
	c.beats.ground, c.beats.members, c.beats.boot, c.beats.repair = g, &c.members, &c.boot, &c.repair
	c.beats.outgoing = &c.outgoing
	c.cases.ground, c.cases.members, c.cases.boot, c.cases.closing = g, &c.members, &c.boot, &c.closing
	c.cases.repair, c.cases.outgoing, c.cases.waiting, c.cases.audit = &c.repair, &c.outgoing, &c.waiting, &c.audit
	c.closing.ground, c.closing.members, c.closing.boot, c.closing.repair = g, &c.members, &c.boot, &c.repair
	c.closing.outgoing, c.closing.keeper = &c.outgoing, &c.keeper
	c.members.ground, c.members.boot, c.members.beats, c.members.closing = g, &c.boot, &c.beats, &c.closing
	c.members.repair, c.members.outgoing, c.members.waiting, c.members.cases = &c.repair, &c.outgoing, &c.waiting, &c.cases
	c.outgoing.ground, c.outgoing.members, c.outgoing.boot, c.outgoing.closing = g, &c.members, &c.boot, &c.closing
	c.outgoing.repair, c.outgoing.waiting, c.outgoing.cases = &c.repair, &c.waiting, &c.cases
	c.boot.ground, c.boot.members, c.boot.closing, c.boot.repair = g, &c.members, &c.closing, &c.repair
	c.boot.cases = &c.cases
	c.repair.ground, c.repair.members, c.repair.boot, c.repair.closing = g, &c.members, &c.boot, &c.closing
	c.repair.outgoing, c.repair.waiting, c.repair.audit = &c.outgoing, &c.waiting, &c.audit
	c.waiting.ground, c.waiting.members, c.waiting.boot, c.waiting.keeper = g, &c.members, &c.boot, &c.keeper
	c.keeper.ground, c.keeper.members, c.keeper.boot, c.keeper.closing, c.keeper.cases = g, &c.members, &c.boot, &c.closing, &c.cases
	c.catchUps.ground, c.catchUps.members, c.catchUps.outgoing, c.catchUps.closing = g, &c.members, &c.outgoing, &c.closing
	c.repair.catchUps, c.outgoing.catchUps = &c.catchUps, &c.catchUps
	c.boot.packUp = c.packUp
	c.questions = questions{ground: g, open: map[uint64]*question{}}
	c.sweeper.ground, c.sweeper.members, c.sweeper.outgoing = g, &c.members, &c.outgoing
	c.introduceHome(courier{ground: g, members: &c.members, closing: &c.closing, outgoing: &c.outgoing, audit: &c.audit})
}

// introduceHome does so for the parts that ask homes, and are one.
func (c *Core) introduceHome(by courier) {
	h := &c.home
	h.courier, h.waiting, h.cases, c.members.home = by, &c.waiting, &c.cases, h
	h.askers.courier, h.askers.home = by, h
	h.canvassing.courier, h.canvassing.home, h.canvassing.beats = by, h, &c.beats
	c.errands.courier, c.errands.home, c.errands.keeper = by, h, &c.keeper
}

// Step takes events in order, at one moment of time, and returns what is to be done, in order.
func (c *Core) Step(now time.Time, events ...Input) []Effect {
	c.now, c.wall, c.again, c.reaped, c.packed = now, c.cfg.Now(), nil, nil, false
	c.moved = nil
	if c.started.IsZero() {
		c.start()
	}
	for _, e := range events {
		e.apply(c)
	}
	c.settleFacts()
	if len(c.members.sorted) == 0 {
		c.outgoing.flush() // lone writers wake nobody, and have taken room that the home needs
	}
	c.home.decideDue()
	c.outgoing.flush()
	c.outgoing.sendAcks()
	c.unfinished = c.repair.serveDue()
	c.unfinished = c.repair.takeArrived() || c.unfinished // what it learns is acted upon in the next step
	c.unfinished = c.boot.unpackMore() || c.unfinished
	c.unfinished = c.questions.serveDue() || c.unfinished
	c.outgoing.countWindows()
	c.noteStir(events)
	return c.keeper.hold()
}

func (c *Core) start() {
	c.started, c.lastTick, c.nextHello = c.now, c.now, c.now
	c.nextSweep, c.nextTidy = c.now.Add(sweepInterval), c.now.Add(tidyInterval)
	c.members.changed = c.now
	c.boot.unreadySince, c.boot.lonelySince = c.now, c.now
	c.space.wake(c.now, c.cfg.CloseAfter)
	c.boot.advance()
}

// tick lets time pass: heartbeats, suspicion, deadlines, repair rounds, collection.
func (c *Core) tick() {
	if c.rest() > 0 {
		return
	}
	if c.stopped {
		c.waiting.checkAllWaiters()
		c.pursueHomes()
		return
	}
	c.members.forgive()
	c.members.expirePeers()
	c.beats.greet()
	c.outgoing.expireSent()
	c.repair.expireTransfers()
	c.boot.expireComparisons()
	c.boot.advance()
	c.boot.seekOthers()
	c.waiting.checkAllWaiters()
	c.pursueHomes()
	c.catchUps.pursue()
	c.keeper.pursueShifts()
	c.keeper.announceDiskState()
	c.repair.maybeHurry()
	c.repair.syncPeers()
	c.audit.scrub()
	c.audit.pursueInquiries()
	c.cases.settleConflicts()
	c.cases.checkLeaving()
	if !c.now.Before(c.nextHello) {
		c.beats.sayHello()
	}
	if !c.now.Before(c.nextSweep) {
		c.nextSweep = c.now.Add(sweepInterval)
		c.cases.sweepQuarantines()
		c.members.forgetAbsent()
	}
	if len(c.closing.postponed) > 0 && c.boot.ready && c.boot.anyAhead() && c.boot.mayStartAnew() {
		c.closing.noteSeals()
	}
	if !c.now.Before(c.nextClosing) {
		c.nextClosing = c.now.Add(c.cfg.CloseAfter / closingRounds)
		c.closing.closeDead()
	}
	c.clean()
	c.lastTick = c.now
}

// pursueHomes goes on with what waits for homes, at this one, and for keys that have none.
func (c *Core) pursueHomes() {
	c.cases.expireLookups()
	c.errands.pursue()
	c.home.tick()
}

// clean removes what is over.
func (c *Core) clean() {
	c.space.clocks.read(c.published.Load(), c.now, c.wall)
	c.sweeper.sweep()
	c.forgetLate()
	c.questions.expire()
	c.closing.turnLogs()
	c.collect()
	if !c.now.Before(c.nextTidy) {
		c.nextTidy = c.now.Add(tidyInterval)
		c.tidyWatches()
		c.planTidying()
		c.cases.tidyShadows()
	}
	c.tidyLocals()
}

// sweepInterval is the pause between looks for quarantines that are lifted.
const sweepInterval = 10 * time.Second

// tidyInterval is the pause between looks for the room of changes that no watcher can ask for, and of what versions of local tables have overwritten.
const tidyInterval = 5 * time.Second

// tidyWatches gives it back.
func (c *Core) tidyWatches() {
	for _, t := range c.space.sortedTables() {
		t.log.Age(c.space.passed)
	}
}

// settleFacts acts on changes of the catalogue.
func (c *Core) settleFacts() {
	c.space.mu.RLock()
	version, judging, modules := c.space.facts.Version, c.space.facts.Judging, c.space.facts.Modules
	c.space.mu.RUnlock()
	if version == c.factsVersion {
		return
	}
	c.factsVersion = version
	c.noteMoved()
	c.cases.noteQuarantines()
	c.members.noteForgotten()
	c.closing.noteSeals()
	c.closing.turnLogs()
	c.updateRoutes()
	c.announceHandlers()
	if judging != c.judgingVersion {
		c.cases.rescan = true
	}
	if judging != c.judgingVersion || modules != c.modulesVersion {
		c.judgingVersion, c.modulesVersion = judging, modules
		c.do(PrepareHandlers{})
	}
	c.members.publish()
}

// updateRoutes tells the network the addresses of all known members, so that islands of a long split find each other again.
func (c *Core) updateRoutes() {
	c.space.mu.RLock()
	var routes []string
	for name, m := range c.space.facts.Members {
		if name != c.cfg.Name && m.Route != "" {
			routes = append(routes, m.Route)
		}
	}
	c.space.mu.RUnlock()
	slices.Sort(routes)
	if !slices.Equal(routes, c.routes) {
		c.routes = routes
		c.do(SetRoutes{Addrs: slices.Clone(routes)})
	}
}

// announceHandlers tells the watchers of a table whose handler changed that what they see of its conflicts may have changed too.
func (c *Core) announceHandlers() {
	for _, t := range c.space.sortedTables() {
		rec, _ := c.space.handler(t)
		if c.handlers[t.name] == rec {
			continue
		}
		c.handlers[t.name] = rec
		c.space.rejudge(t)
	}
}

// collect drops the log entries of mutations that all known members have, and ends deletes.
func (c *Core) collect() {
	known, connected := c.members.knownActors(), c.members.reapers()
	for _, p := range c.everyPartition() {
		var reaped bool
		p.change(func(r *replica.Replica) {
			if r.NumUnstable() > 0 {
				r.Collect(known)
			}
			if r.NumPasts() > 0 && r.CollectAged(known) > 0 {
				c.stir()
			}
			reaped = c.reapLocked(p, known, connected)
		})
		if reaped {
			c.space.touch(p)
		}
	}
	c.reapLocals()
}

// everyPartition lists the replicated partitions, catalogue first, then by table and index.
func (g *ground) everyPartition() []*partition {
	tables := g.space.sortedTables()
	out := append(make([]*partition, 0, 1+len(tables)*Partitions), g.space.catalogue)
	for _, t := range tables {
		if !t.options.Local {
			out = append(out, t.parts[:]...)
		}
	}
	return out
}

func (g *ground) do(e Effect) { g.out = append(g.out, e) }

func (g *ground) send(to clock.Actor, lane int, frame []byte) {
	g.do(Transmit{To: to.String(), Lane: lane, Payload: frame})
}

func (g *ground) report(events ...Event) {
	for _, e := range events {
		g.cfg.Events(e)
	}
}

// stamp is the date that records and writes carry. It is never used to measure time: that is what now is for.
func (g *ground) stamp() clock.Timestamp { return clock.TimestampOf(g.cfg.Now()) }
