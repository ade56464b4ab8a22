// Package rulesplugin has a small plugin with rules of its own, for tests.
//
// Its handler configuration says what all its rules do:
//
//	(none)        take the offered result
//	older, newer  pick that side
//	sum           add up integers
//	count         set the number of calls that the instance has seen
//	wrap          set [merged]
//	sides         set [older,newer,base]
//	names         set "rule pointer"
//	overlap       set the older side, and report an overlap
//	slow          take the offered result, after about a million units of fuel
//	garbage       set what is not JSON
//	delete, trap  do that
//
// Any other configuration makes them return an error.
package rulesplugin

import (
	"bytes"
	_ "embed" // for the module
	"fmt"

	"github.com/kvnode/kvnode/internal/base/format/wasmsection"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/plugins/examples"
)

const (
	placeholder   = `{"/overwritten":"own"}`
	maxRulesBytes = 512
)

//go:embed testdata/rules.wasm
var module string

//go:embed testdata/checks.wasm
var moduleWithCheck string

// Unlinked returns the plugin as a compiler would make it, with rules of up to 512 bytes.
func Unlinked(rules string) []byte { return withRules(module, rules) }

func withRules(module, rules string) []byte {
	out := []byte(module)
	copy(out[bytes.Index(out, []byte(placeholder)):][:maxRulesBytes], fmt.Sprintf("%-*s", maxRulesBytes, rules))
	return out
}

// Module is Unlinked with its copy of json-merge.
func Module(rules string) []byte { return ownrules.Link(Unlinked(rules), examples.JSONMerge()) }

// WithoutConfig returns a plugin that does not export check_config, like a new project.
func WithoutConfig(linked []byte) []byte {
	out := bytes.Clone(linked)
	copy(wasmsection.FindExport(out, "check_config"), "not_exported")
	return out
}

// Checking is Module with a check of writes. That refuses these, in this order:
//
//	a value with the member trap, by trapping
//	a value with the member describe, with a description of the user
//	any change of an existing key that begins with "!"
//	a change of n in a value with the member shipped
//	a value whose n exceeds its max
//	a change of paid by an end user who is not an owner, except a creation with false
func Checking(rules string) []byte {
	return ownrules.Link(withRules(moduleWithCheck, rules), examples.JSONMerge())
}
