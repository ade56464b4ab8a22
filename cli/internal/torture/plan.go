package torture

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Fault is a kind of fault.
type Fault string

// The kinds of fault.
const (
	// Kill kills a process. It restarts with empty memory, or with its data on disk.
	Kill Fault = "kill"
	// Leave stops a process gracefully. It restarts as after Kill.
	Leave Fault = "leave"
	// Stop suspends a process for a few seconds.
	Stop Fault = "stop"
	// Cut blocks all traffic between two nodes.
	Cut Fault = "cut"
	// Split cuts the cluster into two groups.
	Split Fault = "split"
	// OneWay blocks the traffic from one node to another.
	OneWay Fault = "oneway"
	// Trap creates a conflict on which the handler traps, so that the merging node restarts.
	Trap Fault = "trap"
	// Power kills all processes at once. They restart with their data on disk.
	Power Fault = "power"
	// LostDisk kills a process, which restarts with an empty data directory.
	LostDisk Fault = "lost-disc"
	// BitFlip inverts a bit in some chunk files of a running node.
	BitFlip Fault = "bit-flip"
)

// Faults returns the faults that apply to in-memory tables.
func Faults() []Fault { return []Fault{Kill, Leave, Stop, Cut, Split, OneWay, Trap} }

// FaultsOnDisk returns the faults that apply to eventual tables on disk.
func FaultsOnDisk() []Fault { return append(Faults(), Power) }

// StrongTableFaults returns the faults that apply to strong tables.
func StrongTableFaults() []Fault {
	return []Fault{Kill, Leave, Stop, Cut, Split, OneWay, Power, LostDisk}
}

// ContentTableFaults returns the faults that apply to a run with a content table.
func ContentTableFaults() []Fault { return append(FaultsOnDisk(), LostDisk, BitFlip) }

// episodeFaults leaves out the faults that eventual tables only get between episodes.
func episodeFaults(all []Fault) []Fault {
	return slices.DeleteFunc(slices.Clone(all), func(f Fault) bool { return f == LostDisk || f == BitFlip })
}

// ParseFaults parses a comma-separated list of faults. The empty string means [Faults].
func ParseFaults(text string) ([]Fault, error) {
	if text == "" {
		return Faults(), nil
	}
	return parseFaults(text, FaultsOnDisk())
}

// ParseStrongTableFaults is ParseFaults for strong tables. The empty string means
// [StrongTableFaults].
func ParseStrongTableFaults(text string) ([]Fault, error) {
	if text == "" {
		return StrongTableFaults(), nil
	}
	return parseFaults(text, StrongTableFaults())
}

// ParseContentTableFaults is ParseFaults for a run with a content table. The empty string means
// [ContentTableFaults].
func ParseContentTableFaults(text string) ([]Fault, error) {
	if text == "" {
		return ContentTableFaults(), nil
	}
	return parseFaults(text, ContentTableFaults())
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

// action is one fault within an episode, with its start time and duration.
type action struct {
	fault  Fault
	at     time.Duration
	lasts  time.Duration // for Power, the delay between two restarts
	nodes  []int         // the targets: one side of a split, the sender of OneWay, the restart order of Power
	others []int         // the other side
	// isAimed means that the leader of the strong tables takes the place of nodes[0].
	isAimed bool
	site    string // for MoveNode
	link    link   // for SlowLink
}

func (a action) String() string {
	text := fmt.Sprintf("%s %v", a.fault, a.nodes)
	if len(a.others) > 0 {
		text += fmt.Sprintf(" | %v", a.others)
	}
	if a.site != "" {
		text += " to " + a.site
	}
	if a.fault == SlowLink {
		text = fmt.Sprintf("%s (%s)", a.fault, a.link)
	}
	if a.isAimed {
		text += " (the leader first)"
	}
	return fmt.Sprintf("%s at %s for %s", text, a.at.Round(time.Millisecond), a.lasts.Round(time.Millisecond))
}

// episode is the faults between two checkpoints. Its lanes run concurrently, and the actions of a
// lane in sequence.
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
		return "no faults"
	}
	slices.SortStableFunc(all, func(a, b action) int { return cmp.Compare(a.at, b.at) })
	words := make([]string, len(all))
	for i, a := range all {
		words[i] = a.String()
	}
	return strings.Join(words, "; ")
}

// has reports whether the episode contains any of these faults.
func (e episode) has(faults ...Fault) bool {
	return slices.ContainsFunc(e.lanes, func(lane []action) bool {
		return slices.ContainsFunc(lane, func(a action) bool { return slices.Contains(faults, a.fault) })
	})
}

// planner draws episodes. It uses lanes to avoid combinations that no system could survive: nodes
// lose their memory one at a time, and the suspended node is never one of them.
type planner struct {
	rand   *rand.Rand
	nodes  int
	faults []Fault
}

const (
	shortest = 3 * time.Second
	spread   = 4 * time.Second
	// faultChance is the probability that a lane of an episode has a fault.
	faultChance = 0.65
	// isolatedChance is the probability that a fault targets a node while it is cut off, if it can.
	isolatedChance = 0.8
	// mergerDelay is how long a conflict is left alone, so that the merging node resolves it before
	// any reader does.
	mergerDelay = 4 * time.Second
	// maxLosses is the most nodes that lose their memory in one episode.
	maxLosses = 2
	// powerOnlyLoad is the longest time that clients write before a power cut, if that is the only
	// fault.
	powerOnlyLoad = 700 * time.Millisecond
	// secondCutChance is the probability of a second power cut. It follows the first by less than
	// the duration recovery, when the nodes may not be ready yet.
	secondCutChance = 0.3
	recovery        = 1500 * time.Millisecond
)

func (p *planner) next() episode {
	if slices.Equal(p.faults, []Fault{Power}) {
		lane := p.power(powerOnlyLoad)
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

// allowed filters kinds by the faults that were requested.
func (p *planner) allowed(kinds ...Fault) []Fault {
	return slices.DeleteFunc(kinds, func(f Fault) bool { return !slices.Contains(p.faults, f) })
}

// draw picks one of the allowed kinds with probability faultChance. It returns false if the lane is
// to have no fault.
func (p *planner) draw(kinds ...Fault) (Fault, bool) {
	kinds = p.allowed(kinds...)
	if wanted := p.rand.Float64() < faultChance; !wanted || len(kinds) == 0 {
		return "", false
	}
	return kinds[p.rand.IntN(len(kinds))], true
}

func (p *planner) network(lasts time.Duration) []action {
	fault, ok := p.draw(Split, Split, Cut, OneWay)
	if !ok {
		return nil
	}
	return []action{p.networkFault(fault, lasts)}
}

// networkFault draws one network fault.
func (p *planner) networkFault(fault Fault, lasts time.Duration) action {
	order := p.rand.Perm(p.nodes)
	a := action{fault: fault, at: p.upTo(lasts / 2), nodes: order[:1], others: order[1:2]}
	a.lasts = lasts/4 + p.upTo(lasts/2)
	if fault == Split {
		size := 1 + p.rand.IntN(p.nodes/2)
		a.nodes, a.others = order[:size], order[size:]
	}
	return a
}

// losses draws process failures. The target is often a node that has just been cut off, whose
// latest writes exist nowhere else.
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
		if slices.Contains(nodes, cut.nodes[0]) && p.rand.Float64() < isolatedChance {
			lane = []action{{fault: fault, at: cut.at + p.upTo(cut.lasts), lasts: p.upTo(time.Second), nodes: cut.nodes[:1]}}
		}
	}
	return lane
}

// power draws one or two power cuts within a time. The nodes restart together or one by one.
func (p *planner) power(within time.Duration) []action {
	lane := []action{{fault: Power, at: p.upTo(within)}}
	if p.rand.Float64() < secondCutChance {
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

// traps draws a trapping conflict, either between two nodes or on one that is cut off for a long
// time. In the latter case the node restarts while its writes exist only in its memory.
func (p *planner) traps(lasts time.Duration, network []action) []action {
	fault, ok := p.draw(Trap)
	if !ok {
		return nil
	}
	order := p.rand.Perm(p.nodes)
	for i, cut := range network {
		if cut.fault == Split && len(cut.nodes) == 1 && p.rand.Float64() < isolatedChance {
			network[i].lasts = max(cut.lasts, 2*mergerDelay)
			return []action{{fault: fault, at: cut.at, lasts: mergerDelay, nodes: cut.nodes, others: cut.nodes}}
		}
	}
	return []action{{fault: fault, at: p.upTo(lasts / 2), lasts: mergerDelay, nodes: order[:1], others: order[1:2]}}
}
