package script

import (
	"time"

	lua "github.com/yuin/gopher-lua"

	"github.com/kvnode/kvnode/internal/base/memlimit"
)

// LimitError reports that a script exceeded a limit. Its text has no error code.
type LimitError string

// Error implements error.
func (e LimitError) Error() string { return string(e) }

const (
	maxSourceBytes  = 64 << 10
	maxInstructions = 250_000
	maxMemoryBytes  = 64 << 20
	maxArrayLength  = 1 << 17
	maxReplyDepth   = 32
	maxReplyBytes   = 24 << 20
	maxCallDepth    = 256
	maxStackValues  = 1 << 15
	maxPcallDepth   = 32

	errSource       = LimitError("script exceeds the limit of 64 KiB of source")
	errInstructions = LimitError("script exceeded the limit of 250000 instructions")
	errWork         = LimitError("script exceeded the limit of 400 million units of work on strings and tables: split it")
	errMemory       = LimitError("script exceeded the limit of 64 MiB of strings and tables")
	errNodeMemory   = LimitError("script needs more memory than the node has for requests: split it, or raise --max-memory")
	errArray        = LimitError("script exceeded the limit of 131072 elements in an array")
	errReplyDepth   = LimitError("script exceeded the limit of 32 levels in a reply")
	errReplyBytes   = LimitError("script exceeded the limit of 24 MiB in a reply")
	errStack        = LimitError("script exceeded the stack limit of 256 calls, 32 pcalls or 32768 values")
)

// These are rough sizes in gopher-lua, which reserves room for 32 fields at a table's first.
const (
	valueBytes  = 16
	tableBytes  = 2 << 10
	threadBytes = 4 << 10
)

// smallBytes is what a script may allocate before its memory is measured.
const smallBytes = 1 << 20

// freeBytes is what a script may use without a reservation, and the step in which it reserves more.
const freeBytes = 256 << 10

//nolint:gochecknoinits // gopher-lua has only this global setting, and a later write would be a data race.
func init() { lua.MaxArrayIndex = maxArrayLength + 1 }

// abort is the panic that ends a run. pcall does not catch it.
type abort struct{ err error }

// budget tracks what a run has used, and aborts it at a limit. It implements context.Context because
// the call of Done before each instruction is the only hook that gopher-lua offers.
type budget struct {
	instructions, work int
	// The clock is next compared with the deadline once work exceeds checkAt.
	deadline time.Time
	checkAt  int

	// bytes is what was alive at the last measurement, and all that has been allocated since. The next
	// one is due above measureAt, which is 0 before the first; see live.go.
	bytes, measureAt int
	// recentBytes is what the current instruction has allocated, which may not be reachable yet.
	recentBytes int
	state       *state

	memory *memlimit.Limit
	// replyBytes is how far the reply has outgrown its buffer. reserved covers that and bytes.
	replyBytes, reserved int
}

func (*budget) Deadline() (time.Time, bool) { return time.Time{}, false }
func (*budget) Err() error                  { return nil }
func (*budget) Value(any) any               { return nil }

func (b *budget) Done() <-chan struct{} {
	if b.instructions++; b.instructions > maxInstructions {
		panic(abort{errInstructions})
	}
	b.recentBytes = 0
	b.spendOnInstruction()
	return nil
}

// isLarge reports whether the run has ever exceeded smallBytes.
func (b *budget) isLarge() bool { return b.measureAt > 0 }

// charge counts memory that is about to be allocated, and the work of filling it.
func (b *budget) charge(bytes int) {
	b.spend(bytes / allocatedBytesPerWork)
	b.bytes, b.recentBytes = b.bytes+bytes, b.recentBytes+bytes
	if b.bytes > max(b.measureAt, smallBytes) {
		b.refundGarbage()
	}
	b.reserve()
}

// refundGarbage stops counting what the script can no longer reach, and enforces the limit on the rest.
func (b *budget) refundGarbage() {
	if b.bytes = b.state.liveBytes() + b.recentBytes; b.bytes > maxMemoryBytes {
		panic(abort{errMemory})
	}
	b.measureAt = min(2*b.bytes, maxMemoryBytes)
}

// reserve aborts the run unless the node has room for what has been counted.
func (b *budget) reserve() {
	more := b.bytes + b.replyBytes - b.reserved
	if more <= freeBytes {
		return
	}
	if err := b.memory.TryReserve(int64(more)); err != nil {
		panic(abort{explainRefusal(b.memory, int64(b.reserved+more), err)})
	}
	b.reserved += more
}

// explainRefusal replaces the refusal of a reservation if the script, which needs this much in all,
// would not fit even into an idle node.
func explainRefusal(memory *memlimit.Limit, bytes int64, refusal error) error {
	if bytes > memory.Room() {
		return errNodeMemory
	}
	return refusal
}

func (b *budget) release() {
	if b.reserved > 0 {
		b.memory.Release(int64(b.reserved))
	}
}
