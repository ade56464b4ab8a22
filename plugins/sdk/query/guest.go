//go:build wasip1

package query

import "github.com/kvnode/kvnode/plugins/sdk"

//go:wasmexport query
func query(frame uint32) int32 { return sdk.ServeCall(function, frame) }
