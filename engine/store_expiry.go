package engine

import (
	"slices"
	"sync/atomic"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// The expiry rule of a table says when a key with siblings expires. It follows from the catalogue, so
// nodes agree on it as soon as they agree on that. A node that is not ready may lack a table's handler, and uses
// the rule that keeps keys longest. The rule is copied into the partitions, whose expiry queues are ordered by it.

// lwwHandler names the built-in handler under which the newest version wins.
const lwwHandler = "lww"

// expiryRule returns the table's current rule. It takes no lock.
func (t *table) expiryRule() replica.ExpiryRule { return t.parts[0].currentExpiryRule() }

func (p *partition) currentExpiryRule() replica.ExpiryRule {
	return replica.ExpiryRule(p.expiryRule.Load())
}

// alignExpiryRules gives each table the rule that it must have now.
func (s *store) alignExpiryRules() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.alignExpiryRulesLocked(s.sorted)
}

func (s *store) alignExpiryRulesLocked(tables []*table) {
	for _, t := range tables {
		rule := replica.ExpireWithLast
		if s.isReady() && s.newestWinsLocked(t) {
			rule = replica.ExpireWithNewest
		}
		if rule == t.expiryRule() {
			continue
		}
		for _, p := range t.parts {
			p.update(func(r *replica.Replica) {
				r.SetExpiryRule(rule)
				p.expiryRule.Store(uint32(rule))
			})
		}
		s.invalidateViews(t)
	}
}

func (s *store) newestWins(t *table) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.newestWinsLocked(t)
}

// newestWinsLocked reports whether the table resolves every conflict to its newest version. A Redis
// table does not, whatever its policy, since it merges values and expiry times by type. Nor does a
// disabled handler, whose keys wait for a decision with all of their siblings.
func (s *store) newestWinsLocked(t *table) bool {
	if t.hasTypedValues() {
		return false
	}
	if rec, ok := s.facts.Handler(t.name, t.epoch, t.options.Handler); ok {
		return rec.Plugin == lwwHandler && !rec.Disabled
	}
	return t.options.Unresolved == kv.LWW
}

// A node that has heard no other clock may delete a key only if it has derived the expiry time from its own
// clock, because an error of that clock then cancels out. Any other expiry time is given: a client has named
// it, or the write has kept it from a version of another incarnation.

// givenExpiries is the range of the given expiry times that this node has written to a partition. A derived
// time within the range counts as given, which only delays a delete. Safe for concurrent use.
type givenExpiries struct {
	// first and last are in Unix milliseconds, or 0 if the range is empty.
	first, last atomic.Int64
}

func (g *givenExpiries) add(end replica.Instant) {
	if end.IsNever() {
		return
	}
	at := end.UnixMilli()
	for old := g.first.Load(); (old == 0 || at < old) && !g.first.CompareAndSwap(old, at); {
		old = g.first.Load()
	}
	for old := g.last.Load(); at > old && !g.last.CompareAndSwap(old, at); {
		old = g.last.Load()
	}
}

func (g *givenExpiries) contains(end replica.Instant) bool {
	return g.first.Load() <= end.UnixMilli() && end.UnixMilli() <= g.last.Load()
}

// noteGivenExpiry records an expiry time of a key that is about to be written, which may be never.
func (t *table) noteGivenExpiry(key string, end replica.Instant) {
	if !end.IsNever() {
		t.partition(key).givenExpiries.add(end)
	}
}

// isClockUnchecked reports whether there are other members, and this node has heard none of their clocks.
func (sh *sharedState) isClockUnchecked() bool {
	return !sh.store.clusterTime.Load().hasOtherClocks && !sh.published.Load().isOnlyMember()
}

// tracksGivenExpiries reports whether the sweeper must tell given expiry times from derived ones.
func (sh *sharedState) tracksGivenExpiries() bool {
	return sh.isClockUnchecked() || sh.store.clusterTime.Load().isUnsettled
}

// noteKeptExpiriesLocked records the expiry times that writes keep from other incarnations or from a backup.
func (sh *sharedState) noteKeptExpiriesLocked(t *table, ws []replica.Write) {
	for i := range ws {
		w := &ws[i]
		isKept := func(v replica.Version) bool { return v.Ends == w.Ends && v.Dot.Actor != sh.cfg.Actor }
		if w.Fork != nil || !w.Ends.IsNever() && slices.ContainsFunc(t.partition(w.Key).rep.Get(w.Key), isKept) {
			eachExpiry(w, func(end *replica.Instant) { t.noteGivenExpiry(w.Key, *end) })
		}
	}
}
