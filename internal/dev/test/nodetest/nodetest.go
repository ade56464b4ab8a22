// Package nodetest gives tests of internal packages access to the parts of a running node.
//
// It reads the node's unexported fields by reflection, because an accessor on kvnode.Node would become
// part of the public API.
package nodetest

import (
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/node"
	"github.com/kvnode/kvnode/internal/node/datadir"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/internal/node/router/contentkind"
	"github.com/kvnode/kvnode/internal/node/router/strongkind"
	"github.com/kvnode/kvnode/internal/node/runner"
)

// DataDir returns the node's data directory.
func DataDir(n *kvnode.Node) *datadir.Dir { return field[*datadir.Dir](Parts(n)) }

// Strong returns the node's strong tables.
func Strong(n *kvnode.Node) *strongkind.Kind { return Parts(n).Strong }

// FakeStrongFreeBytes overrides the free disk space by which the node's strong tables admit writes.
func FakeStrongFreeBytes(n *kvnode.Node, bytes uint64) {
	free := reflect.ValueOf(Strong(n).Running()).Elem().FieldByName("network").Elem().FieldByName("space").FieldByName("free")
	(*atomic.Pointer[func() uint64])(free.Addr().UnsafePointer()).Store(new(func() uint64 { return bytes }))
}

// Router returns the node's router.
func Router(n *kvnode.Node) *router.Router { return Parts(n).Router }

// Content returns the node's content tables.
func Content(n *kvnode.Node) *contentkind.Kind { return Parts(n).Content }

// Functions returns the source of the node's functions.
func Functions(n *kvnode.Node) *runner.Runner { return Parts(n).Functions }

// Engine returns the node's current engine, or nil during a restart.
func Engine(n *kvnode.Node) *engine.Engine { return Parts(n).Engine() }

// NumMerges counts the calls of handlers for conflicts that the node has made.
func NumMerges(n *kvnode.Node) int64 { return field[*handlers.RecentVerdicts](Parts(n)).NumRuns() }

// Memory returns the node's memory limit.
func Memory(n *kvnode.Node) *memlimit.Limit { return field[*memlimit.Limit](Parts(n)) }

// Bus returns the network of the node's current incarnation.
func Bus(n *kvnode.Node) *bus.NATS {
	current := reflect.ValueOf(Parts(n)).Elem().FieldByName("current")
	pointer := reflect.NewAt(current.Type(), current.Addr().UnsafePointer())
	return field[*bus.NATS](pointer.MethodByName("Load").Call(nil)[0].Interface())
}

// AreReady reports whether a node's list of members shows all the named ones as connected and ready.
func AreReady(members []kvnode.Member, names ...string) bool {
	return !slices.ContainsFunc(names, func(name string) bool {
		return !slices.ContainsFunc(members, func(m kvnode.Member) bool { return m.Name == name && m.Connected && m.Ready })
	})
}

// Parts returns what runs behind the node. It is not inlined, so that its callers need not compile the generic types of all parts.
//
//go:noinline
func Parts(n *kvnode.Node) *node.Node { return field[any](n).(*node.Node) }

// field returns the first field of type T in the struct that owner points to.
func field[T any](owner any) T {
	for _, f := range reflect.ValueOf(owner).Elem().Fields() {
		if f.Type() == reflect.TypeFor[T]() {
			return *(*T)(f.Addr().UnsafePointer())
		}
	}
	panic("nodetest: no field of type " + reflect.TypeFor[T]().String())
}
