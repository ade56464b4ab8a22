package meter

// A browser cannot refuse a module more memory, except by a maximum that is fixed when it compiles. But the limit of a call
// depends on the size of its input. So a standalone module compares each memory.grow with a global.

// MaxPagesGlobal is the export of a standalone module that limits its memory, a mutable i32 in pages of 64 KiB. It
// starts at 1 GiB. The prefix of globals keeps a module from having that name itself.
const MaxPagesGlobal = globalPrefix + "_max_pages"

const initialMaxPages = 1 << 14

func (f *function) maxPagesGlobal() uint32 { return f.fuelGlobal + numCounters }

// limitGrowth precedes a memory.grow, and replaces its operand by one that always fails if the result would exceed the limit.
// It costs no fuel, so a call runs out of fuel where it does in any other host.
func (f *function) limitGrowth() {
	if !f.limitsMemory || f.dead {
		return
	}
	const tooManyPages = -1
	pages := f.local(scratchCount)
	b := appendConst32(appendIndexed(f.basicBlock, opLocalTee, pages), tooManyPages)
	b = append(appendIndexed(b, opGlobalGet, f.maxPagesGlobal()), opI64ExtendU)
	b = append(appendIndexed(b, opLocalGet, pages), opI64ExtendU, opMemorySize, 0, opI64ExtendU, opI64Add)
	f.basicBlock = append(b, opI64GeU, opSelect)
}

// appendMaxPages appends the entry of MaxPagesGlobal for the global section.
func appendMaxPages(b []byte) []byte {
	return append(appendConst32(append(b, byte(I32), 1), initialMaxPages), opEnd)
}
