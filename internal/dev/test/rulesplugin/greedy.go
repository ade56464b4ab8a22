package rulesplugin

import (
	_ "embed" // for the module

	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/plugins/examples"
)

//go:embed testdata/greedy.wasm
var greedyModule string

// Greedy returns a plugin that sums /n, and whose rule for /task does what the newer side says:
//
//	"loop", "recurse"  do that without end
//	"allocate"         take all memory, and trap
//	"measure"          take all memory, and set the number of its pages
//	"work"             use more than the default fuel, and then pick the older side
//
// For any other value, it picks the older side.
func Greedy() []byte { return ownrules.Link([]byte(greedyModule), examples.JSONMerge()) }
