package meter

import "math"

// wazero's compilers miscompile some instructions in some contexts. The rewriter replaces them with
// equivalent sequences that have the same result, traps, fuel cost and stack weight.

// workAround applies the workaround for the instruction just read, which starts at offset at.
func (f *function) workAround(at int, op byte) {
	switch op {
	case opI32RemS, opI32RemU, opI64RemS, opI64RemU:
		f.replace(at)
		f.remainder(op)
	case opF32Copysign:
		f.replace(at)
		f.copysign(widthOpsOf(F32), math.MinInt32)
	case opF64Copysign:
		f.replace(at)
		f.copysign(widthOpsOf(F64), math.MinInt64)
	case opSelect, opSelectTyped:
		if t := f.operand(2); t == F32 || t == F64 {
			f.replace(at)
			f.selectAsIntegers(widthOpsOf(t))
		}
	case opI32Popcnt: // on arm64 it also counts the high bits left by a 64-bit or sign-extending load
		f.flush(at)
		f.addZero(widthOpsOf(I32))
	case opF32FromU64, opF64FromU64: // on amd64 the operand may be clobbered before a later use, so convert a copy
		f.flush(at)
		f.addZero(widthOpsOf(I64))
	case opI32And:
		f.separateAnd(widthOpsOf(I32))
	case opI64And:
		f.separateAnd(widthOpsOf(I64))
	}
}

// replace drops the instruction just read. The code appended next takes its place.
func (f *function) replace(at int) {
	f.flush(at)
	f.copied = f.reader.pos
}

// remainder emits a rem b as a - a/b*b. The arm64 compiler does the same, but uses one virtual
// register for the quotient and the result, so under register pressure the quotient is lost.
// Separate instructions give each its own value.
//
// The division traps on a zero divisor, as the remainder must. It would also trap on the minimum
// integer divided by -1, so a divisor of -1 is replaced by 1; both give a remainder of 0.
func (f *function) remainder(op byte) {
	w := widthOpsOf(I64)
	if op == opI32RemS || op == opI32RemU {
		w = widthOpsOf(I32)
	}
	dividend, divisor := f.local(w.first), f.local(w.second)
	b := appendIndexed(f.basicBlock, opLocalSet, divisor)
	b = appendIndexed(appendIndexed(b, opLocalTee, dividend), opLocalGet, dividend)
	if op == opI32RemS || op == opI64RemS {
		const one, minusOne = 0x01, 0x7f
		b = appendIndexed(append(b, w.constant, one), opLocalGet, divisor)
		b = append(appendIndexed(b, opLocalGet, divisor), w.constant, minusOne, w.equal, opSelect)
		b = appendIndexed(b, opLocalSet, divisor)
	}
	const fromRemainderToQuotient = 2
	b = append(appendIndexed(b, opLocalGet, divisor), op-fromRemainderToQuotient)
	f.basicBlock = append(appendIndexed(b, opLocalGet, divisor), w.multiply, w.subtract)
}

// copysign combines the bits of both floats as integers. The amd64 compiler keeps the sign in a
// register that it may lose under register pressure.
func (f *function) copysign(w widthOps, sign int64) {
	bit := f.local(w.first)
	b := append(appendS64(append(f.basicBlock, w.toInteger, w.constant), sign), w.and)
	b = appendIndexed(b, opLocalSet, bit)
	b = append(appendS64(append(b, w.toInteger, w.constant), ^sign), w.and)
	f.basicBlock = append(appendIndexed(b, opLocalGet, bit), w.or, w.toFloat)
}

// selectAsIntegers selects between two floats by reinterpreting them as integers. The amd64
// compiler does not tell its register allocator that the conditional move keeps the second float,
// so reloading a spilled first one may overwrite it.
func (f *function) selectAsIntegers(w widthOps) {
	condition, second := f.local(scratchCount), f.local(w.second)
	b := append(appendIndexed(f.basicBlock, opLocalSet, condition), w.toInteger)
	b = append(appendIndexed(b, opLocalSet, second), w.toInteger)
	b = appendIndexed(appendIndexed(b, opLocalGet, second), opLocalGet, condition)
	f.basicBlock = append(b, opSelect, w.toFloat)
}

// separateAnd keeps an "and" from being fused with a following comparison with 0. A fused branch
// uses the flags of the "and". These tell whether the result is 0, but the compilers mistake 0 < x
// for x < 0, and on arm64 the flags do not give an unsigned order.
func (f *function) separateAnd(w widthOps) {
	if by := f.consumer(); by == nil || by.orders {
		f.flush(f.reader.pos)
		f.addZero(w)
	}
}

// addZero adds 0 to the integer on top of the stack. The compiler treats the sum as a new value,
// and clears the high half of the register if it has 32 bits.
func (f *function) addZero(w widthOps) { f.basicBlock = append(f.basicBlock, w.constant, 0, w.add) }

// widthOps holds the scratch locals and opcodes for integers and floats of one width.
type widthOps struct {
	first, second                                     int
	constant, equal, add, subtract, multiply, and, or byte
	toInteger, toFloat                                byte // reinterpretations
}

func widthOpsOf(t ValType) widthOps {
	if t == I32 || t == F32 {
		return widthOps{
			first: scratchCount, second: scratchDivisor32, constant: opI32Const, equal: opI32Eq, add: opI32Add,
			subtract: opI32Sub, multiply: opI32Mul, and: opI32And, or: opI32Or, toInteger: opI32FromF32, toFloat: opF32FromI32,
		}
	}
	return widthOps{
		first: scratchFuel, second: scratchDivisor64, constant: opI64Const, equal: opI64Eq, add: opI64Add,
		subtract: opI64Sub, multiply: opI64Mul, and: opI64And, or: opI64Or, toInteger: opI64FromF64, toFloat: opF64FromI64,
	}
}
