package value

// Increments, for a handler of whole values that cannot tell them from other changes.
//
// A side that has only incremented a counter still has all the lines of its base. Its difference can be added
// to whatever number the other side has, as if the increments had come last. So it is enough that one side
// is a stored value, and the other may be the bare result of an earlier call.

import (
	"bytes"
	"slices"
	"strings"
)

// AddIncrements adds up the counter, or each field, that both sides have changed and at least one has only
// incremented. The newer side gets the sum, and the older one the base, so a three-way merge has nothing to
// choose there. The sides may become bare.
//
// It returns the JSON Pointers of the counters that it could not add although they are equal, since a
// handler would take those for one change.
func AddIncrements(older, newer, base *Value) (unadded []string) {
	if older.Kind != Hash || newer.Kind != Hash {
		switch sum, isDoubtful := addedUp(older, newer, base); {
		case isDoubtful:
			return []string{""}
		case sum != nil:
			*older = *base
			*newer, _ = parseCounter(sum)
		}
		return nil
	}
	var names [][]byte
	for name := range newer.Fields() {
		names = append(names, name)
	}
	for _, name := range names {
		was := base.Field(name)
		switch sum, isDoubtful := addedUp(new(older.Field(name)), new(newer.Field(name)), &was); {
		case isDoubtful:
			unadded = append(unadded, "/"+strings.ReplaceAll(strings.ReplaceAll(string(name), "~", "~0"), "/", "~1"))
		case sum != nil:
			if base.Kind != Hash || !was.Exists() {
				was = NewString(sum) // without the field, the hash might look deleted
			}
			older.writeField(Author{}, 0, name, NewString(was.Text()))
			newer.writeField(Author{}, 0, name, NewString(sum))
		}
	}
	return unadded
}

// addedUp returns the number that has the changes of both sides, or nil.
func addedUp(a, b, base *Value) (sum []byte, isDoubtful bool) {
	if a.Kind != Counter && b.Kind != Counter || bytes.Equal(a.Text(), base.Text()) || bytes.Equal(b.Text(), base.Text()) {
		return nil, false
	}
	x, y, was := a.numberLines(), b.numberLines(), base.numberLines()
	switch {
	case x == nil || y == nil:
		return nil, false
	case a.Kind == Counter && onlyAddsTo(x, was), b.Kind == Counter && onlyAddsTo(y, was):
		return decimalSum(x).plus(decimalSum(y)).minus(decimalSum(was)).text(), false
	}
	return nil, bytes.Equal(a.Text(), b.Text())
}

// numberLines returns nil unless the value is a number.
func (v *Value) numberLines() []line {
	if !v.IsString() || v.mergesAs() != Counter && !v.isFloatString() {
		return nil
	}
	return v.asLines()
}

// onlyAddsTo reports whether a counter has come from its base by nothing but increments.
func onlyAddsTo(lines, base []line) bool {
	start := func(all []line) decimal {
		return decimalSum(slices.DeleteFunc(slices.Clone(all), func(l line) bool { return !l.isSet() }))
	}
	isGone := func(was line) bool {
		return !was.isSet() && !was.isRemoved() &&
			!slices.ContainsFunc(lines, func(l line) bool { return l.writerID == was.writerID && l.removed.upTo == was.removed.upTo })
	}
	return start(lines).compare(start(base)) == 0 && !slices.ContainsFunc(base, isGone)
}
