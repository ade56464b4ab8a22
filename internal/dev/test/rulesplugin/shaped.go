package rulesplugin

import (
	"bytes"
	_ "embed" // for the module

	"github.com/kvnode/kvnode/internal/base/format/wasmsection"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/plugins/examples"
)

//go:embed testdata/shapes.wasm
var shapedModule string

// Shaped is Checking with a shape of one digit. Its upgrade renames parts to quantity, notes to report, and settled to
// paid, and turns "low" into 1 and "high" into 3. These texts in a document make it do something else:
//
//	!fail, !trap      do that
//	!array, !nothing  return [], or no bytes
//	!slow             first use about half of the default fuel
func Shaped(shape int, rules string) []byte {
	const marker = "shape="
	module := withRules(shapedModule, rules)
	module[bytes.Index(module, []byte(marker))+len(marker)] = byte('0' + shape)
	return ownrules.Link(module, examples.JSONMerge())
}

// WithoutCheck returns a plugin that does not export check_write.
func WithoutCheck(linked []byte) []byte {
	out := bytes.Clone(linked)
	copy(wasmsection.FindExport(out, "check_write"), "not_checked")
	return out
}
