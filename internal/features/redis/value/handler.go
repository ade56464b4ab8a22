package value

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/zeebo/xxh3"
)

// Conflict is a string or a field that was written concurrently.
type Conflict struct {
	// KeySuffix is empty for a string. For a field it is a zero byte and the field's name.
	KeySuffix string
	// Sides are two or more different strings or tombstones, oldest first.
	Sides []Side
	// Base is what they have replaced: a string, a counter or a tombstone. It is Absent if there was
	// nothing, and nil if that is not known.
	Base *Value
}

// Side is one version in a Conflict.
type Side struct {
	Value

	// Sibling is the index of the sibling that it comes from.
	Sibling int
}

// Handler decides a conflict, with the result of NewString or Deleted.
type Handler func(Conflict) (verdict Value, isDecided bool)

// Resolve is like Merge, but lets a handler decide between strings, and between the strings of each
// field. base is the siblings' common ancestor, as in Conflict. Resolve stops at the first conflict
// that the handler does not decide, and then returns no value.
func Resolve(siblings []Value, base *Value, handle Handler) (_ Value, isDecided bool) {
	merged, plain := Merge(siblings), make([]Value, len(siblings))
	for i := range siblings {
		plain[i] = siblings[i].asPlain()
	}
	switch {
	case !slices.ContainsFunc(plain, func(s Value) bool { return s.Kind > String }):
		return resolveStrings(merged, plain, base, handle)
	case merged.Kind == Hash:
		return resolveFields(merged, siblings, base, handle)
	}
	return merged, true
}

func resolveStrings(merged Value, siblings []Value, base *Value, handle Handler) (_ Value, isDecided bool) {
	if len(siblings) == 0 {
		return merged, true
	}
	if base != nil {
		base = new(base.asPlain())
	}
	var sides []Side
	var written []Value
	latest := slices.MaxFunc(siblings, compareAge)
	for i, s := range siblings {
		hasOnlyNewExpiry := s.Kind == String && base != nil && s.Created <= base.Created
		if !hasOnlyNewExpiry && !s.hasExpiredBefore(&latest) {
			sides, written = append(sides, Side{s, i}), append(written, s)
		}
	}
	if sides = distinct(sides); len(sides) < 2 {
		return merged, true
	}
	if base != nil && base.fields != nil {
		base = nil
	}
	verdict, isDecided := handle(Conflict{Sides: sides, Base: base})
	verdict.stampIfNew(latest.Created + 1)
	verdict.Expires = latestExpiry(written)
	return verdict, isDecided
}

// NeedsHandler reports whether Resolve would call its handler.
func NeedsHandler(siblings []Value, base *Value) bool {
	_, isDecided := Resolve(siblings, base, func(Conflict) (Value, bool) { return Value{}, false })
	return !isDecided
}

func resolveFields(merged Value, siblings []Value, base *Value, handle Handler) (_ Value, isDecided bool) {
	var names [][]byte
	var verdicts []Value
	for record := range merged.fields.each {
		name := nameOf(record)
		sides := sidesOf(name, merged.fields.decodeField(record, nil), siblings)
		if len(sides) < 2 {
			continue
		}
		conflict := Conflict{KeySuffix: "\x00" + string(name), Sides: sides}
		if base != nil {
			conflict.Base = new(base.Field(name))
		}
		verdict, isDecided := handle(conflict)
		if !isDecided {
			return Value{}, false
		}
		names, verdicts = append(names, name), append(verdicts, verdict)
	}
	by, generation := merged.fields.authorOf(verdicts), merged.generation()
	for i, verdict := range verdicts {
		if verdict.Exists() {
			merged.writeField(by, generation, names[i], verdict)
		} else {
			merged.RemoveField(names[i])
		}
	}
	return merged, true
}

// sidesOf returns the different strings among a field's entries, or nil if any is a counter.
func sidesOf(name []byte, entries []entry, siblings []Value) (sides []Side) {
	for _, e := range entries {
		if len(entries) == 1 || e.value().Kind != String {
			return nil
		}
		from := slices.IndexFunc(siblings, func(s Value) bool { return s.fields.has(name, e.dot) })
		sides = append(sides, Side{e.value(), max(from, 0)})
	}
	return distinct(sides)
}

// distinct sorts sides by age, and keeps the latest of equal ones.
func distinct(sides []Side) (out []Side) {
	slices.SortStableFunc(sides, func(a, b Side) int { return cmp.Compare(a.Created, b.Created) })
	for i, s := range sides {
		if !slices.ContainsFunc(sides[i+1:], func(later Side) bool { return later.Kind == s.Kind && bytes.Equal(later.text, s.text) }) {
			out = append(out, s)
		}
	}
	return out
}

// authorOf returns the author of a handler's verdicts. They need dots of their own, which must be the
// same at every node that resolves the same siblings in the same way, and differ otherwise.
func (c *collection) authorOf(verdicts []Value) (by Author) {
	for _, w := range c.writers {
		by = Author{Origin: xxh3.HashSeed(w.appendTo(nil), by.Origin), Stamp: max(by.Stamp, w.last)}
	}
	for _, v := range verdicts {
		by.Origin = xxh3.HashSeed(v.text, by.Origin+uint64(v.Kind))
	}
	return by
}
