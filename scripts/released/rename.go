package main

import (
	"cmp"
	"regexp"
)

// typeName matches a qualified name in the detail of a feature.
var typeName = regexp.MustCompile(`\w[\w./-]*\.\w+`)

// describe returns the API of a module, and calls each released type by its name in the lists.
func describe(m *module, released []feature) api {
	w := walk(m)
	r := renames{releasedName: map[string]string{}, isPaired: map[string]bool{}}
	r.pairByName(m, w.reached, released)
	for {
		// The members of a newly paired type can lead to more pairs.
		current := r.apply(w.features)
		if !r.pairByUse(current, released) {
			return current
		}
	}
}

// renames pairs today's types with released ones. It is one to one, because merging two types
// breaks a type switch, and splitting one breaks an assignment.
type renames struct {
	releasedName map[string]string // by today's name
	isPaired     map[string]bool   // by released name
}

func (r renames) maybePair(current, released string) bool {
	if r.releasedName[current] != "" || r.isPaired[released] {
		return false
	}
	r.releasedName[current] = released
	r.isPaired[released] = true
	return true
}

// pairByName pairs the types whose released name still exists, possibly as an alias.
func (r renames) pairByName(m *module, reached map[string]bool, released []feature) {
	for _, f := range released {
		for _, name := range typeName.FindAllString(f.detail, -1) {
			if declared, ok := m.resolve(name); ok && reached[declared] {
				r.maybePair(declared, name)
			}
		}
	}
}

// pairByUse pairs a hidden type with the type that has taken its place in a feature. It reports
// whether it has found a new pair.
func (r renames) pairByUse(current api, released []feature) (found bool) {
	details := map[feature]string{}
	for f := range current {
		details[withoutTypeNames(f)] = f.detail
	}
	for _, f := range released {
		oldNames := typeName.FindAllString(f.detail, -1)
		for i, name := range typeName.FindAllString(details[withoutTypeNames(f)], -1) {
			// In current, a type that is already paired appears under its released name.
			isCandidate := isHidden(oldNames[i]) && !r.isPaired[name]
			if isCandidate {
				found = r.maybePair(name, oldNames[i]) || found
			}
		}
	}
	return found
}

func withoutTypeNames(f feature) feature {
	f.detail = typeName.ReplaceAllString(f.detail, "?")
	return f.strongest()
}

func (r renames) apply(features api) api {
	rename := func(name string) string { return cmp.Or(r.releasedName[name], name) }
	renamed := api{}
	for f, object := range features {
		// What a name denotes is a fact about that name, and not about the type.
		if f.kind != kindDenotes {
			f.owner = rename(f.owner)
		}
		f.detail = typeName.ReplaceAllStringFunc(f.detail, rename)
		renamed[f] = object
	}
	return renamed
}
