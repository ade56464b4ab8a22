// Package ecma matches the patterns of JSON Schema, which are regular expressions of ECMA-262 with the flag u, in
// time proportional to the pattern's size times the text's length.
//
// A pattern is translated to the syntax of RE2 (translate.go), and package regexp matches it. That has no lookaheads
// or lookbehinds, so patterns with them get an automaton of their own (lookaround.go). Backreferences are refused.
//
// Schemas of version 0.2.0 are in RE2, so what only RE2 has, such as (?i) and [[:alpha:]], keeps its meaning.
package ecma

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
)

// Pattern is a parsed pattern.
type Pattern struct {
	translated string
	tree       *syntax.Regexp
}

// Matcher reports whether a pattern matches any part of a text. It is safe for concurrent use.
type Matcher interface{ MatchString(text string) bool }

// Parse parses a pattern. An error names what is not supported.
func Parse(text string) (*Pattern, error) {
	if pairedBrackets.MatchString(text) && !bracketClass.MatchString(text) {
		if p, err := parse(text, dialect{hasEmptyClasses: true}); err == nil {
			return p, nil
		}
	}
	return parse(text, dialect{})
}

func parse(text string, d dialect) (*Pattern, error) {
	translated, err := translate(text, d)
	if err != nil {
		return nil, err
	}
	tree, err := syntax.Parse(translated, syntax.Perl)
	if mistake, ok := errors.AsType[*syntax.Error](err); ok {
		return nil, explain(mistake, text)
	}
	return &Pattern{translated, tree}, nil
}

func explain(mistake *syntax.Error, text string) error {
	switch {
	case mistake.Code == syntax.ErrInvalidRepeatSize:
		return fmt.Errorf("the repetition %.30s is reversed or exceeds 1000 in all, so use minLength and maxLength", mistake.Expr)
	case mistake.Code == syntax.ErrInvalidCharRange && strings.HasPrefix(strings.ToLower(mistake.Expr), `\p`):
		return fmt.Errorf("the property %.40s is not supported, so use a general category, a script or ranges", mistake.Expr)
	case strings.Contains(text, mistake.Expr):
		return fmt.Errorf("%s: %.60s", mistake.Code, mistake.Expr)
	}
	return errors.New(mistake.Code.String()) // the user would not recognise the translation
}

func isRE2(text string) bool {
	_, err := syntax.Parse(text, syntax.Perl)
	return err == nil
}

// Instructions estimates the size of the pattern without compiling it, which may take over 100 MiB.
func (p *Pattern) Instructions() int { return instructionsOf(p.tree) }

func instructionsOf(r *syntax.Regexp) int {
	n := 1
	if r.Op == syntax.OpLiteral {
		n = len(r.Rune)
	}
	for _, sub := range r.Sub {
		n += instructionsOf(sub)
	}
	return n * max(1, r.Min, r.Max)
}

// HasLookarounds reports whether the pattern has a lookahead or lookbehind. Matching then always reads the whole
// text, and takes a byte of memory for each character and lookaround.
func (p *Pattern) HasLookarounds() bool { return hasLookarounds(p.tree) }

func hasLookarounds(r *syntax.Regexp) bool {
	return r.Name != "" || slices.ContainsFunc(r.Sub, hasLookarounds)
}

// Compile returns the pattern's matcher. Check Instructions first.
func (p *Pattern) Compile() (Matcher, error) {
	if p.HasLookarounds() {
		return newAutomaton(p.tree, ""), nil
	}
	compiled, err := regexp.Compile(p.translated)
	if err != nil {
		return nil, fmt.Errorf("compile the pattern: %w", err)
	}
	return compiled, nil
}
