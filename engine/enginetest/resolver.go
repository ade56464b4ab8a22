package enginetest

import "github.com/kvnode/kvnode/engine/sim/handlers"

// Handlers is the resolver that a Cluster's nodes use. A module's bytes are the name of a Go
// function.
type Handlers = handlers.Resolver
