package engine

import (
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
	s.alignExpiryRulesLocked()
}

func (s *store) alignExpiryRulesLocked() {
	for _, t := range s.tables {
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
