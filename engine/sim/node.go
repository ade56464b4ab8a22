package sim

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/kv"
)

// node is one named member of the cluster, across all its incarnations.
type node struct {
	w    *world
	name string
	// site is empty for the default site. isDestroyed is set once the site is gone with the node.
	site        string
	isDestroyed bool
	skew        time.Duration
	// settings are the later changes to its clock skew.
	settings []setting

	driver *engine.Driver // nil while it is down
	actor  clock.Actor
	// address is the actor as it appears in frames.
	address string
	// level is the level that this incarnation runs.
	level kv.Release
	// outdatedLeft is when an outdated incarnation stopped (see isOutdated). Its frames may still
	// be in flight.
	outdatedLeft time.Time
	// generation counts the node's starts and stops. A scheduled action compares it to find out
	// whether the incarnation that it was meant for is gone. memory counts how often the node has
	// lost its data, and reopened how often it has started from its disk.
	generation, memory, reopened int
	restarts                     int
	stopping                     bool

	paused, tickOwed, awake, isSlow, isReady, isAlone bool
	inbox                                             []engine.Input

	bootedAt time.Time
	// isRemoved is set if the node is gone permanently, isForgotten while some member has forgotten
	// it, and isGarbled while it is being sent garbage.
	isRemoved, isForgotten, isGarbled bool
	twin                              *node // a second node with this name, or nil
	// numHeldGarbage counts the garbage that the node may hold until its sender's hello, and report only then.
	numHeldGarbage int
	// knowsNoPeers makes the node start standalone. toReplay holds the writes that it has set aside
	// and not yet replayed.
	knowsNoPeers bool
	toReplay     []written
	before       map[string]uint64 // epochs of its tables before the current step
	created      map[string]uint64 // epochs of the tables that it created since their last drop
	movedTo      map[string]uint64 // epochs to which it has moved tables, without their dot logs
	watches      []*watch
	purged       []purged
	disk         *disk // nil if it has none
	limit        memoryLimit

	// outcomes holds the keys for which the result of a handler run is waiting in the inbox.
	// trapped is the trap for which this incarnation intends to restart. isRestarting is set from
	// that restart until the next incarnation is ready.
	outcomes     map[tableKey]struct{}
	trapped      trapRestart
	isRestarting bool

	// newWrites holds the writes that start waiting for acknowledgements in the next step.
	newWrites []*pendingWrite
	// unanswered holds the waiting writes of a node with a disk.
	unanswered []*pendingWrite

	// raised holds the events that the engine has reported in the current step. ran holds the keys
	// on which a handler has run during the current API call.
	raised []engine.Event
	ran    []string

	// What the oracle last observed on this node: the writes of each story that it knows, and the
	// epochs of its tables. They are reset when the node loses its data.
	known        map[storyID]ghost.Set
	epochs       map[string]uint64
	fingerprints fingerprints
	shown        map[tableKey]bool
	// present holds the writes that each running node knew when this incarnation started.
	present map[holder]map[storyID]ghost.Set
	// contextOnly holds, by node name, the writes in present that the node knew only from a causal
	// context.
	contextOnly map[string]map[storyID]ghost.Set
	// catalogue is the fingerprint of the catalogue before the current step.
	catalogue engine.Mark
	// hasResumed is set if a waiting call has continued after the last step, and may have queued more work.
	hasResumed bool

	// restore is the restore that the node is running, or nil.
	restore          *restore
	nextRestoreCheck time.Time
}

// The inbox size of a slow node, and the longest that it leaves a frame waiting.
const (
	slowInboxSize = 16
	maxSlowDelay  = 800 * time.Millisecond
)

// tableKey identifies a key in a table.
type tableKey struct{ table, key string }

func (n *node) isUp() bool { return n.driver != nil }

// clock returns the node's skewed wall time. Its monotonic time is always correct.
func (n *node) clock() time.Time { return n.w.now.Add(n.skew) }

// boot starts an incarnation, with the state that the previous one handed over or, if that is nil,
// from disk or empty.
func (n *node) boot(carried *engine.CarriedState) {
	if !n.w.bug.reuseActor || carried != nil || n.actor.IsZero() {
		n.actor = n.w.actor()
		n.address = n.actor.String()
	}
	n.generation++
	isFromDisk := false
	if carried == nil {
		carried = n.reopen()
		isFromDisk = carried != nil
	}
	cfg := n.config(carried)
	if isFromDisk {
		n.resetToDisk()
	}
	if carried == nil {
		n.purged, n.toReplay = nil, nil
		n.memory++
		n.known, n.epochs = map[storyID]ghost.Set{}, map[string]uint64{}
	}
	n.outcomes, n.present, n.contextOnly = map[tableKey]struct{}{}, n.w.presence(), n.w.contextOnly()
	n.w.booted, n.bootedAt = n.w.now, n.w.now
	n.fingerprints, n.shown, n.inbox, n.watches = fingerprints{}, map[tableKey]bool{}, nil, nil
	n.unanswered = nil
	n.awake, n.paused, n.isSlow, n.isReady, n.stopping = false, false, false, false, false
	var err error
	if n.w.bug.forget {
		cfg.Legacy = nil
	}
	if n.driver, err = engine.NewDriver(cfg, recorder{n: n}); err != nil {
		n.w.fail("boot %s: %w", n.name, err)
		return
	}
	n.driver.WatchDecisions(n.decides)
	if x := n.w.editors; x != nil {
		n.driver.LimitIDs(x.lateBytes)
	}
	n.limit.rebase()
	n.forgetUnsavedCreations()
	if n.disk != nil && n.disk.lacks {
		n.scheduleDiskRebuild()
	}
	if isFromDisk && !n.driver.HasLuggage() {
		n.toReplay = nil // the disk still has its standalone data in place
	}
	if n.isForgotten {
		n.countCollected()
	}
	n.w.note("%s boots as %s, kept memory %v", n.name, n.actor.Short(), carried != nil)
	n.tick(n.generation)
}

// config returns the configuration of the incarnation that is starting.
func (n *node) config(carried *engine.CarriedState) engine.Config {
	cfg := engine.DefaultConfig()
	cfg.Name, cfg.Actor, cfg.Restarts, cfg.Legacy = n.called(), n.actor, n.restarts, carried
	cfg.Site, cfg.CloseAfter = n.site, n.w.profile.closeAfter
	cfg.ExpectPeers = !n.knowsNoPeers && (carried != nil || len(n.w.nodes) > 1)
	cfg.Now, cfg.Random = n.clock, rand.New(rand.NewPCG(n.w.rand.Uint64(), 1))
	cfg.Events = func(e engine.Event) {
		n.raised = append(n.raised, e)
		n.noteDown(e)
	}
	cfg.ForgetAfter, cfg.Memory = n.w.profile.forgetAfter, n.newLimit()
	cfg.ForgetDevicesAfter = n.w.profile.forgetDevicesAfter
	cfg.Disposable, cfg.MayForget = n.w.profile.disposable, n.noteAutomaticForget
	if x := n.w.editors; x != nil && x.lateBytes > 0 {
		cfg.LateBytes = x.lateBytes
	}
	cfg.SetBootstrapExpect(n.w.profile.bootstrapExpect)
	if n.w.options.settlesEarly {
		cfg.ForceEarlySettlements(func() { n.w.counts[countEarlySettlement]++ })
	}
	n.level = n.w.level()
	cfg.Release = n.level
	if n.w.profile.oneSecret {
		cfg.Secret = []byte("known to all from the start")
	}
	if n.w.profile.exit {
		cfg.OnTrap = engine.ExitProcess
	}
	if n.disk != nil {
		cfg.Disk, cfg.DiskFails, cfg.KeepRetired = n.disk, n.disk.lacks, n.w.profile.keepRetired
		cfg.DiskIsOutdated = n.disk.isMarked
	}
	return cfg
}

// tick sends the node a tick now and at every interval.
func (n *node) tick(generation int) {
	switch {
	case n.generation != generation:
	case n.paused:
		n.tickOwed = true
	default:
		n.w.after(engine.TickInterval, func() { n.tick(generation) })
		n.step(engine.Tick{})
	}
}

// arrive puts a frame into the inbox. The node soon takes a step with everything that has arrived
// by then.
func (n *node) arrive(from string, in engine.Arrived) {
	if kind := engine.FrameName(in.Payload); kind != "hello" {
		n.w.note("%s <- %s %s", n.name, from, kind)
	}
	switch {
	case !n.isSlow || n.w.faultsStopped:
		n.inbox = append(n.inbox, in)
		n.wake(n.w.upTo(time.Millisecond))
	case len(n.inbox) < slowInboxSize:
		n.inbox = append(n.inbox, in)
		n.wake(n.w.upTo(maxSlowDelay))
	default:
		n.w.counts[CountOverflow]++
	}
}

// wake makes the node step within d.
func (n *node) wake(d time.Duration) {
	if n.awake || n.paused {
		return
	}
	n.awake = true
	generation := n.generation
	n.w.after(d, func() {
		if n.generation == generation && !n.paused {
			n.takeInbox()
		}
	})
}

func (n *node) takeInbox() {
	in := append(n.inbox, engine.Flush{})
	n.inbox, n.awake = nil, false
	n.step(in...)
	clear(n.outcomes)
}

// pause suspends the node. It gets no ticks, and arriving frames wait.
func (n *node) pause(d time.Duration) {
	if n.paused || !n.isUp() {
		return
	}
	n.w.counts[CountPause]++
	n.w.note("%s pauses for %v", n.name, d)
	n.paused, n.awake = true, false
	generation := n.generation
	n.w.after(d, func() {
		if n.generation == generation {
			n.resume()
		}
	})
}

func (n *node) resume() {
	n.paused = false
	n.w.note("%s resumes", n.name)
	if n.tickOwed && n.w.chance(0.5) {
		n.tickOwed = false
		n.tick(n.generation)
	}
	n.wake(0)
	if n.tickOwed {
		n.tickOwed = false
		generation := n.generation
		n.w.after(time.Millisecond, func() { n.tick(generation) })
	}
}

// step feeds inputs to the node, checks it against the oracle, and carries out its effects.
func (n *node) step(in ...engine.Input) {
	if !n.isUp() || n.w.err != nil {
		return
	}
	for _, i := range in {
		n.w.trace.input(n, i)
	}
	n.catalogue = n.driver.Mark("", "")
	n.noteTables()
	if x := n.w.editors; x != nil {
		x.noteSettlements(n)
	}
	repairs := n.driver.Transfers()
	effects := n.stepAndRecycle(in)
	if n.driver.Packed() {
		n.setsAside()
	}
	n.moved(n.driver.Moved())
	n.recordReissued(n.driver.MadeAgain())
	n.reaped(n.driver.Reaped())
	n.countRepairs(repairs, in)
	n.observe()
	n.checkMemory()
	n.countSpills()
	n.checkRestores(false)
	n.handleEvents()
	n.beginWaits()
	if n.hasResumed = n.driver.Resume(); n.hasResumed {
		n.wake(0)
	}
	generation := n.generation
	for _, e := range effects {
		n.w.trace.effect(n, e)
		if n.isUp() && n.generation == generation {
			n.perform(e)
		}
	}
	if n.isUp() && n.generation == generation && n.continueRestore() {
		n.step() // the oracle must follow a move before a client sees it
	}
}

// stepAndRecycle runs a step, and then overwrites the mutation frames that it was given, as a real
// network does when it reuses their memory. It copies them first, since other nodes share them.
func (n *node) stepAndRecycle(in []engine.Input) []engine.Effect {
	var frames [][]byte
	for i := range in {
		if f, ok := in[i].(engine.Arrived); ok && engine.FrameName(f.Payload) == "mutations" {
			f.Payload = slices.Clone(f.Payload)
			in[i], frames = f, append(frames, f.Payload)
		}
	}
	effects := n.driver.Step(n.w.now, in...)
	for _, frame := range frames {
		clear(frame)
	}
	return effects
}

func (n *node) perform(effect engine.Effect) {
	switch e := effect.(type) {
	case engine.Transmit:
		n.checkClocks(e.Payload)
		n.w.net.transmit(n, e)
	case engine.RunHandler:
		n.runHandler(e.Job)
	case engine.ShadowConflict:
		n.shadow(e)
	case engine.PrepareHandlers:
		n.driver.Prepare()
	case engine.Save:
		n.save(e)
	case engine.SetRoutes:
	case engine.Restart:
		n.restart(e)
	case engine.StartEmpty:
		n.startEmpty()
	case engine.Stop:
		n.stops(e.Err)
	}
}

// runHandler runs a handler as the merger does. The outcome arrives some time later.
func (n *node) runHandler(job engine.Job) {
	catalogueChanged := n.catalogue != n.driver.Mark("", "") // the job may predate a quarantine from the same step
	if n.driver.Quarantined(job.Table(), job.Key()) && !catalogueChanged {
		n.w.fail("%s runs a handler on siblings that it knows to be quarantined: %s/%s", n.name, job.Table(), job.Key())
	}
	n.w.note("%s resolves %s/%s", n.name, job.Table(), job.Key())
	n.w.counts[CountMergerRun]++
	n.w.ledger.checkMerger(n, job.String())
	n.deliverOutcome(n.driver.Judge(job), func() { n.outcomes[tableKey{job.Table(), job.Key()}] = struct{}{} })
}

// deliverOutcome delivers the outcome of a handler run to the node after a random delay.
func (n *node) deliverOutcome(outcome engine.Input, heard func()) {
	generation := n.generation
	n.w.after(n.w.upTo(100*time.Millisecond), func() {
		if n.generation == generation {
			n.inbox = append(n.inbox, outcome)
			heard()
			n.wake(0)
		}
	})
}

// shadow runs a shadow as the merger does. Its outcome never causes a restart.
func (n *node) shadow(f engine.ShadowConflict) {
	n.w.note("%s runs the shadow on %s/%s", n.name, f.Job.Table(), f.Job.Key())
	n.w.counts[CountShadowRun]++
	n.deliverOutcome(n.driver.Shadow(f), func() {})
}

// handleEvents checks and processes the events that the node has reported.
func (n *node) handleEvents() {
	raised := n.raised
	n.raised = nil
	for _, e := range raised {
		n.w.counts[string(e.Kind)]++
		if n.w.recordEvent(n, e); n.w.editors != nil {
			n.w.editors.onEvent(n, e)
		}
		switch {
		case !n.mayReport(e):
			n.w.fail("%s reports %s %s: %w", n.name, e.Kind, e.Table, e.Err)
		case n.isTwin():
		case e.Kind == engine.EventForgotten && e.Peer == n.name:
			n.returns()
		case e.Kind == engine.EventTrap:
			n.traps(e)
		// A restart without a table is not for a trap, but because the others had finalized the
		// node's actor.
		case e.Kind == engine.EventRestart && e.Table != "":
			n.w.ledger.checkRestart(n)
		case e.Kind == engine.EventClosed, e.Kind == engine.EventRetired:
			n.w.note("%s: %s %s", n.name, e.Kind, e.Peer)
		case e.Kind == engine.EventWritesReplayed:
			n.checkReplayed()
		case e.Kind == engine.EventReady:
			if n.becomesReady(e); n.w.editors != nil {
				n.w.editors.onReady(n)
			}
		}
	}
}

// mayReport reports whether an event is acceptable in this history.
func (n *node) mayReport(e engine.Event) bool {
	switch {
	case e.Kind == engine.EventAlarm && n.w.profile.hidesMembers() && strings.Contains(e.Err.Error(), "keep appearing and disappearing"):
		return true
	case e.Kind == engine.EventAlarm && n.disk != nil && strings.Contains(e.Err.Error(), "is so old that"):
		return true
	case e.Kind == engine.EventAlarm && (errors.Is(e.Err, errFull) || strings.Contains(e.Err.Error(), "did not know this table")):
		return true
	case e.Kind == engine.EventAlarm && n.limit.hasBeenSet && strings.Contains(e.Err.Error(), "an incomplete copy"):
		return true
	case e.Kind == engine.EventAlarm && !n.w.profile.isFaultFree() && strings.Contains(e.Err.Error(), "serves before it has the latest writes"):
		return true
	case e.Kind == engine.EventAlarm && n.w.sites != nil && strings.Contains(e.Err.Error(), "and now has none"):
		return true
	case e.Kind == engine.EventAlarm && errors.Is(e.Err, kv.ErrOldRelease):
		return n.isOutdated()
	case e.Kind == engine.EventAlarm, strings.HasPrefix(string(e.Kind), "audit"):
		return false
	case e.Kind == engine.EventNameTaken:
		return n.isTwin()
	case e.Kind == engine.EventError && n.limit.hasBeenSet && errors.Is(e.Err, kv.ErrOverloaded): // a plan does not fit
		return true
	case e.Kind == engine.EventError && (n.isGarbled || n.w.refusesOutdated(e.Err)):
		return true
	case e.Kind == engine.EventError && n.numHeldGarbage > 0 && strings.HasPrefix(e.Err.Error(), "bad frame"):
		n.numHeldGarbage--
		return true
	}
	return e.Err == nil || strings.Contains(e.Err.Error(), "not all of the module's bytes")
}

// restart carries out a node's own request to restart. The next incarnation keeps the memory,
// unless the process exits.
func (n *node) restart(e engine.Restart) {
	switch {
	case n.stopping:
		return
	case n.isTwin():
		n.takeDown()
		return
	}
	n.stopping = true
	n.w.counts[CountTrapRestart]++
	if e.Exit {
		n.w.counts[CountExit]++
		n.checkMirrored()
		n.end(nil)
		return
	}
	generation := n.generation
	n.w.after(n.w.upTo(20*time.Millisecond), func() {
		if n.generation == generation {
			n.restartGracefully()
		}
	})
}

func (n *node) restartGracefully() { n.end(n.closeGracefully()) }

// closeGracefully closes the incarnation and returns the state that it hands over.
func (n *node) closeGracefully() *engine.CarriedState {
	if number, err := n.finishSave(); err != nil {
		// The node is stopping, so the effects do not matter.
		n.driver.Step(n.w.now, engine.Saved{Number: number, Err: err})
	}
	effects, carried, err := n.driver.Close(n.w.now)
	if err != nil && !errors.Is(err, errFull) {
		n.w.fail("close %s: %w", n.name, err)
	}
	n.moved(n.driver.Moved())
	n.recordReissued(n.driver.MadeAgain())
	n.reaped(n.driver.Reaped())
	n.observe()
	n.handleEvents()
	for _, e := range effects {
		if f, ok := e.(engine.Transmit); ok {
			n.w.net.transmit(n, f)
		}
	}
	return carried
}

// end takes the node down and starts it again after a while.
func (n *node) end(carried *engine.CarriedState) {
	n.takeDown()
	n.restarts++
	n.comeBack(50*time.Millisecond+n.w.upTo(1500*time.Millisecond), carried)
}

func (n *node) comeBack(in time.Duration, carried *engine.CarriedState) {
	generation := n.generation
	n.w.after(in, func() {
		if n.generation == generation && !n.isUp() {
			n.boot(carried)
		}
	})
}

func (n *node) takeDown() {
	n.w.note("%s goes down", n.name)
	n.w.snapshots[n.actor] = n.snapshot()
	if n.isOutdated() {
		n.outdatedLeft = n.w.now
	}
	n.killRestore()
	n.driver.Cancel()
	n.driver = nil
	n.generation++
	n.inbox, n.raised, n.newWrites, n.watches = nil, nil, nil, nil
	if n.isTwinned() {
		n.twin.takeDown()
	}
}

// crash stops the node without notice and discards its memory.
func (n *node) crash() {
	if n.isUp() {
		n.takeDown()
	}
}
