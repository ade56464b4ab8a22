// Package functions is the interface between the tables and the code that runs a plugin's
// functions, "command" and "query".
//
// A function runs only at the node that received the call. A table reads the call's keys, passes
// them to [Function.Run] as an [Input], and stores the writes of the [Output] if the keys have not
// changed meanwhile. Otherwise it runs the function again. Replicas receive only the writes, so a
// slow or miscompiled function cannot stall them or make them diverge.
//
// This package knows neither WebAssembly nor any kind of table, so both sides can import it, and
// the simulations can supply functions that are written in Go.
package functions

import (
	"context"
	"time"
)

// Source finds the functions of installed plugins.
type Source interface {
	// Find returns the function of the plugin that a reference names (see kv.FunctionCall.Plugin),
	// and compiles the module if necessary. Errors: kv.ErrNoPlugin, kv.ErrAmbiguous,
	// kv.ErrUnsupported if the module does not export the function, and kv.ErrOverloaded.
	Find(ctx context.Context, plugin string, kind Kind) (Function, error)
}

// Function is the command or the query of one module. It is safe for concurrent use.
type Function interface {
	// SHA256 identifies the module, in hex.
	SHA256() string
	// Run calls the function once. It may wait for a free instance, until ctx is done. A refusal or
	// a trap is a *kv.FunctionError. Any other error, such as kv.ErrOverloaded, means that this node
	// could not run the function now.
	Run(ctx context.Context, in Input) (Output, error)
}

// Kind is one of a plugin's two functions. Its value is the name of the export.
type Kind string

// The kinds of function.
const (
	Command Kind = "command"
	Query   Kind = "query"
)

// Input is all that a function sees.
type Input struct {
	Arg []byte
	// Now is the cluster's time at the receiving node. It may step back between calls.
	Now time.Time
	// Seed is the function's randomness. Tables leave it zero, and the Function draws it for each
	// run.
	Seed uint64
	// Records has one element for each key of the call, in order.
	Records []Record
}

// Record is a key as a function finds it.
type Record struct {
	Key      string
	Value    []byte
	IsAbsent bool
	// TTL is the time left until the key expires, or 0 if it never does.
	TTL time.Duration
}

// Output is the result of a run that neither refused nor trapped. The caller owns its slices.
type Output struct {
	Reply []byte
	// Writes has one element for each record of the input. For a query, all are Keep.
	Writes []Write
	// Fuel is the work that the run took.
	Fuel uint64
}

// Write is what a command does to one key.
type Write struct {
	Action Action
	Value  []byte
	// TTL applies only to SetWithTTL. It is 0 for no expiry, or else a valid time to live.
	TTL time.Duration
}

// Action is the kind of a Write. The numbers are those of the ABI.
type Action uint32

// The actions.
const (
	// Keep leaves the key unchanged.
	Keep Action = iota
	// Set keeps the expiry time of an existing key, and gives a new key the table's time to live.
	Set
	// Delete removes the key.
	Delete
	// SetWithTTL sets the value and replaces the expiry time.
	SetWithTTL
)
