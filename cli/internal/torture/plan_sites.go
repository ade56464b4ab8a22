package torture

import (
	"slices"
	"time"
)

// The faults that need [Options.Sites].
const (
	// CutSite cuts a site off from the others, often for longer than members wait before they forget.
	CutSite Fault = "cut-site"
	// SlowLink changes the delay, the jitter and the rate of the link between the sites.
	SlowLink Fault = "slow-link"
	// CutLinks cuts some of a node's links for so long that it reports a partial view.
	CutLinks Fault = "cut-links"
	// Replace kills a node and deletes its data. A node with a new name takes its place, and an operator
	// forgets the old one.
	Replace Fault = "replace"
	// DestroySite cuts a site off, and then does the same to all its nodes at once.
	DestroySite Fault = "destroy-site"
	// MoveNode restarts a node gracefully in another site.
	MoveNode Fault = "move-node"
	// ChangeScope gives the eventual tables their other scope for a while.
	ChangeScope Fault = "change-scope"
)

// SiteFaults returns the faults that a run with sites adds to those of its eventual or strong tables.
func SiteFaults(isStrong bool) []Fault {
	faults := []Fault{CutSite, SlowLink, CutLinks, Replace, DestroySite, MoveNode}
	if isStrong {
		return faults
	}
	return append(faults, ChangeScope)
}

// ParseSiteFaults is ParseFaults or ParseStrongTableFaults for a run with sites. The empty string
// means nil, for which [Run] injects all faults that apply.
func ParseSiteFaults(text string, isStrong bool) ([]Fault, error) {
	switch {
	case text == "":
		return nil, nil
	case isStrong:
		return parseFaults(text, append(StrongTableFaults(), SiteFaults(true)...))
	default:
		return parseFaults(text, append(FaultsOnDisk(), SiteFaults(false)...))
	}
}

func isSiteFault(f Fault) bool { return slices.Contains(SiteFaults(false), f) }

const (
	// detection is longer than a member of another site takes to be reported as down.
	detection = 5 * time.Second
	// partialView is longer than a node takes to notice missing links and to report them.
	partialView = 9 * time.Second
	// lastWrites is the shortest time for which a site is cut off before it is destroyed. It is still
	// taken for connected, and accepts writes that will never leave it.
	lastWrites = time.Second
	// usualEpisodes stands for an episode without the faults of sites.
	usualEpisodes Fault = ""
)

// sitePlanner draws the episodes of a run with sites. Most have a single fault, perhaps on a slower
// link, so that the checks can demand all that is promised for that fault. The others are those of a
// run without sites.
type sitePlanner struct {
	planner

	usual       func() episode
	kinds       shuffleBag[Fault]
	sites       []string // by node, after the episodes drawn so far
	forgetDelay time.Duration
}

// withSites returns usual, extended by the faults of sites if the run has any.
func (r *run) withSites(p planner, usual func() episode) (next func() episode) {
	if r.o.Sites == 0 {
		return usual
	}
	return newSitePlanner(p, r.o, usual).next
}

func newSitePlanner(p planner, o Options, usual func() episode) *sitePlanner {
	kinds := p.allowed(append(SiteFaults(o.Consistent), Leave)...)
	if len(kinds) == 0 || len(kinds) < len(p.faults) {
		kinds = append(kinds, usualEpisodes, usualEpisodes)
	}
	return &sitePlanner{planner: p, usual: usual, kinds: shuffleBag[Fault]{all: kinds}, sites: firstSites(o), forgetDelay: forgetDelay(o)}
}

func (p *sitePlanner) next() episode {
	fault, _ := p.kinds.take(p.rand)
	if fault == usualEpisodes {
		return p.usual()
	}
	a := p.action(fault)
	e := episode{lasts: max(a.at+a.lasts+time.Second, shortest), lanes: [][]action{{a}}}
	if fault != SlowLink && slices.Contains(p.faults, SlowLink) && p.rand.IntN(3) == 0 {
		e.lanes = append(e.lanes, []action{p.action(SlowLink)})
	}
	return e
}

func (p *sitePlanner) action(fault Fault) action {
	const ms = time.Millisecond
	at := p.rand.IntN(p.nodes)
	a := action{fault: fault, at: 500*ms + p.upTo(time.Second), lasts: p.upTo(time.Second), nodes: []int{at}}
	switch fault { //nolint:exhaustive // the others need no more than a node
	case CutSite:
		a.nodes, a.others = divide(p.sites, p.sites[at])
		a.lasts += detection + min(p.forgetDelay, pick(p.rand, []time.Duration{detection, p.forgetDelay}))
	case DestroySite:
		a.nodes, a.others = divide(p.sites, p.sites[at])
		a.lasts += lastWrites
	case SlowLink:
		a.lasts += shortest
		a.link = link{pick(p.rand, []time.Duration{2 * ms, 120 * ms, 200 * ms}), p.upTo(50 * ms), pick(p.rand, []int{100 << 10, 1 << 20})}
	case CutLinks:
		others := slices.DeleteFunc(p.rand.Perm(p.nodes), func(i int) bool { return i == at })
		a.others, a.lasts = others[:1+p.rand.IntN(max(1, len(others)-1))], a.lasts+partialView
	case MoveNode:
		a.nodes[0], a.site = p.move()
	case ChangeScope:
		a.lasts += 2 * time.Second
	}
	return a
}

// move draws a node and its new site. No site becomes empty: if each has one node, that stays where it is.
func (p *sitePlanner) move() (node int, site string) {
	for _, node = range p.rand.Perm(p.nodes) {
		if inside, outside := divide(p.sites, p.sites[node]); len(inside) > 1 {
			p.sites[node] = p.sites[pick(p.rand, outside)]
			break
		}
	}
	return node, p.sites[node]
}

// divide returns the nodes in a site, and the others.
func divide(sites []string, site string) (inside, outside []int) {
	for i, its := range sites {
		if its == site {
			inside = append(inside, i)
		} else {
			outside = append(outside, i)
		}
	}
	return inside, outside
}

// hasOnly reports whether the episode contains no other faults than these.
func (e episode) hasOnly(faults ...Fault) bool {
	return !slices.ContainsFunc(slices.Concat(e.lanes...), func(a action) bool { return !slices.Contains(faults, a.fault) })
}
