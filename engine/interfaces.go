package engine

import (
	"context"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/kv"
)

// Lanes of the network. A sender's payloads arrive in order within a lane, and lanes do not block
// each other.
const (
	// LaneFast carries mutations and everything small.
	LaneFast = 0
	// LaneBulk carries repair transfers.
	LaneBulk = 1
)

// Peers is the network. It delivers at most once, in order for each sender and lane. A node's ID is
// its actor in hexadecimal.
type Peers interface {
	// Broadcast sends to all other nodes. The payload belongs to the callee.
	Broadcast(lane int, payload []byte) error
	// Send sends to one node. The payload belongs to the callee.
	Send(to string, lane int, payload []byte) error
	// Listen sets the receiver, once, before anything arrives. The payload belongs to the receiver.
	Listen(receive func(from string, lane int, payload []byte))
	// SetRoutes passes on the addresses of all known members.
	SetRoutes(addrs []string) error
}

// DirectPeers is implemented by Peers that let the engine work on their goroutines. Switching to
// another goroutine costs more than handling a small frame.
type DirectPeers interface {
	// ListenDirect is called instead of Listen. The receiver may block and send. more says that the
	// next payload of the lane follows immediately.
	ListenDirect(receive func(from string, lane int, payload []byte, more bool))
}

// recyclingPeers is implemented by Peers that copy what they send, and never deliver the same memory
// twice.
type recyclingPeers interface {
	// Recycle takes a payload that was sent or received, and that the engine no longer refers to.
	Recycle(payload []byte)
}

// Resolver turns the bytes of a module into a handler that resolves conflicts. It must be safe for
// concurrent use.
type Resolver interface {
	// Check describes a module. If the module cannot be a handler, the error wraps ErrBadModule.
	Check(ctx context.Context, module []byte, l kv.Limits) (ModuleInfo, error)
	// Load compiles a module.
	Load(ctx context.Context, module []byte, l kv.Limits) (LoadedHandler, error)
	// Defaults returns the limits that apply where a field is zero. Those per byte apply only to new
	// installations, which record them.
	Defaults() kv.Limits
	// Rewriter returns the version of the metering rewriter, which is part of a handler's identity.
	Rewriter() int
}

// ModuleInfo describes a module.
type ModuleInfo struct {
	// Imports lists the host functions that the module uses, as "module.name".
	Imports []string
	// ThreeWay is set if the module exports merge_three_way, which makes kv.MergeThreeWay its default.
	ThreeWay bool
	// InitFuel is the fuel that the module's initialization uses.
	InitFuel uint64
}

// LoadedHandler is a compiled module. It must be safe for concurrent use, and a pure function of
// its input.
type LoadedHandler interface {
	// Judge resolves a conflict of two or more versions, given in canonical order. base is the
	// version that all of them overwrote, or nil if there is none or it is unknown; equal versions
	// come with equal bases. A trap is returned as a *Trap. Any other error means that this host
	// cannot run the handler now, and is neither a verdict nor a trap.
	Judge(ctx context.Context, key string, versions []Sibling, base *Sibling) (Verdict, error)
	// Close frees the module, after waiting for calls in progress.
	Close() error
}

// NewKeyHandler is a LoadedHandler that distinguishes a key that was created concurrently from one
// whose base is unknown.
type NewKeyHandler interface {
	// JudgeNew is Judge for versions that never had a base.
	JudgeNew(ctx context.Context, key string, versions []Sibling) (Verdict, error)
}

// ConfigurableHandler is a LoadedHandler whose module may take a configuration.
type ConfigurableHandler interface {
	// CheckConfig returns nil if the module accepts a configuration, which is not empty. If it
	// does not, the error wraps ErrBadOption.
	CheckConfig(ctx context.Context, config string) error
	// WithConfig returns a handler that passes the configuration to every call. It shares the compiled
	// module, and must not be closed.
	WithConfig(config string) LoadedHandler
}

// RemovalHandler is a LoadedHandler whose module may obey kv.RemovalsWin.
type RemovalHandler interface {
	// WithWinningRemovals returns a handler that passes that choice to every call. It shares the compiled module, and
	// must not be closed.
	WithWinningRemovals() LoadedHandler
}

// StampHandler is a LoadedHandler whose module may use field stamps, which say when each field of a value
// was last changed.
type StampHandler interface {
	// ListsChanges reports whether the module exports list_changes. It does not run the module.
	ListsChanges() bool
	// ListChanges returns at most 128 differences between an edit's base and its value, each with another
	// place, and the fuel that it has used. An error is never a *Trap. Unless it is fieldstamp.ErrNotListed, it
	// means that this host cannot run the handler now.
	ListChanges(ctx context.Context, key string, base, value []byte) (_ []fieldstamp.Change, fuel uint64, _ error)
	// WithStamps returns a handler that passes the stamps to every call, and says that the version with the
	// index edit is the edit to apply. There are at most 128 stamps, in any order, each with another place.
	// The handler shares the compiled module and the configuration, and must not be closed.
	WithStamps(stamps []fieldstamp.Stamp, edit int) LoadedHandler
}

// PurityReporter is a LoadedHandler that can detect that its module is not a pure function of the
// input.
type PurityReporter interface {
	// Doubt returns the evidence of impurity, or nil if there is none. Verdicts of calls that began
	// while it returned nil may be wrong; later ones are correct.
	Doubt() error
}

// Verdict is a handler's decision.
type Verdict struct {
	Kind   kv.VerdictKind
	Value  []byte
	Reason string
	Fuel   uint64
	// Overlaps lists the places in Value at which the handler had to choose between changes. The list
	// may be cut short; NumOverlaps counts them all.
	Overlaps    []string
	NumOverlaps int
}

// Trap reports that a handler crashed: an out-of-bounds access, an unreachable instruction,
// exhausted stack or fuel, or a malformed verdict.
type Trap struct {
	Reason string
	Fuel   uint64
}

// Error implements error.
func (t *Trap) Error() string { return "handler trapped: " + t.Reason }

// Sibling is a version of a key as a Resolver gets it.
type Sibling = replica.Version
