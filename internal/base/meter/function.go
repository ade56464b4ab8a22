package meter

// Scratch locals that a function may need, appended after its own.
const (
	scratchFuel  = iota // i64: the fuel that is left
	scratchCount        // i32: a length, or the stack that is left
	scratchF32          // a result that may be a NaN
	scratchF64
	scratchDivisor32
	scratchDivisor64
	numScratch
)

// frame is an open block.
type frame struct {
	op        byte
	arity     uint32 // values that a branch to it carries
	target    bool   // live code branches to its end
	dead      bool   // its start cannot be reached
	thenEnd   bool   // the end of the first arm of an if can be reached
	operands  int    // stack height below the block's parameters
	signature FuncType
}

// function rewrites function bodies one at a time, reusing its buffers.
//
// Code is split into basic blocks: runs of instructions that execute from first to last once
// entered. While a basic block is read, its bytes accumulate in basicBlock and its cost in cost.
// endBasicBlock then emits the charge followed by the bytes.
type function struct {
	m      *module
	ops    *opTable
	reader reader

	fuelGlobal, stackGlobal uint32
	yieldFunc               uint32 // index of the function that is called when a counter is negative
	moved                   uint64 // values that calls and branches moved, over all functions
	allLocals               uint64
	allBranches             uint64 // sum of each function's squared number of branches
	mutable                 uint64 // mutable globals, the counters included
	allReloads              uint64 // reloads of mutable globals after calls, over all functions
	unrestorable            bool
	limitsMemory            bool // see limitGrowth

	signature FuncType
	locals    uint32 // parameters and declared locals
	groups    uint32 // of declared locals
	groupText span
	scratch   [numScratch]uint32 // their indices, 0 while unused
	added     []ValType          // types of the scratch locals in use

	localTypes []ValType // of parameters and declared locals
	operands   []ValType // on the stack
	named      uint32    // the local or global that the current instruction refers to

	frames      []frame
	loops       int // currently open
	basicBlocks uint64
	blocks      uint64
	labels      uint64 // labels in br_table instructions
	code        []byte // finished basic blocks
	basicBlock  []byte
	copied      int // offset of the first byte not yet copied to basicBlock
	cost        int64
	entry       int64 // cost of the first basic block, which the prologue charges
	first       bool
	checked     bool // the basic block checks the fuel as well as charging it
	dead        bool // the code being read cannot be reached
	calls       uint64
	yields      uint64
	weight      uint64
}

// read rewrites the instructions of one body. rewriter.function then adds the prologue and
// epilogue.
func (f *function) read(body span, signature FuncType) error {
	f.reader = reader{data: f.m.data, pos: body.from, end: body.to}
	f.signature = signature
	f.scratch, f.added = [numScratch]uint32{}, f.added[:0]
	f.frames, f.code, f.basicBlock = f.frames[:0], f.code[:0], f.basicBlock[:0]
	f.first, f.checked, f.dead, f.calls, f.yields = true, true, false, 0, 0
	f.loops, f.basicBlocks, f.blocks, f.labels = 0, 0, 0, 0
	f.operands = f.operands[:0]
	if err := f.readLocals(); err != nil {
		return err
	}
	f.copied = f.reader.pos
	f.cost = costChecked + int64(f.locals)/localsPerUnit
	f.weight = weightFrame + weightValue*uint64(f.locals) + uint64(body.len())
	f.frames = append(f.frames, frame{op: opBlock, arity: uint32(len(signature.Results)), signature: signature})
	if err := f.move(signature.values()); err != nil {
		return err
	}
	return f.readCode()
}

func (f *function) readLocals() error {
	r := &f.reader
	groups, err := r.count("groups of locals", maxLocals)
	if err != nil {
		return err
	}
	f.groups, f.groupText.from = groups, r.pos
	total := uint64(len(f.signature.Params))
	f.localTypes = append(f.localTypes[:0], f.signature.Params...)
	for range groups {
		n, err := r.u32("number of locals")
		if err != nil {
			return err
		}
		if total += uint64(n); total > maxLocals {
			return overLimit("locals in one function", total, maxLocals)
		}
		t, err := r.valType("local")
		if err != nil {
			return err
		}
		for range n {
			f.localTypes = append(f.localTypes, t)
		}
	}
	f.groupText.to, f.locals = r.pos, uint32(total)
	if f.allLocals += total; f.allLocals > maxAllLocals {
		return overLimit("locals", f.allLocals, maxAllLocals)
	}
	return nil
}

// readCode reads instructions until the function's end, which is the last byte of the body.
func (f *function) readCode() error {
	r := &f.reader
	for len(f.frames) > 0 {
		if r.pos >= r.end {
			return malformed(r.pos, "function has no end")
		}
		at := r.pos
		op := r.data[at]
		r.pos++
		info := &f.ops[op]
		if err := f.immediate(at, op, info); err != nil {
			return err
		}
		f.charge(int64(info.cost))
		switch {
		case info.nan != 0:
			f.canonicalise(info.nan)
		case info.miscompiled:
			f.workAround(at, op)
		}
		f.operate(info)
	}
	if r.left() != 0 {
		return malformed(r.pos, "code behind the end of a function")
	}
	return f.checkSize()
}

// checkSize refuses functions that would take disproportionately long to compile.
func (f *function) checkSize() error {
	branches := f.basicBlocks + f.blocks + f.labels
	if branches > maxBranches {
		return overLimit("branches in one function", branches, maxBranches)
	}
	if f.allBranches += branches * branches; f.allBranches > maxAllBranches {
		return overLimit("branches, squared for each function,", f.allBranches, maxAllBranches)
	}
	if n := branches * uint64(f.locals); n > maxMerges {
		return overLimit("locals times branches in one function", n, maxMerges)
	}
	return f.checkReloads()
}

// checkReloads refuses functions for which a compiler would emit too many reloads of globals.
func (f *function) checkReloads() error {
	n := (f.calls + f.yields + 2) * f.mutable // a yield is a call; the prologue and epilogue add two
	if n > maxReloads {
		return overLimit("calls times mutable globals in one function", n, maxReloads)
	}
	if f.allReloads += n; f.allReloads > maxAllReloads {
		return overLimit("calls times mutable globals", f.allReloads, maxAllReloads)
	}
	return nil
}

func (f *function) immediate(at int, op byte, info *opInfo) error {
	r := &f.reader
	switch info.imm {
	case immNone:
		return nil
	case immLocal:
		var err error
		f.named, err = r.index("local", int(f.locals))
		return err
	case immMemArg:
		return f.memArg(at)
	case immShort:
		return r.skipLEB(5, "constant")
	case immLong:
		return r.skipLEB(10, "constant")
	case immFour:
		return r.skip(4, "constant")
	case immEight:
		return r.skip(8, "constant")
	case immSpecial:
		return f.special(at, op)
	case immRefused:
		return refusedOp(at, op)
	}
	panic("meter: unknown kind of immediate")
}

// memArg reads alignment and offset. Bit 6 of the alignment announces the index of a memory.
func (f *function) memArg(at int) error {
	align, err := f.reader.u32("alignment")
	switch {
	case err != nil:
		return err
	case align >= 64 && align < 128:
		return unsupported(at, featureMultiMemory)
	case align >= 32:
		return malformed(at, "unknown alignment")
	}
	return f.reader.skipLEB(5, "offset")
}

// charge adds to the cost of the current basic block. Dead code is free.
func (f *function) charge(cost int64) {
	if !f.dead {
		f.cost += cost
	}
}

// move accounts for the values that one instruction moves: in fuel, in frame weight and in the
// module's total.
func (f *function) move(values uint64) error {
	f.charge(int64(values))
	f.weight += weightValue * values
	return f.account(values)
}

func (f *function) account(values uint64) error {
	if f.moved += values; f.moved > maxMoved {
		return overLimit("values in calls and branches", f.moved, maxMoved)
	}
	return nil
}

// flush copies the bytes of the body that are not yet copied, up to the given offset, into the
// current basic block.
func (f *function) flush(to int) {
	f.basicBlock = append(f.basicBlock, f.reader.data[f.copied:to]...)
	f.copied = to
}

// endBasicBlock ends the current basic block at the reader's position.
func (f *function) endBasicBlock() {
	f.flush(f.reader.pos)
	switch {
	case f.first:
		f.entry, f.first = f.cost, false
	case f.cost > 0 && f.checked:
		f.code = f.appendChecked(f.code, f.cost+costChecked)
	case f.cost > 0:
		f.code = f.appendCharge(f.code, f.cost+costBasicBlock)
	}
	f.code = append(f.code, f.basicBlock...)
	f.basicBlock, f.cost, f.checked = f.basicBlock[:0], 0, false
	f.basicBlocks++
}

// local returns the index of a scratch local, which it declares at its first use.
func (f *function) local(which int) uint32 {
	if f.scratch[which] == 0 {
		f.scratch[which] = f.locals + uint32(len(f.added)) + 1
		f.added = append(f.added, scratchType(which))
	}
	return f.scratch[which] - 1
}

func scratchType(which int) ValType {
	switch which {
	case scratchCount, scratchDivisor32:
		return I32
	case scratchF32:
		return F32
	case scratchF64:
		return F64
	default:
		return I64
	}
}
