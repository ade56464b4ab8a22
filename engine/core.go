package engine

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// Core is the node's state machine: inputs go in, effects come out. It reads the wall clock only
// for timestamps, and starts no goroutines except through env.runAll, so the same inputs on the same
// state produce the same effects. Step must not be called concurrently. What it shares with readers and
// writers has its own locks.
type Core struct {
	env

	members    membership
	heartbeats heartbeats
	outgoing   outgoing
	ackTracker ackTracker
	repair     repairs
	audit      audit
	boot       boot
	conflicts  conflictManager
	retirement retirement
	persister  persister
	catchUps   catchUps
	home       home
	forwarder  forwarder
	sweeper    sweeper
	evictor    evictor
	eraser     eraser
	queries    peerQueries
	history    historyLimiter
	early      earlyFrames
	lags       siteLags
	// receivers holds the handler of each kind of frame.
	receivers []receiver

	nextSweep,
	nextCleanup,
	nextHistoryPrune,
	nextReceiptDrop,
	nextDeviceForget,
	nextRetirement time.Time
	// unfinished is set if the last step left work to do. Another step should follow at once, even
	// without inputs.
	unfinished bool

	// lastLimit is the memory limit at the last tick.
	lastLimit int64
	// lastSettleTurn is the last turn that has begun; see spill_worker.go.
	lastSettleTurn int64

	// appliedFacts are the versions to which the step has reacted.
	appliedFacts factVersions
	routes       []string
	handlers     map[string]catalogue.Handler
	// localsToPrune lists the partitions of local tables that may have ancestries to prune.
	localsToPrune []*partition
	// seenClosed is store.closed when the lists of partitions were last cleared of closed ones.
	seenClosed uint64
	// lastEditView is the view of the last collection, or nil if the node was not ready then.
	lastEditView *merge.View
	// restorersAbsentSince has the time since which each actor with a staged table is unreachable.
	restorersAbsentSince map[clock.Actor]time.Time
	// wasReady says whether the node was ready at the end of the last step.
	wasReady bool
	// simulatedIDBytes is 0 except in simulations; see Driver.LimitIDs.
	simulatedIDBytes int64
}

// NewCore builds the state machine of one incarnation. The resolver also runs handlers for readers.
func NewCore(cfg Config, resolver Resolver) *Core {
	c := &Core{
		shared: newSharedState(cfg, resolver), runAll: runInOrder,
		members:    newMembership(),
		outgoing:   newOutgoing(),
		ackTracker: newAckTracker(),
		repair:     newRepairs(),
		audit:      newAudit(),
		boot:       newBoot(),
		conflicts:  newConflictManager(),
		retirement: newRetirement(),
		home:       newHome(),
		forwarder:  newForwarder(),
		handlers:   map[string]catalogue.Handler{},
	}
	if cfg.Legacy != nil {
		c.process = cfg.Legacy.process
		c.boot = resumedBoot(cfg.Legacy)
		c.members.former = append(slices.Clone(cfg.Legacy.former), cfg.Legacy.actor)
		c.conflicts.quarantineSeen = maps.Clone(cfg.Legacy.seen)
		c.retirement.deadSince, c.retirement.fenced, c.retirement.retired = cfg.Legacy.deadSince, cfg.Legacy.fenced, cfg.Legacy.retired
	} else {
		c.process = newProcessState(c.shared.store)
	}
	c.process.clusterClock.own = cfg.clock
	c.persister.disk = cfg.Disk
	c.wire()
	c.receivers = c.newReceivers()
	c.members.publish()
	return c
}

// wire connects each component to the environment and to the components that it calls.
func (c *Core) wire() {
	c.maySend = c.boot.isSendable
	g := &c.env
	c.audit.env, c.audit.members, c.audit.retirement, c.audit.repair = g, &c.members, &c.retirement, &c.repair
	c.audit.outgoing = &c.outgoing
	c.heartbeats.env, c.heartbeats.members, c.heartbeats.boot, c.heartbeats.repair = g, &c.members, &c.boot, &c.repair
	c.heartbeats.outgoing, c.heartbeats.persister = &c.outgoing, &c.persister
	c.conflicts.env, c.conflicts.members, c.conflicts.boot, c.conflicts.retirement = g, &c.members, &c.boot, &c.retirement
	c.conflicts.repair, c.conflicts.outgoing, c.conflicts.ackTracker, c.conflicts.audit = &c.repair, &c.outgoing, &c.ackTracker, &c.audit
	c.retirement.env, c.retirement.members, c.retirement.boot, c.retirement.repair = g, &c.members, &c.boot, &c.repair
	c.retirement.outgoing, c.retirement.persister = &c.outgoing, &c.persister
	c.members.env, c.members.boot, c.members.heartbeats, c.members.retirement = g, &c.boot, &c.heartbeats, &c.retirement
	c.members.repair, c.members.outgoing, c.members.ackTracker, c.members.conflicts = &c.repair, &c.outgoing, &c.ackTracker, &c.conflicts
	c.outgoing.env, c.outgoing.members, c.outgoing.boot, c.outgoing.retirement = g, &c.members, &c.boot, &c.retirement
	c.outgoing.repair, c.outgoing.ackTracker, c.outgoing.conflicts = &c.repair, &c.ackTracker, &c.conflicts
	c.boot.env, c.boot.members, c.boot.retirement, c.boot.repair = g, &c.members, &c.retirement, &c.repair
	c.boot.conflicts = &c.conflicts
	c.repair.env, c.repair.members, c.repair.boot, c.repair.retirement = g, &c.members, &c.boot, &c.retirement
	c.repair.outgoing, c.repair.ackTracker, c.repair.audit = &c.outgoing, &c.ackTracker, &c.audit
	c.ackTracker.env, c.ackTracker.members, c.ackTracker.boot, c.ackTracker.persister = g, &c.members, &c.boot, &c.persister
	c.persister.env, c.persister.members, c.persister.boot, c.persister.retirement, c.persister.conflicts = g, &c.members, &c.boot, &c.retirement, &c.conflicts
	c.catchUps.env, c.catchUps.members, c.catchUps.outgoing, c.catchUps.retirement = g, &c.members, &c.outgoing, &c.retirement
	c.repair.catchUps, c.outgoing.catchUps, c.catchUps.boot = &c.catchUps, &c.catchUps, &c.boot
	c.lags, c.repair.lags = siteLags{env: g, bySite: map[string]map[catalogue.PartitionID]*partitionLag{}}, &c.lags
	c.boot.setAsideForReplay = c.setAsideForReplay
	c.queries = peerQueries{env: g, open: map[uint64]*peerQuery{}}
	c.sweeper.env, c.sweeper.members, c.sweeper.outgoing = g, &c.members, &c.outgoing
	c.evictor = evictor{env: g, members: &c.members, outgoing: &c.outgoing, rooms: map[clock.Actor]int64{}}
	c.eraser = eraser{env: g, members: &c.members, boot: &c.boot, conflicts: &c.conflicts}
	c.wireHome(piggyback{env: g, members: &c.members, retirement: &c.retirement, outgoing: &c.outgoing, audit: &c.audit})
}

// wireHome does the same for the components of the home protocol.
func (c *Core) wireHome(by piggyback) {
	h := &c.home
	h.piggyback, h.ackTracker, h.conflicts, c.members.home = by, &c.ackTracker, &c.conflicts, h
	h.requesters.piggyback, h.requesters.home = by, h
	h.handoff.piggyback, h.handoff.home, h.handoff.heartbeats = by, h, &c.heartbeats
	h.tables.piggyback, h.tables.home, h.tables.catchUps = by, h, &c.catchUps
	h.cleaner.piggyback, h.cleaner.home, h.forwarder = by, h, &c.forwarder
	h.large.home = h
	c.forwarder.piggyback, c.forwarder.home, c.forwarder.persister = by, h, &c.persister
}

// Step processes inputs in order, all at the same time now, and returns the effects to perform, in
// order.
func (c *Core) Step(now time.Time, events ...Input) []Effect {
	c.now, c.wall, c.reissued, c.reaped, c.didSetAside = now, c.shared.cfg.Now(), nil, nil, false
	c.moved = nil
	if c.started.IsZero() {
		c.start()
	}
	for _, e := range events {
		e.apply(c)
	}
	c.outgoing.retryParked()
	c.boot.continueFinalSync()
	c.applyCatalogueChanges()
	c.eraser.applyMarks()
	if len(c.members.sorted) == 0 {
		c.outgoing.flush() // without peers writers do not wake the loop: free their backlog for the home
	}
	c.home.decideDue()
	c.publishNewUsers()
	if !c.persister.delaysMutations() {
		c.outgoing.flush()
	}
	c.outgoing.sendAcks()
	c.unfinished = c.repair.serveDue()
	c.unfinished = c.repair.takeArrived() || c.unfinished // the next step acts on what this one learns
	c.unfinished = c.boot.continueReplay() || c.unfinished
	c.unfinished = c.queries.serveDue() || c.unfinished
	c.completeRestored()
	c.members.presumeProgress()
	c.outgoing.countWindows()
	c.announceShortage()
	c.shared.isCatchingUp.Store(c.repair.hasLargeTransfer())
	c.noteStepActivity(events)
	return c.persister.gate()
}

func (c *Core) start() {
	c.started, c.lastTick, c.nextHello = c.now, c.now, c.now
	c.nextSweep, c.nextCleanup = c.now.Add(c.shared.cfg.sweepInterval()), c.now.Add(cleanupInterval)
	c.members.changed = c.now
	c.boot.unreadySince, c.boot.noPeersSince = c.now, c.now
	c.process.noteRunning(c.now, c.shared.cfg.CloseAfter)
	c.countOtherData()
	c.boot.advance()
}

// tick runs everything that depends on time: heartbeats, failure detection, deadlines, repair
// rounds and garbage collection.
func (c *Core) tick() {
	if c.idleFor() > 0 {
		return
	}
	if c.stopped {
		c.ackTracker.checkAllWaiters()
		c.tickHomes()
		return
	}
	c.eraser.renewLease()
	c.members.excuseOwnPause()
	c.members.expirePeers()
	c.members.expireReplacement()
	c.expireEarly()
	c.heartbeats.greetNewPeers()
	c.outgoing.expireSent()
	c.repair.expireTransfers()
	c.boot.expireComparisons()
	c.boot.advance()
	c.boot.reportWait()
	c.repair.repeatPulls()
	c.boot.probeOutrankingPeers()
	c.ackTracker.checkAllWaiters()
	c.tickHomes()
	c.catchUps.tick()
	c.persister.advanceStorageChanges()
	c.persister.announceDiskState()
	c.repair.maybeFastSync()
	c.repair.syncPeers()
	c.audit.scrub()
	c.audit.tickInvestigations()
	c.conflicts.tick()
	c.conflicts.checkLeaving()
	if !c.now.Before(c.nextHello) {
		c.heartbeats.sendHeartbeat()
		c.members.sendPings()
		c.lags.update()
	}
	if !c.now.Before(c.nextSweep) {
		c.nextSweep = c.now.Add(c.shared.cfg.sweepInterval())
		c.conflicts.sweepQuarantines()
		c.members.forgetAbsent()
		c.dropOldMeetings()
	}
	if len(c.retirement.deferred) > 0 && c.boot.ready && c.boot.anyPeerLagsLess() && c.boot.mayRestartToRejoin() {
		c.retirement.applyRetirements()
	}
	if !c.now.Before(c.nextRetirement) {
		c.nextRetirement = c.now.Add(c.shared.cfg.CloseAfter / retirementRounds)
		c.retirement.startRound()
	}
	c.cleanUp()
	c.lastTick = c.now
}

// tickHomes drives the timeouts and retries of the home protocol and of key fetches.
func (c *Core) tickHomes() {
	c.conflicts.expireKeyFetches()
	c.forwarder.tick()
	c.home.tick()
}

// cleanUp runs the periodic garbage collection.
func (c *Core) cleanUp() {
	c.process.clusterClock.update(c.shared.published.Load(), c.now, c.wall)
	c.sweeper.sweep()
	c.deleteStagings()
	c.evictor.tick()
	c.eraser.scan()
	c.eraser.recordCreations()
	c.home.cleaner.tick()
	c.pruneHistory()
	c.queries.expire()
	c.shared.scaleChangeLogs()
	c.retirement.startLogEra()
	c.settleFallbacks()
	c.collect()
	c.forgetDevices()
	c.checkHistory()
	c.tickMemory()
	if !c.now.Before(c.nextCleanup) {
		c.nextCleanup = c.now.Add(cleanupInterval)
		c.ageChangeLogs()
		c.planLocalPruning()
		c.conflicts.dropEndedShadowReports()
		c.eraser.cleanUp()
	}
	c.pruneLocals()
}

// sweepInterval is the time between scans for obsolete quarantines and absent members.
const sweepInterval = 10 * time.Second

// cleanupInterval is the time between cleanups of the change logs, the shadow reports and the
// ancestries of local tables.
const cleanupInterval = 5 * time.Second

// ageChangeLogs frees the change log entries that are too old for any watcher to resume from.
func (c *Core) ageChangeLogs() {
	for _, t := range c.shared.store.allTables() {
		t.log.Age(c.process.runTime)
	}
}

// applyCatalogueChanges reacts to changes of the catalogue's facts since the last step.
func (c *Core) applyCatalogueChanges() {
	before, now := c.appliedFacts, c.shared.store.versions()
	if now.all == before.all {
		return
	}
	c.appliedFacts = now
	c.noteMoved()
	c.notePromoted()
	c.setAsideDroppedWrites()
	c.releaseClosedTables()
	c.conflicts.dropJournalEntries()
	c.conflicts.noteQuarantines()
	c.eraser.convertOldRecords()
	c.members.noteForgotten()
	c.retirement.applyRetirements()
	c.retirement.startLogEra()
	c.updateRoutes()
	c.announceHandlers()
	if now.handlers != before.handlers {
		c.conflicts.rescan = true
	}
	if now.handlers != before.handlers || now.modules != before.modules {
		c.do(PrepareHandlers{})
	}
	c.members.publish()
}

// updateRoutes gives the network the addresses of all known members, so that the sides of a long
// network split can reconnect.
func (c *Core) updateRoutes() {
	var routes []string
	for _, m := range c.shared.store.members() {
		if m.Name != c.shared.cfg.Name && m.Route != "" {
			routes = append(routes, m.Route)
		}
	}
	slices.Sort(routes)
	if !slices.Equal(routes, c.routes) {
		c.routes = routes
		c.do(SetRoutes{Addrs: slices.Clone(routes)})
	}
}

// announceHandlers notifies the watchers of each table whose handler has changed, since its
// conflicts may now resolve differently.
func (c *Core) announceHandlers() {
	for _, t := range c.shared.store.tablesWithHandlers() {
		rec, _ := c.shared.store.handler(t)
		if c.handlers[t.name] == rec {
			continue
		}
		c.handlers[t.name] = rec
		c.shared.store.invalidateViews(t)
	}
}

// Waking a process costs more than an idle tick does. A node without activity therefore enters idle
// mode, in which it ticks only as often as it sends heartbeats.
const (
	// idleAfter is how long there must be no traffic other than heartbeats.
	idleAfter = 3 * time.Second
	// maxIdleTicks bounds the number of regular ticks that one idle tick replaces.
	maxIdleTicks = 5
)

// noteActivity ends or postpones idle mode.
func (en *env) noteActivity() { en.lastActivity = en.now }

func (en *env) isIdle() bool { return en.now.Sub(en.lastActivity) >= idleAfter }

// noteStepActivity notes activity unless the step's inputs and effects were only ticks and
// heartbeats.
func (c *Core) noteStepActivity(events []Input) {
	if slices.ContainsFunc(events, isActivity) || slices.ContainsFunc(c.out, isActivity) {
		c.noteActivity()
	}
}

func isActivity[T any](inputOrEffect T) bool {
	switch e := any(inputOrEffect).(type) {
	case Tick, Flush:
		return false
	case Arrived:
		return !isHeartbeat(e.Payload)
	case Transmit:
		return !isHeartbeat(e.Payload)
	}
	return true
}

func isHeartbeat(frame []byte) bool {
	return len(frame) > 1 && slices.Contains([]frameKind{frameBeat, frameHello, frameCache, framePing}, frameKind(frame[1]))
}

// idleFor returns how long ticks can be skipped. The result is zero or negative while the node is
// busy.
func (c *Core) idleFor() time.Duration {
	if !c.isIdle() || c.needsTicks() {
		return 0
	}
	longest := min(maxIdleTicks*TickInterval, c.shared.cfg.SuspectAfter/4) // a longer gap would look like a process pause
	return min(c.nextHello.Sub(c.now), c.lastTick.Add(longest).Sub(c.now))
}

// needsTicks reports whether a deadline is pending, or work remains that is spread over ticks.
func (c *Core) needsTicks() bool {
	isQuiet := func(p *peer) bool { return c.now.Sub(p.heard) > c.shared.cfg.SuspectAfter/2 }
	return !c.boot.ready || c.stopped || c.leaving != nil || !c.persister.since.IsZero() || !c.audit.pace.allowsIdle() ||
		len(c.ackTracker.waiters)+len(c.forwarder.requests)+len(c.forwarder.parked)+len(c.conflicts.pending)+len(c.localsToPrune)+len(c.eraser.scans) > 0 ||
		slices.ContainsFunc(c.members.sorted, isQuiet)
}

// tickDelay returns the time until the next tick, or zero or less for the regular interval. An idle
// node ticks late. A starting one ticks early when ReadyWait has passed since its start, which is
// the first time at which it may decide to serve alone.
func (c *Core) tickDelay() time.Duration {
	if c.boot.ready {
		return c.idleFor()
	}
	if left := c.shared.cfg.ReadyWait - c.now.Sub(c.started); left < TickInterval {
		return left
	}
	return 0
}

// env is the environment that all components of the Core embed: the shared state, the time of the
// current step, and its pending effects. It belongs to the step, and so does every type that embeds it.
type env struct {
	// shared is not embedded, because the compiler would then generate a wrapper of each of its methods for every component.
	shared *sharedState

	process *processState
	// runAll calls do for 0 to n-1, and returns when all calls have. A running engine makes them
	// concurrently, and a simulation in order.
	runAll func(n int, do func(i int))
	// maySend is boot.isSendable.
	maySend func(frameKind) bool
	// now is the time of the current step, and wall the reading of the wall clock at its start.
	now, wall    time.Time
	started      time.Time
	lastTick     time.Time
	nextHello    time.Time
	lastActivity time.Time // see idleFor
	leaving      *leaving
	// announcedMemory is the state of this node's memory that its hellos report.
	announcedMemory memoryState
	// stopped is set once this incarnation has ended, for example because another node has its name
	// or the others have finalized its actor.
	stopped bool
	out     []Effect
	// These record, for the Driver, what the last step did: the mutations that it reissued, the
	// tombstones that it reaped, and whether it set a standalone node's data aside.
	reissued    []Reissued
	reaped      []Reaped
	didSetAside bool
	// moved lists the tables that the last step found to have moved to another epoch.
	moved []Moved
	// largeSent lists the large payloads of this step; see member_progress.go.
	largeSent []largePayload
}

func runInOrder(n int, do func(i int)) {
	for i := range n {
		do(i)
	}
}

func runConcurrently(n int, do func(i int)) {
	if n == 1 {
		do(0)
		return
	}
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { do(i) })
	}
	wg.Wait()
}

func (en *env) do(e Effect) {
	if t, isFrame := e.(Transmit); isFrame {
		en.maybeAnnounce(t)
	}
	en.out = append(en.out, e)
}

func (en *env) send(to clock.Actor, lane int, frame []byte) {
	if en.maySend(frameKind(frame[1])) {
		en.do(Transmit{To: to.String(), Lane: lane, Payload: frame})
	}
}

// memo caches the last result of a pure function whose argument rarely changes. The zero value is
// ready. Safe for concurrent use.
type memo[K comparable, V any] struct {
	last atomic.Pointer[memoed[K, V]]
}

type memoed[K comparable, V any] struct {
	key   K
	value V
}

// of returns the result of compute, which must depend only on key.
func (m *memo[K, V]) of(key K, compute func() V) V {
	if last := m.last.Load(); last != nil && last.key == key {
		return last.value
	}
	next := &memoed[K, V]{key: key, value: compute()}
	m.last.Store(next)
	return next.value
}

func orDefault[T comparable](v, d T) T {
	var zero T
	if v == zero {
		return d
	}
	return v
}

// inOrder returns the values of m sorted by key, which keeps simulations deterministic.
func inOrder[K cmp.Ordered, V any](m map[K]V) (out []V) {
	if len(m) == 0 {
		return nil
	}
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[k])
	}
	return out
}
