package mergerules

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	// maxWarnings bounds the warnings about one configuration, and so the work for their suggestions.
	maxWarnings = 20
	// maxListedNames bounds the members that a warning lists.
	maxListedNames = 8
)

// Warning is about a rule that probably has no effect.
type Warning struct {
	Path string `json:"path"`
	// Suggestion is the path that was probably meant, if there is one. The empty path is the whole document.
	Suggestion *string `json:"suggestion,omitempty"`
	// Message says all of that in one line, with the paths quoted.
	Message string `json:"message"`
}

// Check returns warnings about the first paths that look like JSONPath or a dotted path, or match nothing in
// a sample that has documents. A path that matches is right whatever it looks like, such as "/files/a.txt".
func (r Rules) Check(s Sample) (warnings []Warning) {
	t := newTranslator()
	for _, rule := range r {
		isPointer := rule.Path == "" || rule.Path[0] == '/'
		switch {
		case len(warnings) == maxWarnings:
			return warnings
		case isPointer && len(s.find(Tokens(rule.Path))) > 0:
			warnings = append(warnings, s.checkID(rule)...)
		case t.isForeign(rule.Path):
			warnings = append(warnings, s.warnForeign(t, rule.Path))
		case s.NumDocuments > 0:
			warnings = append(warnings, s.warnUnmatched(rule.Path))
		}
	}
	return warnings
}

func (s *Sample) warnForeign(t translator, path string) Warning {
	w := Warning{Path: path, Message: fmt.Sprintf("the path %q looks like JSONPath or a dotted path, but rules take a JSON Pointer", path)}
	tokens, isExact := t.translate(path)
	if existing, ok := s.nearest(tokens); ok {
		return w.suggesting(existing)
	}
	if isExact {
		return w.suggesting(tokens)
	}
	w.Message += `: name each level, as in "/items/*/price"`
	return w
}

func (s *Sample) warnUnmatched(path string) Warning {
	w := Warning{Path: path, Message: fmt.Sprintf("the path %q matches nothing in %s", path, s.describe())}
	tokens := Tokens(path)
	if existing, ok := s.nearest(tokens); ok {
		return w.suggesting(existing)
	}
	known := 0
	for len(s.find(tokens[:known+1])) > 0 {
		known++
	}
	if names := s.find(tokens[:known]).names(); len(names) > 0 {
		parent := "the top level"
		if known > 0 {
			parent = strconv.Quote(Pointer(tokens[:known]...))
		}
		w.Message += fmt.Sprintf(": %s has %s", parent, list(names))
	}
	return w
}

// checkID warns if a rule matches elements by a member that none of them has.
func (s *Sample) checkID(rule Rule) []Warning {
	member, ok := IDMember(rule.Names)
	elements := s.find(Tokens(rule.Path)).below(wildcard)
	names := elements.names()
	isMissing := ok && len(elements.below(member)) == 0
	if !isMissing || len(names) == 0 || s.NumDocuments == 0 {
		return nil
	}
	message := fmt.Sprintf("no element of %q has the member %q in %s: they have %s", rule.Path, member, s.describe(), list(names))
	return []Warning{{Path: rule.Path, Message: message}}
}

func (w Warning) suggesting(tokens []string) Warning {
	w.Suggestion = new(Pointer(tokens...))
	w.Message += fmt.Sprintf(": did you mean %q?", *w.Suggestion)
	return w
}

func (s *Sample) describe() string {
	if s.NumDocuments == 1 {
		return "a sample of 1 document"
	}
	return fmt.Sprintf("a sample of %d documents", s.NumDocuments)
}

func list(names []string) string {
	quoted := slices.Clone(names[:min(len(names), maxListedNames)])
	for i, name := range quoted {
		quoted[i] = strconv.Quote(name)
	}
	if len(names) > maxListedNames {
		quoted = append(quoted, "…")
	}
	return strings.Join(quoted, ", ")
}
