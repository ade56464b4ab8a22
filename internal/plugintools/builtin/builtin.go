// Package builtin lists the handlers that ship with every node. They are ordinary modules from
// plugins/examples: they use the same ABI and metering as any other, and are installed, replicated
// and replaced in the same way.
package builtin

import (
	"embed"
	"slices"

	"github.com/kvnode/kvnode/plugins/examples"
)

// reports holds a check report for each handler. Regenerate them with go test ./internal/plugintools/builtin
// -rewrite.
//
//go:embed reports/*.check.json
var reports embed.FS

// Handler is a built-in handler.
type Handler struct {
	// Name is what tables call it.
	Name string
	// About describes in one line which values it merges, and how.
	About string
	// Example is the folder of plugins/examples that has its source.
	Example string
	// Fuel is what a call may use. 0 means the default, which grows with the input.
	Fuel uint64
	// ThreeWay means that its tables merge three-way by default, whatever its module exports.
	ThreeWay bool

	module func() []byte
	// report is set only for a handler of the last release.
	report string
}

// Module returns its WebAssembly module. The caller owns the bytes.
func (h Handler) Module() []byte { return h.module() }

// Report returns the result of `kvnode plugin check` for the module, with its Fuel and its
// example's fixtures, as a check.Report in JSON. The caller owns the bytes.
func (h Handler) Report() []byte {
	if h.report != "" {
		return []byte(h.report)
	}
	report, err := reports.ReadFile("reports/" + h.Name + ".check.json")
	if err != nil {
		panic("builtin: a handler without a check report: " + err.Error())
	}
	return report
}

// All lists the handlers in the order of their names.
func All() []Handler {
	return []Handler{
		{Name: "counter", Example: "pncounter", module: examples.PNCounter, About: "lines `NAME PLUS MINUS`, whose larger numbers stay; a plain number restarts the count"},
		{Name: "json-merge", Example: "jsonmerge", module: examples.JSONMerge, ThreeWay: true, About: "JSON documents, merged member by member and element by element, with optional rules"},
		{Name: "lww", Example: "newest", module: examples.Newest, About: "the newest version wins, also when it is a delete"},
		{Name: "max", Example: "max", module: examples.Max, About: "the greatest decimal number wins"},
		{Name: "set-union", Example: "union", module: examples.Union, About: "the distinct lines of all versions, sorted"},
		{Name: "text-merge", Example: "textmerge", module: examples.TextMerge, ThreeWay: true, About: "text, merged by lines and words, or as prose"},
	}
}

// Find returns the handler of that name, if there is one.
func Find(name string) (Handler, bool) {
	all := All()
	i := slices.IndexFunc(all, func(h Handler) bool { return h.Name == name })
	if i < 0 {
		return Handler{}, false
	}
	return all[i], true
}
