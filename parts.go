package kvnode

import (
	"github.com/kvnode/kvnode/internal/node"
	"github.com/kvnode/kvnode/internal/node/replica"
	"github.com/kvnode/kvnode/internal/node/router"
)

// Node and Replica hold their parts as values of type any, which keeps the builds of their users short.
//
// In every package that mentions a type, Go compiles the methods of all generic types that it reaches, even through
// unexported fields and the signatures of unexported methods. For the parts, those are thousands. So whatever names
// a part in its signature is a function, not a method. A method that is inlined into the user's package would
// bring those types along, so neither the accessors nor the shortest methods are. internal/dev/scripts/compiled.sh checks the result.

//go:noinline
func partsOf(n *Node) *node.Node { return n.parts.(*node.Node) }

func routerOf(n *Node) *router.Router { return partsOf(n).Router }

//go:noinline
func processOf(r *Replica) *replica.Process { return r.process.(*replica.Process) }
