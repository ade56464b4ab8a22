package merge

// SoleBase returns the base of a plan that does nothing but merge these two versions. PlanWithBase then
// gives the same result without any records.
func (p Plan) SoleBase(versions []Version) (_ Version, ok bool) {
	if len(versions) != 2 || len(p.steps) != 1 {
		return Version{}, false
	}
	s := p.steps[0]
	mayBeSkipped := s.edit.role().takesBack() || s.deletesNothing
	hasHiddenTombstone := p.first.Value.Kind == Expired || s.edit.Value.Kind == Expired // only its record tells it from a delete
	if p.first.hasLastValue() || mayBeSkipped || hasHiddenTombstone {
		return Version{}, false
	}
	s.base.Value = asBase(s.base.Value.whole())
	isKnown := s.base.Value.Kind == Present || s.base.Value.Kind == Absent
	return s.base, isKnown && len(s.duplicates) == 0 && hasDot(versions, p.first.Dot) && hasDot(versions, s.edit.Dot)
}
