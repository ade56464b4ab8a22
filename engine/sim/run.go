package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"runtime/debug"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// Options select a history. The same options always give the same history.
type Options struct {
	// Seed determines all random choices.
	Seed uint64
	// Nodes is the initial number of nodes, at most MaxNodes. If it is 0, the seed decides.
	Nodes int
	// Faults are the kinds of fault that may occur, or 0 for all. The seed decides which of them
	// do, and how often.
	Faults Faults
	// Length is how long clients and faults are active, in virtual time. If it is 0, the seed
	// decides.
	Length time.Duration
	// Discs gives every node a disk and stores all tables on it.
	Discs bool
	// Spills moves every value out of memory as soon as it can leave. It needs Discs.
	Spills bool
	// Updates makes the clients use updates, counters and expiring keys. Otherwise they do so only
	// in some histories.
	Updates bool
	// Functions is like Updates, and adds clients that call functions. Without either option, half
	// of the histories with updates have them.
	Functions bool
	// Edits plays only the seed's history of edits, in which clients edit the documents of a
	// three-way table. Without this option, Updates and Functions, one seed in eight plays that
	// history after its usual one.
	Edits bool
	// Devices is like Edits, and adds devices that write offline. It excludes Indexes and Restores. With no
	// other option than Faults and Discs, one seed in sixteen plays that history after its usual one.
	Devices bool
	// Indexes makes the values JSON, adds and drops indexes, and compares those with scans. It excludes
	// Updates and Functions, whose values are counters.
	Indexes bool
	// MemoryLimits gives nodes small memory limits, which change while the faults last.
	MemoryLimits bool
	// LongSplits adds network splits that last six weeks, and replaces nodes under new names.
	LongSplits bool
	// Restores makes an operator restore backups into the tables, and interrupts some of the restores. It
	// excludes Updates and Functions, whose counters a restore would reset.
	Restores bool
	// Sites spreads the nodes over sites with a slow link between them, and gives most tables the scope
	// site. Sites are cut off and destroyed, nodes change their site, and tables their scope.
	Sites bool
	// NumSites is their number, from 2 to MaxSites. If it is 0, the seed decides.
	NumSites int
	// PartialViews is like Updates, and replaces the faults with single links that stay cut for a long time.
	// GracefulStops replaces them with graceful restarts of one node after another.
	PartialViews, GracefulStops bool
	// Abbreviations makes nodes restart often and leave data behind, so that contexts and clocks are
	// abbreviated.
	Abbreviations bool
	// Trace, if not nil, receives a line for everything that happens.
	Trace io.Writer

	// modelLevel is the level of the tables in a history inside the fault model (fault_model.go), and otherwise empty.
	modelLevel kv.AckLevel
	// settlesEarly is described in edit_busy.go.
	settlesEarly bool
}

// MaxNodes limits the size of a simulated cluster, including nodes that join.
const MaxNodes = 9

// MaxSites limits Options.NumSites.
const MaxSites = 5

// Report summarizes one history.
type Report struct {
	// Nodes is the number of nodes, including those that joined.
	Nodes int
	// Virtual is the simulated time that passed.
	Virtual time.Duration
	// Trace is a hash of all inputs and effects of all nodes. Equal options give equal hashes.
	Trace uint64
	// Counts records how often things happened.
	Counts Counts
}

// Violation is a broken guarantee, with the options of the history that shows it.
type Violation struct {
	// Options replay the history.
	Options Options
	// At is the virtual time at which it was detected.
	At  time.Duration
	Err error
}

// Error implements error. The message includes the seed.
func (v *Violation) Error() string {
	return fmt.Sprintf("seed %d after %v: %v", v.Options.Seed, v.At, v.Err)
}

// Unwrap returns the underlying error.
func (v *Violation) Unwrap() error { return v.Err }

// Run plays one history and lets the cluster quiesce. It returns a *Violation if a guarantee was
// broken, and another error if the context is done or the options are invalid. It uses one
// goroutine, and any number of histories may run concurrently.
func Run(ctx context.Context, o Options) (Report, error) {
	if o.Nodes < 0 || o.Nodes > MaxNodes || o.Length < 0 {
		return Report{}, fmt.Errorf("simulate: %d nodes for %v: give 0 to %d nodes and no negative time", o.Nodes, o.Length, MaxNodes)
	}
	if o.NumSites != 0 && (o.NumSites < 2 || o.NumSites > MaxSites) {
		return Report{}, fmt.Errorf("simulate: %d sites: give 2 to %d", o.NumSites, MaxSites)
	}
	o.Updates = o.Updates || o.PartialViews || o.GracefulStops
	report, err := runOne(ctx, o)
	if err != nil || o.Edits || o.Devices || o.Indexes || o.Restores || o.Updates || o.Functions {
		return report, err
	}
	hasUsualFaults := !o.MemoryLimits && !o.LongSplits && !o.Sites && !o.Abbreviations
	o.Devices = o.Seed%devicesOneIn == 5 && hasUsualFaults
	if o.Edits = o.Seed%editsOneIn == 1; !o.Edits && !o.Devices {
		return report, nil
	}
	if hasUsualFaults && o.Seed/devicesOneIn%2 == 1 {
		o.LimitToModel(kv.AckAll)
	}
	edits, err := runOne(ctx, o)
	report.Counts.Add(edits.Counts)
	return Report{Nodes: max(report.Nodes, edits.Nodes), Virtual: report.Virtual + edits.Virtual, Trace: report.Trace ^ edits.Trace, Counts: report.Counts}, err
}

// Of this many consecutive seeds, one also plays a history of edits, and one a history with devices. Half of those
// stay inside the fault model.
const (
	editsOneIn   = 8
	devicesOneIn = 16
)

func runOne(ctx context.Context, o Options) (Report, error) {
	h := newHistory(o)
	h.interrupted = ctx.Err
	err := h.play()
	return Report{Nodes: len(h.nodes), Virtual: h.now.Sub(h.begin), Trace: h.trace.sum(), Counts: maps.Clone(h.counts)}, err
}

// history is one random history of a small cluster.
type history struct {
	*world
	clients *clients
	erasers *erasers // nil unless keys are erased during the history
	length  time.Duration
}

// maxJoined limits the size to which joins grow a cluster.
const maxJoined = 5

func newHistory(o Options) *history {
	h := &history{world: newWorld(o)}
	h.profile, h.length = drawProfile(h.world, o.Faults)
	if o.Discs {
		h.profile.keepRetired = pick(h.world, []int{1, 4, 4096})
	}
	h.profile.upgrade, h.profile.full = drawUpgrade(o), drawFull(o)
	if h.profile.rebuilds = drawRebuilds(o, h.profile); h.profile.rebuilds > 0 {
		h.profile.oneSecret = false // a new cluster generates its own
	}
	if o.MemoryLimits {
		h.profile = h.profile.withLimits()
	}
	if o.LongSplits {
		h.profile = h.profile.withLongSplits(o.Seed)
	}
	if o.Abbreviations {
		h.profile = h.profile.withAbbreviations(h.world)
	}
	if o.Devices {
		h.length = min(h.length, devicesLength)
	}
	if o.Length > 0 {
		h.length = o.Length
	}
	nodes := 2 + h.rand.IntN(3)
	if o.Sites {
		nodes = h.drawSites()
	}
	if o.Nodes > 0 {
		nodes = o.Nodes
	}
	h.addClients(o)
	if h.isInModel() {
		h.limitToModel(nodes)
	}
	for i := range nodes {
		n := h.node("n" + strconv.Itoa(i))
		if i == 1 && h.clients.updaters != nil && o.Faults.Has(Skew) {
			n.skew = pick(h.world, []time.Duration{-24 * time.Hour, 24 * time.Hour})
		}
		h.after(h.upTo(500*time.Millisecond), func() { n.boot(nil) })
	}
	return h
}

// addClients adds the kinds of client that the options select.
func (h *history) addClients(o Options) {
	if h.clients = (&clients{w: h.world}); o.Edits || o.Devices {
		h.editors = newEditors(h.world, h.length)
	} else if !o.Indexes && !o.Restores {
		h.clients.updaters = drawUpdaters(h.world)
		h.drawHomeFaults()
	}
	if o.Devices {
		h.devices = newDevices(h.world)
		h.devices.drawProfile()
	}
}

func (h *history) startWorkloads() {
	h.startErasures()
	if h.editors != nil {
		h.editors.start()
	} else {
		h.clients.start()
	}
	if h.devices != nil {
		h.startDevices()
	}
	if h.options.Indexes {
		h.startIndexes()
	}
	if h.options.Restores {
		h.startRestores()
	}
	if h.options.Abbreviations {
		h.startAbbreviations()
	}
}

// play runs clients and faults for the length of the history, lets the cluster quiesce, and returns
// the first violation.
func (h *history) play() (err error) {
	defer func() {
		if why := recover(); why != nil { // report the panic with its seed
			h.err = nil
			h.fail("panic: %v\n%s", why, debug.Stack())
			err = h.err
		}
	}()
	h.note("fault profile %+v", h.profile)
	h.startWorkloads()
	if h.profile.calmStart > 0 {
		h.after(h.profile.calmStart, h.scheduleFaults)
	} else {
		h.scheduleFaults()
	}
	h.upgrade()
	h.run(h.length)
	h.clients.over = true
	h.quiesce()
	h.checkContextsAtEnd()
	if u := h.clients.updaters; u != nil {
		u.check()
	}
	if h.erasers != nil {
		h.erasers.finish()
	}
	if h.devices != nil {
		h.devices.finish()
	}
	if h.editors != nil {
		h.editors.check()
	}
	for _, n := range h.running() {
		n.killRestore()
		n.driver.Cancel()
	}
	if errors.Is(h.err, errUnverifiable) {
		return nil
	}
	return h.err
}
