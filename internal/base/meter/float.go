package meter

// canonicalise emits code that replaces a NaN on top of the stack with the canonical NaN:
//
//	x = pop; if !(x >= x) { x = canonical NaN }; push x
//
// This compiles to a comparison and a well-predicted branch, which is cheaper than a select. It
// uses >= because that tests one processor flag where == tests two. The code is omitted if the
// value's consumer cannot expose its bits.
func (f *function) canonicalise(t ValType) {
	if f.dead {
		return
	}
	if by := f.consumer(); by != nil && by.hidesNaN {
		return
	}
	f.flush(f.reader.pos)
	if t == F32 {
		f.replaceNaN(f.local(scratchF32), opF32Ge, opF32Const, 0, 0, 0xc0, 0x7f)
	} else {
		f.replaceNaN(f.local(scratchF64), opF64Ge, opF64Const, 0, 0, 0, 0, 0, 0, 0xf8, 0x7f)
	}
}

func (f *function) replaceNaN(x uint32, ge byte, nan ...byte) {
	b := appendIndexed(appendIndexed(f.basicBlock, opLocalTee, x), opLocalGet, x)
	b = append(b, ge, opIf, emptyBlock, opElse)
	b = append(b, nan...)
	b = append(appendIndexed(b, opLocalSet, x), opEnd)
	f.basicBlock = appendIndexed(b, opLocalGet, x)
}

// lookahead is how many instructions consumer scans.
const lookahead = 8

// consumer returns the instruction that consumes the value on top of the stack, or nil if it cannot
// tell. It tracks the stack height over the next few simple instructions.
func (f *function) consumer() *opInfo {
	r := f.reader
	above := 0 // values on top of the one in question
	for range lookahead {
		if r.left() == 0 {
			return nil
		}
		op := r.data[r.pos]
		r.pos++
		info := &f.ops[op]
		if op == opPrefix {
			if r.left() == 0 || r.data[r.pos] >= opMemoryInit {
				return nil
			}
			info = &opInfo{imm: immNone, pops: 1, pushes: I64, hidesNaN: true}
			r.pos++
		}
		pops := int(info.pops)
		switch {
		case pops > above:
			return info
		case pops == 0 && info.pushes == 0 || !info.skip(&r):
			return nil
		}
		if above -= pops; info.pushes != 0 {
			above++
		}
	}
	return nil
}

// skip skips an instruction's immediate. It returns false for instructions that consumer cannot
// follow.
func (i *opInfo) skip(r *reader) bool {
	switch i.imm {
	case immRefused, immSpecial:
		return false
	case immNone:
		return true
	case immLocal, immShort:
		return r.skipLEB(5, "immediate") == nil
	case immLong:
		return r.skipLEB(10, "immediate") == nil
	case immFour:
		return r.skip(4, "immediate") == nil
	case immEight:
		return r.skip(8, "immediate") == nil
	case immMemArg:
		err := r.skipLEB(5, "alignment")
		return err == nil && r.skipLEB(5, "offset") == nil
	}
	panic("meter: unknown kind of immediate")
}
