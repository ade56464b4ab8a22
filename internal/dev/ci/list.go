//go:build unix

package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml"
)

// listFile has the steps. Its opening comment describes the fields.
const listFile = ".ci/steps.yaml"

// The suites that a step can be in.
const (
	suiteGate  = "gate"
	suiteCheck = "check"
	suiteLong  = "long"
)

type list struct {
	Deadline time.Duration
	Packages []string
	Inputs   []string
	Parts    []part
	Steps    []step
}

type step struct {
	Name, About  string
	In           []string
	Run, Release string
	Limit        time.Duration
	Needs        []string
	Packages     []string
	Inputs       *inputs
	Split        bool

	// A step that results from splitting has a part, and the name of the step that was split.
	part  *part
	whole string
}

// readList reads and validates a list.
func readList(file string) (list, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return list{}, err
	}
	var l list
	if err := yaml.UnmarshalWithOptions(text, &l, yaml.Strict()); err != nil {
		return list{}, fmt.Errorf("%s: %w", file, err)
	}
	if l.Deadline <= 0 {
		return list{}, fmt.Errorf("%s: the deadline is required", file)
	}
	if l.Steps, err = l.splitSteps(); err != nil {
		return list{}, fmt.Errorf("%s: %w", file, err)
	}
	for i, s := range l.Steps {
		if err := s.validate(l.Steps[:i]); err != nil {
			return list{}, fmt.Errorf("%s: step %q: %w", file, s.Name, err)
		}
	}
	return l, nil
}

func (s step) validate(earlier []step) error {
	switch {
	case s.Name == "", s.About == "", s.Run == "":
		return errors.New("name, about and run are required")
	case indexOf(earlier, s.Name) >= 0:
		return errors.New("the name is used twice")
	case s.isIn(suiteGate) == s.isIn(suiteLong):
		return errors.New("it must be either in gate or in long")
	case s.isIn(suiteLong) != (s.Limit > 0):
		return errors.New("a long step requires a limit, and a step of the gate has only the gate's deadline")
	}
	for _, suite := range s.In {
		if !slices.Contains([]string{suiteGate, suiteCheck, suiteLong}, suite) {
			return fmt.Errorf("there is no suite %q", suite)
		}
	}
	for _, name := range s.Needs {
		switch i := indexOf(earlier, name); {
		case i < 0:
			return fmt.Errorf("it needs %q, which is not an earlier step", name)
		case s.isIn(suiteGate) && earlier[i].isIn(suiteLong):
			return fmt.Errorf("it needs %q, which would bring a long step into the gate", name)
		}
	}
	return nil
}

func (s step) isIn(suite string) bool { return slices.Contains(s.In, suite) }

func (s step) isCalled(name string) bool { return name == s.Name || s.Split && name == s.whole }

// releaseScript returns what a release runs.
func (s step) releaseScript() string { return cmp.Or(s.Release, s.Run) }

func indexOf(steps []step, name string) int {
	return slices.IndexFunc(steps, func(s step) bool { return s.Name == name })
}

// in returns the steps of a suite, in the order of the list.
func (l list) in(suite string) []step {
	return slices.DeleteFunc(slices.Clone(l.Steps), func(s step) bool { return !s.isIn(suite) })
}

// named returns the steps of these names, in the order of the list. The name of a split step means all its parts.
func (l list) named(names []string) ([]step, error) {
	for _, name := range names {
		if !slices.ContainsFunc(l.Steps, func(s step) bool { return s.isCalled(name) }) {
			return nil, fmt.Errorf("there is no step %q: see --list", name)
		}
	}
	return slices.DeleteFunc(slices.Clone(l.Steps), func(s step) bool { return !slices.ContainsFunc(names, s.isCalled) }), nil
}

// withNeeds returns a step after all that it needs, directly or not, in the order of the list.
func (l list) withNeeds(s step) []step {
	var steps []step
	wanted := []string{s.Name}
	for _, candidate := range slices.Backward(l.Steps) {
		if slices.Contains(wanted, candidate.Name) {
			steps = append(steps, candidate)
			wanted = append(wanted, candidate.Needs...)
		}
	}
	slices.Reverse(steps)
	return steps
}

// explain prints every step.
func (l list) explain(out printer) {
	for _, s := range l.Steps {
		out.printf("%s (%s): %s\n", s.Name, strings.Join(s.In, ", "), s.About)
		out.field("runs", s.Run)
		out.field("release", s.Release)
		out.field("needs", s.Needs...)
		out.field("installs", s.Packages...)
	}
}
