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
