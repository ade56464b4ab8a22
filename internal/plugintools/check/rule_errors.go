package check

// A rule that returns an error, or throws one, leaves its key unresolved. That may be intended, and is then shown by
// a fixture that expects the error. It may also follow from a value of another type, which a schema can keep out.
// Any other error is a bug.

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
)

const propRuleErrors = "rule-errors"

// missingGlobal returns the message of an error if it says that JavaScript has used a name that the sandbox lacks.
// No input excuses that. For other errors it returns "".
func missingGlobal(message string) string {
	if strings.Contains(message, "ReferenceError: ") {
		return message
	}
	return ""
}

// ruleErrorSearch is the state of the search for an error that no fixture expects.
type ruleErrorSearch struct {
	checker   *checker
	generator *generator
	// expected are the messages that fixtures expect, and ordinary has the values of the other fixtures.
	expected []string
	ordinary *corpus
	property Property
}

// examineRuleErrors calls each rule at least once, even if no fixture reaches it.
func (k *checker) examineRuleErrors(ctx context.Context) (Property, error) {
	s := ruleErrorSearch{
		checker: k, generator: newGenerator(k, propRuleErrors, k.config.Runs), ordinary: emptyCorpus(),
		property: Property{
			Name: propRuleErrors, Needed: true, State: NotApplicable,
			Rule: "no rule fails on values like those of the fixtures, unless a fixture expects that error",
		},
	}
	for _, c := range k.config.Fixtures {
		if c.Want != nil && c.Want.Kind == plugins.Failed {
			s.expected = append(s.expected, c.Want.Message)
		} else {
			s.ordinary.add(c)
		}
	}
	if err := s.tryAll(ctx, s.ordinary.conflicts); err != nil {
		return Property{}, err
	}
	for _, rule := range k.ownRules() {
		if err := s.tryRule(ctx, rule); err != nil {
			return Property{}, err
		}
	}
	return s.property, nil
}

// tryRule lets both sides change the value at a rule's path.
func (s *ruleErrorSearch) tryRule(ctx context.Context, rule string) error {
	path := mergerules.Tokens(rule)
	site := s.checker.siteOfRule(s.ordinary, path)
	if site.numFound == 0 {
		return s.tryUnknownRule(ctx, rule, site)
	}
	if site.numFound == 1 {
		site.second = site.first
	}
	return s.tryAll(ctx, site.conflicts(s.generator, site.second))
}

// tryAll stops at the first conflict on which a rule fails unexpectedly.
func (s *ruleErrorSearch) tryAll(ctx context.Context, conflicts []plugins.Input) error {
	for _, in := range conflicts {
		if s.property.State == Broken {
			break
		}
		failure, _, err := s.call(ctx, in)
		if err != nil {
			return err
		}
		if failure != "" {
			s.fail(in, failure, "correct the rule, or add a fixture that expects this error")
		}
	}
	return nil
}

// tryUnknownRule is for a path at which no fixture has a value, so that its type is unknown. The rule must
// succeed on a value of some type.
func (s *ruleErrorSearch) tryUnknownRule(ctx context.Context, rule string, site ruleSite) error {
	if s.property.State == Broken {
		return nil
	}
	var failed plugins.Input
	var lastFailure string
	for _, value := range append(strangeValues(), site.first) {
		document := site.documentWith(value)
		in := withValues(s.generator.conflict(2), [][]byte{document, document})
		in.New = true
		failure, isReached, err := s.call(ctx, in)
		isOwnFailure := strings.HasPrefix(failure, fmt.Sprintf("the rule for %.200q", rule))
		if err != nil || isReached && !isOwnFailure {
			return err
		}
		if isOwnFailure {
			failed = in
			lastFailure = failure
		}
	}
	if lastFailure != "" {
		s.fail(failed, lastFailure, "it fails on values of every type: correct the rule, or add a fixture with a value for it")
	}
	return nil
}

// call returns the error of a rule, unless it is expected, and whether any rule has run.
func (s *ruleErrorSearch) call(ctx context.Context, in plugins.Input) (failure string, isReached bool, _ error) {
	o, err := s.checker.call(ctx, in)
	if err != nil || o.ownFuel == 0 {
		return "", false, err
	}
	s.property.State = Held
	s.property.Count++
	isExpected := func(part string) bool { return strings.Contains(o.verdict.Message, part) }
	if o.verdict.Kind != plugins.Failed || slices.ContainsFunc(s.expected, isExpected) {
		return "", true, nil
	}
	return o.verdict.Message, true, nil
}

func (s *ruleErrorSearch) fail(in plugins.Input, failure, advice string) {
	s.property.State = Broken
	s.property.Problem = truncate(failure, maxProblem)
	s.property.Note = advice
	s.property.Counterexample = new(fixture.New(propRuleErrors, in))
}
