package generated

import (
	"encoding/binary"

	"github.com/kvnode/kvnode/internal/dev/plugintest/wasm"
)

// Types of values.
const (
	i32 = 0x7f
	i64 = 0x7e
	f32 = 0x7d
	f64 = 0x7c
)

func valueTypes() []byte { return []byte{i32, i64, f32, f64} }

// Opcodes.
const (
	ifElse     = 0x04
	orElse     = 0x05
	end        = 0x0b
	call       = 0x10
	choose     = 0x1b
	localGet   = 0x20
	localSet   = 0x21
	i32Load    = 0x28 // the loads and stores of the other types follow
	i32Store   = 0x36
	f32Const   = 0x43
	i64Eqz     = 0x50
	f64Const   = 0x44
	i32Sub     = 0x6b
	i32And     = 0x71
	prefix     = 0xfc
	memoryCopy = 10
	void       = 0x40
)

// operation is code that pops some values and pushes one.
type operation struct {
	code  []byte
	takes []byte
	gives byte
	traps bool // it traps on some rare operands
	cuts  bool // the rewriter follows it with a branch, in case it produces a NaN
}

// operations holds all operations, by result type.
type operations map[byte][]operation

func newOperations() operations {
	o := operations{}
	o.integers(i32, 0x67, wasm.Const(1), 0x72)
	o.integers(i64, 0x79, wasm.Const64(1), 0x84)
	o.floats(f32, 0x8b)
	o.floats(f64, 0x99)
	o.comparisons()
	o.conversions()
	o.loads()
	for _, t := range valueTypes() {
		o.add([]byte{choose}, t, t, t, i32)
	}
	return o
}

// needsTemps reports whether compilers need registers for it beyond its operands and result.
func (o operation) needsTemps() bool {
	switch op := o.code[len(o.code)-1]; op {
	case choose, 0x69, 0x6d, 0x6e, 0x6f, 0x70, 0x7b, 0x7f, 0x80, 0x81, 0x82, // select, popcnt, division and remainder
		0x96, 0x97, 0x98, 0xa4, 0xa5, 0xa6, 0xb5, 0xba: // min, max, copysign, and conversion from u64
		return true
	default:
		return o.code[0] == prefix || op >= 0xa8 && op <= 0xb1 // truncations
	}
}

func (o operations) add(code []byte, gives byte, takes ...byte) {
	o[gives] = append(o[gives], operation{code: code, takes: takes, gives: gives})
}

// each adds the opcodes from..to.
func (o operations) each(from, to int, gives byte, takes ...byte) {
	for op := from; op <= to; op++ {
		o.add([]byte{byte(op)}, gives, takes...)
	}
}

// integers adds the arithmetic of a type, whose opcodes start at clz. Divisors are made odd, so
// that few handlers trap.
func (o operations) integers(t byte, clz int, one []byte, or byte) {
	o.each(clz, clz+2, t, t)
	o.each(clz+3, clz+5, t, t, t)
	o.each(clz+10, clz+17, t, t, t)
	for op := clz + 6; op <= clz+9; op++ {
		o.add(wasm.Cat(one, []byte{or, byte(op)}), t, t, t)
		o[t][len(o[t])-1].traps = op == clz+6 // the minimum integer divided by -1
	}
}

// floats adds the arithmetic of a type, of which abs is the first instruction.
func (o operations) floats(t byte, abs int) {
	o.each(abs, abs+1, t, t)
	o.each(abs+13, abs+13, t, t, t)
	from := len(o[t])
	o.each(abs+2, abs+6, t, t)
	o.each(abs+7, abs+12, t, t, t)
	for i := range o[t][from:] {
		o[t][from+i].cuts = true
	}
}

func (o operations) comparisons() {
	o.each(0x45, 0x45, i32, i32)
	o.each(0x46, 0x4f, i32, i32, i32)
	o.each(0x50, 0x50, i32, i64)
	o.each(0x51, 0x5a, i32, i64, i64)
	o.each(0x5b, 0x60, i32, f32, f32)
	o.each(0x61, 0x66, i32, f64, f64)
}

// conversions adds the conversions. Those that can trap get an argument that is in range.
func (o operations) conversions() {
	o.each(0xa7, 0xa7, i32, i64)
	o.each(0xac, 0xad, i64, i32)
	o.each(0xc0, 0xc1, i32, i32)
	o.each(0xc2, 0xc4, i64, i64)
	o.each(0xb2, 0xb3, f32, i32)
	o.each(0xb4, 0xb5, f32, i64)
	o.each(0xb6, 0xb6, f32, f64)
	o.each(0xb7, 0xb8, f64, i32)
	o.each(0xb9, 0xba, f64, i64)
	o.each(0xbb, 0xbb, f64, f32)
	o.each(0xbc, 0xbc, i32, f32)
	o.each(0xbd, 0xbd, i64, f64)
	o.each(0xbe, 0xbe, f32, i32)
	o.each(0xbf, 0xbf, f64, i64)
	for op := range byte(8) {
		o.add([]byte{prefix, op}, []byte{i32, i64}[op/4], []byte{f32, f32, f64, f64}[op%4])
	}
	for i, op := range []byte{0xa8, 0xa9, 0xaa, 0xab, 0xae, 0xaf, 0xb0, 0xb1} {
		const shiftRight = 0x76
		fromI32 := []byte{0xb2, 0xb3, 0xb7, 0xb8}[i%4]
		o.add(wasm.Cat(wasm.Const(9), []byte{shiftRight, fromI32, op}), []byte{i32, i64}[i/4], i32)
	}
}

func (o operations) loads() {
	o.load(i32, i32Load, 0x2c, 0x2d, 0x2e, 0x2f)
	o.load(i64, i32Load+1, 0x30, 0x31, 0x32, 0x33, 0x34, 0x35)
	o.load(f32, i32Load+2)
	o.load(f64, i32Load+3)
}

// load adds loads from an address within the scratch memory.
func (o operations) load(t byte, ops ...byte) {
	for _, op := range ops {
		o.add(wasm.Cat(within(), []byte{op, 0, 8}), t, i32)
	}
}

// within returns code that masks an address into the scratch memory.
func within() []byte { return wasm.Cat(wasm.Const(scratchBytes-1), []byte{i32And}) }

// constant is the instruction that pushes a value of a type, of which the bits are given.
func constant(t byte, bits uint64) []byte {
	switch t {
	case i32:
		return wasm.Const(int32(bits))
	case i64:
		return wasm.Const64(int64(bits))
	case f32:
		return binary.LittleEndian.AppendUint32([]byte{f32Const}, uint32(bits))
	default:
		return binary.LittleEndian.AppendUint64([]byte{f64Const}, bits)
	}
}
