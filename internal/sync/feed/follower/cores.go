package follower

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/sync/feed"
)

const (
	// searchDelay is the longest random delay before a search. It spreads the replicas of a failed
	// core over the others, and doubles with each of the first maxDoublings failures in a row.
	searchDelay  = 500 * time.Millisecond
	maxDoublings = 2
	// probeTimeout is how long a search waits for further cores if one has answered.
	probeTimeout = time.Second
	// maxProbes limits the addresses of one search.
	maxProbes = 256
	// maxMinority is how long a replica stays with a core that is not a majority core, if another is.
	maxMinority = 10 * time.Second
	// maxUnfollowed is how long a replica stays ready while it reaches cores but can follow none.
	maxUnfollowed = 10 * time.Second
)

var errMinority = fmt.Errorf("it has not reached a majority of the cluster for %s, and another node does", maxMinority)

// search is one round of probes.
type search struct {
	startedAt time.Duration
	// results has the error of every address that was probed, which is a silentError until it answers.
	results map[string]error
	pending map[uint64]string // addresses by stream
	found   []candidate
}

// candidate is a core that has answered a probe.
type candidate struct {
	addr     string
	cluster  *feed.Cluster
	replicas int
}

func (m *Machine) scheduleSearch(now time.Duration) {
	doublings := min(m.numFailures, m.timing.maxDoublings)
	if m.device != nil && m.device.numWaiters > 0 {
		doublings = min(doublings, 1)
	}
	m.searchAt = now + time.Duration(m.random.Int64N(int64(searchDelay<<doublings)))
}

func (m *Machine) wantsCore(now time.Duration) bool {
	return m.conn == nil || m.conn.minoritySince != never && now-m.conn.minoritySince >= maxMinority
}

func (m *Machine) tickSearch(now time.Duration) {
	switch s := m.search; {
	case s == nil && now >= m.searchAt && (m.wantsCore(now) || m.conn.isAskedToMove):
		if m.device != nil && m.connectDirectly(now) {
			return
		}
		m.search = &search{startedAt: now, results: map[string]error{}, pending: map[uint64]string{}}
		for _, addr := range m.cfg.Cores {
			m.probe(addr)
		}
		m.probeMembers(m.state.Cluster)
	case s == nil:
	case now-s.startedAt >= m.timing.searchTimeout, now-s.startedAt >= m.timing.probeTimeout && len(s.found) > 0:
		m.endSearch(now)
	}
}

func (m *Machine) probeMembers(c *feed.Cluster) {
	if c == nil || m.device != nil {
		return
	}
	for _, core := range c.Cores {
		addr, hasTLS := strings.CutPrefix(core.HTTP, "https://")
		if addr = cmp.Or(m.cfg.Dial[addr], addr); addr != "" && (hasTLS || m.cfg.NeedsTLS) {
			addr = "https://" + addr
		}
		m.probe(addr)
	}
}

func (m *Machine) probe(addr string) {
	s := m.search
	if _, isProbed := s.results[addr]; isProbed || addr == "" || len(s.results) >= maxProbes {
		return
	}
	s.results[addr] = silentError(m.timing.searchTimeout)
	s.pending[m.open(addr, feed.Request{Replica: m.cfg.Name, IsDevice: m.device != nil}).Stream] = addr
}

// endProbe handles the first frame of a probe, or its error. It ignores other streams.
func (m *Machine) endProbe(now time.Duration, stream uint64, f *feed.Frame, err error) {
	s := m.search
	if s == nil || s.pending[stream] == "" {
		return
	}
	addr := s.pending[stream]
	delete(s.pending, stream)
	m.out.Closes = append(m.out.Closes, stream)
	if s.results[addr] = err; err == nil {
		if !slices.ContainsFunc(s.found, func(c candidate) bool { return c.cluster.Self == f.Cluster.Self }) {
			s.found = append(s.found, candidate{addr: addr, cluster: f.Cluster, replicas: f.Replicas})
		}
		m.probeMembers(f.Cluster)
	}
	if len(s.pending) == 0 {
		m.endSearch(now)
	}
}

func (m *Machine) endSearch(now time.Duration) {
	s := m.search
	m.out.Closes = append(m.out.Closes, slices.Sorted(maps.Keys(s.pending))...)
	m.search, m.searchAt = nil, now+m.timing.searchInterval
	if !m.wantsCore(now) {
		m.maybeMove(now, s.found)
		return
	}
	if m.device != nil && m.conn == nil {
		m.noteProbes(s)
	}
	if len(s.found) == 0 {
		m.failSearch(now, s)
		return
	}
	best := m.choose(s.found)
	if m.conn != nil && m.isMajority(best.cluster) && best.cluster.Self != m.conn.name {
		m.disconnect(now, errMinority)
	}
	if m.conn == nil {
		m.connect(now, best.cluster.Self, best.addr)
	}
}

// failSearch records why no core has answered. It reports that unless the last search failed alike.
func (m *Machine) failSearch(now time.Duration, s *search) {
	if m.conn != nil {
		return
	}
	problem, separator := errors.New("no node serves the feed"), ":"
	for _, addr := range slices.Sorted(maps.Keys(s.results)) {
		problem, separator = fmt.Errorf("%w%s %s: %w", problem, separator, addr, s.results[addr]), ";"
	}
	if problem.Error() != m.state.problem.Error() {
		m.state.problem, m.isChanged = problem, true
		m.emit(Event{Kind: Disconnected, Err: problem})
	}
	if errors.Is(problem, ErrMisconfigured) {
		m.noteUnfollowed(now)
	} else {
		m.clearUnfollowed()
	}
	m.numFailures++
	m.scheduleSearch(now)
}

// noteUnfollowed records that a core was reached, but could not be followed.
func (m *Machine) noteUnfollowed(now time.Duration) {
	if m.unfollowedSince == never {
		m.unfollowedSince = now
	}
	if now-m.unfollowedSince >= maxUnfollowed {
		m.state.cannotFollow, m.isChanged = true, true
	}
}

func (m *Machine) clearUnfollowed() {
	m.isChanged = m.isChanged || m.state.cannotFollow
	m.unfollowedSince, m.state.cannotFollow = never, false
}

// choose prefers majority cores, then those that have failed least, then those with the fewest
// replicas. A replica that has followed no core yet takes the members from the one that knows most.
func (m *Machine) choose(found []candidate) candidate {
	if m.device != nil {
		return m.chooseForDevice(found)
	}
	largest := slices.MaxFunc(found, func(a, b candidate) int { return cmp.Compare(len(a.cluster.Cores), len(b.cluster.Cores)) })
	known := cmp.Or(m.state.Cluster, largest.cluster)
	m.random.Shuffle(len(found), func(i, j int) { found[i], found[j] = found[j], found[i] })
	return slices.MinFunc(found, func(a, b candidate) int {
		return cmp.Or(
			trueFirst(isMajorityOf(a.cluster, known), isMajorityOf(b.cluster, known)),
			trueFirst(a.cluster.Supersedes(known, m.followedTime), b.cluster.Supersedes(known, m.followedTime)),
			cmp.Compare(m.failures[a.cluster.Self], m.failures[b.cluster.Self]),
			cmp.Compare(a.replicas, b.replicas),
		)
	})
}

func (m *Machine) isMajority(c *feed.Cluster) bool {
	if m.device != nil {
		return m.isPreferred(c)
	}
	known := cmp.Or(m.state.Cluster, c)
	return isMajorityOf(c, known) || c.Supersedes(known, m.followedTime)
}

func isMajorityOf(c, known *feed.Cluster) bool {
	return c.Name == known.Name && c.ReachesMajorityOf(known.Cores)
}

// checkReplacement returns an error unless the connection's core may replace or remove a table.
func (m *Machine) checkReplacement(now time.Duration, old *table) error {
	if old.hasCopy() && m.conn.origin != nil {
		return errCannotResume
	}
	if !old.hasCopy() || m.isMajority(m.conn.cluster) || m.state.isTooStale(now, old.freshAt) {
		return nil
	}
	// A later state of the same strong tables is valid at any core. A recovery starts with only one.
	if at, known := m.conn.strong.Position, m.state.position; old.isStrong() && at.History != 0 && at.History == known.History && at.Version >= known.Version {
		return nil
	}
	return m.refuseMinority(old)
}

func (m *Machine) refuseMinority(old *table) error {
	if m.conn.cluster.Name != m.state.Cluster.Name {
		return otherClusterError(m.conn.cluster, m.state.Cluster)
	}
	return fmt.Errorf("it cannot continue the copy of table %s, and does not reach a majority of the %d known members: "+
		"the replica keeps its copy until they return, are forgotten, or a backup is restored; restart the replica to override this", old.name, len(m.state.Cluster.Cores))
}

func otherClusterError(theirs, ours *feed.Cluster) error {
	return fmt.Errorf("it belongs to the cluster %q, but the copy is from %q: check the addresses to follow", theirs.Name, ours.Name)
}

// mayDropLocalKeys reports whether the connection's core may remove or replace a local table, which
// deletes the keys that the replica has in it.
func (m *Machine) mayDropLocalKeys(now time.Duration) bool {
	return m.device != nil || m.state.Cluster == nil || m.isMajority(m.conn.cluster) || m.state.isTooStale(now, m.followedAt) || m.conn.isFollowed
}

// assessCore updates what is known of the connection's core. The core counts as followed once it has
// continued all copies and local tables. Until then its list of members is not trusted, because a core
// that has restarted empty may know only itself.
func (m *Machine) assessCore(now time.Duration) {
	c := m.conn
	isFollowed := c.answered.id != 0 && !m.state.hasTable(func(t *table) bool { return t.hasCopy() && !c.drafts[t.name].isComplete() })
	if isFollowed {
		m.followedAt, m.followedTime, c.isFollowed = now, cmp.Or(c.time, m.followedTime), true
		m.state.Cluster, m.numFailures, c.origin = c.cluster, 0, nil
		clear(m.failures)
		m.clearUnfollowed()
	}
	isMajority := m.isMajority(c.cluster)
	switch {
	case isMajority:
		c.minoritySince = never
	case c.minoritySince == never:
		c.minoritySince = now
	}
	isTrusted := isMajority && c.origin == nil
	if m.device != nil { // it pushes to this core, and must not wait for a long catch-up
		isTrusted = c.hasOurTables || c.answered.id != 0
	}
	if m.state.Core != c.Core && (isFollowed || isTrusted) {
		m.state.Core, m.state.coreName, m.state.problem = c.Core, c.name, nil
		if m.device != nil {
			clear(m.device.attempts)
			m.assessAttempts()
		}
		m.emit(Event{Kind: Connected, Core: c.name})
	}
}
