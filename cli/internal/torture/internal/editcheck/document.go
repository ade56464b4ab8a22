package editcheck

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/internal/dev/ledger"
)

const (
	numDocuments = 3
	// maxFields bounds the fields of a document that are not yet removed, so that it stays well under
	// 4 kB. An editor has at most maxOwnFields of them.
	maxFields    = 96
	maxOwnFields = 4
	// removeChance is the probability that a step removes its field instead of raising it.
	removeChance = 0.4
)

// document is the history of a JSON object of numbers.
type document struct {
	fields    []*field
	numFields int // ever added; gives the next name
}

// field is the history of one field, which only one editor changes.
type field struct {
	name, editor string
	start        int // the value at the last checkpoint; 0 means absent
	// steps are the edits since then. Each starts from the value of the last one that may count.
	steps []*Attempt
	// isCarried means that the only step had an unknown outcome at the last checkpoint, and was not
	// applied then.
	isCarried bool
}

func documentPlace(i int) ledger.Place {
	return ledger.Place{Table: Documents, Key: "d" + strconv.Itoa(i)}
}

func (d *document) begin(a *Attempt, r *rand.Rand) bool {
	var own []*field
	live := 0
	for _, f := range d.fields {
		value, isKnown := f.latest()
		if value != 0 || !isKnown {
			live++
		}
		if value != 0 && isKnown && f.editor == a.editor {
			own = append(own, f)
		}
	}
	var f *field
	switch i := r.IntN(maxOwnFields); {
	case i < len(own):
		f = own[i]
	case live < maxFields:
		d.numFields++
		f = &field{name: "f" + strconv.Itoa(d.numFields), editor: a.editor}
		d.fields = append(d.fields, f)
	default:
		return false
	}
	a.Field = f.name
	if a.From, _ = f.latest(); a.From == 0 || r.Float64() >= removeChance {
		a.To = a.From + 1
	}
	f.steps = append(f.steps, a)
	return true
}

func (d *document) checkpoint(value []byte) (violations []string) {
	found, err := parseDocument(value)
	if err != nil {
		return []string{err.Error()}
	}
	for _, f := range d.fields {
		if allowed := f.allowed(); !slices.Contains(allowed, found[f.name]) {
			violations = append(violations, withAttempts(fmt.Sprintf(
				"field %s is %d, but its edits lead from %d to one of %v (0 means absent)", f.name, found[f.name], f.start, allowed), f.steps))
		}
		f.restart(found[f.name])
		delete(found, f.name)
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		violations = append(violations, fmt.Sprintf("field %s is %d, but an earlier checkpoint found it absent, or nobody added it", name, found[name]))
	}
	d.fields = slices.DeleteFunc(d.fields, func(f *field) bool { return f.start == 0 && len(f.steps) == 0 })
	return violations
}

// latest returns the value after the last step that may count. isKnown is false unless that step was
// acknowledged, and the field then gets no further step, which could overlap with it.
func (f *field) latest() (value int, isKnown bool) {
	for _, a := range slices.Backward(f.steps) {
		if a.mayCount() {
			return a.To, a.answer.Outcome == Acknowledged
		}
	}
	return f.start, true
}

// allowed returns the values that the field may have: the last, and any whose next step is not
// durable. A later step need not win over such a value, since to the handler both have changed its base.
func (f *field) allowed() (values []int) {
	value := f.start
	for _, a := range f.steps {
		if !a.mayCount() {
			continue
		}
		if !a.mustCount() {
			values = append(values, value)
		}
		value = a.To
	}
	return append(values, value)
}

// restart makes a value the field's new start. A step with an unknown outcome is kept for one more
// checkpoint, because a node may still be about to apply it.
func (f *field) restart(value int) {
	last := len(f.steps) - 1
	f.isCarried = !f.isCarried && last >= 0 && f.steps[last].answer.Outcome == Unknown && f.steps[last].From == value
	if f.start = value; f.isCarried {
		f.steps = f.steps[last:]
	} else {
		f.steps = nil
	}
}
