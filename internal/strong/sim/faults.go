package sim

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// Fault is a kind of fault. It is also the name of its counter in a Report.
type Fault string

// The faults.
const (
	Loss           Fault = "loss"        // a frame is lost
	Doubling       Fault = "doubling"    // a frame is duplicated, possibly seconds later
	Delay          Fault = "delay"       // a frame arrives seconds late
	Reordering     Fault = "reordering"  // a frame is overtaken
	Cut            Fault = "cut"         // links fail, some in one direction only
	Crash          Fault = "crash"       // a node crashes, and loses unsynced writes
	Power          Fault = "power"       // all nodes crash
	Restart        Fault = "restart"     // a node stops gracefully and starts again
	Pause          Fault = "pause"       // a process is suspended
	Clocks         Fault = "clocks"      // clocks drift and jump
	HungDisk       Fault = "hung-disc"   // a disk stops responding for a while
	fullDiskFault  Fault = "full-disk"   // writes fail for a while, and the node reopens its store
	LostDisk       Fault = "lost-disc"   // a node comes back with an empty disk
	CopiedDisk     Fault = "copied-disc" // a node comes back with a copy from before its last start
	Members        Fault = "members"     // voters and learners come and go
	rollingFault   Fault = "rolling"     // the voters lose their disks in turn, each as soon as health is green
	snapshotsFault Fault = "snapshots"   // all nodes restart from disk snapshots taken at slightly different times
)

// AllFaults returns every kind of fault.
func AllFaults() []Fault {
	return []Fault{Loss, Doubling, Delay, Reordering, Cut, Crash, Power, Restart, Pause, Clocks, HungDisk, fullDiskFault, LostDisk, CopiedDisk, Members, rollingFault, snapshotsFault, largeWritesFault, installCrashFault}
}

// FormatFaults returns the names of the faults, separated by commas.
func FormatFaults(faults []Fault) string {
	var names []string
	for _, f := range faults {
		names = append(names, string(f))
	}
	return strings.Join(names, ",")
}

// ParseFaults parses a comma-separated list of faults. An empty string and "all" mean every kind.
func ParseFaults(text string) ([]Fault, error) {
	if text == "" || text == "all" {
		return AllFaults(), nil
	}
	var faults []Fault
	for name := range strings.SplitSeq(text, ",") {
		f := Fault(strings.TrimSpace(name))
		if !slices.Contains(AllFaults(), f) {
			return nil, fmt.Errorf("unknown fault %q: use %s", f, FormatFaults(AllFaults()))
		}
		faults = append(faults, f)
	}
	return faults, nil
}

// Rare returns the faults that occurred less than once per 20 histories, given the summed counts. A
// run in which that happens has not tested enough. With fewer than 200 histories, Rare returns
// nothing. It applies the same rule to the histories with indexes and transforms or with shards, and to
// the events that these must provoke, such as a cancellation.
func Rare(faults []Fault, counts map[string]int, histories int) []Fault {
	rare := func(all []Fault, histories int) []Fault {
		return slices.DeleteFunc(all, func(f Fault) bool { return histories < 200 || 20*counts[string(f)] >= histories })
	}
	return slices.Concat(rare(slices.Clone(faults), histories), rare(documentEvents(), counts[documentCounts+": histories"]),
		rare(shardEvents(faults), counts[shardCounts+": histories"]))
}

const (
	// maxOutage is the longest that a fault lasts.
	maxOutage = 3 * time.Second
	// These bound the speed of clocks, relative to virtual time.
	minSpeed, maxSpeed = 0.4, 1.5
)

// injector injects the transient faults of a history, which heal without an operator.
type injector struct {
	w       *world
	allowed []Fault
	isOver  bool
}

func (inj *injector) among(faults ...Fault) []Fault {
	return slices.DeleteFunc(faults, func(f Fault) bool { return !slices.Contains(inj.allowed, f) })
}

func (inj *injector) setFaultRates() {
	odds := func(f Fault, most float64) float64 {
		return float64(len(inj.among(f))) * pick(inj.w, 0, most/10, most)
	}
	inj.w.net.faultRates = faultRates{odds(Loss, 0.05), odds(Doubling, 0.2), odds(Delay, 0.03), odds(Reordering, 0.2)}
}

func (inj *injector) run() {
	w := inj.w
	kinds := inj.among(Cut, Cut, Crash, Crash, Power, Restart, Pause, Clocks, HungDisk, fullDiskFault)
	gap := pick(w, 1500*ms, 3*time.Second)
	for w.sleep(w.upTo(gap)); !inj.isOver && len(kinds) > 0; w.sleep(w.upTo(gap)) {
		f, victim := pick(w, kinds...), w.leader()
		if victim == nil || w.chance(0.4) {
			victim = pick(w, w.nodes...)
		}
		if victim.isUp {
			duration := w.upTo(pick(w, 200*ms, maxOutage))
			w.tracef("fault %s at %s for %v", f, victim.name, duration)
			w.counts[string(f)]++
			inj.inject(f, victim, duration)
		}
	}
}

func (inj *injector) inject(f Fault, n *node, duration time.Duration) {
	w := inj.w
	switch f {
	case Cut:
		inj.cut(n, duration)
	case Restart:
		n.leave()
		fallthrough
	case Crash:
		n.crash()
		w.after(duration, n.start)
	case Power:
		inj.cutPower(n)
	case Pause:
		n.paused = w.now + duration
	case Clocks:
		n.skew = w.upTo(2*time.Hour) - time.Hour
	case fullDiskFault:
		inj.fillDisk(n, duration)
	case HungDisk:
		n.disk.hung = w.now + duration + w.upTo(time.Second)
	// Injected by the network or the operator.
	case Loss, Doubling, Delay, Reordering, LostDisk, CopiedDisk, Members, rollingFault, snapshotsFault:
	case largeWritesFault, installCrashFault: // see startSpaceFaults
	}
}

// leave hands over the node's leaderships, and lets it record the age of its logs.
func (n *node) leave() {
	for _, s := range n.stores() {
		s.enqueue(strong.Leave{})
	}
	isBusy := func(s *node) bool {
		return s.isUp && (slices.Contains(s.inbox, strong.Input(strong.Leave{})) || s.core.IsNeeded())
	}
	n.w.within(time.Second, func() bool { return !slices.ContainsFunc(n.stores(), isBusy) })
}

func (inj *injector) cut(n *node, duration time.Duration) {
	w := inj.w
	if w.chance(0.6) {
		w.net.isolate(n, duration)
		return
	}
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			if w.chance(0.4) {
				w.net.cut(a, b, duration)
			}
		}
	}
}

// cutPower crashes all nodes. The disks of all but the given node stop shortly beforehand. That
// node restarts last, so the others must manage with what they had really synced.
func (inj *injector) cutPower(last *node) {
	w := inj.w
	for _, n := range w.nodes {
		if n != last {
			n.disk.hung = w.now + time.Second
		}
	}
	w.sleep(w.upTo(200 * ms))
	for _, n := range w.nodes {
		n.crash()
		if n != last {
			w.after(w.upTo(100*ms), n.start)
		}
	}
	w.after(w.upTo(maxOutage), last.start)
}

func (inj *injector) end() {
	inj.isOver, inj.w.net.faultRates = true, faultRates{}
	for _, n := range inj.w.nodes {
		n.skew = 2 * time.Hour // the shard's time stands still while most clocks are behind it
		inj.w.net.isolate(n, 0)
	}
}

// errDiskFull is the error of a write to a disk that has filled up without warning. To clients, the
// node is closed until it has reopened its store.
var errDiskFull = fmt.Errorf("no space left: %w", kv.ErrClosed)

// fillDisk makes the writes of one node, or of all, fail for a while. Clients keep writing and
// deleting meanwhile. A node that notices the lack of space in time waits instead, which HungDisk
// covers.
func (inj *injector) fillDisk(victim *node, duration time.Duration) {
	isEverywhere := inj.w.chance(0.3)
	for _, n := range inj.w.nodes {
		if n == victim || isEverywhere {
			n.disk.fullUntil = inj.w.now + duration
		}
	}
}

// failWrite fails the write in flight if the disk is full, and reports whether it did. The node
// then reopens its store, which has either all of the failed batch or none of it.
func (p *process) failWrite() bool {
	n, w := p.n, p.n.w
	if w.now >= n.machine().disk.fullUntil {
		return false
	}
	w.counts["write to a full disk"]++
	p.enqueue(strong.Written{Err: errDiskFull})
	w.after(w.upTo(time.Second), func() {
		if p.isUp {
			n.crash()
			n.machine().start() // a store of shards is reopened by its shardHost
		}
	})
	return true
}

// Faults that concern the size of logs and snapshots.
const (
	// largeWritesFault overwrites one key with more bytes than a log may keep, while a node is cut off.
	largeWritesFault Fault = "large-writes"
	// installCrashFault crashes a node between two batches of a snapshot's install.
	installCrashFault Fault = "install-crash"
)

const (
	largeWrites, largeValueBytes = 12, 1000
	// smallLogBytes is a log limit that one round of large writes exceeds.
	smallLogBytes = 8000
)

// startSpaceFaults starts largeWritesFault and installCrashFault, if they are allowed, and returns their
// actors. The large values go to the given table.
func (h *history) startSpaceFaults(ctx context.Context, table shard.Table) []*actor {
	w, t := h.w, &h.injector
	if slices.Contains(t.allowed, installCrashFault) {
		w.afterWrite = t.maybeCrashInstall
	}
	if !slices.Contains(t.allowed, largeWritesFault) {
		return nil
	}
	return []*actor{w.spawn(func() {
		for w.sleep(w.upTo(5 * time.Second)); !t.isOver; w.sleep(w.upTo(10 * time.Second)) {
			h.writeLargeValues(ctx, table)
		}
	})}
}

func (h *history) writeLargeValues(ctx context.Context, table shard.Table) {
	w := h.w
	behind, writer := pick(w, w.nodes...), h.operator.member()
	w.tracef("fault %s at %s, without %s", largeWritesFault, writer.name, behind.name)
	w.counts[string(largeWritesFault)]++
	if behind != writer {
		w.net.isolate(behind, w.upTo(time.Second))
	}
	var err error
	for i := 0; i < largeWrites && err == nil; i++ {
		write := shard.Write{Key: table.Key("large"), Value: fmt.Appendf(nil, "%0*d", largeValueBytes, w.nextSeq())}
		_, err = clientWithTimeout(writer, strong.Data, time.Second).Write(ctx, nil, write)
	}
	h.expect(err)
}

func (inj *injector) maybeCrashInstall(n *node) {
	w, p := inj.w, n.process
	if inj.isOver || !n.disk.isInstalling() || !w.chance(0.3) {
		return
	}
	w.after(w.upTo(n.disk.latency), func() {
		if p.isUp {
			w.tracef("fault %s at %s", installCrashFault, n.name)
			w.counts[string(installCrashFault)]++
			n.crash()
			w.after(w.upTo(300*ms), n.start)
		}
	})
}

// isInstalling reports whether the data shard's head row is staged but not in place.
func (d *disk) isInstalling() bool {
	id := string(binary.BigEndian.AppendUint64(nil, uint64(strong.Data)))
	staged, _ := d.Get("i" + id + "s" + id + "h")
	head, _ := d.Get("s" + id + "h")
	return staged != nil && head == nil
}

// bytes returns the total size of the rows in [from, to).
func (d *disk) bytes(from, to string) (size int) {
	_ = d.Scan(from, to, store.Ascending, func(key string, value []byte) bool { // an in-memory scan cannot fail
		size += len(key) + len(value)
		return true
	})
	return size
}

// checkLogSize verifies that the log on a node's disk is within its limit.
func (n *node) checkLogSize() error {
	if size, limit := n.disk.bytes(strong.Data.Log()), n.config.Tuning.LogBytes; limit > 0 && size > limit {
		return fmt.Errorf("the log takes %d bytes, and is bounded by %d", size, limit)
	}
	return nil
}
