//go:build wasip1

package config

import "github.com/kvnode/kvnode/plugins/sdk"

//go:wasmexport check_config
func checkConfig(frame uint32) int32 { return sdk.ServeConfigCheck(check, frame) }
