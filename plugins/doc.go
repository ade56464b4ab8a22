// Package plugins runs untrusted conflict handlers and functions, which are WebAssembly modules, in
// a sandbox without access to files or the network. Only checks and functions have a clock.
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
// snapshot, so that nothing leaks into the next call. Memory that the call has added is zeroed and
// taken away again. An instance that trapped is discarded instead. [ResetNone] skips the restore for
// speed, and checks a sample of calls against a fresh instance.
//
// A call has one of three results. A [Verdict] or a [Trap] depends only on the module, its limits
// and the input, and is the same on every node. [ErrHost] means that this node could not run the
// call, and says nothing about the handler.
//
// A call's fuel and memory may grow with its frame (see [Limits]). Calls that may use more than 64
// MiB run one at a time in a host, on instances of their own, so that they do not delay small ones.
// A fixed limit would either be too low for large documents, or let a bug on a tiny value run for seconds. The
// frame has the same size on every node, so the limits are still deterministic. If running calls shared a
// memory budget instead, a call could fail on one node and succeed on another.
//
// # Functions
//
// [Module.Call] runs a module's command or query in the same way, but on instances from a separate
// pool, so that clients cannot delay conflict resolution.
// Functions have fixed limits, because their callers choose the input. They could otherwise occupy the one turn
// for large calls, and so delay merges.
//
// # Files
//
//   - host.go, check.go, cache.go: loading, validation, and the on-disk cache of compiled code.
//   - module.go, pool.go, instance.go: the path of a call. verdict.go has its input and result.
//   - function.go: the path of a function call. config.go: the check of a handler configuration.
//   - image_linux.go, memory*.go: guest memory and its snapshot. reset.go implements ResetNone.
//   - budget.go, spare.go: the host's part of the node's memory, and the pages that it keeps for reuse.
//   - imports.go, console.go: the host functions that a module may import, and its log output.
//
// Handlers written in Go link package sdk.
//
// This package is part of the implementation, and may change in any release.
package plugins

// Design decisions.
//
// What if the compilation cache is corrupted?
//
// Its contents are executed, and wazero's checksum does not cover the function offsets. So each module has its own
// directory with a checksum of all its files, and is recompiled on a mismatch. Directories are renamed into place,
// so processes can share the cache. At startup, the least recently used are removed until 1 GiB remains.
//
// Why is a handler's memory reset between calls?
//
// Otherwise, its result could depend on earlier calls, which differ between nodes. That can happen by accident, as
// with the iteration order of a Go map.
//
// --reset none skips the reset, so the node then repeats these calls on a fresh instance, and uses the fresh
// result: an instance's second call, a random one in 1,024, and any that traps or fails. Fuel is compared too,
// which catches a growing heap. Instances are replaced after 10,000 calls, and input that needs a new buffer always
// gets a fresh one. Rejected: trusting a check at installation, which sees few inputs; and notifying other nodes,
// since each finds out by itself.
//
// How does JavaScript work?
//
// The module contains QuickJS-ng, linked with the source by Binaryen. The engine is initialised before the memory
// snapshot, so a call pays only for interpretation, a few hundred units of fuel per statement. Exceptions become
// handler errors, because a misspelt field should not restart a node.
//
// The meter counts 64 KiB of stack for each interpreter frame, so 65 nested calls, or JSON nested 2,000 deep, would
// trap, and the engine's own stack check would not notice. The build therefore makes the interpreter throw beyond
// 48 calls, and makes JSON.parse check the depth first. Rejected: an engine in the host (unmetered, and a second
// sandbox); ahead-of-time compilation (only a subset of the language); and a larger stack (the same problem,
// deeper).
