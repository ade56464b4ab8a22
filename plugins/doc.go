// Package plugins runs untrusted conflict handlers and functions, which are WebAssembly modules, in
// a sandbox without access to files, the network or a clock.
//
// Every node must reach the same verdict on the same conflict, so a call has to be deterministic,
// and that includes its failures. A timeout would not be. Execution is bounded by fuel instead, a
// count of the work that the code does.
//
// # Loading
//
// [Host.Load] checks a module's imports and exports, and has package meter rewrite it to count fuel
// and stack depth and to make NaN bits canonical. It compiles the result with wazero, initialises
// one instance, and takes a snapshot of that instance's memory.
//
// # Calls
//
// [Module.Resolve] takes an instance from a pool, writes the conflict into its memory (see package
// abi), and calls the handler. Afterwards it restores the instance's memory and globals from the
// snapshot, so that nothing leaks into the next call. An instance that trapped or grew is discarded
// instead. [ResetNone] skips the restore for speed, and checks a sample of calls against a fresh
// instance.
//
// A call has one of three results. A [Verdict] or a [Trap] depends only on the module, its limits
// and the input, and is the same on every node. [ErrHost] means that this node could not run the
// call, and says nothing about the handler.
//
// A call's fuel and memory may grow with its frame (see [Limits]). Calls that may use more than 64
// MiB run one at a time in a host, on instances of their own, so that they do not delay small ones.
//
// # Functions
//
// [Module.Call] runs a module's command or query in the same way, but on instances from a separate
// pool, so that clients cannot delay conflict resolution.
//
// # Files
//
//   - host.go, check.go, cache.go: loading, validation, and the on-disk cache of compiled code.
//   - module.go, pool.go, instance.go: the path of a call. verdict.go has its input and result.
//   - function.go: the path of a function call. config.go: the check of a handler configuration.
//   - image_linux.go, memory*.go: guest memory and its snapshot. reset.go implements ResetNone.
//   - imports.go, console.go: the host functions that a module may import, and its log output.
//
// Handlers written in Go link package sdk.
package plugins
