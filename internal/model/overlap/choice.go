package overlap

// Choosing a side.
//
// A person who disagrees with the handler about one overlap wants the key's current value, with what another
// side had at that place. The key may have been edited since the merge, so the place is followed twice: from
// the call's result to the side, and to the current value. The side's bytes are then spliced into the current
// value, so that nothing else is encoded again.
//
// A wrong choice would lose somebody's work, whereas without a choice the person can still edit the key. So
// there is none if either step is uncertain, or if the place has since been given a value that the merge
// does not know. There is also none that would change the inputs of a derived field, which only the handler can compute.

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/kv"
)

// maxChoiceBytes bounds the values of the choices for one overlap. The last one may exceed it.
const maxChoiceBytes = 16 << 20

// Choice is the value that a key gets if one side wins an overlap.
type Choice struct {
	// Side is an index into the overlap's Sides.
	Side int
	// Value is nil if the key is to be deleted.
	Value []byte
}

// Choices returns the sides that can be chosen for one of a conflict's Details, and that would change the
// key's current value. That is nil if the key is absent.
func Choices(c kv.Conflict, o kv.Overlap, current []byte) (choices []Choice) {
	call := callOf(c, o)
	if call == nil || c.Type != "" {
		return nil
	}
	m := &merge{MergeCall: call, describer: &Describer{Config: cmp.Or(c.Rules, c.Config)}}
	rules, size := mergerules.Parse(c.Rules), 0
	for side := range call.Versions {
		value, ok := m.choose(o.Place, firstSide+side, current)
		ok = ok && !rules.HasOutdatedField(value, current, call.Versions[side].Value)
		if ok && !isSameValue(value, current) && size < maxChoiceBytes {
			choices, size = append(choices, Choice{Side: side, Value: value}), size+len(value)
		}
	}
	return choices
}

// callOf returns the call that reported an overlap, or nil if the conflict no longer lists it.
func callOf(c kv.Conflict, o kv.Overlap) *kv.MergeCall {
	if len(c.Calls) == 0 && c.NumCalls <= 1 {
		return &kv.MergeCall{Versions: c.Versions, Base: c.Base, Verdict: c.Verdict, Value: c.Value}
	}
	i := o.Call - 1 - (c.NumCalls - len(c.Calls))
	if i < 0 || i >= len(c.Calls) {
		return nil
	}
	return &c.Calls[i]
}

func isSameValue(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }

// choose returns the current value with what one of the merge's documents has at a place.
func (m *merge) choose(place string, doc int, current []byte) (_ []byte, ok bool) {
	hasDelete := slices.ContainsFunc(m.Versions, func(v kv.Version) bool { return v.Deleted })
	line, err := strconv.Atoi(place)
	switch {
	case place == "", m.Value == nil, err == nil && hasDelete:
		return m.chooseWhole(doc, current)
	case current == nil, isConverted(m.Value, current):
		return nil, false
	case err == nil:
		return m.chooseLines(line-1, doc, current)
	case place[0] == '/':
		return m.chooseJSON(place, doc, current)
	}
	return nil, false
}

// isConverted reports whether a document has got another shape since a merge. A side's member may have been renamed.
func isConverted(merged, current []byte) bool {
	isObject := func(value []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(value), []byte("{")) }
	if !isObject(merged) || !isObject(current) {
		return false
	}
	shape := member(current, "shape")
	_, err := strconv.Atoi(string(shape))
	return err == nil && !bytes.Equal(shape, member(merged, "shape"))
}

// chooseWhole returns a side's whole value, if the current one is the result or a side.
func (m *merge) chooseWhole(doc int, current []byte) (_ []byte, ok bool) {
	values := [][]byte{m.Value}
	if m.Value == nil && m.Verdict != string(kv.VerdictDelete) {
		values[0] = []byte{}
	}
	for _, v := range m.Versions {
		if v.Deleted {
			values = append(values, nil)
		} else {
			values = append(values, append([]byte{}, v.Value...))
		}
	}
	return values[1+doc-firstSide], slices.ContainsFunc(values, func(value []byte) bool { return isSameValue(value, current) })
}
