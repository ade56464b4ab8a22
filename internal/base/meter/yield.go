package meter

// Slice is the fuel between two yields, a few hundred microseconds' worth. A yield briefly enters
// the runtime, which is the only place where compiled code can be preempted.
const Slice = 1 << 18

// numCounters is the number of appended globals: kv_fuel, kv_stack and kv_fuel_rest.
const numCounters = 3

func (f *function) restGlobal() uint32 { return f.fuelGlobal + 2 }

// appendYield emits code that yields if the i64 on top of the stack is negative.
func (f *function) appendYield(b []byte) []byte {
	f.yields++
	b = append(b, opI64Const, 0, opI64LtS, opIf, emptyBlock)
	return append(appendIndexed(b, opCall, f.yieldFunc), opEnd)
}

// yieldFunction appends the yield function to the code, and returns its entry for the function
// section. A module without code needs none. The function does this:
//
//	combine all fuel; trap if the fuel or the stack is negative
//	keep one slice in kv_fuel, and the remainder in kv_fuel_rest
//	enter the runtime, by growing the memory by 0 pages
func (w *rewriter) yieldFunction() (entry []byte, n uint32) {
	if len(w.m.bodies) == 0 {
		return nil, 0
	}
	body := w.f.takeSlice(w.f.gather([]byte{0}))
	if w.m.HasMemory {
		body = append(body, opI32Const, 0, opMemoryGrow, 0, opDrop)
	}
	body = append(body, opEnd)
	w.code = append(appendU32(w.code, uint32(len(body))), body...)
	return appendU32(nil, w.typeOf(nil)), 1
}

// startFunction appends a wrapper that calls the start function, and returns its entry for the
// function section. Exporting the start function itself would make references to it valid that were
// invalid in the input.
func (w *rewriter) startFunction() (entry []byte, n uint32) {
	if !w.m.HasStart {
		return nil, 0
	}
	body := append(appendIndexed([]byte{0}, opCall, w.m.start), opEnd)
	w.code = append(appendU32(w.code, uint32(len(body))), body...)
	return appendU32(nil, w.typeOf(nil)), 1
}

// gather emits code that moves all fuel to kv_fuel, and traps if the fuel or the stack is negative.
func (f *function) gather(b []byte) []byte {
	b = appendIndexed(b, opGlobalGet, f.fuelGlobal)
	b = append(appendIndexed(b, opGlobalGet, f.restGlobal()), opI64Add)
	b = appendIndexed(b, opGlobalSet, f.fuelGlobal)
	b = appendIndexed(appendConst64(b, 0), opGlobalSet, f.restGlobal())
	b = append(appendConst64(appendIndexed(b, opGlobalGet, f.fuelGlobal), 0), opI64LtS)
	b = append(appendConst32(appendIndexed(b, opGlobalGet, f.stackGlobal), 0), opI32LtS)
	return append(b, opI32Or, opIf, emptyBlock, opUnreachable, opEnd)
}

// takeSlice emits code that leaves at most one slice in kv_fuel.
func (f *function) takeSlice(b []byte) []byte {
	b = append(appendConst64(appendIndexed(b, opGlobalGet, f.fuelGlobal), Slice), opI64GtS, opIf, emptyBlock)
	b = append(appendConst64(appendIndexed(b, opGlobalGet, f.fuelGlobal), Slice), opI64Sub)
	b = appendIndexed(b, opGlobalSet, f.restGlobal())
	return append(appendIndexed(appendConst64(b, Slice), opGlobalSet, f.fuelGlobal), opEnd)
}
