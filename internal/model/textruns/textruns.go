// Package textruns hides the runs of typed text from whatever should see only a document's data.
//
// A page keeps the IDs of a string's characters in a member beside it, as in {"note":"Hi","note~":"RUNS"}. Only pages
// and json-merge use them; testdata/FORMATS.md defines them. A member x~ is runs only if all of this is true:
//
//   - The object has one member x, which is a string with the rule prose, and one member x~.
//   - The value has the form of runs, without escapes and within their bound.
//
// Any other member is ordinary data. So a client cannot get a value past a schema or a check by naming it like runs.
// Runs need not fit their string, since a program that knows none changes only that.
package textruns

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/mergerules"
)

// Rules says which strings have the rule prose. The zero Rules has none.
type Rules struct {
	// paths has those that say how to merge a value, the most specific ones first.
	paths []path
	// isAny takes every string for prose.
	isAny bool
	// prefix is the place of the values that the methods get.
	prefix []string
}

type path struct {
	tokens  []string
	isProse bool
}

// Parse reads a configuration of json-merge.
func Parse(config string) Rules {
	var r Rules
	for _, rule := range mergerules.Parse(config) {
		if slices.ContainsFunc(rule.Names, mergesValue) {
			r.paths = append(r.paths, path{mergerules.Tokens(rule.Path), slices.Contains(rule.Names, "prose")})
		}
	}
	if !slices.ContainsFunc(r.paths, func(p path) bool { return p.isProse }) {
		return Rules{}
	}
	slices.SortStableFunc(r.paths, func(a, b path) int { return slices.CompareFunc(a.tokens, b.tokens, wildcardsLast) })
	return r
}

func mergesValue(rule string) bool {
	return rule != "own" && rule != "delete-wins" && rule != "edit-wins"
}

func wildcardsLast(a, b string) int {
	switch {
	case (a == "*") == (b == "*"):
		return 0
	case a == "*":
		return 1
	}
	return -1
}

// At returns the rules for the value at a JSON Pointer.
func (r Rules) At(pointer string) Rules {
	r.prefix = mergerules.Tokens(pointer)
	return r
}

func (r Rules) isProse(tokens []string) bool {
	matches := func(pattern, token string) bool { return pattern == "*" || pattern == token }
	i := slices.IndexFunc(r.paths, func(p path) bool { return slices.EqualFunc(p.tokens, tokens, matches) })
	return r.isAny || i >= 0 && r.paths[i].isProse
}

// MayHave is a quick test. If it is false, a text has no runs.
func MayHave(text []byte) bool {
	return bytes.Contains(text, []byte(`~"`)) || bytes.Contains(text, []byte(`\u007`))
}

// Strip is [Rules.Strip] for any string, whatever its rule. It is for what outlasts a change of the rules, such as
// a history, an index or a document of an earlier shape. Other values must not lose more than their runs before a check.
func Strip(value []byte) []byte { return Rules{isAny: true}.Strip(value) }

// Strip returns a value without its runs. That is the value itself if it has none, or is not JSON.
func (r Rules) Strip(value []byte) []byte {
	return r.remove(value, func(o *object, m member) bool {
		_, isRuns := r.textOf(o, m)
		return isRuns
	})
}

// WithoutOrphans removes what has the form of runs, but no string beside it. It is for a value from which a string has
// just been taken.
func WithoutOrphans(value []byte) []byte {
	return Rules{isAny: true}.remove(value, func(o *object, m member) bool {
		text, isFound := o.only(strings.TrimSuffix(m.name, "~"))
		return hasForm(m.value(value)) && (!isFound || !text.canHaveRuns(value))
	})
}

// remove removes some of the members whose names end in a tilde.
func (r Rules) remove(value []byte, isRemoved func(*object, member) bool) []byte {
	if !r.mayApplyTo(value) {
		return value
	}
	var cuts []replacement
	r.eachObject(value, func(o *object) {
		isAnyKept := false
		for i, m := range o.members {
			switch {
			case !strings.HasSuffix(m.name, "~") || !isRemoved(o, m):
				isAnyKept = true
			case isAnyKept: // it takes the comma before it
				cuts = append(cuts, replacement{start: o.members[i-1].end, end: m.end})
			case i+1 < len(o.members):
				cuts = append(cuts, replacement{start: m.start, end: o.members[i+1].start})
			default:
				cuts = append(cuts, replacement{start: m.start, end: m.end})
			}
		}
	})
	return replace(value, cuts)
}

func (r Rules) mayApplyTo(value []byte) bool { return (r.isAny || r.paths != nil) && MayHave(value) }

// textOf returns the string of which a member has the runs.
func (r Rules) textOf(o *object, m member) (text member, isRuns bool) {
	name, hasTilde := strings.CutSuffix(m.name, "~")
	if !hasTilde {
		return member{}, false
	}
	_, isUnique := o.only(m.name)
	text, isFound := o.only(name)
	isBesideText := isUnique && isFound && text.canHaveRuns(o.document)
	return text, isBesideText && hasForm(m.value(o.document)) && r.isProse(append(o.path, name))
}

// Restore gives the strings of a value the runs that they have in an earlier one, as far as their texts are the same.
func (r Rules) Restore(value, earlier []byte) []byte { return r.restore(value, earlier, r) }

// RestoreMoved is the inverse of the function [Strip]. The strings may have had other places, and so other rules.
func (r Rules) RestoreMoved(value, earlier []byte) []byte {
	return r.restore(value, earlier, Rules{isAny: true})
}

func (r Rules) restore(value, earlier []byte, earlierRules Rules) []byte {
	if !earlierRules.mayApplyTo(earlier) {
		return value
	}
	runsByText := earlierRules.runsByText(earlier)
	var insertions []replacement
	r.eachObject(value, func(o *object) {
		for _, m := range o.members {
			_, isUnique := o.only(m.name)
			if hasRoom := isUnique && m.canHaveRuns(value) && !o.has(m.name+"~"); !hasRoom {
				continue
			}
			if runs, isKnown := runsByText[decode(m.value(value))]; isKnown && r.isProse(append(o.path, m.name)) {
				added := slices.Concat([]byte(","), value[m.start:m.nameEnd-1], []byte(`~":`), runs)
				insertions = append(insertions, replacement{start: m.end, end: m.end, text: added})
			}
		}
	})
	return replace(value, insertions)
}

func (r Rules) runsByText(document []byte) map[string][]byte {
	all := map[string][]byte{}
	r.eachObject(document, func(o *object) {
		for _, m := range o.members {
			if text, isRuns := r.textOf(o, m); isRuns {
				all[decode(text.value(document))] = m.value(document)
			}
		}
	})
	return all
}

type replacement struct {
	start, end int
	text       []byte
}

// replace applies replacements that do not overlap.
func replace(value []byte, all []replacement) []byte {
	if len(all) == 0 {
		return value
	}
	slices.SortFunc(all, func(a, b replacement) int { return cmp.Compare(a.start, b.start) })
	out, done := make([]byte, 0, len(value)), 0
	for _, r := range all {
		out = append(append(out, value[done:r.start]...), r.text...)
		done = r.end
	}
	return append(out, value[done:]...)
}
