package schema

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
)

// maxViolations bounds the violations that are compared with those of the shown value.
const maxViolations = 50_000

// violation is a rule that the value at a place breaks. For a missing or forbidden member, the place is that member.
type violation struct {
	place []string
	// subschema is the URL of the subschema that has the rule. keyword is empty if that is false.
	subschema, keyword string
	// number is set instead for a number beyond maxDigits.
	number json.Number
	// tag is the member to correct if the object selects no branch of a tagged union. The place remains the object,
	// because nothing could check an edit of its other members.
	tag string
	// text is set by explain.
	text string
}

// Error implements error.
func (v *violation) Error() string { return v.text }

func compareViolations(a, b *violation) int {
	return cmp.Or(slices.Compare(a.place, b.place), cmp.Compare(a.subschema, b.subschema), cmp.Compare(a.keyword, b.keyword), cmp.Compare(a.number, b.number))
}

// findings are a document and its violations, sorted.
type findings struct {
	root       any
	violations []*violation
	unions     map[rule]*taggedUnion
	// ignored has the errors that are not collected.
	ignored map[*jsonschema.ValidationError]bool
}

var errTooManyViolations = fmt.Errorf("it breaks the table's schema in more than %d places: see the schema with 'kvnode table info'", maxViolations)

// examine evaluates a text that measure has accepted.
func (v *validator) examine(text []byte, size jsonscan.Summary, o Options) (findings, error) {
	o.charge(len(text), timePerDecodedByte)
	o.charge(min(size.NumValues, maxValues), timePerDecodedValue)
	d, err := decode(text, size)
	if err != nil {
		return findings{}, err
	}
	invalid, err := v.run(v.root, d, size)
	o.charge(maxSteps-max(v.left, 0), timePerStep)
	if err != nil {
		return findings{}, err
	}
	found := findings{root: d.root, violations: d.outOfRange, unions: v.unions}
	if invalid != nil && o.ignoresBounds {
		found.ignored = map[*jsonschema.ValidationError]bool{}
		found.ignoreBounds(invalid)
	}
	if invalid != nil {
		found.collect(invalid)
	}
	if len(found.violations) > maxViolations {
		return findings{}, errTooManyViolations
	}
	slices.SortFunc(found.violations, compareViolations)
	return found, nil
}

// examineShown is examine for the value that the node shows. One that cannot be evaluated excuses no violation.
func (v *validator) examineShown(text []byte, o Options) findings {
	size, err := measure(text)
	if err != nil {
		return findings{}
	}
	found, _ := v.examine(text, size, o)
	return found
}

// firstNew returns the first violation that is not tolerated, or nil.
//
// Equal content at the place is not enough. A new element that lacks a required member would pass, since the shown
// value has nothing there either. So would an edit that makes a member required, as by setting "done" without a date.
func (f *findings) firstNew(shown findings) *violation {
	for _, v := range f.violations {
		if _, isOld := slices.BinarySearchFunc(shown.violations, v, compareViolations); !isOld {
			return v
		}
		value, exists := valueAt(f.root, v.place)
		if old, existed := valueAt(shown.root, v.place); exists != existed || !reflect.DeepEqual(value, old) {
			return v
		}
	}
	return nil
}

// ignoreBounds marks the errors in a tree that only the bounds on numbers have caused, and reports whether e is one.
func (f *findings) ignoreBounds(e *jsonschema.ValidationError) (isIgnored bool) {
	numIgnored := 0
	for _, cause := range e.Causes {
		if f.ignoreBounds(cause) {
			numIgnored++
		}
	}
	switch e.ErrorKind.(type) {
	case *kind.Minimum, *kind.Maximum, *kind.ExclusiveMinimum, *kind.ExclusiveMaximum:
		isIgnored = true
	case *kind.AnyOf, *kind.OneOf, *kind.Contains: // one branch or element would do
		isIgnored = numIgnored > 0
	case *kind.Schema, *kind.Group, *kind.Reference, *kind.AllOf:
		isIgnored = numIgnored == len(e.Causes)
	}
	if isIgnored {
		f.ignored[e] = true
	}
	return isIgnored
}

// collect adds the violations in a tree of errors.
func (f *findings) collect(e *jsonschema.ValidationError) {
	if f.ignored[e] || f.collectTagged(e) {
		return
	}
	if causes := causesOf(e); causes != nil {
		for _, cause := range causes {
			f.collect(cause)
		}
		return
	}
	keyword, members := ruleOf(kindOf(e))
	if members == nil {
		f.add(&violation{place: e.InstanceLocation, subschema: e.SchemaURL, keyword: keyword})
	}
	for _, name := range members {
		if len(f.violations) <= maxViolations {
			f.add(&violation{place: append(slices.Clip(e.InstanceLocation), name), subschema: e.SchemaURL, keyword: keyword})
		}
	}
}

// collectTagged is collect for an object that breaks a tagged union. It returns false for other errors.
func (f *findings) collectTagged(e *jsonschema.ValidationError) bool {
	keyword, _ := ruleOf(e.ErrorKind)
	union := f.unions[rule{e.SchemaURL, keyword}]
	if union == nil {
		return false
	}
	value, _ := valueAt(f.root, e.InstanceLocation)
	object, isObject := value.(map[string]any)
	if !isObject {
		return false
	}
	if i, ok := union.branchOf(object); ok && i < len(e.Causes) { // there is one cause for each branch
		f.collect(e.Causes[i])
	} else {
		f.add(&violation{place: e.InstanceLocation, subschema: e.SchemaURL, keyword: keyword, tag: union.tag})
	}
	return true
}

func (f *findings) add(v *violation) {
	if len(f.violations) <= maxViolations {
		f.violations = append(f.violations, v)
	}
}

// causesOf returns the errors that an error merely groups, or nil if it is a violation itself.
func causesOf(e *jsonschema.ValidationError) []*jsonschema.ValidationError {
	switch e.ErrorKind.(type) {
	case *kind.Schema, *kind.Group, *kind.Reference, *kind.AllOf:
		return e.Causes
	case *kind.AnyOf, *kind.OneOf:
		// If only one branch allows the value's type, as in "a card or null", its violations are the value's.
		meant := slices.DeleteFunc(slices.Clone(e.Causes), func(branch *jsonschema.ValidationError) bool {
			return isWrongType(branch, len(e.InstanceLocation))
		})
		if len(meant) == 1 {
			return meant
		}
	}
	return nil
}

// isWrongType reports whether a branch has refused the type of the value at a depth.
func isWrongType(branch *jsonschema.ValidationError, depth int) bool {
	if _, isReference := branch.ErrorKind.(*kind.Reference); isReference && len(branch.Causes) == 1 {
		return isWrongType(branch.Causes[0], depth)
	}
	_, isType := kindOf(branch).(*kind.Type)
	return isType && len(branch.InstanceLocation) == depth
}

// kindOf returns the kind of an error, also for the keywords that meter.instrument has moved into the format.
func kindOf(e *jsonschema.ValidationError) jsonschema.ErrorKind {
	if format, ok := e.ErrorKind.(*kind.Format); ok {
		if moved, ok := errors.AsType[*jsonschema.ValidationError](format.Err); ok && len(moved.Causes) == 1 {
			return moved.Causes[0].ErrorKind
		}
	}
	return e.ErrorKind
}

// ruleOf returns the keyword that has failed, and the members that it misses or forbids.
func ruleOf(k jsonschema.ErrorKind) (keyword string, members []string) {
	if path := k.KeywordPath(); len(path) > 0 {
		keyword = path[0]
	}
	switch k := k.(type) {
	case *kind.Not:
		keyword = "not"
	case *kind.Required:
		members = k.Missing
	case *kind.DependentRequired:
		members = k.Missing
	case *kind.Dependency:
		keyword, members = "dependencies", k.Missing
	case *kind.AdditionalProperties:
		members = k.Properties
	case *kind.PropertyNames:
		members = []string{k.Property}
	}
	return keyword, members
}

// explain returns a violation as an error that names the JSON Pointer and the rule. It returns nil for nil.
func (v *validator) explain(found *violation) error {
	if found == nil {
		return nil
	}
	place := fmt.Sprintf("%.300q", pointer(found.place))
	if len(found.place) == 0 {
		place = `the whole value ("")`
	}
	if found.number != "" {
		found.text = fmt.Sprintf("the number at %s has more than %d digits, and cannot be checked: store it as a string", place, maxDigits)
		return found
	}
	_, fragment, _ := strings.Cut(found.subschema, "#")
	if decoded, err := url.PathUnescape(fragment); err == nil {
		fragment = decoded
	}
	if found.tag != "" {
		found.text = fmt.Sprintf("%.300q selects no branch of the rule %q at #%.200s in the table's schema: set it to one of %.300s",
			pointer(append(slices.Clip(found.place), found.tag)), found.keyword, fragment, v.unions[rule{found.subschema, found.keyword}].quoteValues())
		return found
	}
	found.text = fmt.Sprintf("%s breaks the rule %s at #%.200s in the table's schema", place, v.quoteRule(fragment, found.keyword), fragment)
	return &advisedError{found, "correct the value"}
}

// quoteRule returns a keyword of the subschema at a JSON Pointer, with the beginning of its value.
func (v *validator) quoteRule(subschema, keyword string) string {
	if keyword == "" {
		return "false"
	}
	place := strings.Split(subschema, "/")[1:]
	for i, token := range place {
		place[i] = strings.ReplaceAll(strings.ReplaceAll(token, "~1", "/"), "~0", "~")
	}
	value, _ := valueAt(v.source, append(place, keyword))
	text, _ := json.Marshal(value) //nolint:errchkjson // it was decoded from JSON
	const maxQuoted = 100
	if len(text) > maxQuoted {
		return fmt.Sprintf("%q:%.*s...", keyword, maxQuoted, text)
	}
	return fmt.Sprintf("%q:%s", keyword, text)
}
