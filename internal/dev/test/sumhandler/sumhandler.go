// Package sumhandler embeds the three-way handler with which tests and the torture test count edits.
//
// The handler merges decimal integers of up to 18 digits as x + y - base. A new key has the base 0,
// and a delete counts as 0. An edit that is lost or applied twice therefore changes the result. The
// source is sum.wat, and "make modules" builds it.
package sumhandler

import _ "embed" // for the module

// Name is the name under which the handler is usually installed.
const Name = "sum"

//go:embed sum.wasm
var module string

// Module returns the handler's WebAssembly module. The caller owns the bytes.
func Module() []byte { return []byte(module) }
