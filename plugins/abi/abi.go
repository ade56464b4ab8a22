// Package abi defines the binary interface between a kvnode host and the WebAssembly modules that
// resolve its conflicts and run its clients' function calls.
//
// The host writes one call frame into the guest's memory, calls one function, and reads back the
// answer. This package encodes and decodes that frame for both sides. It depends only on
// the standard library, so that a guest can link it too. All numbers are little-endian, and all
// pointers are absolute guest addresses.
//
// # Conflicts
//
// The frame of handle_conflict, by offset:
//
//	 0 u32 size       bytes of the whole frame
//	 4 u32 n          number of versions
//	 8 u32 key        pointer        12 u32 key_len
//	16 u32 arg        configuration  20 u32 arg_len   both 0 if there is none
//	24 u64 now        time of the newest version
//	32 u64 seed       the same on every node
//	40 u32 out        value pointer  44 u32 out_len   (written by the guest)
//	48 u32 reply      text pointer   52 u32 reply_len (written by the guest)
//	56 u32 aux        picked index, or overlap count  (written by the guest)
//	60 u32 flags      bit 0: a base follows the versions; bit 1: there never was a base; bits 2 to 5: see below
//	64 version[n], 32 bytes each:
//	    0 u64 time  8 u64 origin  16 u32 value  20 u32 value_len  24 u32 flags (bit 0: delete)  28 u32 expires
//
// If bit 0 of flags is set, one more version record follows at index n. It is the base: the common
// ancestor that all the versions overwrote. A module that does not know the flag reads n versions
// and never sees it. Bit 1, which excludes bit 0, means that every side created the key
// independently. If neither is set, the base is unknown, so an element that one side lacks may have
// been removed there.
//
// The key and the values come next, each aligned to 8 bytes.
//
// A version's expires field is 0 if it never expires, which includes every delete and base.
// Otherwise it points to a u64 after the values: the expiry time in Unix milliseconds, from 1 to
// MaxExpires. There is no bit for it in the version's flags, because some existing modules treat
// any bit there as a delete.
//
// # Configuration
//
// A table's handler configuration comes last in the frame, and arg points to it. A module accepts
// configurations by exporting check_config. That function gets a frame with only size and arg, and
// returns 0, or a negative number with a message in reply.
//
// # Overlaps
//
// An overlap is a place where the handler had to choose between changes. With StatusSet and
// StatusDelete, aux is the number of overlaps, and reply lists their places, each followed by "\n". The host
// reads the first MaxOverlapBytes of the list. Older modules may leave anything in these fields, so they never cause
// a trap: a list outside memory is empty, and if reply has the same pointer and length as out, there
// are no overlaps.
//
// # Field stamps
//
// A three-way handler may export list_changes, which a node calls for an edit. It gets the frame of a
// conflict with one version and a base, whose times and origins are 0. It returns 0 with a list of
// changes in out, or a negative number with a message in reply. A change has 24 bytes:
//
//	0 u64 place  8 u64 value  16 u32 kind (see [ChangeKind])  20 u32 padding
//
// place and value are hashes of the module's choice. The host reads the first MaxStamps changes, and
// ignores those that repeat a place. Each call starts from the state after initialization. After an error
// or a trap, the edit is saved without stamps.
//
// Only a module with that export gets conflicts in which bit 2 of flags is set. The key's stamps then
// lie between the last version record, or the base's, and the key:
//
//	0 u32 count      from 1 to MaxStamps
//	4 u32 edit       index of the version whose change is being applied to the other
//	8 stamp[count], 40 bytes each, ascending by place:
//	   0 change  24 u64 time  32 u64 earliest
//
// The module must also merge without stamps, since devices and older nodes pass none.
//
// # Rules of your own
//
// A module may export merge_rules, which a host calls once, with an empty frame. It returns 0 with a configuration of
// json-merge in out, or a negative number with a message in reply. Paths may have the rule "own" there, alone or in a
// list with others. `kvnode plugin build` links a copy of json-merge into such a module, which makes it three-way.
// That copy merges the documents and lists their changes.
//
// The host then calls handle_conflict for each value at such a path that both sides have changed, inner values first.
// Bit 3 of flags is set. The two versions and the base have only the JSON of that value, and the version that changed it
// last comes second. Bit 1 means that the base lacks the value. The times and origins are 1 and 2, and the seed is 0, so
// that devices get the same result. This lies between the version records and the key:
//
//	0 u32 rule  4 u32 rule_len  8 u32 pointer  12 u32 pointer_len  16 u32 merged  20 u32 merged_len
//
// See [Place]. StatusKeep takes merged. StatusSet, whose value must be JSON, and StatusPick replace it, and withdraw
// json-merge's overlap at that very place. The overlaps of a StatusSet are JSON Pointers within the value, so "" is the
// place itself. StatusDelete is an error. The calls of one merge share its fuel, and each starts from the state after
// initialization.
//
// # The shape of documents
//
// A module with rules may export document_shape, which a host calls once. It returns a number of at least 1. Before a merge,
// list_changes and check_write, the host upgrades each JSON object whose member "shape" is lower, null or absent. A higher
// shape, or one that is not a whole number, is an error.
//
// An upgrade is a call of handle_conflict as for a rule. The place's rule is [RuleUpgrade], its pointer is empty, and merged
// is the document, without the runs of typed text. The two versions are empty, and there is no base. StatusKeep leaves the
// document as it is, and StatusSet replaces it with another object. The host then sets "shape", and does so again in the
// result of a merge. Upgrades share their fuel with the rules of their merge.
//
// # Checking a write
//
// A three-way handler may export check_write, which a node calls before it accepts a write. It returns 0 to accept, or a
// negative number with a message in reply. The frame has one version: the value after the write, or a delete, with its
// expiry if that is new. The base is the value before the write; if there was none, bit 1 of flags is set instead. Their times and
// origins are 0, and now is the node's time in Unix milliseconds. Bit 4 of flags is set, and this lies between the
// version records and the key:
//
//	 0 u32 user    4 u32 user_len   8 u32 role  12 u32 role_len  16 u32 claims  20 u32 claims_len
//	24 u32 flags (bit 0: an end user)  28 u32 changes  32 u32 members  36 u32 padding
//	40 field[changes + members], 24 bytes each:
//	    0 u32 pointer  4 u32 pointer_len  8 u32 before  12 u32 before_len  16 u32 after  20 u32 after_len
//
// See [CheckedWrite]. before and after are offsets in the two values, and not addresses. Values are compared by their meaning,
// as in json-merge, objects by their names, and arrays by their indexes. A value that was added, removed or given another
// type is one change. So is a container whose changes do not fit into the list. The only change is therefore at "" if
// the key is created or deleted, or if a value is not JSON.
//
// # Functions
//
// The frame of command and query has the same header. Fields that are not listed here are 0:
//
//	 0 u32 size       bytes of the whole frame
//	 4 u32 n          number of keys
//	16 u32 arg        pointer        20 u32 arg_len
//	24 u64 now        the cluster's time in Unix milliseconds
//	32 u64 seed       random for each call
//	48 u32 reply      pointer        52 u32 reply_len (written by the guest)
//	64 record[n], 32 bytes each:
//	    0 u32 key  4 u32 key_len  8 u32 value  12 u32 value_len  16 u32 flags (bit 0: absent)
//	   20 u32 action  24 u64 ttl_ms
//
// The argument, keys and values come next, each aligned to 8 bytes. On input, action is 0 and
// ttl_ms is the time left; 0 always means no expiry. A command changes action, value, value_len and
// ttl_ms in place (see [Action]) and returns 0. A negative result refuses the call: reply then says
// why, and the records are ignored. A query must leave every action 0.
//
// # ABI versions
//
// A module's kv_abi_version returns the ABI version that it was built for. Additions that a module
// can ignore keep the version number, and are signalled by a bit in the frame's flags or a nonzero
// reserved field. A version 1 module therefore runs on every later host. Only a change that old
// modules would misread requires a version 2, which hosts would then support alongside version 1.
package abi

// Version is the ABI version, which a module's kv_abi_version must return.
const Version = 1

// The names of a module's exports. All other exports are ignored.
const (
	// ExportMemory is the module's only memory.
	ExportMemory = "memory"
	// ExportVersion is a function () -> i32 that returns Version.
	ExportVersion = "kv_abi_version"
	// ExportAlloc is a function (n i32) -> i32. It returns the address, a multiple of Align, of a
	// buffer of at least n bytes, or 0 to refuse. The host owns the buffer until it calls the
	// function again.
	ExportAlloc = "kv_alloc"
	// ExportConflict is a function (frame i32) -> i32: it takes the frame's address and returns a
	// Status.
	ExportConflict = "handle_conflict"
	// ExportInitialize is an optional function () -> (), called once, before all others.
	ExportInitialize = "_initialize"
	// ExportThreeWay is an optional function of any type, which is never called. Exporting it
	// declares that the handler is three-way: given two versions and a base, it applies to one
	// version the change that the other made to the base. Its tables then merge three-way by default.
	ExportThreeWay = "merge_three_way"
	// ExportRemovals is an optional function of any type, which is never called. Exporting it declares
	// that the handler obeys FlagRemovalsWin, which its new tables then set.
	ExportRemovals = "merge_removals"
	// ExportCheckConfig is an optional function (frame i32) -> i32 that checks the configuration in
	// the frame's arg. It returns StatusDone, or a negative number to reject it. A module without it
	// never gets a configuration.
	ExportCheckConfig = "check_config"
	// ExportListChanges is an optional function (frame i32) -> i32 that lists what an edit has changed.
	// A module without it never gets field stamps.
	ExportListChanges = "list_changes"
	// ExportMergeRules is an optional function (frame i32) -> i32 that returns rules for json-merge.
	ExportMergeRules = "merge_rules"
	// ExportShape is an optional function () -> i32 of a module with rules. It returns the shape to which the module
	// upgrades documents.
	ExportShape = "document_shape"
	// ExportCheckWrite is an optional function (frame i32) -> i32. It returns StatusDone, or a negative number to
	// refuse a write.
	ExportCheckWrite = "check_write"
	// ExportStart is the entry point of a program; a module that has it and no ExportInitialize is
	// not a handler.
	ExportStart = "_start"
)

// The import modules that a host provides, and the levels of ImportLog's log function.
const (
	// ImportLog is the module of log(level, pointer, length i32), the only function that is
	// kvnode's own.
	ImportLog = "kvnode"
	// ImportEnv is the module of AssemblyScript's abort(message, file, line, column i32) and Date.now() f64.
	ImportEnv = "env"
	// ImportWASI is the module of WASI preview 1. Its functions for files and sockets fail with EBADF. The
	// wall clock shows the frame's time in check_write, command and query, and otherwise the start of 1970.
	// Random bytes come from a fixed stream, whose start in command and query depends on the seed.
	ImportWASI = "wasi_snapshot_preview1"

	LogDebug = 0
	LogInfo  = 1
	LogWarn  = 2
	LogError = 3
)

// Sizes in bytes.
const (
	HeaderBytes  = 64
	VersionBytes = 32
	ExpiresBytes = 8
	// Align divides the address of the frame and of everything in it.
	Align = 8
	// InitialFrameBytes is the buffer size that a host requests from kv_alloc when it loads a
	// module. For a larger frame it calls kv_alloc again, with the next power of two.
	InitialFrameBytes = 64 << 10
	// MaxConfigBytes is the longest handler configuration.
	MaxConfigBytes = 16 << 10
	// MaxOverlapBytes is how much of a list of overlaps a host reads.
	MaxOverlapBytes = 4 << 10
)

// Offsets in the frame and in one version of it.
const (
	OffSize     = 0
	OffVersions = 4
	OffKey      = 8
	OffKeyLen   = 12
	OffNow      = 24
	OffSeed     = 32
	OffOut      = 40
	OffOutLen   = 44
	OffReply    = 48
	OffReplyLen = 52
	OffAux      = 56
	OffFlags    = 60

	OffVersionTime     = 0
	OffVersionOrigin   = 8
	OffVersionValue    = 16
	OffVersionValueLen = 20
	OffVersionFlags    = 24
	OffVersionExpires  = 28
)

// MaxExpires is the latest expiry time. It has 48 bits, so a float64 represents every expiry time
// exactly.
const MaxExpires uint64 = 1<<48 - 1

// FlagDelete marks a version that is a delete: it has no value.
const FlagDelete = 1

// FlagBase in the frame's flags means that the base follows the versions.
const FlagBase = 1

// FlagNew in the frame's flags means that there never was a base, because every side created the
// key independently. Without this flag or FlagBase, the base is unknown.
const FlagNew = 2

// FlagStamps in the frame's flags means that field stamps follow the version records.
const FlagStamps = 4

// FlagPlace in the frame's flags means that a [Place] follows the version records.
const FlagPlace = 8

// FlagWrite in the frame's flags means that a [CheckedWrite] follows the version records.
const FlagWrite = 16

// FlagRemovalsWin in the frame's flags means that the table lets removals win: a removal is to win against
// a concurrent edit inside what it has removed.
const FlagRemovalsWin = 32

// Status is the result of handle_conflict. Any negative number is an error reported by the handler.
// A positive number that is not listed here violates the ABI.
type Status int32

// The statuses of handle_conflict.
const (
	// StatusError: the handler cannot decide; reply says why. All versions stay.
	StatusError Status = -1
	// StatusKeep: all versions stay.
	StatusKeep Status = 0
	// StatusSet: out is the new value. aux and reply report overlaps.
	StatusSet Status = 1
	// StatusDelete: the key is deleted. aux and reply report overlaps.
	StatusDelete Status = 2
	// StatusPick: the version at index aux wins.
	StatusPick Status = 3
)
