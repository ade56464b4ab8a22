// Package command gives a plugin written in Go the function "command". Package sdk has an example.
//
// It is a package of its own because Go cannot export a function conditionally: only a module that
// imports it has the export, so a node can tell callers that other modules lack the function.
package command

import "github.com/kvnode/kvnode/plugins/sdk"

// function is what the export runs.
//
//nolint:gochecknoglobals // a module's exports are plain functions
var function sdk.Function

// Handle makes f this module's command. Call it from init. A command may change the keys of its call.
func Handle(f sdk.Function) { function = f }
