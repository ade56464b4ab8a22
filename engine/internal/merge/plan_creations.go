package merge

import "slices"

// Creations that are deleted again.
//
// The office creates a stock of 4. A device, which has not seen that, creates one of 100 and deletes it again. A plan that began
// with the office's would add the 100, and the delete would then lose against that sum as against any edit. A plan that began
// with the device's would give 4. So the creation, its edits and its delete are applied together, as the delete of a key that
// was absent. So are the edits of a value that somebody else has deleted, and their delete; see repeated_deletes.go.

// SkipDeletedCreations returns the plan without the edits that a later one deletes, if nobody else has built on them.
func SkipDeletedCreations(p Plan) Plan {
	if !slices.ContainsFunc(p.steps, func(s step) bool { return s.deletesNothing }) {
		return p
	}
	var steps []step
	for _, s := range p.steps {
		if s.deletesNothing {
			steps, s.base = steps[:len(steps)-s.numDeleted], Version{Value: Value{Kind: Absent}}
		}
		steps = append(steps, s)
	}
	p.steps = steps
	return p
}

// noteDeletedCreations sets deletesNothing and numDeleted in the steps of the plan that begins with first.
func (p *planner) noteDeletedCreations(first *Record) {
	for end := range p.steps {
		if p.steps[end].edit.Value.Kind != Absent {
			continue
		}
		if chain, ok := p.chainBefore(first, end); ok && !p.isBuiltOn(chain, end) {
			p.steps[end].deletesNothing, p.steps[end].numDeleted = true, len(chain)
		}
	}
}

// chainBefore returns the records of the steps before end that lead to it from a creation or a deleted value, each being the
// base of the next. ok is false if there is no such chain.
func (p *planner) chainBefore(first *Record, end int) (chain []*Record, ok bool) {
	for i := end; !p.editsDeletedValue(first, i); i-- {
		if i == 0 || !p.editsPrevious(i) {
			return nil, false
		}
		s := &p.steps[i-1]
		r := p.find(s.edit.Dot)
		if !r.hasEdit() || r.Value.Kind != Present {
			return nil, false
		}
		chain = append(chain, r)
		if !s.isRun && r.isCreation() && r.role() == NoRole {
			break
		}
	}
	return chain, true
}

// editsPrevious reports whether a step edits the value of the one before it, and nothing else.
func (p *planner) editsPrevious(i int) bool {
	s, previous := &p.steps[i], p.steps[i-1].edit.Dot
	if s.isRun {
		return s.base.Dot == previous && len(s.duplicates) == 0
	}
	r := p.find(s.edit.Dot)
	return r.hasEdit() && len(r.Parents) == 1 && r.Parents[0] == previous
}

// isBuiltOn reports whether the plan may apply an edit whose client has seen a part of a chain, but not the delete at end.
func (p *planner) isBuiltOn(chain []*Record, end int) bool {
	deletion := p.steps[end].edit.Dot
	return slices.ContainsFunc(chain, func(link *Record) bool {
		hasReadLink := func(s step) bool {
			r := p.find(s.edit.Dot)
			return r == nil || slices.Contains(r.Parents, link.Dot) || r.Past.Covers(link.Dot) && !r.Past.Covers(deletion)
		}
		return slices.ContainsFunc(p.steps[end+1:], hasReadLink) || slices.ContainsFunc(p.replacedTwins, link.isDuplicateOf)
	})
}
