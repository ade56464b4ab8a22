package meter

// Opcodes that the rewriter handles specially or emits.
const (
	opUnreachable  = 0x00
	opBlock        = 0x02
	opLoop         = 0x03
	opIf           = 0x04
	opElse         = 0x05
	opEnd          = 0x0b
	opBr           = 0x0c
	opBrIf         = 0x0d
	opBrTable      = 0x0e
	opReturn       = 0x0f
	opCall         = 0x10
	opCallIndirect = 0x11
	opDrop         = 0x1a
	opSelect       = 0x1b
	opSelectTyped  = 0x1c
	opLocalGet     = 0x20
	opLocalSet     = 0x21
	opLocalTee     = 0x22
	opGlobalGet    = 0x23
	opGlobalSet    = 0x24
	opTableGet     = 0x25
	opTableSet     = 0x26
	opMemorySize   = 0x3f
	opMemoryGrow   = 0x40
	opI32Const     = 0x41
	opI64Const     = 0x42
	opF32Const     = 0x43
	opF64Const     = 0x44
	opI32Eq        = 0x46
	opI32LtS       = 0x48
	opI32GeU       = 0x4f
	opI64Eq        = 0x51
	opI64LtS       = 0x53
	opI64GtS       = 0x55
	opI64GeU       = 0x5a
	opF32Eq        = 0x5b
	opF32Ge        = 0x60
	opF64Ge        = 0x66
	opI32Popcnt    = 0x69
	opI32Add       = 0x6a
	opI32Sub       = 0x6b
	opI32Mul       = 0x6c
	opI32RemS      = 0x6f
	opI32RemU      = 0x70
	opI32And       = 0x71
	opI32Or        = 0x72
	opI32Shl       = 0x74
	opI32ShrU      = 0x76
	opI64Add       = 0x7c
	opI64Sub       = 0x7d
	opI64Mul       = 0x7e
	opI64RemS      = 0x81
	opI64RemU      = 0x82
	opI64And       = 0x83
	opI64Or        = 0x84
	opI64Shl       = 0x86
	opI64ShrU      = 0x88
	opF32Copysign  = 0x98
	opF64Copysign  = 0xa6
	opI64ExtendS   = 0xac
	opI64ExtendU   = 0xad
	opF32FromU64   = 0xb5
	opF64FromU64   = 0xba
	opI32FromF32   = 0xbc // reinterpretations, here and below
	opI64FromF64   = 0xbd
	opF32FromI32   = 0xbe
	opF64FromI64   = 0xbf
	opRefNull      = 0xd0
	opRefIsNull    = 0xd1
	opRefFunc      = 0xd2
	opPrefix       = 0xfc
)

// Opcodes that follow opPrefix.
const (
	opMemoryInit = 8 + iota
	opDataDrop
	opMemoryCopy
	opMemoryFill
	opTableInit
	opElemDrop
	opTableCopy
	opTableGrow
	opTableSize
	opTableFill
)

const emptyBlock = 0x40

// immediate says what follows an opcode.
type immediate uint8

const (
	immRefused immediate = iota // not an opcode of a supported feature
	immNone
	immLocal
	immMemArg
	immShort   // LEB128 of at most 32 bits
	immLong    // LEB128 of at most 64 bits
	immFour    // 4 bytes
	immEight   // 8 bytes
	immSpecial // control, calls and anything else that is not simply copied
)

// opInfo is what the rewriter knows of an opcode.
type opInfo struct {
	imm  immediate
	cost uint16
	// nan is the result type if the specification leaves the bits of a NaN result unspecified, and
	// otherwise 0.
	nan ValType
	// hidesNaN means that the result does not expose the bits of a NaN operand.
	hidesNaN bool
	// miscompiled means that the instruction needs workAround.
	miscompiled bool
	// orders means that an integer operand may end up in an ordered comparison: either in this
	// instruction, or later, because this one stores it or may shift it by 0.
	orders bool
	// pops is the number of operands, and pushes is the result type or 0. Both are 0 if they depend
	// on more than the opcode.
	pops   uint8
	pushes ValType
}

// opTable is indexed by opcode.
type opTable [256]opInfo

// set describes the opcodes from..to.
func (t *opTable) set(imm immediate, cost uint16, from, to int) {
	for op := from; op <= to; op++ {
		t[op].imm, t[op].cost = imm, cost
	}
}

// newOpTable lists the supported one-byte opcodes with their fuel costs. One unit is a fraction of
// a nanosecond of compiled code (BenchmarkTimePerUnit). Instructions that compile to nothing, such
// as constants, reads of locals and block delimiters, are free.
func newOpTable() *opTable {
	t := &opTable{}
	t.set(immSpecial, 0, opUnreachable, opUnreachable)
	t.set(immNone, 0, 0x01, 0x01) // nop
	t.set(immSpecial, 0, opBlock, opElse)
	t.set(immSpecial, 0, opEnd, opCallIndirect)
	t.set(immNone, 0, opDrop, opDrop)
	t.set(immNone, 1, opSelect, opSelect)
	t.set(immSpecial, 1, opSelectTyped, opSelectTyped)
	t.set(immLocal, 0, opLocalGet, opLocalGet)
	t.set(immLocal, 1, opLocalSet, opLocalTee)
	t.set(immSpecial, 1, opGlobalGet, opGlobalGet)
	t.set(immSpecial, 2, opGlobalSet, opGlobalSet)
	t.set(immSpecial, 4, opTableGet, opTableSet)
	t.set(immMemArg, 2, 0x28, 0x3e) // loads and stores
	t.set(immSpecial, 1, opMemorySize, opMemorySize)
	t.set(immSpecial, costHost, opMemoryGrow, opMemoryGrow)
	t.set(immShort, 0, opI32Const, opI32Const)
	t.set(immLong, 0, opI64Const, opI64Const)
	t.set(immFour, 0, opF32Const, opF32Const)
	t.set(immEight, 0, opF64Const, opF64Const)
	t.set(immNone, 1, 0x45, 0xc4) // comparisons, arithmetic, conversions
	for _, div := range [][2]int{{0x6d, 0x70}, {0x7f, 0x82}} {
		t.set(immNone, costDivide, div[0], div[1])
	}
	t.set(immSpecial, 1, opRefNull, opRefNull)
	t.set(immNone, 1, opRefIsNull, opRefIsNull)
	t.set(immSpecial, costRef, opRefFunc, opRefFunc)
	t.set(immSpecial, 0, opPrefix, opPrefix)
	t.setOperands()
	t.setFloats()
	t.setWorkarounds()
	return t
}

// setOperands records each instruction's stack effect.
func (t *opTable) setOperands() {
	t.operands(1, 0, opIf, opIf)
	t.operands(1, 0, opBrIf, opBrIf)
	t.operands(1, 0, opDrop, opDrop)
	t.operands(2, 0, opSelect, opSelectTyped) // the result has the type of the first operand, which stays on the stack
	t.operands(0, typeOfLocal, opLocalGet, opLocalGet)
	t.operands(1, 0, opLocalSet, opLocalSet)
	t.operands(1, typeOfLocal, opLocalTee, opLocalTee)
	t.operands(1, I32, 0x28, 0x28)
	t.operands(1, I64, 0x29, 0x29)
	t.operands(1, F32, 0x2a, 0x2a)
	t.operands(1, F64, 0x2b, 0x2b)
	t.operands(1, I32, 0x2c, 0x2f)
	t.operands(1, I64, 0x30, 0x35) // loads
	t.operands(2, 0, 0x36, 0x3e)   // stores
	t.operands(0, I32, opI32Const, opI32Const)
	t.operands(0, I64, opI64Const, opI64Const)
	t.operands(0, F32, opF32Const, opF32Const)
	t.operands(0, F64, opF64Const, opF64Const)
	t.operands(0, typeOfGlobal, opGlobalGet, opGlobalGet)
	t.operands(1, 0, opGlobalSet, opGlobalSet)
	t.operands(0, I32, opMemorySize, opMemorySize)
	t.operands(1, I32, opMemoryGrow, opMemoryGrow)
	t.operands(1, FuncRef, opTableGet, opTableGet) // or another reference, here and below
	t.operands(2, 0, opTableSet, opTableSet)
	t.operands(0, FuncRef, opRefNull, opRefNull)
	t.operands(1, I32, opRefIsNull, opRefIsNull)
	t.operands(0, FuncRef, opRefFunc, opRefFunc)
	t.setNumeric()
}

func (t *opTable) setNumeric() {
	t.operands(1, I32, 0x45, 0x45)
	t.operands(2, I32, 0x46, 0x4f)
	t.operands(1, I32, 0x50, 0x50)
	t.operands(2, I32, 0x51, 0x66) // comparisons
	t.operands(1, I32, 0x67, 0x69)
	t.operands(2, I32, 0x6a, 0x78)
	t.operands(1, I64, 0x79, 0x7b)
	t.operands(2, I64, 0x7c, 0x8a) // arithmetic
	t.operands(1, F32, 0x8b, 0x91)
	t.operands(2, F32, 0x92, 0x98)
	t.operands(1, F64, 0x99, 0x9f)
	t.operands(2, F64, 0xa0, 0xa6)
	t.operands(1, I32, 0xa7, 0xab)
	t.operands(1, I64, 0xac, 0xb1)
	t.operands(1, F32, 0xb2, 0xb6)
	t.operands(1, F64, 0xb7, 0xbb) // conversions
	t.operands(1, I32, 0xbc, 0xbc)
	t.operands(1, I64, 0xbd, 0xbd)
	t.operands(1, F32, 0xbe, 0xbe)
	t.operands(1, F64, 0xbf, 0xbf)
	t.operands(1, I32, 0xc0, 0xc1)
	t.operands(1, I64, 0xc2, 0xc4)
}

// operands describes the opcodes from..to.
func (t *opTable) operands(pops uint8, pushes ValType, from, to int) {
	for op := from; op <= to; op++ {
		t[op].pops, t[op].pushes = pops, pushes
	}
}

// setFloats records how each instruction treats NaNs.
//
// The specification leaves the sign and payload of a NaN result unspecified for arithmetic, min and
// max, square root, rounding, demotion and promotion. All other operations are exact: abs, neg and
// copysign touch only the sign; loads, constants, reinterpretations, locals, select and calls copy;
// and conversions from integers produce no NaN. A NaN read from memory keeps its bits until an
// operation of the first kind uses it.
func (t *opTable) setFloats() {
	for op := 0x8e; op <= 0x97; op++ { // f32: ceil floor trunc nearest sqrt add sub mul div min max
		t.setNaN(op, F32)
	}
	for op := 0x9b; op <= 0xa5; op++ { // f64: the same
		t.setNaN(op, F64)
	}
	t.setNaN(0x8d, F32)                  // f32.ceil
	t.setNaN(0xb6, F32)                  // f32.demote_f64
	t.setNaN(0xbb, F64)                  // f64.promote_f32
	for _, op := range []int{0x91, 0x95, // f32.sqrt f32.div
		0x9f, 0xa3} { // f64.sqrt f64.div
		t[op].cost = costDivide
	}
	for op := opF32Eq; op <= opF64Ge; op++ {
		t[op].hidesNaN = true
	}
	for _, op := range []int{0xa8, 0xa9, 0xaa, 0xab, 0xae, 0xaf, 0xb0, 0xb1} { // truncations, which trap on any NaN
		t[op].hidesNaN = true
		t[op].cost = costFloat
	}
	t[opDrop].hidesNaN = true
}

func (t *opTable) setNaN(op int, result ValType) {
	t[op].cost, t[op].nan, t[op].hidesNaN = costFloat, result, true
}

// setWorkarounds marks the instructions involved in compiler bugs.
func (t *opTable) setWorkarounds() {
	for _, op := range []int{
		opSelect, opSelectTyped, opI32Popcnt, opI32RemS, opI32RemU, opI32And, opI64RemS, opI64RemU, opI64And, opF32Copysign, opF64Copysign, opF32FromU64, opF64FromU64,
	} {
		t[op].miscompiled = true
	}
	for _, ops := range [][2]int{{opLocalSet, opLocalTee}, {opGlobalSet, opGlobalSet}, {opI32LtS, opI32GeU}, {opI64LtS, opI64GeU}, {opI32Shl, opI32ShrU}, {opI64Shl, opI64ShrU}} {
		for op := ops[0]; op <= ops[1]; op++ {
			t[op].orders = true
		}
	}
}

// refusedOp names the feature that an unsupported opcode belongs to.
func refusedOp(at int, op byte) error {
	switch {
	case op == 0xfd:
		return unsupported(at, featureSIMD)
	case op == 0xfe:
		return unsupported(at, featureThreads)
	case op >= 0x06 && op <= 0x0a, op == 0x18, op == 0x19, op == 0x1f:
		return unsupported(at, featureExceptions)
	case op == 0x12, op == 0x13:
		return unsupported(at, featureTailCalls)
	case op == 0x14, op == 0x15, op >= 0xd3 && op <= 0xd6, op == 0xfb:
		return unsupported(at, featureGC)
	default:
		return malformed(at, "unknown opcode")
	}
}
