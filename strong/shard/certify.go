package shard

// decide executes a request that has not been applied before, and returns its answer.
func (s *state) decide(p *Proposal) Answer {
	switch {
	case p.Verb == Reseat:
		verdict := s.config.reseat(p.Seating)
		s.saveMetadata()
		return Answer{Verdict: verdict}
	case p.Verb == Release:
		s.locks.drop(p.Owner)
		return Answer{Verdict: Done, Owner: p.Owner}
	case p.Verb == Discard:
		s.discard(p.Table)
		return Answer{Verdict: Done}
	case !p.liesIn(s.keys):
		return s.refuse(p, Misplaced, 0)
	case p.HasLocks && s.locks.find(p.Owner) == nil:
		return s.refuse(p, LocksLost, 0)
	default:
		return s.certify(p)
	}
}

// certify decides a Commit, Series or Lock request.
func (s *state) certify(p *Proposal) Answer {
	var needs footprint
	if len(s.locks.sets) > 0 || p.Hold > 0 {
		needs = footprintOf(&p.Request)
	}
	if blocker := s.locks.olderConflict(p.Owner, needs); blocker != 0 {
		return s.refuse(p, Blocked, blocker)
	}
	if p.Verb == Lock {
		return s.grantLocks(p, Done, needs)
	}
	isValid, err := s.contents(s.disk).Confirms(&p.Request)
	s.disk.Fail(err)
	switch {
	case isValid:
		s.locks.preempt(p.Owner, needs)
		s.commit(&p.Request)
		return Answer{Verdict: Done, Owner: p.Owner}
	case p.Hold > 0:
		return s.grantLocks(p, Stale, needs)
	default:
		return s.refuse(p, Stale, 0)
	}
}

// refuse rejects a request and releases all of its owner's locks. A waiting transaction thus holds
// nothing, which rules out deadlock.
func (s *state) refuse(p *Proposal, v Verdict, blocker Age) Answer {
	s.locks.drop(p.Owner)
	return Answer{Verdict: v, Owner: s.ageOf(p), Blocker: blocker}
}

func (s *state) grantLocks(p *Proposal, v Verdict, needs footprint) Answer {
	owner := s.ageOf(p)
	s.locks.grant(&lockSet{owner: owner, session: p.Session, expires: s.time.add(p.Hold), footprint: needs})
	return Answer{Verdict: v, Owner: owner}
}

// ageOf returns the age of the request's transaction, and assigns one if it has none yet.
func (s *state) ageOf(p *Proposal) Age {
	if p.Owner != 0 {
		return p.Owner
	}
	s.lastAge++
	return s.lastAge
}
