// Package meter rewrites a core WebAssembly module so that its execution is bounded and
// deterministic. It adds fuel metering and stack accounting, makes NaNs canonical, and caps table
// sizes. A runtime with no support for fuel can then run untrusted code at full speed and without a
// timeout.
//
// # What a rewritten module does
//
// Every basic block subtracts its cost from the global [FuelGlobal] before it runs. Every function
// that calls others subtracts its frame's weight, an estimate of its size, from [StackGlobal], and
// adds it back on return. Most blocks only subtract. The counters are checked at function entries,
// at loop heads, before calls to the host, before operations with a run-time length, and before an
// exported function returns.
//
// If a counter is negative, the module yields. It adds [RestGlobal] to FuelGlobal, and traps
// (unreachable) if the fuel or the stack is still negative. Otherwise it keeps one [Slice] in
// FuelGlobal, moves the remainder to RestGlobal, and briefly enters the runtime. A call can
// therefore overrun its budget by at most one pass through the loop-free part of one function, and
// one that returns normally always leaves FuelGlobal >= 0.
//
// Yields exist because compiled code cannot be preempted: without them, a stop-the-world garbage
// collection would wait for the whole call. The fuel that a call uses does not depend on how it is
// sliced.
//
// # What the host does
//
// The start function does not run automatically, so that the host can tell why it traps. The host
// calls [StartExport], if it exists, after instantiation.
//
// Before each call the host sets kv_fuel to the call's budget or one Slice, whichever is less,
// kv_fuel_rest to the remainder, and kv_stack to [Config].StackBudget. After a trap it checks, in
// this order:
//
//	kv_fuel + kv_fuel_rest < 0   the fuel is exhausted
//	kv_stack < 0                 the stack is exhausted
//	otherwise                    the module trapped by itself; the runtime's error says how
//
// An operation with a run-time length is charged before it executes, so a huge length reports
// exhausted fuel rather than an out-of-bounds access. After any trap kv_stack still lacks the
// weight of the abandoned frames: reset it or discard the instance. A negative counter stays
// negative, and neither can wrap around within one call.
//
// # What is deterministic
//
// Fuel depends only on the code and its input, and is the same in an interpreter and a compiler. So
// are NaN bits, and the depth at which the stack is exhausted, provided that the runtime's own
// limit is higher. wazero's compiler allows 400 MB, but its interpreter allows only 2,000 frames,
// which a permitted recursion can exceed. A rewritten module can still observe its memory limit,
// the results of its imports, and its earlier calls. See [Result].Globals and [Info].Unrestorable
// for what to restore between calls.
//
// # Untrusted input
//
// The parser does not recurse, and never allocates according to a count that the input merely
// claims. It refuses input that would make a runtime do so ([ErrLimit]). Give the runtime only the
// result, never the input: wazero, for example, allocates whatever a name section claims. Types are
// not checked here, but an invalid module stays invalid when rewritten, so validating the result
// also validates the input.
//
// # Files
//
// module.go, sections.go and segments.go parse a module. function.go and control.go rewrite one
// function body, with the costs in opcodes.go and weights.go. yield.go emits the yield, float.go
// the NaN handling, and workaround.go avoids bugs in wazero's compilers. standalone.go limits memory
// for a browser. rewriter.go assembles the result.
package meter

// Design decisions.
//
// Does a handler behave the same on every CPU?
//
// It should, but wazero 1.12 miscompiles a few instructions without trapping, which would make nodes disagree. The
// rewriter replaces them:
//
//   - Remainders on arm64 go wrong with more than about 24 live integers. They become a division, a multiplication
//     and a subtraction.
//   - On amd64, copysign goes wrong with many live floats, and a select of floats if an operand has been spilled,
//     for example by a call. Both become the same operation on integers.
//   - On amd64, converting an unsigned 64-bit integer to a float damages later uses of the integer if many values
//     are live. On arm64, i32.popcnt goes wrong after a signed byte load or a truncation to 32 bits. In both cases,
//     0 is added first.
//   - On both CPUs, "and" goes wrong in a branch on 0 < (x and y), and on arm64 also in unsigned comparisons. 0 is
//     added afterwards, unless the next instruction is known to be safe.
//
// Replacements cost the same fuel and trap the same way as the original, so nodes without them still agree. A
// remainder takes a nanosecond longer. internal/dev/scripts/arm64.sh compares the two architectures in an emulator. Rejected: helper
// functions, because a call spills all registers; and a new rewriter version, because nodes would then refuse
// installed plugins.
//
// How is a handler preempted?
//
// Go cannot preempt compiled WebAssembly, so a garbage collection would stall every thread until the longest call
// finished. Fuel is therefore issued in slices of 2^18 units, a few hundred microseconds each. Between slices, the
// module grows its memory by zero, which is the only way to enter the runtime without an import. Bulk memory
// operations are not sliced, because an out-of-bounds one must trap before it writes anything.
//
// Rejected: an imported function, which would shift all function indices; the runtime's function listeners, which
// generate and map two pieces of code per type; and low-priority threads, for which the collector would wait even
// longer.
//
// Why are modules limited more strictly than the runtime requires?
//
// Some small modules are very expensive to compile.
//
//   - Branches to one block cost quadratic time: a 1 MB module compiled for over ten minutes. A function may have
//     32,000 blocks, branches and labels, and the sum of their squares may be 2^30, which takes about two seconds.
//     A 3 MB Go handler uses under a tenth of that.
//   - Calls with many mutable globals took 3.3 GB for a 36 kB module, so their product is bounded.
//   - Four functions of 4 MiB took 800 MB, against 80 MB for sixteen of 1 MiB, which is the limit.
//
// Modules are compiled one at a time on one goroutine, so other CPUs keep serving, and many uploads use no more
// memory than one. A compiler panic becomes an error. Rejected: a compile deadline, with which nodes would load
// different modules; and compiling in a child process, which every node would need and which is no faster.
//
// Why is fuel added by rewriting the module?
//
// An endless loop must stop at the same instruction on every node, and wazero has no fuel. Rejected: a deadline,
// which depends on the machine, slows handlers tenfold and misses recursion without loops; and forking the runtime, a
// permanent burden.
