package torture

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Fault is a kind of trouble.
type Fault string

// The kinds of trouble.
const (
	// Kill ends a process at once; it starts again with empty memory, or with what it has on disc.
	Kill Fault = "kill"
	// Leave ends a process in order; it starts again as after a kill.
	Leave Fault = "leave"
	// Stop keeps a process from running for some seconds.
	Stop Fault = "stop"
	// Cut stops everything between two nodes.
	Cut Fault = "cut"
	// Split cuts the cluster into two groups.
	Split Fault = "split"
	// OneWay stops everything that one node sends to another.
	OneWay Fault = "oneway"
	// Trap makes a conflict on whose siblings the handler traps, so that the merging node restarts.
	Trap Fault = "trap"
	// Power ends all processes at the same moment; they start again with what they have on disc.
	Power Fault = "power"
	// LostDisk ends a process at once; it starts again with an empty directory.
	LostDisk Fault = "lost-disc"
)

// Faults returns all kinds of trouble that a cluster in memory may have.
func Faults() []Fault { return []Fault{Kill, Leave, Stop, Cut, Split, OneWay, Trap} }

// FaultsOnDisk returns all kinds of trouble that a cluster may have whose tables are on disc.
func FaultsOnDisk() []Fault { return append(Faults(), Power) }

// StrongTableFaults returns all kinds of trouble that a cluster with consistent tables may have.
func StrongTableFaults() []Fault {
	return []Fault{Kill, Leave, Stop, Cut, Split, OneWay, Power, LostDisk}
}

// ParseFaults reads kinds separated by commas; none given are those of a cluster in memory.
func ParseFaults(text string) ([]Fault, error) {
	if text == "" {
		return Faults(), nil
	}
	return parseFaults(text, FaultsOnDisk())
}

// ParseStrongTableFaults is ParseFaults for consistent tables; none given are all.
func ParseStrongTableFaults(text string) ([]Fault, error) {
	if text == "" {
		return StrongTableFaults(), nil
	}
	return parseFaults(text, StrongTableFaults())
}

func parseFaults(text string, known []Fault) ([]Fault, error) {
	var out []Fault
	for word := range strings.SplitSeq(text, ",") {
		f := Fault(strings.TrimSpace(word))
		if !slices.Contains(known, f) {
			return nil, fmt.Errorf("%w: %.40q; use some of %s, separated by commas", ErrFault, word, names(known))
		}
		if !slices.Contains(out, f) {
			out = append(out, f)
		}
	}
	return out, nil
}

func names(faults []Fault) string {
	words := make([]string, len(faults))
	for i, f := range faults {
		words[i] = string(f)
	}
	return strings.Join(words, ", ")
}

// action is one trouble within an episode: it begins at a time and lasts.
type action struct {
	fault  Fault
	at     time.Duration
	lasts  time.Duration // after a power cut, the pause between two starts
	nodes  []int         // whom it strikes; of a split one side, of a one-way cut the sender first, after a power cut who starts first
	others []int         // the other side
	// isAimed says that the leader of the consistent tables changes places with the first of nodes.
	isAimed bool
}

func (a action) String() string {
	text := fmt.Sprintf("%s %v", a.fault, a.nodes)
	if len(a.others) > 0 {
		text += fmt.Sprintf(" | %v", a.others)
	}
	if a.isAimed {
		text += " (the leader first)"
	}
	return fmt.Sprintf("%s at %s for %s", text, a.at.Round(time.Millisecond), a.lasts.Round(time.Millisecond))
}

// episode is what happens between two checkpoints: lanes beside each other, the actions of a lane one after the other.
type episode struct {
	lasts time.Duration
	lanes [][]action
}

func (e episode) String() string {
	var all []action
	for _, lane := range e.lanes {
		all = append(all, lane...)
	}
	if len(all) == 0 {
		return "no trouble"
	}
	slices.SortStableFunc(all, func(a, b action) int { return cmp.Compare(a.at, b.at) })
	words := make([]string, len(all))
	for i, a := range all {
		words[i] = a.String()
	}
	return strings.Join(words, "; ")
}

// has reports whether a trouble of one of these kinds is in the episode.
func (e episode) has(faults ...Fault) bool {
	return slices.ContainsFunc(e.lanes, func(lane []action) bool {
		return slices.ContainsFunc(lane, func(a action) bool { return slices.Contains(faults, a.fault) })
	})
}

// planner draws episodes. The lanes keep them apart from what nothing could survive: memories are lost one after the other, and a process that is
// stopped is another one.
type planner struct {
	rand   *rand.Rand
	nodes  int
	faults []Fault
}

const (
	shortest = 3 * time.Second
	spread   = 4 * time.Second
	// likely is the chance that a lane of an episode has trouble.
	likely = 0.65
	// cruel is the chance that a node loses its memory while it is cut off, if it may at all.
	cruel = 0.8
	// mergerPatience is how long a conflict is left alone, so that the merging node judges it before any reader does.
	mergerPatience = 4 * time.Second
	// maxLosses is how many memories an episode loses at most.
	maxLosses = 2
	// load is how long clients write at most before the power goes, where nothing else is to happen.
	load = 700 * time.Millisecond
	// flickers is the chance that the power goes once more, within recovery: the nodes may not be ready yet.
	flickers = 0.3
	recovery = 1500 * time.Millisecond
)

func (p *planner) next() episode {
	if slices.Equal(p.faults, []Fault{Power}) {
		lane := p.power(load)
		return episode{lasts: lane[len(lane)-1].at + recovery, lanes: [][]action{lane}}
	}
	e := episode{lasts: shortest + p.upTo(spread)}
	network := p.network(e.lasts)
	order := p.rand.Perm(p.nodes)
	for _, lane := range [][]action{
		network,
		p.losses(e.lasts, order[:len(order)-1], network),
		p.stops(e.lasts, order[len(order)-1:]),
		p.traps(e.lasts, network),
	} {
		if len(lane) > 0 {
			e.lanes = append(e.lanes, lane)
		}
	}
	return e
}

func (p *planner) upTo(d time.Duration) time.Duration { return time.Duration(p.rand.Int64N(int64(d))) }

// allowed keeps those of some kinds that were asked for.
func (p *planner) allowed(kinds ...Fault) []Fault {
	return slices.DeleteFunc(kinds, func(f Fault) bool { return !slices.Contains(p.faults, f) })
}

// draw picks one of these kinds, if there is any among those asked for and chance wants it.
func (p *planner) draw(kinds ...Fault) (Fault, bool) {
	kinds = p.allowed(kinds...)
	if wanted := p.rand.Float64() < likely; !wanted || len(kinds) == 0 {
		return "", false
	}
	return kinds[p.rand.IntN(len(kinds))], true
}

func (p *planner) network(lasts time.Duration) []action {
	fault, ok := p.draw(Split, Split, Cut, OneWay)
	if !ok {
		return nil
	}
	return []action{p.sever(fault, lasts)}
}

// sever draws one trouble of the network.
func (p *planner) sever(fault Fault, lasts time.Duration) action {
	order := p.rand.Perm(p.nodes)
	a := action{fault: fault, at: p.upTo(lasts / 2), nodes: order[:1], others: order[1:2]}
	a.lasts = lasts/4 + p.upTo(lasts/2)
	if fault == Split {
		size := 1 + p.rand.IntN(p.nodes/2)
		a.nodes, a.others = order[:size], order[size:]
	}
	return a
}

// losses takes memories. The first is often that of a node which the network has just cut off: what it wrote meanwhile is nowhere else.
func (p *planner) losses(lasts time.Duration, nodes []int, network []action) []action {
	fault, ok := p.draw(Kill, Kill, Leave, Power, Power)
	switch {
	case !ok:
		return nil
	case fault == Power:
		return p.power(lasts)
	}
	count := min(1+p.rand.IntN(maxLosses), len(nodes))
	lane := make([]action, count)
	for i := range lane {
		lane[i] = action{fault: fault, at: p.upTo(lasts), lasts: p.upTo(time.Second), nodes: nodes[i : i+1]}
	}
	slices.SortFunc(lane, func(a, b action) int { return cmp.Compare(a.at, b.at) })
	for _, cut := range network {
		if slices.Contains(nodes, cut.nodes[0]) && p.rand.Float64() < cruel {
			lane = []action{{fault: fault, at: cut.at + p.upTo(cut.lasts), lasts: p.upTo(time.Second), nodes: cut.nodes[:1]}}
		}
	}
	return lane
}

// power takes all processes within a time, once or twice. They start again at once, or one after the other.
func (p *planner) power(within time.Duration) []action {
	lane := []action{{fault: Power, at: p.upTo(within)}}
	if p.rand.Float64() < flickers {
		lane = append(lane, action{fault: Power, at: lane[0].at + p.upTo(recovery)})
	}
	for i := range lane {
		lane[i].nodes = p.rand.Perm(p.nodes)
		if p.rand.IntN(2) == 0 {
			lane[i].lasts = p.upTo(time.Second) / time.Duration(p.nodes)
		}
	}
	return lane
}

func (p *planner) stops(lasts time.Duration, nodes []int) []action {
	fault, ok := p.draw(Stop)
	if !ok {
		return nil
	}
	return []action{{fault: fault, at: p.upTo(lasts), lasts: 200*time.Millisecond + p.upTo(lasts/2), nodes: nodes}}
}

// traps makes a conflict between two nodes, or at a node that the network cuts off for long: it restarts, and only its memory has what it wrote.
func (p *planner) traps(lasts time.Duration, network []action) []action {
	fault, ok := p.draw(Trap)
	if !ok {
		return nil
	}
	order := p.rand.Perm(p.nodes)
	for i, cut := range network {
		if cut.fault == Split && len(cut.nodes) == 1 && p.rand.Float64() < cruel {
			network[i].lasts = max(cut.lasts, 2*mergerPatience)
			return []action{{fault: fault, at: cut.at, lasts: mergerPatience, nodes: cut.nodes, others: cut.nodes}}
		}
	}
	return []action{{fault: fault, at: p.upTo(lasts / 2), lasts: mergerPatience, nodes: order[:1], others: order[1:2]}}
}
