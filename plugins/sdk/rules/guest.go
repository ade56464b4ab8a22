//go:build wasip1

package rules

import "github.com/kvnode/kvnode/plugins/sdk"

//go:wasmexport merge_rules
func mergeRules(uint32) int32 { return sdk.ServeRules(registered) }
