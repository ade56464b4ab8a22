package meter

// special handles the instructions that cannot simply be copied.
func (f *function) special(at int, op byte) error {
	switch op {
	case opUnreachable:
		f.dead = true
		return nil
	case opBlock, opLoop, opIf:
		return f.open(op)
	case opElse:
		return f.orElse(at)
	case opEnd:
		f.closeFrame(at)
		return nil
	case opBr, opBrIf:
		return f.branch(op)
	case opBrTable:
		return f.branchTable()
	case opReturn:
		f.rewriteReturn(at)
		return nil
	case opCall:
		return f.call()
	case opCallIndirect:
		return f.callIndirect()
	case opPrefix:
		return f.prefixed(at)
	default:
		return f.plain(at, op)
	}
}

// plain handles the instructions that are special only in their immediates.
func (f *function) plain(at int, op byte) error {
	r := &f.reader
	var err error
	switch op {
	case opGlobalGet, opGlobalSet:
		f.named, err = r.index("global", len(f.m.globals))
	case opTableGet:
		_, err = f.m.tableIndex(r)
	case opTableSet:
		f.unrestorable = true
		_, err = f.m.tableIndex(r)
	case opMemorySize:
		return f.m.memoryIndex(r)
	case opMemoryGrow:
		f.chargeLength(at, shiftEntries)
		f.limitGrowth()
		return f.m.memoryIndex(r)
	case opSelectTyped:
		_, err = r.valTypes("types of select")
	case opRefNull:
		_, err = r.refType("null reference")
	case opRefFunc:
		return f.m.funcReference(r)
	}
	return err
}

func (f *function) open(op byte) error {
	signature, err := f.blockType()
	if err != nil {
		return err
	}
	params, results := uint32(len(signature.Params)), uint32(len(signature.Results))
	if len(f.frames) >= maxNesting {
		return overLimit("nested blocks", uint64(len(f.frames))+1, maxNesting)
	}
	arity := results
	if op == opLoop {
		arity = params
	}
	f.frames = append(f.frames, frame{op: op, arity: arity, dead: f.dead, operands: f.below(op, signature), signature: signature})
	f.blocks++
	if op == opIf {
		f.charge(1)
	}
	f.weight += weightValue * uint64(params+results)
	if op != opBlock {
		f.endBasicBlock()
	}
	if op == opLoop {
		f.loops++
		f.charge(1)
		f.checked = true
	}
	if f.loops > maxLoopNesting {
		return overLimit("nested loops", uint64(f.loops), maxLoopNesting)
	}
	return f.account(uint64(params + results))
}

// blockType reads the type of a block: empty, one result, or the index of a function type.
func (f *function) blockType() (FuncType, error) {
	r := &f.reader
	at := r.pos
	t, err := r.s33("block type")
	switch {
	case err != nil:
		return FuncType{}, err
	case t == -0x40:
		return FuncType{}, nil
	case t < 0:
		r.pos = at
		result, err := r.valType("block")
		return FuncType{Results: []ValType{result}}, err
	case t >= int64(len(f.m.types)):
		return FuncType{}, malformed(at, "type does not exist")
	}
	return f.m.types[t], nil
}

func (f *function) orElse(at int) error {
	top := &f.frames[len(f.frames)-1]
	if top.op != opIf {
		return malformed(at, "else without if")
	}
	top.op, top.thenEnd = opElse, !f.dead
	f.endBasicBlock()
	f.dead = top.dead
	f.resetOperands(top, top.signature.Params)
	return nil
}

// closeFrame handles end. A new basic block begins where control paths join. The code after a block
// is dead if the block's end is reached neither by falling through nor by a branch.
func (f *function) closeFrame(at int) {
	top := f.frames[len(f.frames)-1]
	f.frames = f.frames[:len(f.frames)-1]
	if len(f.frames) == 0 {
		f.reader.pos = at
		f.endBasicBlock()
		f.reader.pos = at + 1
		return
	}
	if top.op == opLoop {
		f.loops--
	}
	f.resetOperands(&top, top.signature.Results)
	meets := top.target || top.op == opIf || top.thenEnd
	switch {
	case top.dead:
		f.dead = true
	case meets:
		f.endBasicBlock()
		f.dead = false
	}
}

// target reads a label, marks its block as a branch target, and returns the block's arity.
func (f *function) target() (uint32, error) {
	depth, err := f.reader.index("label", len(f.frames))
	if err != nil {
		return 0, err
	}
	to := &f.frames[len(f.frames)-1-int(depth)]
	if !f.dead && to.op != opLoop {
		to.target = true
	}
	return to.arity, nil
}

func (f *function) branch(op byte) error {
	arity, err := f.target()
	if err != nil {
		return err
	}
	f.charge(1)
	if err := f.move(uint64(arity)); err != nil {
		return err
	}
	if op == opBr {
		f.dead = true
		return nil
	}
	f.endBasicBlock()
	return nil
}

func (f *function) branchTable() error {
	n, err := f.reader.count("labels", maxBodyBytes)
	if err != nil {
		return err
	}
	var arity uint32
	for range n + 1 {
		if arity, err = f.target(); err != nil {
			return err
		}
	}
	f.charge(costBasicBlock + int64(arity))
	f.dead = true
	f.labels += uint64(n) + 1
	// A compiler may emit moves for every label, although only one set is executed.
	return f.account(uint64(arity) * uint64(n))
}

// rewriteReturn turns return into a branch to the end of the function, where the epilogue releases
// its stack budget.
func (f *function) rewriteReturn(at int) {
	f.flush(at)
	f.basicBlock = appendIndexed(f.basicBlock, opBr, uint32(len(f.frames)-1))
	f.copied = f.reader.pos
	f.charge(1 + int64(f.frames[0].arity))
	f.dead = true
}

func (f *function) call() error {
	index, err := f.m.funcIndex(&f.reader)
	if err != nil {
		return err
	}
	f.calls++
	f.chargeCall(index < f.m.importedFuncs)
	return f.applySignature(f.m.funcTypeOf(index))
}

func (f *function) callIndirect() error {
	r := &f.reader
	index, err := r.index("type", len(f.m.types))
	if err != nil {
		return err
	}
	if _, err := f.m.tableIndex(r); err != nil {
		return err
	}
	f.calls++
	f.charge(costTable)
	f.chargeCall(f.m.hostInTables)
	f.pop(1)
	return f.applySignature(f.m.types[index])
}

// applySignature pops a call's parameters and pushes its results.
func (f *function) applySignature(signature FuncType) error {
	f.pop(len(signature.Params))
	f.push(signature.Results...)
	return f.move(signature.values())
}

// chargeCall charges for a call. A call to the host also checks the fuel first.
func (f *function) chargeCall(host bool) {
	if !host {
		f.charge(costCall)
		return
	}
	f.charge(costHost)
	f.checked = f.checked || !f.dead
}
