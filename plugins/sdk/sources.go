//go:build !wasip1

package sdk

import "embed"

// Sources holds the files of the SDKs in all languages, including this package, so that they can be
// copied into a new project. It is not built into WebAssembly modules.
//
//go:embed LICENSE build.sh function.go function_guest.go guest.go native.go nesting.go panic_guest.go sdk.go stamps.go changes command config query threeway
//go:embed internal rules shapes writes
//go:embed assemblyscript/README.md assemblyscript/*.sh assemblyscript/*.ts
//go:embed c/README.md c/*.h c/*.hpp c/*.sh
//go:embed javascript/NOTICE javascript/README.md javascript/*.wat javascript/package.json javascript/*.sh
//go:embed javascript/build.mjs javascript/kvnode.js javascript/testing.mjs javascript/kvnode.d.ts javascript/testing.d.mts
//go:embed javascript/bundle.mjs javascript/locate.js javascript/encode.js javascript/json.js javascript/rules.js javascript/rules.d.ts javascript/write.js
//go:embed javascript/clone.js javascript/locale.js javascript/sandbox.mjs javascript/supplies.mjs javascript/tools.mjs
//go:embed rust/Cargo.toml rust/README.md rust/*.sh rust/src
//go:embed wat/README.md
//go:embed zig/README.md zig/*.sh zig/*.zig
var Sources embed.FS
