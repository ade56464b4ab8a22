package script

// The work of a script in the interpreter; see redis.MaxScriptWork for its unit.
//
// The limit on instructions bounds all steps that take a constant time. The others are counted here and in
// the libraries. Some are single instructions: gopher-lua compares and hashes strings again each time, and
// finds the length of a table by a linear search. They are counted by decoding each instruction before it
// runs. Rewriting them into calls would use up the script's instructions instead.

import (
	"context"
	"strings"
	"time"
	"unsafe"

	lua "github.com/yuin/gopher-lua"

	"github.com/kvnode/kvnode/internal/features/redis"
)

// These are the weights of steps. Passing a value, skipping a nil and looking at a byte take one unit.
const (
	elementWork   = 12   // handling an element in Go: comparing, joining, decoding or marking it
	numberWork    = 30   // printing or parsing a number
	directiveWork = 80   // a conversion of string.format
	markWork      = 60   // noting an object while the memory is measured
	errorWork     = 3000 // an error, after which pcall needs a new thread

	pushWork = 4 // returning one of many values from a library function

	// One unit moves so many elements of an array, or hashes so many bytes or tests them for equality.
	movesPerWork     = 4
	readBytesPerWork = 64
	// allocatedBytesPerWork includes zeroing and filling the memory, and collecting it later.
	allocatedBytesPerWork = 4
	// checkWork is the work between two looks at the clock.
	checkWork = 4_000_000

	// longStringBytes is the length from which comparing or parsing a string counts by its bytes.
	longStringBytes = 64
)

// spend counts work, and aborts the run at the limit.
func (b *budget) spend(work int) {
	if b.work += work; b.work > b.checkAt {
		b.checkLimits()
	}
}

// checkLimits also aborts a run whose client has been given up, because other writes to the table wait for it.
func (b *budget) checkLimits() {
	if b.work > redis.MaxScriptWork {
		panic(abort{errWork})
	}
	if b.work > checkWork && !b.deadline.IsZero() && time.Now().After(b.deadline) {
		panic(abort{context.DeadlineExceeded})
	}
	b.checkAt = min(b.work+checkWork, redis.MaxScriptWork)
}

// budgetOf returns the budget of the run that a thread belongs to.
func budgetOf(l *lua.LState) *budget {
	b, _ := l.Context().(*budget)
	return b
}

// spendOnInstruction counts the instruction that the innermost thread is about to execute.
func (b *budget) spendOnInstruction() {
	s := b.state
	switch i := s.internals.nextInstruction(s.threads[s.depth-1]); i.opcode() {
	case lua.OP_EQ:
		b.spendOnEquality(i.value(i.b()), i.value(i.c()))
	case lua.OP_LT, lua.OP_LE:
		b.spendOnOrder(i.value(i.b()), i.value(i.c()))
	case lua.OP_GETTABLE, lua.OP_GETTABLEKS, lua.OP_SELF:
		b.spendOnLookup(i.value(i.b()), i.value(i.c()))
	case lua.OP_SETTABLE, lua.OP_SETTABLEKS:
		b.spend(hashWork(i.value(i.b())))
	case lua.OP_LEN:
		if t, ok := i.value(i.b()).(*lua.LTable); ok {
			b.length(t)
		}
	case lua.OP_CALL, lua.OP_TAILCALL, lua.OP_RETURN, lua.OP_SETLIST:
		if takesAllValues := i.b() == 0; takesAllValues { // as in f(...) and {unpack(t)}
			b.spend(max(i.top-i.a(), 0))
		}
	}
}

// spendOnEquality counts x == y, which is immediate unless they are separate strings of one length.
func (b *budget) spendOnEquality(x, y lua.LValue) {
	first, second, areLong := longStrings(x, y)
	if areLong && len(first) == len(second) && unsafe.StringData(first) != unsafe.StringData(second) {
		b.spend(commonPrefix(first, second) / readBytesPerWork)
	}
}

// spendOnOrder counts x < y, which compares strings one byte at a time.
func (b *budget) spendOnOrder(x, y lua.LValue) {
	if first, second, areLong := longStrings(x, y); areLong {
		b.spend(commonPrefix(first, second))
	}
}

func longStrings(x, y lua.LValue) (first, second string, areLong bool) {
	a, _ := x.(lua.LString)
	b, _ := y.(lua.LString)
	return string(a), string(b), min(len(a), len(b)) >= longStringBytes
}

// commonPrefix returns the length of the common prefix, rounded down to longStringBytes.
func commonPrefix(a, b string) (n int) {
	for _, step := range [...]int{64 * longStringBytes, longStringBytes} {
		for n+step <= min(len(a), len(b)) && a[n:n+step] == b[n:n+step] {
			n += step
		}
	}
	return n
}

// spendOnLookup counts object[key]. A table without fields does not hash the key.
func (b *budget) spendOnLookup(object, key lua.LValue) {
	t, isTable := object.(*lua.LTable)
	if isPlain := isTable && t.Metatable == b.state.tableMeta; !isPlain || len(*b.state.internals.byString.of(t)) > 0 {
		b.spend(hashWork(key))
	}
}

// hashWork returns the work of hashing a key.
func hashWork(key lua.LValue) int {
	text, _ := key.(lua.LString)
	return len(text) / readBytesPerWork
}

// spendOnParsing counts the conversion of a string to a number, which copies the string, and examines it
// from both ends for as long as it could be a number.
func (b *budget) spendOnParsing(text string) {
	b.spend(numberWork)
	if len(text) >= longStringBytes {
		rest := strings.Trim(text, spaces+"+-.0123456789abcdefxABCDEFX")
		b.spend(len(text) - len(rest) + len(rest)/4)
	}
}

// length returns #t. It drops the nils at the end of the array, which gopher-lua would search again each time.
func (b *budget) length(t *lua.LTable) int {
	array, length := b.state.internals.array.of(t), t.Len()
	b.spend(len(*array) - length)
	*array = (*array)[:length]
	return length
}

// next is t.Next, which skips the nils in the array and the keys of removed fields one by one.
func (b *budget) next(t *lua.LTable, key lua.LValue) (nextKey, value lua.LValue) {
	nextKey, value = t.Next(key)
	array, from, to := *b.state.internals.array.of(t), arrayIndex(key), arrayIndex(nextKey)
	if to > 0 {
		b.spend(max(to-from, 0))
		return nextKey, value
	}
	keys, positions := *b.state.internals.keys.of(t), *b.state.internals.positions.of(t)
	first, end := 0, len(keys)
	beginsInArray := key == lua.LNil || from > 0
	if beginsInArray {
		b.spend(max(len(array)-from, 0))
	} else {
		b.spend(hashWork(key))
		first = positions[key] + 1
	}
	if nextKey != lua.LNil {
		end = positions[nextKey] + 1
	} else if beginsInArray {
		return nextKey, value // a table without fields is recognised without a search
	}
	for _, examined := range keys[min(first, end):end] {
		b.spend(elementWork + hashWork(examined))
	}
	return nextKey, value
}
