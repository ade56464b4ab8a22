package kv

import (
	"encoding/json"
	"fmt"
)

// CheckSummary counts the laws of a check report: those that a handler must hold and those that are
// merely good, and how many of each were held.
type CheckSummary struct {
	Needed     int `json:"needed"`
	NeededHeld int `json:"needed_held"`
	Good       int `json:"good"`
	GoodHeld   int `json:"good_held"`
	// OtherLimits says that the report names other limits than those that the module is installed
	// with.
	OtherLimits bool `json:"other_limits,omitempty"`
}

// String says it in a few words, such as "ok 14/14" or "2 good broken, with other limits".
func (s CheckSummary) String() string {
	if s.OtherLimits {
		return s.counts() + ", with other limits"
	}
	return s.counts()
}

func (s CheckSummary) counts() string {
	needed, good := s.Needed-s.NeededHeld, s.Good-s.GoodHeld
	switch {
	case needed > 0 && good > 0:
		return fmt.Sprintf("%d needed, %d good broken", needed, good)
	case needed > 0:
		return fmt.Sprintf("%d needed broken", needed)
	case good > 0:
		return fmt.Sprintf("%d good broken", good)
	}
	return fmt.Sprintf("ok %d/%d", s.NeededHeld+s.GoodHeld, s.Needed+s.Good)
}

// MaxCheckBytes bounds a check report.
const MaxCheckBytes = 16 << 10

// CheckReport is what programs read of a check report, such as that of PluginInfo.Check. What else
// stands there is for people.
type CheckReport struct {
	// SHA256 identifies the module that was checked, in hex.
	SHA256 string `json:"sha256"`
	// Limits are those that the module was checked with; when they are not named, they are taken for
	// those that it is installed with.
	Limits *Limits `json:"limits,omitempty"`
	// Laws are one or more.
	Laws []CheckedProperty `json:"laws"`
}

// CheckedProperty is one law of handlers, and what was found of it.
type CheckedProperty struct {
	Name string `json:"name,omitempty"`
	// Needed says that a node relies on it; the others are merely good.
	Needed bool          `json:"needed"`
	State  PropertyState `json:"state"`
	// Problem says how the law is broken.
	Problem string `json:"problem,omitempty"`
}

// PropertyState is what was found of a law.
type PropertyState string

// The states of a law.
const (
	// PropertyHeld: nothing was found that breaks it. That is no proof.
	PropertyHeld PropertyState = "held"
	// PropertyBroken: there is a counterexample.
	PropertyBroken PropertyState = "broken"
	// PropertyNotApplicable: no conflict was found that the law says anything about. It is not counted.
	PropertyNotApplicable PropertyState = "not applicable"
)

// ReadCheck reads the summary of a check report for the module with this SHA-256. The error is
// ErrBadCheck when it is no CheckReport in JSON of at most MaxCheckBytes, or is about another module.
func ReadCheck(report []byte, sha256 string) (CheckSummary, error) {
	var r struct {
		CheckReport

		Laws []countedProperty `json:"laws"`
	}
	if len(report) > MaxCheckBytes {
		return CheckSummary{}, fmt.Errorf("%w (it has %d bytes)", ErrBadCheck, len(report))
	}
	if err := json.Unmarshal(report, &r); err != nil {
		return CheckSummary{}, fmt.Errorf("%w (%w)", ErrBadCheck, err)
	}
	switch {
	case r.SHA256 != sha256:
		return CheckSummary{}, fmt.Errorf("%w (it is about the module %.12q, this one is %.12q)", ErrBadCheck, r.SHA256, sha256)
	case len(r.Laws) == 0:
		return CheckSummary{}, fmt.Errorf("%w (it lists no laws)", ErrBadCheck)
	}
	return countProperties(r.Laws)
}

// countedProperty is what counts of a CheckedProperty. The rest of it is for people, and keeps no report out.
type countedProperty struct {
	Needed bool          `json:"needed"`
	State  PropertyState `json:"state"`
}

func countProperties(properties []countedProperty) (CheckSummary, error) {
	var s CheckSummary
	for _, property := range properties {
		all, held := &s.Good, &s.GoodHeld
		if property.Needed {
			all, held = &s.Needed, &s.NeededHeld
		}
		switch property.State {
		case PropertyHeld:
			*all++
			*held++
		case PropertyBroken:
			*all++
		case PropertyNotApplicable:
		default:
			return CheckSummary{}, fmt.Errorf("%w (the state %.40q of a law is unknown)", ErrBadCheck, property.State)
		}
	}
	return s, nil
}
