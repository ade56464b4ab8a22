package health

import (
	"regexp"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// adviceOnLoss matches the end of a problem that says what to do if nodes are gone permanently, in the words
// of any supported release.
var adviceOnLoss = regexp.MustCompile(`(, or (run )?'kvnode cluster (recover|forget)|; if [a-z ]+ gone permanently).*$`)

// CutOff names the members that are running, although some member is not connected to them. A node alone
// cannot tell those from members that have stopped.
func (c Cluster) CutOff() (names []string) {
	for _, h := range c {
		running, _ := c.missedBy(h)
		names = append(names, running...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// missedBy returns the members that one is not connected to: those known to be running, and the others.
func (c Cluster) missedBy(h *Member) (running, unknown []string) {
	if h.report == nil {
		return nil, nil
	}
	for _, m := range h.report.Status.Members {
		switch {
		case m.Connected:
		case c.isRunning(m.Name):
			running = append(running, m.Name)
		default:
			unknown = append(unknown, m.Name)
		}
	}
	return running, unknown
}

// isRunning reports whether a member has answered, or is connected to one that has.
func (c Cluster) isRunning(name string) bool {
	isConnected := func(m kv.Member) bool { return m.Name == name && m.Connected }
	return slices.ContainsFunc(c, func(h *Member) bool {
		return h.report != nil && (h.Name == name || slices.ContainsFunc(h.report.Status.Members, isConnected))
	})
}

// adviseOnSplit replaces what members suggest about lost nodes, if those nodes are running.
func (c Cluster) adviseOnSplit() {
	for _, h := range c {
		running, unknown := c.missedBy(h)
		if len(running) == 0 {
			continue
		}
		for i := 0; len(unknown) == 0 && i < len(h.Problems); i++ {
			h.Problems[i] = adviceOnLoss.ReplaceAllString(h.Problems[i], "")
		}
		if refused := h.refusedAmong(running); len(refused) > 0 {
			h.addProblem(Degraded, "refuses the members that are older than 0.4.0 ("+strings.Join(refused, ", ")+"): upgrade them")
			continue
		}
		h.waitFor("is cut off from running nodes (" + strings.Join(running, ", ") + "): if that lasts, repair the network between them")
	}
}

// Nodes from refusingLevel on refuse the members below oldestLevel, which is that of version 0.4.0.
const oldestLevel, refusingLevel kv.Release = 16, 17

// refusedAmong returns those of the named members that are too old for h.
func (h *Member) refusedAmong(names []string) (refused []string) {
	members := h.report.Status.Members
	if !slices.ContainsFunc(members, func(m kv.Member) bool { return m.Self && m.Release >= refusingLevel }) {
		return nil
	}
	for _, m := range members {
		isKnown := m.Release > 1 // see kv.Member.Release
		if isKnown && m.Release < oldestLevel && slices.Contains(names, m.Name) {
			refused = append(refused, m.Name)
		}
	}
	return refused
}
