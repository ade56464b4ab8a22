package meter

// Limits on what a module may declare. Apart from Go's data segments, real modules stay far below them:
// one of 6 MB with protobuf reaches a sixth of maxAllBranches, and less of the others. A module that exceeds
// them would make a runtime allocate or compile out of proportion to its size; for example,
// wazero's compile time is quadratic in a function's branches. Most of the other limits are at or
// below those of the WebAssembly JavaScript API.
const (
	maxTypes        = 1 << 16
	maxTypeValues   = 1000    // parameters, and results, of one function type
	maxTypesValues  = 1 << 20 // of all function types: a runtime generates an entry stub for each type
	maxImports      = 1 << 12
	maxFunctions    = 1 << 17
	maxTables       = 16
	maxGlobals      = 1 << 12
	maxExports      = 1 << 16
	maxSegments     = 1 << 16 // element segments
	maxDataSegments = 100_000 // as many as browsers accept, and as Go's linker writes
	maxElements     = 1 << 20 // entries of all element segments
	maxLocals       = 50_000 - numScratch
	maxAllLocals    = 1 << 23
	maxNesting      = 10_000  // blocks within blocks
	maxLoopNesting  = 500     // loops within loops
	maxBranches     = 32_000  // blocks, basic blocks and br_table labels in one function
	maxAllBranches  = 1 << 30 // the squares of these, over all functions: a Go guest of 3 MB has 1 << 26
	maxMerges       = 1 << 21 // branches times locals of one function: what a compiler may have to merge
	maxBodyBytes    = 1 << 20 // of one function
	// Calls times mutable globals of one function: a compiler may reload all of them after each
	// call.
	maxReloads     = 1 << 20
	maxAllReloads  = 1 << 24 // of all functions
	maxDeclared    = 1 << 26 // functions times globals: a compiler declares every global in every function
	maxMoved       = 1 << 24 // values that all calls and branches move
	maxModuleBytes = 1 << 28 // of the rewritten module
)

// Names of the features that are refused.
const (
	featureSIMD          = "SIMD (vector instructions)"
	featureThreads       = "threads (shared memory and atomics)"
	featureExceptions    = "exceptions"
	featureTailCalls     = "tail calls"
	featureGC            = "garbage collection and typed references"
	featureMemory64      = "memory64"
	featureMultiMemory   = "multiple memories"
	featureImportMemory  = "imported memory"
	featureExtendedConst = "extended constant expressions"
	featureTableInit     = "tables with an initialiser"
)
