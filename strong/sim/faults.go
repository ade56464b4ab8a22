package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/strong"
)

// Fault is a kind of trouble, and its name in a report's counts.
type Fault string

// The faults.
const (
	Loss       Fault = "loss"        // of a frame
	Doubling   Fault = "doubling"    // a frame comes again, maybe seconds later
	Delay      Fault = "delay"       // a frame comes seconds late
	Reordering Fault = "reordering"  // a frame is overtaken
	Cut        Fault = "cut"         // links fail, some in one direction
	Crash      Fault = "crash"       // a node ends, and forgets what was not synced
	Power      Fault = "power"       // all do
	Restart    Fault = "restart"     // a node hands over before it ends
	Pause      Fault = "pause"       // a process stands still
	Clocks     Fault = "clocks"      // they run apart, and jump
	HungDisk   Fault = "hung-disc"   // it does not answer for a while
	FullDisk   Fault = "full-disk"   // writes to it fail for a while, and the node opens it again
	LostDisk   Fault = "lost-disc"   // a node comes back with an empty one
	CopiedDisk Fault = "copied-disc" // a node comes back with a copy from before its last start
	Members    Fault = "members"     // voters and learners come and go
	Rolling    Fault = "rolling"     // one voter after the other loses its disk, each as soon as health is green
	Snapshots  Fault = "snapshots"   // all nodes come back with copies of their disks, taken a moment apart
)

// AllFaults returns every kind.
func AllFaults() []Fault {
	return []Fault{Loss, Doubling, Delay, Reordering, Cut, Crash, Power, Restart, Pause, Clocks, HungDisk, FullDisk, LostDisk, CopiedDisk, Members, Rolling, Snapshots, LargeWrites, InstallCrash}
}

// FormatFaults separates names by commas.
func FormatFaults(faults []Fault) string {
	var names []string
	for _, f := range faults {
		names = append(names, string(f))
	}
	return strings.Join(names, ",")
}

// ParseFaults reads names that are separated by commas. Nothing, and "all", is every kind.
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

// Rare returns those of some faults that were met less than once in 20 histories, given the sum of
// their counts. A run with such faults has shown too little. Fewer than 200 histories are not judged.
func Rare(faults []Fault, counts map[string]int, histories int) []Fault {
	return slices.DeleteFunc(slices.Clone(faults), func(f Fault) bool { return histories < 200 || 20*counts[string(f)] >= histories })
}

const (
	// maxOutage is how long a fault lasts.
	maxOutage = 3 * time.Second
	// The speed of clocks lies between these.
	minSpeed, maxSpeed = 0.4, 1.5
)

// troubles are the faults of a history that pass by themselves.
type troubles struct {
	w       *world
	allowed []Fault
	isOver  bool
}

func (t *troubles) among(faults ...Fault) []Fault {
	return slices.DeleteFunc(faults, func(f Fault) bool { return !slices.Contains(t.allowed, f) })
}

func (t *troubles) setWeather() {
	odds := func(f Fault, most float64) float64 {
		return float64(len(t.among(f))) * pick(t.w, 0, most/10, most)
	}
	t.w.net.weather = weather{odds(Loss, 0.05), odds(Doubling, 0.2), odds(Delay, 0.03), odds(Reordering, 0.2)}
}

func (t *troubles) rage() {
	w := t.w
	kinds := t.among(Cut, Cut, Crash, Crash, Power, Restart, Pause, Clocks, HungDisk, FullDisk)
	gap := pick(w, 1500*ms, 3*time.Second)
	for w.sleep(w.upTo(gap)); !t.isOver && len(kinds) > 0; w.sleep(w.upTo(gap)) {
		f, victim := pick(w, kinds...), w.leader()
		if victim == nil || w.chance(0.4) {
			victim = pick(w, w.nodes...)
		}
		if victim.isUp {
			lasts := w.upTo(pick(w, 200*ms, maxOutage))
			w.say("fault %s at %s for %v", f, victim.name, lasts)
			w.counts[string(f)]++
			t.strike(f, victim, lasts)
		}
	}
}

func (t *troubles) strike(f Fault, n *node, lasts time.Duration) {
	w := t.w
	switch f {
	case Cut:
		t.cut(n, lasts)
	case Restart:
		n.tell(strong.Leave{})
		w.within(time.Second, func() bool { return !n.core.IsNeeded() })
		fallthrough
	case Crash:
		n.crash()
		w.after(lasts, n.start)
	case Power:
		t.cutPower(n)
	case Pause:
		n.paused = w.now + lasts
	case Clocks:
		n.skew = w.upTo(2*time.Hour) - time.Hour
	case FullDisk:
		t.fillDisk(n, lasts)
	case HungDisk:
		n.disc.hung = w.now + lasts + w.upTo(time.Second)
	case Loss, Doubling, Delay, Reordering, LostDisk, CopiedDisk, Members, Rolling, Snapshots: // the network's, and the operator's
	case LargeWrites, InstallCrash: // see startSpaceFaults
	}
}

func (t *troubles) cut(n *node, lasts time.Duration) {
	w := t.w
	if w.chance(0.6) {
		w.net.isolate(n, lasts)
		return
	}
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			if w.chance(0.4) {
				w.net.cut(a, b, lasts)
			}
		}
	}
}

// cutPower ends all nodes. The discs of all but one fail a moment before, and that one comes back last:
// so the others have to do with what they had really synced.
func (t *troubles) cutPower(last *node) {
	w := t.w
	for _, n := range w.nodes {
		if n != last {
			n.disc.hung = w.now + time.Second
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

func (t *troubles) end() {
	t.isOver, t.w.net.weather = true, weather{}
	for _, n := range t.w.nodes {
		n.skew = 2 * time.Hour // time stands still while most clocks are behind it
		t.w.net.isolate(n, 0)
	}
}
