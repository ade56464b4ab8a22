package merge

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
)

// Handler merges two versions, oldest first, of which at most one is Absent. The base is Present or
// Absent, and so is the result.
type Handler func(older, newer, base Version, stamps Stamps) (Value, error)

// Stamps are the field stamps for one call of a handler. Edit is 1 if the older version is the edit that is applied, and
// 2 if the newer one is. Both are zero if there are no stamps.
type Stamps struct {
	List fieldstamp.List
	Edit int
	// Undo is like Edit if the edit is an undo, also without stamps. Otherwise it is zero.
	Undo int
	// Applied is like Edit, also without stamps. It is zero in a call that only computes the base of a run.
	Applied int
	// IsRun says that the edit stands for a run of edits.
	IsRun bool
	// read is the write whose ancestry the call's base has: the edit itself, or the start of its run.
	read Version
	// pending has the step of the call, and those after it.
	pending []step
}

// IsPending reports whether the result so far lacks a write, because this call or a later one applies it.
func (s Stamps) IsPending(write fieldstamp.Origin) bool {
	return slices.ContainsFunc(s.pending, func(p step) bool {
		isInRun := p.until.coversOrigin(write) && !p.since.coversOrigin(write)
		return isInRun || fieldstamp.OriginOf(p.edit.Dot) == write
	})
}

func (v Vector) coversOrigin(o fieldstamp.Origin) bool {
	return slices.ContainsFunc(v, func(d clock.Dot) bool { return fieldstamp.OriginOf(d).Actor == o.Actor && d.Counter >= o.Counter })
}

// Rules say how a plan is carried out.
type Rules struct {
	// HidesDeletes lets a value win against a delete without a call of the handler.
	HidesDeletes bool
	// DatesLastByDelete gives a last value the time of its delete, as a member of version 0.4.0 does.
	DatesLastByDelete bool
}

// Run carries out the plan. The result is Present or Absent. The errors are those of the handler, and
// ErrUnknownBase.
func (p Plan) Run(rules Rules, handler Handler) (Value, error) {
	r := runner{rules: rules, handler: handler, stamps: p.stamps}
	result, err := r.apply(p.first, p.last, p.steps)
	value := result.Value.whole()
	if err == nil && value.Kind == Missing {
		err = ErrIncomplete
	}
	return asBase(value), err
}

type runner struct {
	rules   Rules
	handler Handler
	stamps  fieldstamp.List
	// pending begins with the current step.
	pending      []step
	computesBase bool
}

// apply applies the steps to a result. last is the value that this had before it was deleted, if that is known.
func (r runner) apply(result Version, last datedLast, steps []step) (_ Version, err error) {
	for i, s := range steps {
		// The base of a run must contain its duplicates whole, even where a newer change has beaten them.
		if s.base, err = r.forBase().apply(s.base, noLast(), s.duplicates); err != nil {
			return result, err
		}
		before := result
		r.pending = steps[i:]
		if result, err = r.applyStep(result, last, s); err != nil {
			return result, err
		}
		switch {
		case result.Value.Kind == Present:
			last = noLast()
		case !s.edit.hasLastValue():
		case before.Value.Kind == Present:
			last = datedLast{before.Value, before.Time()}
		case last.value.Kind != Present:
			last = s.last
		}
	}
	return result, nil
}

func (r runner) withoutStamps() runner {
	r.stamps = ""
	return r
}

func (r runner) forBase() runner {
	r.computesBase = true
	return r.withoutStamps()
}

// applyStep is call with the rules of deletes.go.
func (r runner) applyStep(result Version, last datedLast, s step) (Version, error) {
	isRestore := s.edit.role() == Restore && s.base.Value.Kind == Absent
	if isRestore && result.Value.Kind == Present {
		return result, nil
	}
	merged, err := r.call(result, s.edit, s.base)
	revives := result.Value.Kind != Present && merged.Value.Kind == Present && s.base.Value.Kind == Present
	if err != nil || !revives || last.value.Kind != Present {
		return merged, err
	}
	// The stamps of the last value went with the delete, so those of the edit would make it win however old it is.
	result.Value = last.value
	if last.time != 0 && !r.rules.DatesLastByDelete {
		// The office sets a price on Monday, and deletes the key on Wednesday. With the time of that delete, its price would
		// win against a device's from Tuesday.
		result.EditStamp = min(last.time, result.Time())
	}
	return r.withoutStamps().call(result, s.edit, s.base)
}

// call merges an edit into the result, which takes the dot of the newer one, and usually its time.
func (r runner) call(result, edit, base Version) (_ Version, err error) {
	areBothDeleted := edit.Value.Kind != Present && result.Value.Kind != Present
	switch {
	case r.rules.hides(edit), areBothDeleted:
		return result, nil
	case r.rules.hides(result):
		return edit, nil
	case base.Value.Kind == Unknown:
		return result, ErrUnknownBase
	}
	older, newer := result.whole(), edit.whole()
	stamps := Stamps{List: r.stampsOfStep(), Edit: 2, IsRun: r.pending[0].isRun, read: edit, pending: r.pending}
	if stamps.IsRun {
		stamps.read = base
	}
	if older.compareTime(newer) > 0 {
		older, newer = newer, older
		stamps.Edit = 1
	}
	if edit.role() == Undo {
		stamps.Undo = stamps.Edit
	}
	if !r.computesBase {
		stamps.Applied = stamps.Edit
	}
	if r.stamps == "" {
		stamps.Edit = 0
	}
	base.Value = asBase(base.Value.whole())
	if slices.Contains([]Kind{older.Value.Kind, newer.Value.Kind, base.Value.Kind}, Missing) { // a patch is damaged
		return result, ErrIncomplete
	}
	merged := newer
	merged.Value, err = r.handler(older, newer, base, stamps)
	hasDeleteLost := newer.Value.Kind != Present && merged.Value.Kind == Present
	if hasDeleteLost {
		// Two devices set a price on Monday and on Tuesday, and the office deletes the key on Wednesday. With the time
		// of that delete, Monday's price would win against Tuesday's.
		merged.EditStamp = older.Time()
	}
	return merged, err
}

// stampsOfStep returns the stamps for the current step. The office closes a ticket at 10:00, an offline device puts it on hold
// at 10:01, and the office reopens it at 10:02. By its earliest time alone, the reopening might be the late retry of a write
// that the device has corrected. But the device's base is older than any attempt at it.
func (r runner) stampsOfStep() fieldstamp.List {
	s := &r.pending[0]
	return r.stamps.ForEdit(s.timeOfBase, s.edit.Time())
}

// hides reports whether a version is a tombstone that handlers never see.
func (r Rules) hides(v Version) bool {
	return v.Value.Kind == Expired || v.Value.Kind == Absent && r.HidesDeletes
}

// asBase returns what a reader sees of a value.
func asBase(v Value) Value {
	if v.Kind == Expired {
		return Value{Kind: Absent}
	}
	return v
}
