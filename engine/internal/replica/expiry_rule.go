package replica

// ExpiryRule derives the expiry time of a key from those of its siblings. A key always expires with
// all of its siblings at once. Deletes have no expiry time, and both rules ignore them.
type ExpiryRule uint8

const (
	// ExpireWithLast keeps a key until all of its values have expired, since any of them may
	// contribute to what readers see. It is the default.
	ExpireWithLast ExpiryRule = iota
	// ExpireWithNewest gives a key the expiry time of its newest value, as if the writes had been
	// made in order. It is for tables whose readers see only that value.
	ExpireWithNewest
)

// ExpiryOf returns the expiry time of a key with these versions, which may be in any order.
func (rule ExpiryRule) ExpiryOf(vs []Version) Instant {
	if rule == ExpireWithLast || len(vs) < 2 {
		return ExpiryOf(vs)
	}
	var newest *Version
	for i := range vs {
		// Siblings from a backup have no dots yet. Of two that tie, the later gets the higher dot.
		v := &vs[i]
		isNewer := newest == nil || v.compareTime(*newest) >= 0
		if !v.Deleted && isNewer {
			newest = v
		}
	}
	if newest == nil {
		return Instant{}
	}
	return newest.Ends
}

// Unexpired returns vs, or nil if the key has expired by now.
func (rule ExpiryRule) Unexpired(vs []Version, now Instant) []Version {
	if rule.hasExpired(vs, now) {
		return nil
	}
	return vs
}

func (rule ExpiryRule) hasExpired(vs []Version, now Instant) bool {
	end := rule.ExpiryOf(vs)
	return !end.IsNever() && !end.isAfter(now)
}

// SetExpiryRule changes the rule by which the replica expires keys and evaluates preconditions. It
// takes time in proportion to the number of keys with siblings. The rule is neither stored nor
// replicated, so the caller must give all replicas of a partition the same one.
func (r *Replica) SetExpiryRule(rule ExpiryRule) {
	if rule == r.expiryRule {
		return
	}
	for key := range r.Conflicts() {
		e, _ := r.objects.get(key)
		r.expiries.move(key, r.expiryRule.ExpiryOf(e.Versions), rule.ExpiryOf(e.Versions))
	}
	r.expiryRule = rule
}
