package check

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// State is the result of testing a property.
type State = kv.PropertyState

// The states of a property.
const (
	Held          = kv.PropertyHeld
	Broken        = kv.PropertyBroken
	NotApplicable = kv.PropertyNotApplicable
)

// Report is the result of a check. Its JSON form is saved next to the module and installed with it,
// and programs read it as a kv.CheckReport.
type Report struct {
	// SHA256 identifies the module, in hex.
	SHA256 string `json:"sha256"`
	// Functions lists the functions that the module exports: "command", "query" or both.
	Functions []string `json:"functions,omitempty"`
	// Merge is kv.MergeThreeWay if the handler was checked for three-way tables, and otherwise empty.
	Merge kv.MergeMode `json:"merge,omitempty"`
	// UsesBase reports that the handler was not checked as three-way, although its results depend on
	// the base. Without that mode it can lose edits.
	UsesBase bool `json:"uses_base,omitempty"`
	// Deletes reports that a fixture has a delete, which a handler receives only in a table with
	// visible deletes.
	Deletes bool `json:"deletes,omitempty"`
	// Rewriter is the version of the host's rewriter. The fuel figures are valid only for that
	// version.
	Rewriter int `json:"rewriter"`
	// Limits are the limits of the check. With other limits the handler may behave differently.
	Limits Limits `json:"limits"`
	// Time is when the check was made, in UTC.
	Time time.Time `json:"time"`
	Seed uint64    `json:"seed"`
	// Runs is the number of conflicts generated per property. Calls is the total number of calls
	// of the plugin.
	Runs  int `json:"runs"`
	Calls int `json:"calls"`
	// Fixtures and Recorded are how many cases were given.
	Fixtures int  `json:"fixtures"`
	Recorded int  `json:"recorded"`
	Fuel     Fuel `json:"fuel"`
	// FuelPerByte is the fuel that the handler needs for each byte of input, measured on two values of
	// ValueBytes each. Those are the largest that it merged, of at most about 1 MiB. Both are 0 if it
	// merged none.
	FuelPerByte uint64     `json:"fuel_per_byte,omitempty"`
	ValueBytes  int        `json:"value_bytes,omitempty"`
	Laws        []Property `json:"laws"`
}

// Limits are those that the handler was run with, defaults filled.
type Limits struct {
	MemoryBytes uint64 `json:"memory_bytes"`
	Fuel        uint64 `json:"fuel"`
	OutputBytes uint64 `json:"output_bytes"`
	// MemoryPerByte and FuelPerByte are added for each byte of a handler's input.
	MemoryPerByte uint64 `json:"memory_per_byte,omitempty"`
	FuelPerByte   uint64 `json:"fuel_per_byte,omitempty"`
	// Reset is plugins.ResetNone if the handler is to be installed that way.
	Reset plugins.Reset `json:"reset"`
}

// Fuel summarises the fuel of the calls that did not trap.
type Fuel struct {
	// P99 is the 99th percentile, and Max the maximum.
	P99 uint64 `json:"p99"`
	Max uint64 `json:"max"`
}

// Property is one property and its result.
type Property struct {
	Name string `json:"name"`
	// Needed marks a required property, which nodes rely on. The others are recommended.
	Needed bool `json:"needed"`
	// Rule states the property in one sentence.
	Rule  string `json:"rule"`
	State State  `json:"state"`
	// Count is the number of conflicts or calls on which the property was tested.
	Count int `json:"count"`
	// Problem describes the violation, and Note adds other information.
	Problem string `json:"problem,omitempty"`
	Note    string `json:"note,omitempty"`
	// Counterexample is a small conflict that violates the property, for pasting into a fixture
	// file. It is nil if the violation does not depend on one conflict, or if it is about size.
	//
	// If it traps or has an expectation, it fails as a fixture until the handler is fixed. If it
	// does neither, the property requires two results to be equal, and Problem gives both. There,
	// f(a, b) stands for the handler's result for a and b.
	Counterexample *fixture.Case `json:"counterexample,omitempty"`
}

// OK reports whether all required properties hold.
func (r *Report) OK() bool {
	return !slices.ContainsFunc(r.Laws, func(l Property) bool { return l.Needed && l.State == Broken })
}

// Broken returns the names of the violated properties, in the order of the report.
func (r *Report) Broken() []string {
	var names []string
	for _, l := range r.Laws {
		if l.State == Broken {
			names = append(names, l.Name)
		}
	}
	return names
}

// Summary returns a one-line summary: "ok: 7 of 7 required properties held, 8 of 9 recommended
// (broken: associativity)". Properties that do not apply are not counted.
func (r *Report) Summary() string {
	var applied, held [2]int
	for _, l := range r.Laws {
		i := 0
		if l.Needed {
			i = 1
		}
		switch l.State {
		case Held:
			held[i]++
			applied[i]++
		case Broken:
			applied[i]++
		case NotApplicable:
		}
	}
	word, list := "ok", ""
	if !r.OK() {
		word = "broken"
	}
	if broken := r.Broken(); len(broken) > 0 {
		list = " (broken: " + strings.Join(broken, ", ") + ")"
	}
	return fmt.Sprintf("%s: %d of %d required properties held, %d of %d recommended%s", word, held[1], applied[1], held[0], applied[0], list)
}

// Fit returns a copy of the report that is reduced to fit in n bytes of JSON. It drops
// counterexamples, largest first, and then shortens the problems. It keeps all properties and their
// states.
func (r Report) Fit(n int) Report {
	r.Laws = slices.Clone(r.Laws)
	for encodedSize(r) > n {
		if !dropLargest(r.Laws) {
			shorten(r.Laws)
			break
		}
	}
	return r
}

// shorten truncates all problems.
func shorten(props []Property) {
	for i := range props {
		props[i].Problem = truncate(props[i].Problem, shortProblem)
	}
}

// dropLargest removes the largest counterexample, and reports whether there was one.
func dropLargest(props []Property) bool {
	largest, size := -1, 0
	for i, l := range props {
		if l.Counterexample == nil {
			continue
		}
		if s := encodedSize(l.Counterexample); s > size {
			largest, size = i, s
		}
	}
	if largest >= 0 {
		props[largest].Counterexample = nil
	}
	return largest >= 0
}

// The lengths of a problem, in bytes.
const (
	maxProblem   = 500
	shortProblem = 100
)

// truncate shortens text to n bytes and an ellipsis, if it is longer.
func truncate(text string, n int) string {
	if len(text) <= n {
		return text
	}
	return strings.ToValidUTF8(text[:n], "") + "…"
}

// encodedSize is the length of v in JSON as it is written to a file.
func encodedSize(v any) int {
	raw, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		panic("check: encode a report: " + err.Error())
	}
	return len(raw)
}

// limitsOf returns the effective limits, with the requested reset mode.
func limitsOf(l plugins.Limits, reset plugins.Reset) Limits {
	return Limits{
		MemoryBytes: l.MemoryBytes, Fuel: l.Fuel, OutputBytes: l.OutputBytes,
		MemoryPerByte: l.MemoryPerByte, FuelPerByte: l.FuelPerByte, Reset: cmp.Or(reset, plugins.ResetStrict),
	}
}
