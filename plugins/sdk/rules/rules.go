// Package rules adds rules of your own to json-merge, which still merges everything else:
//
//	func init() {
//		rules.Handle(rules.Paths{"/notes": rules.Prose, "/status": rules.Own(status), "/total": rules.Derived(total)})
//	}
//
//	func status(p *rules.Place[string]) (string, error) {
//		if p.Older() == "shipped" {
//			return p.PickOlder()
//		}
//		return p.PickNewer()
//	}
//
//	func total(in struct{ Lines []Line `json:"lines"` }) (float64, error) { return sum(in.Lines), nil }
//
// A rule is called where both sides have changed the value at its path, inner places first. Its error leaves the key
// unresolved, and its panic is a trap. Test it with [Run]. A [Derived] field is computed only if its inputs are those
// of neither side.
//
// A type needs only the fields that the rule uses. Their names must match exactly, so give them json tags. Other
// members are kept, and so are the digits of numbers that the rule leaves alone. If a rule both edits and moves an
// array's elements, their type needs the member id or _id for that. A member that was absent stays absent while its
// field has the zero value, so use a pointer to write a zero.
//
// Only a module that imports this package exports merge_rules. `kvnode plugin build` links json-merge into it.
package rules

import (
	"encoding/json"
	"strconv"

	"github.com/kvnode/kvnode/plugins/sdk"
	"github.com/kvnode/kvnode/plugins/sdk/threeway"
)

// Paths has the rules by JSON Pointer. * matches any member or element, and "" is the whole document.
type Paths map[string]Rule

// Rule is a [BuiltIn], a [Raw] such as the result of [Own], the result of [Derived], or a [List].
type Rule interface {
	// handler returns nil unless the rule has a function.
	handler() Raw
}

// BuiltIn is one of json-merge's rules. Besides the constants, there is BuiltIn("id:NAME").
type BuiltIn string

// The rules of json-merge. ByPosition is its rule "list".
const (
	Sum        BuiltIn = "sum"
	Max        BuiltIn = "max"
	Min        BuiltIn = "min"
	Set        BuiltIn = "set"
	ByPosition BuiltIn = "list"
	Lines      BuiltIn = "lines"
	Text       BuiltIn = "text"
	Prose      BuiltIn = "prose"
	Newest     BuiltIn = "newest"
	DeleteWins BuiltIn = "delete-wins"
	EditWins   BuiltIn = "edit-wins"
	Manual     BuiltIn = "manual"
)

func (BuiltIn) handler() Raw { return nil }

// Raw is a rule that works on bytes. Its conflict has a Place, and sdk.Keep takes what json-merge offers.
type Raw func(sdk.Conflict) sdk.Verdict

func (r Raw) handler() Raw { return r }

// MarshalText returns the name of the rule in json-merge's configuration.
func (Raw) MarshalText() ([]byte, error) { return []byte("own"), nil }

// List combines rules, of which one may be a function. In List{Sum, Own(f)}, f is offered the sum.
type List []Rule

func (l List) handler() Raw {
	for _, rule := range l {
		if h := rule.handler(); h != nil {
			return h
		}
	}
	return nil
}

// MarshalJSON returns the names of the rules in json-merge's configuration.
func (l List) MarshalJSON() ([]byte, error) { return json.Marshal(appendNames([]string{}, l)) }

// appendNames appends what a rule is called in json-merge's configuration.
func appendNames(names []string, rule Rule) []string {
	switch r := rule.(type) {
	case BuiltIn:
		names = append(names, string(r))
	case List:
		for _, inner := range r {
			names = appendNames(names, inner)
		}
	case Raw:
		names = append(names, "own")
	case derived:
		names = append(names, "own")
		for _, input := range r.inputs {
			names = append(names, "from:"+input)
		}
	}
	return names
}

// registered is what the export returns.
//
//nolint:gochecknoglobals // a module's exports are plain functions
var registered []byte

// Handle makes json-merge with these rules the module's handler. Call it from init, in place of sdk.Handle.
func Handle(paths Paths) {
	if paths == nil {
		paths = Paths{}
	}
	registered, _ = json.Marshal(paths) // every Rule encodes
	threeway.Handle(paths.Resolve)
}

// Resolve is the handler that calls the rule of a conflict's Place.
func (p Paths) Resolve(c sdk.Conflict) sdk.Verdict {
	if c.Place == nil {
		return sdk.Fail("these rules need json-merge: build the module with 'kvnode plugin build'")
	}
	rule := p[string(c.Place.Rule)]
	if rule == nil || rule.handler() == nil {
		return sdk.Fail("the rule for " + strconv.Quote(string(c.Place.Rule)) + " is not a function: use rules.Own")
	}
	return rule.handler()(c)
}
