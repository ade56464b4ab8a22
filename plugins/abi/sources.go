//go:build !wasip1

package abi

import "embed"

// Sources holds the files of this package that the Go SDK needs, so that they can be copied into a
// new project. It is not built into WebAssembly modules.
//
//go:embed abi.go errors.go frame.go function.go output.go stamps.go place.go write.go
var Sources embed.FS
