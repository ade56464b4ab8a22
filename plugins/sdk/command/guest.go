//go:build wasip1

package command

import "github.com/kvnode/kvnode/plugins/sdk"

//go:wasmexport command
func command(frame uint32) int32 { return sdk.ServeCall(function, frame) }
