package sim

import (
	"time"
)

// faultProfile says which faults a history has, and how often.
type faultProfile struct {
	// latency is the minimum delay of a frame. Each gets up to jitter more, and one in a hundred up
	// to tailLatency on top.
	latency, jitter, tailLatency time.Duration
	// loss and duplicate are probabilities per frame.
	loss, duplicate float64
	// closeAfter is how long an actor must have been dead before the members finalize it.
	closeAfter time.Duration
	// forgetDevicesAfter is zero unless devices use send times.
	forgetDevicesAfter time.Duration
	// skew is the maximum error of a node's clock, and skews the mean time between clock jumps.
	skew, skews time.Duration
	// exit makes nodes exit on a trap instead of restarting in place.
	exit bool
	// alwaysTrap selects only handlers that trap.
	alwaysTrap bool
	// oneSecret gives all nodes the same secret from the start, so that they accept each other's
	// tokens at once.
	oneSecret bool
	// Mean times between faults, or zero for never.
	cuts, crashes, pauses, joins, restarts, slows, absences, garbage, twins, standalones, rebuilds time.Duration
	// flaps and lostDisks are like those, for the faults in fault_model.go. bootstrapExpect is the nodes' setting, or 0.
	flaps, lostDisks time.Duration
	bootstrapExpect  int
	// keepRetired is the number of retirement records that nodes with disks keep.
	keepRetired int
	// full is the mean time between full disks.
	full time.Duration
	// limits is the mean time between changes of a memory limit.
	limits time.Duration
	// forgetAfter is how long a member may be down before the others forget it.
	forgetAfter time.Duration
	// longSplits and replacements are the mean times between splits of six weeks, and between nodes that are
	// replaced under a new name. disposable makes all nodes say that they are not expected back.
	longSplits, replacements time.Duration
	disposable               bool
	// oneWay is the probability that a cut blocks only one direction of one connection.
	oneWay float64
	// bulky makes some values so long that transfers take several chunks, and mutations several frames.
	bulky bool
	// calls is the mean time between client calls.
	calls time.Duration
	// What clients may do besides reading and writing.
	drops, handlers, traps bool
	// upgrade is when nodes of an earlier release start to be replaced by the latest.
	upgrade time.Duration
	// brokenLinks is the mean time between cuts of both directions of one connection.
	brokenLinks time.Duration
	// siteFaults is the mean time between the faults in fault_sites.go.
	siteFaults time.Duration
	// hasPartialViews is set if single links stay cut for a long time.
	hasPartialViews bool
	// calmStart is how long after the start the scheduled faults begin.
	calmStart time.Duration
	// sidesForget adds one split whose sides forget each other.
	sidesForget bool
	// neverForgets keeps the operator from forgetting a member that will return.
	neverForgets bool
	// locals lets clients use the table that is not replicated. A node with keys in it does not
	// exit on a trap.
	locals bool
}

// drawProfile draws the fault profile and the length of a history. Excluded faults are drawn too
// and then turned off, so that excluding one changes the rest of the history as little as possible.
func drawProfile(w *world, faults Faults) (faultProfile, time.Duration) {
	length := 20 * time.Second
	v := faultProfile{
		latency: 200 * time.Microsecond, jitter: pick(w, []time.Duration{time.Millisecond, 20 * time.Millisecond, 80 * time.Millisecond}),
		tailLatency: pick(w, []time.Duration{0, 300 * time.Millisecond}),
		loss:        pick(w, []float64{0, 0, 0.02, 0.15}), duplicate: pick(w, []float64{0, 0.03}),
		skew: pick(w, []time.Duration{0, 30 * time.Millisecond, 3 * time.Minute, 7 * time.Hour}), exit: w.chance(0.3),
		cuts:    pick(w, []time.Duration{0, 4 * time.Second, 10 * time.Second}),
		crashes: pick(w, []time.Duration{0, 0, 4 * time.Second, 12 * time.Second}),
		pauses:  pick(w, []time.Duration{0, 0, 8 * time.Second}), joins: pick(w, []time.Duration{0, 10 * time.Second}),
		bulky: w.chance(0.15), oneSecret: w.chance(0.5), oneWay: 0.3,
		calls: pick(w, []time.Duration{20 * time.Millisecond, 60 * time.Millisecond, 250 * time.Millisecond}),
		drops: true, handlers: true, traps: true,
		closeAfter: pick(w, []time.Duration{2 * time.Second, 5 * time.Second, time.Minute}),
	}
	v.drawRareFaults(w)
	if w.chance(0.05) { // long enough for quarantines to be lifted and restarts to be forgotten
		length, v.calls = 150*time.Second, 250*time.Millisecond
	}
	if w.chance(0.2) { // no other restarts, so that those for traps can be checked
		v.alwaysTrap, v.exit, v.loss, v.crashes, v.pauses = true, false, 0, 0, 0
		v.restarts, v.slows, v.absences, v.twins = 0, 0, 0, 0
		v.cuts = pick(w, []time.Duration{0, 10 * time.Second})
	} else if v.standalones = drawStandalones(w); v.standalones > 0 {
		v.oneSecret = false // a standalone node does not know the secret
	}
	return v.only(faults), length
}

// drawRareFaults draws the less common faults.
func (p *faultProfile) drawRareFaults(w *world) {
	second := time.Second
	p.skews = pick(w, []time.Duration{0, 0, 5 * second})
	p.restarts = pick(w, []time.Duration{0, 0, 8 * second})
	p.slows = pick(w, []time.Duration{0, 0, 6 * second})
	p.garbage = pick(w, []time.Duration{0, 0, 3 * second})
	p.absences = pick(w, []time.Duration{0, 0, 8 * second})
	p.locals = w.chance(0.5) && !p.exit || w.chance(0.1)
	p.forgetAfter = pick(w, []time.Duration{0, 0, 8 * second})
	if w.chance(0.1) {
		p.twins, p.exit = 5*second, false
	}
}

// only turns off all faults that are not in f.
func (p faultProfile) only(f Faults) faultProfile {
	for _, off := range []struct {
		kinds Faults
		do    func()
	}{
		{Loss, func() { p.loss = 0 }},
		{Duplicate, func() { p.duplicate = 0 }},
		{Delay, func() { p.jitter, p.tailLatency = time.Microsecond, 0 }},
		{Cut | Asymmetric, func() { p.cuts = 0 }},
		{Cut, func() { p.oneWay = 1 }},
		{Asymmetric, func() { p.oneWay = 0 }},
		{Pause, func() { p.pauses = 0 }},
		{Crash, func() { p.crashes, p.standalones = 0, 0 }},
		{Join, func() { p.joins = 0 }},
		{Skew, func() { p.skew, p.skews = 0, 0 }},
		{Drop, func() { p.drops = false }},
		{Handler, func() { p.handlers = false }},
		{Trap, func() { p.traps, p.alwaysTrap, p.exit = false, false, false }},
		{Bulk, func() { p.bulky = false }},
		{Restart, func() { p.restarts = 0 }},
		{Slow, func() { p.slows = 0 }},
		{Forget, func() { p.absences, p.forgetAfter = 0, 0 }},
		{Garbage, func() { p.garbage = 0 }},
		{Twin, func() { p.twins = 0 }},
	} {
		if !f.Has(off.kinds) {
			off.do()
		}
	}
	return p
}

// isFaultFree reports whether the history has no disruptive faults other than traps.
func (p faultProfile) isFaultFree() bool {
	faults := p.cuts + p.brokenLinks + p.crashes + p.pauses + p.restarts + p.slows + p.absences + p.twins + p.upgrade + p.standalones + p.full + p.rebuilds + p.limits
	return p.loss == 0 && faults+p.siteFaults+p.longSplits+p.flaps+p.lostDisks == 0 && !p.hasPartialViews
}

// hidesMembers reports whether members may repeatedly become unreachable just after a node has
// found them.
func (p faultProfile) hidesMembers() bool {
	return p.cuts+p.siteFaults+p.longSplits+p.brokenLinks+p.pauses+p.absences+p.standalones+p.rebuilds+p.flaps+p.lostDisks > 0
}
